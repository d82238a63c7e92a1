package manifests

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// Options configure an installation. Empty fields keep the values of the overlay.
type Options struct {
	// Overlay is one of [Overlays].
	Overlay   string `json:"overlay"`
	Namespace string `json:"namespace"`
	// ImagePrefix is the first part of all image names: a registry and, optionally, a path. Version
	// is the tag of the images.
	ImagePrefix string `json:"image_prefix"`
	Version     string `json:"version"`
	// RegistryHost is the name of the Package Manager's registry for the nodes. It includes the
	// port if that is neither 443 nor 80.
	RegistryHost string `json:"registry_host,omitempty"`
	// RegistryPort and GatewayPort are ports on all nodes that forward to the Package Manager and
	// to the gateway. 0 means none.
	RegistryPort int `json:"registry_node_port,omitempty"`
	GatewayPort  int `json:"gateway_node_port,omitempty"`
	// CRMPort is a port on all nodes that forwards to the Class Runtime Manager, for a Package
	// Manager outside of the cluster.
	CRMPort int `json:"crm_node_port,omitempty"`
	// IngressHost adds an Ingress for the gateway. IngressClass is its class, if it is set.
	IngressHost  string `json:"ingress_host,omitempty"`
	IngressClass string `json:"ingress_class,omitempty"`
	// RouteParent is the [namespace/]name of a Gateway of the Gateway API. If it is set, the
	// gateway gets an HTTPRoute instead of an Ingress.
	RouteParent string `json:"route_parent,omitempty"`
	// Replicas holds the number of replicas of each part: pm, crm, gateway, router.
	Replicas     map[string]int `json:"replicas,omitempty"`
	StorageClass string         `json:"storage_class,omitempty"`
	StorageSize  string         `json:"storage_size,omitempty"`
	// Etcd lists the endpoints of an existing etcd, separated by commas. Without it, the overlay ha
	// installs its own.
	Etcd string `json:"etcd,omitempty"`
	// EtcdTLS makes the installed etcd speak TLS with the Package Manager and among its members, with
	// the certificates in the Secret [EtcdSecret]. It cannot change while there are volumes of etcd.
	EtcdTLS bool `json:"etcd_tls,omitempty"`
	// Environments holds the addresses of Class Runtime Managers by the names of their
	// environments. They replace the one in this namespace.
	Environments map[string]string `json:"environments,omitempty"`
	// CRMTLS is a Secret (tls.crt, tls.key, ca.crt) for the Class Runtime Manager, which then
	// requires client certificates. With the overlay edge, it may then be called from outside of
	// the cluster. PMTLS is a Secret for the Package Manager, which presents its certificate to
	// environments with https addresses.
	CRMTLS string `json:"crm_tls,omitempty"`
	PMTLS  string `json:"pm_tls,omitempty"`
	// MQTTTLS is a Secret (tls.crt, tls.key) with the certificate for MQTT over TLS, which the
	// gateway then serves on port 8883.
	MQTTTLS string `json:"mqtt_tls,omitempty"`
	// GatewayTLS is a Secret (tls.crt, tls.key) with the certificate for HTTPS, which the gateway then
	// serves on port 443.
	GatewayTLS string `json:"gateway_tls,omitempty"`
	// ProtectPM makes the Package Manager accept changes and images only from clients with the
	// token in the Secret [TokenSecret].
	ProtectPM bool `json:"protect_pm,omitempty"`
	// Protected makes all parts ask for credentials. The first one is in the Secret [AccessSecret].
	Protected bool `json:"protected,omitempty"`
	// CORSOrigins are the origins whose web pages can use the Package Manager, as in its variable
	// CORS_ORIGINS. Empty means all, as in installations of earlier releases.
	CORSOrigins string `json:"cors_origins,omitempty"`
	// Broker is the Knative Broker that classes subscribe to and send events to.
	Broker string `json:"broker,omitempty"`
	// PackageManager is the address at which data grids reach the Package Manager, from which they
	// fetch WebAssembly modules. If it is empty, it is the one in the namespace. ModuleHosts are
	// further hosts from which modules may be fetched, as HOST or HOST:PORT, separated by commas.
	PackageManager string `json:"package_manager,omitempty"`
	ModuleHosts    string `json:"module_hosts,omitempty"`
	// Monitoring adds monitors for the Prometheus operator, alert rules and dashboards.
	Monitoring bool `json:"monitoring,omitempty"`
}

// kinds are the binaries of the platform that run in pods of the installation, with the kind that
// runs each.
var kinds = map[string]string{"pm": "Deployment", "crm": "Deployment", "gateway": "Deployment", "router": "StatefulSet"}

// Parts returns the names of the parts, for [Options.Replicas].
func Parts() []string { return []string{"pm", "crm", "gateway", "router"} }

// Binaries returns the names of all images.
func Binaries() []string {
	return []string{"oaas-pm", "oaas-crm", "oaas-gateway", "oaas-router", "oaas-odgm"}
}

var (
	tagForm    = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}$`)
	prefixForm = regexp.MustCompile(`^[a-z0-9.-]+(:[0-9]+)?(/[a-z0-9._-]+)*$`)
	hostsForm  = regexp.MustCompile(`^[A-Za-z0-9.-]+(:[0-9]+)?(,[A-Za-z0-9.-]+(:[0-9]+)?)*$`)
	hostForm   = regexp.MustCompile(`^[A-Za-z0-9.-]+(:[0-9]+)?(/[a-z0-9._-]+)*$`)
	originForm = regexp.MustCompile(`^(\*|none|read|https?://[A-Za-z0-9.:\[\]-]+)(,(read|https?://[A-Za-z0-9.:\[\]-]+))*$`)
	labelForm  = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`)
	nameForm   = regexp.MustCompile(`^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$`)
	sizeForm   = regexp.MustCompile(`^\+?[0-9.]*[1-9][0-9.]*([KMGTPE]i|[numkMGTPE]|[eE][+-]?[0-9]+)?$`)
)

// Validate returns an error that lists everything that is wrong with the options.
func (o *Options) Validate() error {
	return errors.Join(
		oneOf("overlay", o.Overlay, Overlays()),
		form("namespace", o.Namespace, labelForm, "want a-z, 0-9 and - between them, at most 63"),
		form("image prefix", o.ImagePrefix, prefixForm, "want one such as registry.example/oaas"),
		form("version", o.Version, tagForm, "want the tag of an image"),
		optional("registry host", o.RegistryHost, hostForm, "HOST[:PORT][/PATH]"),
		nodePort("registry", o.RegistryPort), nodePort("gateway", o.GatewayPort), nodePort("crm", o.CRMPort),
		optional("origins", o.CORSOrigins, originForm, "want read, none, * or origins such as https://console.example, separated by commas"),
		optional("module hosts", o.ModuleHosts, hostsForm, "want HOST[:PORT], separated by commas"), o.validateEntrance(), o.validateStorage(), o.validateParts(),
	)
}

func (o *Options) validateEntrance() error {
	if o.IngressHost == "" && (o.IngressClass != "" || o.RouteParent != "") {
		return errors.New("an ingress class or a parent of the route requires an ingress host")
	}
	if o.IngressClass != "" && o.RouteParent != "" {
		return errors.New("an Ingress with a class and a route with a parent exclude each other")
	}
	for _, part := range strings.SplitN(o.RouteParent, "/", 2) {
		if o.RouteParent != "" && !isName(part) {
			return fmt.Errorf("route parent %q: want [NAMESPACE/]NAME of a Gateway", o.RouteParent)
		}
	}
	return name("ingress host", o.IngressHost)
}

func (o *Options) validateStorage() error {
	if err := cmp.Or(name("storage class", o.StorageClass), optional("storage size", o.StorageSize, sizeForm, "want a quantity such as 10Gi")); err != nil {
		return err
	}
	if o.Etcd != "" && o.Overlay != "ha" {
		return fmt.Errorf("etcd %q: only overlay ha stores packages in etcd", o.Etcd)
	}
	if o.EtcdTLS && (o.Overlay != "ha" || o.Etcd != "") {
		return errors.New("certificates of etcd: want overlay ha with its own etcd")
	}
	if o.Etcd != "" {
		for one := range strings.SplitSeq(o.Etcd, ",") {
			if u, err := url.Parse(one); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
				return fmt.Errorf("etcd %q: want endpoints such as http://10.0.0.1:2379, separated by commas", one)
			}
		}
	}
	return nil
}

func (o *Options) validateParts() error {
	if o.Protected && o.Overlay == "edge" && o.PackageManager == "" {
		return errors.New("a protected environment needs the address of its Package Manager, which decides about access")
	}
	if o.ProtectPM && o.Overlay == "edge" {
		return errors.New("token of the Package Manager: overlay edge has no Package Manager")
	}
	for part, n := range o.Replicas {
		if _, known := kinds[part]; !known {
			return fmt.Errorf("replicas of %q: want one of %s", part, strings.Join(Parts(), ", "))
		}
		if n < 0 || n > 100 {
			return fmt.Errorf("replicas of %s: %d: want a number from 0 to 100", part, n)
		}
		if part == "pm" && o.Overlay == "edge" {
			return errors.New("replicas of pm: overlay edge has no Package Manager")
		}
		if part == "pm" && n > 1 && o.Overlay != "ha" {
			return fmt.Errorf("replicas of pm: %d require overlay ha, because only one process can use the file of packages", n)
		}
	}
	for env, at := range o.Environments {
		if u, err := url.Parse(at); err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
			return fmt.Errorf("environment %s: %q: want an address such as https://crm.example:8088", env, at)
		}
		if !regexp.MustCompile(`^[A-Za-z0-9_-]+$`).MatchString(env) {
			return fmt.Errorf("environment %q: want letters, digits, _ and -", env)
		}
	}
	if u, err := url.Parse(o.PackageManager); o.PackageManager != "" && (err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https") {
		return fmt.Errorf("package manager %q: want an address such as http://oaas-pm.oaas", o.PackageManager)
	}
	for what, value := range map[string]string{"broker": o.Broker, "secret": o.CRMTLS, "secret of the Package Manager": o.PMTLS, "secret for MQTT": o.MQTTTLS, "secret of the gateway": o.GatewayTLS} {
		if err := name(what, value); err != nil {
			return err
		}
	}
	return nil
}

func oneOf(what, value string, allowed []string) error {
	if slices.Contains(allowed, value) {
		return nil
	}
	return fmt.Errorf("%s %q: want one of %s", what, value, strings.Join(allowed, ", "))
}

// isName reports whether an object of Kubernetes can have a name.
func isName(value string) bool { return len(value) <= 253 && nameForm.MatchString(value) }

// name checks the name of an object, if there is one.
func name(what, value string) error {
	if value == "" || isName(value) {
		return nil
	}
	return fmt.Errorf("%s %q: want a-z, 0-9, and - and . between them, at most 253", what, value)
}

func form(what, value string, pattern *regexp.Regexp, allowed string) error {
	if pattern.MatchString(value) {
		return nil
	}
	return fmt.Errorf("%s %q: %s", what, value, allowed)
}

func optional(what, value string, pattern *regexp.Regexp, allowed string) error {
	if value == "" {
		return nil
	}
	return form(what, value, pattern, allowed)
}

func nodePort(what string, port int) error {
	if port == 0 || port >= 1 && port <= 65535 {
		return nil
	}
	return fmt.Errorf("%s node port %d: want 1 to 65535, usually 30000 to 32767", what, port)
}
