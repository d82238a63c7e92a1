// Package helm generates the Helm chart of the platform from the output of package manifests, so
// that both install the same objects. `go run ./manifests/helm/gen` writes the chart to
// manifests/helm/oaas.
//
// Each overlay is rendered with placeholders for the options, which are then replaced by values of
// the chart. Objects and lines that only some options add become conditional.
package helm

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/hpcclab/oaas-go/internal/kube"
	"github.com/hpcclab/oaas-go/manifests"
)

// The placeholders for options.
const (
	namespace = "stand-in-namespace"
	prefix    = "stand-in-prefix.example/oaas"
	tag       = "stand-in-version"
	registry  = "stand-in-registry.example"
	host      = "stand-in-host.example"
	class     = "stand-in-ingress-class"
	storage   = "stand-in-storage-class"
	broker    = "stand-in-broker"
	packages  = "http://stand-in-packages.example"
	modules   = "stand-in-modules.example"
	mqttTLS   = "stand-in-mqtt-tls"
	httpsTLS  = "stand-in-https-tls"
	endpoint  = "http://oaas-etcd:2379"
	size      = "10Gi"

	pmPort, gatewayPort, crmPort = 31001, 31002, 31003
)

// inline replaces placeholders within a line by values of the chart.
var inline = strings.NewReplacer(
	prefix, "{{ .Values.image.prefix }}",
	tag, "{{ .Values.image.version | default .Chart.AppVersion }}",
	registry, `{{ .Values.registry.host | default (printf "oaas-pm.%s" .Release.Namespace) }}`,
	host, "{{ .Values.gateway.ingress.host }}",
	broker, "{{ .Values.crm.config.broker }}",
	packages, `{{ .Values.crm.config.packageManager | default (printf "http://oaas-pm.%s" .Release.Namespace) }}`,
	modules, "{{ .Values.crm.config.moduleHosts }}",
	mqttTLS, "{{ .Values.gateway.mqtt.tlsSecret }}",
	httpsTLS, "{{ .Values.gateway.tlsSecret }}",
	"value: "+endpoint, `value: {{ .Values.pm.config.storage.etcd.endpoints | default "`+endpoint+`" | quote }}`,
	"storage: "+size, "storage: {{ .Values.pm.storage.size }}",
	namespace, "{{ .Release.Namespace }}",
	"automountServiceAccountToken: true", "automountServiceAccountToken: {{ .Values.protected }}",
	"app.kubernetes.io/managed-by: oaas-install", "app.kubernetes.io/managed-by: {{ .Release.Service }}",
)

// optional maps lines that only exist if a value is set to that value.
var optional = map[string]string{
	"  ingressClassName: " + class:               ".Values.gateway.ingress.className",
	"  storageClassName: " + storage:             ".Values.pm.storage.className",
	"      storageClassName: " + storage:         ".Values.pm.storage.className",
	fmt.Sprintf("    nodePort: %d", pmPort):      ".Values.pm.service.nodePort",
	fmt.Sprintf("    nodePort: %d", gatewayPort): ".Values.gateway.service.nodePort",
	fmt.Sprintf("    nodePort: %d", crmPort):     ".Values.crm.service.nodePort",
}

// Files returns the files of the chart by their paths.
func Files(version string) (map[string]string, error) {
	files := map[string]string{
		"Chart.yaml": fmt.Sprintf(about, version), "values.yaml": values, "templates/NOTES.txt": notes,
		"templates/chain.yaml":  secretIf(".Values.secrets.create", manifests.ChainSecret, manifests.ChainSecretKey),
		"templates/token.yaml":  secretIf(`and .Values.secrets.create .Values.pm.protect (ne .Values.overlay "edge")`, manifests.TokenSecret, manifests.TokenSecretKey),
		"templates/access.yaml": secretIf(`and .Values.secrets.create .Values.protected (ne .Values.overlay "edge")`, manifests.AccessSecret, manifests.AccessKey, manifests.FirstToken, manifests.TLSOnly, manifests.ManagerKey, manifests.ManagerCertificate),
		"templates/etcd.yaml":   fmt.Sprintf("{{- if "+etcdTLS+" }}\n"+secret+etcdEntries+"{{- end }}\n", manifests.EtcdSecret, `"`+strings.Join(manifests.EtcdNames(), `" "`)+`"`),
		"templates/_etcd.tpl":   fmt.Sprintf(helpers, manifests.TLSLabel),
	}
	for _, overlay := range manifests.Overlays() {
		objects, err := render(overlay, nil)
		if err != nil {
			return nil, err
		}
		var secure []kube.Object
		if overlay == "ha" {
			if secure, err = render(overlay, func(o *manifests.Options) { o.EtcdTLS = true }); err != nil {
				return nil, err
			}
		}
		text, err := template(objects, secure, files)
		if err != nil {
			return nil, err
		}
		files["templates/"+overlay+".yaml"] = fmt.Sprintf("{{- if eq .Values.overlay %q }}\n%s{{- end }}\n", overlay, text)
	}
	monitoring, err := monitoring()
	if err != nil {
		return nil, err
	}
	files["templates/monitoring.yaml"] = "{{- if .Values.prometheus.operator.enabled }}\n" + monitoring + "{{- end }}\n"
	return files, nil
}

// secretIf returns the template of a Secret with random texts, which exists under a condition.
func secretIf(condition, name string, keys ...string) string {
	text := fmt.Sprintf("{{- if %s }}\n"+secret, condition, name)
	for _, key := range keys {
		random := "randAlphaNum 43"
		if name == manifests.AccessSecret && key == manifests.FirstToken {
			random = fmt.Sprintf(`printf "%s%%s" (randAlphaNum 43)`, manifests.FirstTokenPrefix)
		}
		switch key {
		case manifests.TLSOnly: // not for what is there already, of which parts may know no TLS
			text += fmt.Sprintf("  {{- if and .Release.IsInstall (not $there) }}\n  %[1]s: {{ b64enc \"true\" }}\n  {{- else if and $there $there.data.%[1]s }}\n  %[1]s: {{ $there.data.%[1]s }}\n  {{- end }}\n", key)
			continue
		case manifests.ManagerKey:
			text += managerKey
			continue
		case manifests.ManagerCertificate:
			text += managerCertificate
			continue
		}
		text += fmt.Sprintf("  %[1]s: {{ if $there }}{{ $there.data.%[1]s }}{{ else }}{{ %[2]s | b64enc }}{{ end }}\n", key, random)
	}
	return text + "{{- end }}\n"
}

// render renders an overlay with the placeholders, and with a change of the options if there is one.
func render(overlay string, change func(*manifests.Options)) ([]kube.Object, error) {
	o := manifests.Options{
		Overlay: overlay, Namespace: namespace, ImagePrefix: prefix, Version: tag, RegistryHost: registry, RegistryPort: pmPort, GatewayPort: gatewayPort,
		CRMPort: crmPort, IngressHost: host, IngressClass: class, StorageClass: storage, StorageSize: size, Broker: broker,
		PackageManager: packages, ModuleHosts: modules, ProtectPM: overlay != "edge", Protected: true, MQTTTLS: mqttTLS, GatewayTLS: httpsTLS,
	}
	if change != nil {
		change(&o)
	}
	return manifests.Render(o)
}

// monitoring returns the objects that monitoring adds. They are the same for all overlays.
func monitoring() (string, error) {
	all, err := render("small", func(o *manifests.Options) { o.Monitoring = true })
	if err != nil {
		return "", err
	}
	without, err := render("small", nil)
	if err != nil {
		return "", err
	}
	there := map[kube.Ref]bool{}
	for _, o := range without {
		there[kube.RefOf(o)] = true
	}
	var added []kube.Object
	for _, o := range all {
		if !there[kube.RefOf(o)] {
			added = append(added, o)
		}
	}
	return template(added, nil, nil)
}

// etcdTLS is the condition under which the installed etcd speaks TLS.
const etcdTLS = `include "oaas.etcdTLS" .`

// template returns objects as the text of a template. secure has those that are others if etcd speaks
// TLS. It adds CRDs to crds, because they need separate files: Helm installs them first and never
// deletes them.
func template(objects, secure []kube.Object, crds map[string]string) (string, error) {
	others := map[kube.Ref]string{}
	for _, o := range secure {
		text, err := kube.YAML([]kube.Object{o})
		if err != nil {
			return "", err
		}
		others[kube.RefOf(o)] = string(text)
	}
	var b strings.Builder
	for _, o := range objects {
		yaml, err := kube.YAML([]kube.Object{o})
		if err != nil {
			return "", err
		}
		text := string(yaml)
		if o.Kind() == "CustomResourceDefinition" {
			crds["crds/"+o.Name()+".yaml"] = text
			continue
		}
		made := document(o, text)
		if other := others[kube.RefOf(o)]; other != "" && other != text {
			made = fmt.Sprintf("{{- if %s }}\n%s{{- else }}\n%s{{- end }}\n", etcdTLS, document(o, other), made)
		}
		b.WriteString(conditional(o, made))
	}
	return b.String(), nil
}

// conditional adds a condition to an object that does not always exist.
func conditional(o kube.Object, text string) string {
	when := ""
	switch {
	case o.Kind() == "Namespace":
		when = ".Values.namespace.create"
	case o.Kind() == "Ingress":
		when = ".Values.gateway.ingress.host"
	case strings.HasPrefix(o.Name(), "oaas-etcd"):
		when = "not .Values.pm.config.storage.etcd.endpoints"
	default:
		return text
	}
	return fmt.Sprintf("{{- if %s }}\n%s{{- end }}\n", when, text)
}

var (
	replicas = regexp.MustCompile(`(?m)^  replicas: (\d+)$`)
	nodePort = regexp.MustCompile(`(?m)^    nodePort: (\d+)$`)
	token    = regexp.MustCompile(`(?m)^        - name: OAAS_PM_TOKEN\n(?:          .*\n)+`)
	access   = regexp.MustCompile(`(?m)^        - name: (?:OAAS_ACCESS_KEY|OAAS_ACCESS_URL|OAAS_TLS_ONLY|OAAS_FIRST_TOKEN|OAAS_MANAGER_KEY|OAAS_MANAGER_CERTIFICATE|OAAS_CRM_ACCESS_SECRET|ODGM_CHAIN_SECRET)\n(?:          .*\n)+`)
)

// document converts the text of an object to a template.
func document(o kube.Object, text string) string {
	text = strings.ReplaceAll(text, "{{", `{{ "{{" }}`) // in dashboards and alerts
	if part, found := strings.CutPrefix(o.Name(), "oaas-"); found && o.Kind() == "Deployment" && part != "pm" {
		value := ".Values." + part + map[string]string{"crm": ".replicaCount", "gateway": ".replicas"}[part]
		text = replicas.ReplaceAllString(text, fmt.Sprintf(`  replicas: {{ if kindIs "invalid" %[1]s }}$1{{ else }}{{ %[1]s }}{{ end }}`, value))
	}
	if o.Kind() == "PersistentVolumeClaim" { // helm uninstall keeps it, like oaas uninstall
		text = strings.Replace(text, "metadata:\n", "metadata:\n  annotations:\n    helm.sh/resource-policy: keep\n", 1)
	}
	lines := map[string]string{}
	for line, value := range optional {
		lines[line] = value
	}
	if m := nodePort.FindString(text); m != "" {
		lines["  type: NodePort"] = optional[m]
	}
	text = onlyWithTLS(text)
	var b strings.Builder
	for line := range strings.Lines(text) {
		value, is := lines[strings.TrimSuffix(line, "\n")]
		if !is {
			b.WriteString(inline.Replace(line))
			continue
		}
		key, rest, _ := strings.Cut(line, ": ")
		if key == "  type" {
			fmt.Fprintf(&b, "  {{- if %s }}\n%s: %s  {{- end }}\n", value, key, rest)
			continue
		}
		fmt.Fprintf(&b, "  {{- with %s }}\n%s: {{ . }}\n  {{- end }}\n", value, key)
	}
	protected := access.ReplaceAllString(b.String(), "        {{- if .Values.protected }}\n$0        {{- end }}\n")
	return token.ReplaceAllString(protected, "        {{- if .Values.pm.protect }}\n$0        {{- end }}\n")
}

// ofTLS finds the items of lists that only exist if the gateway serves HTTPS, or MQTT over TLS.
var ofTLS = map[string]*regexp.Regexp{
	".Values.gateway.mqtt.tlsSecret": regexp.MustCompile(`MQTT_TLS_|\bmqtts\b|mqtt-tls`),
	".Values.gateway.tlsSecret":      regexp.MustCompile(`(?m)HTTPS_|: https$|https-tls`),
}

// onlyWithTLS makes these items conditional.
func onlyWithTLS(text string) string {
	lines := strings.SplitAfter(text, "\n")
	indent := func(i int) int { return len(lines[i]) - len(strings.TrimLeft(lines[i], " ")) }
	isItem := func(i int) bool { return strings.HasPrefix(strings.TrimLeft(lines[i], " "), "- ") }
	var b strings.Builder
	for i := 0; i < len(lines); {
		end, inner := i+1, false
		for isItem(i) && end < len(lines) && indent(end) > indent(i) {
			inner = inner || isItem(end)
			end++
		}
		if inner {
			end = i + 1
		}
		item := strings.Join(lines[i:end], "")
		for value, of := range ofTLS {
			if isItem(i) && !inner && of.MatchString(item) {
				item = fmt.Sprintf("%[1]s{{- if %[2]s }}\n%[3]s%[1]s{{- end }}\n", strings.Repeat(" ", indent(i)), value, item)
				break
			}
		}
		b.WriteString(item)
		i = end
	}
	return b.String()
}
