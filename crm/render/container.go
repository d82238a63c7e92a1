package render

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/hpcclab/oaas-go/api/function"
	"github.com/hpcclab/oaas-go/api/opackage"
)

// containerUser is the id of the user as which images of this project run.
const containerUser = 65532

// gatewayVariable is the variable with the address at which functions call methods and read
// objects.
const gatewayVariable = "OAAS_URL"

// restrictedSecurityContext returns the security context of a container for the restricted Pod
// Security Standard of Kubernetes. Containers may run as root if the settings allow it.
func (u *Unit) restrictedSecurityContext() *corev1.SecurityContext {
	yes, no := true, false
	c := &corev1.SecurityContext{
		AllowPrivilegeEscalation: &no, Capabilities: &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
		SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
	}
	if !u.settings.RootFunctions {
		c.RunAsNonRoot = &yes
	}
	return c
}

// functionEnv returns the variables of a function's container. The function's own configuration
// overrides the variables of the platform.
func (u *Unit) functionEnv(f *Function, o *Observed) []corev1.EnvVar {
	env := make([]corev1.EnvVar, 0, len(f.config)+len(f.secrets)+10)
	for _, name := range sortedKeys(f.config) {
		env = append(env, corev1.EnvVar{Name: name, Value: f.config[name]})
	}
	for _, name := range sortedKeys(f.secrets) {
		secret, key := opackage.SecretRef(f.secrets[name])
		env = append(env, corev1.EnvVar{Name: name, ValueFrom: &corev1.EnvVarSource{
			SecretKeyRef: &corev1.SecretKeySelector{LocalObjectReference: corev1.LocalObjectReference{Name: secret}, Key: key},
		}})
	}
	if u.ODGM != nil {
		service := fmt.Sprintf("%s:%d", u.ODGM.Name, httpPort)
		if u.ODGM.Copies > 1 { // only one of the pods serves, and the gateway knows which
			service = u.settings.GatewayService + ":80"
		}
		env = append(env, corev1.EnvVar{Name: "ODGM_ENABLED", Value: "true"}, corev1.EnvVar{Name: "ODGM_SERVICE", Value: service})
	}
	env = append(env, corev1.EnvVar{Name: gatewayVariable, Value: fmt.Sprintf("http://%s.%s", u.settings.GatewayService, u.settings.Namespace)})
	if f.config[gatewayVariable]+f.secrets[gatewayVariable] == "" && u.settings.GatewayCertificate != "" {
		env = append(env, corev1.EnvVar{Name: function.CertificateVariable, Value: u.settings.GatewayCertificate})
	}
	env = append(env, u.zenohEnv("client", o.Routers)...)
	env = append(env, u.telemetry.env(f.Name)...)
	if secret := u.KeySecret(f, o); secret != nil && f.signed {
		env = append(env, keyVariable(secret))
	}
	if u.Template != Knative {
		env = append(env, corev1.EnvVar{Name: "PORT", Value: fmt.Sprint(f.port)}, corev1.EnvVar{Name: "K_SERVICE", Value: f.Name},
			corev1.EnvVar{Name: "K_CONFIGURATION", Value: f.Name}, corev1.EnvVar{Name: "K_REVISION", Value: cmp.Or(u.Version, f.Name)})
	}
	return sortedEnv(env)
}

// zenohEnv returns the variables with the address of the Zenoh network: that of the first router
// found, or that of the router in the settings.
func (u *Unit) zenohEnv(mode string, routers []Router) []corev1.EnvVar {
	router := Router{Service: u.settings.RouterService, Port: ZenohPort}
	if len(routers) > 0 {
		router = routers[0]
	}
	return []corev1.EnvVar{
		{Name: "OPRC_ZENOH_MODE", Value: mode},
		{Name: "OPRC_ZENOH_PEERS", Value: fmt.Sprintf("tcp/%s.%s:%d", router.Service, u.settings.Namespace, router.Port)},
	}
}

// AccessEnv returns the variables by which a part of a protected platform gets the document that
// decides about access, and by which other parts recognize it.
func (s Settings) AccessEnv() []corev1.EnvVar {
	if s.AccessSecret == "" {
		return nil
	}
	secret := corev1.LocalObjectReference{Name: s.AccessSecret}
	return []corev1.EnvVar{
		{Name: "OAAS_ACCESS_URL", Value: s.PackageManager},
		{Name: "OAAS_ACCESS_KEY", ValueFrom: &corev1.EnvVarSource{SecretKeyRef: &corev1.SecretKeySelector{
			LocalObjectReference: secret, Key: "key",
		}}},
		{Name: "OAAS_TLS_ONLY", ValueFrom: &corev1.EnvVarSource{SecretKeyRef: &corev1.SecretKeySelector{
			LocalObjectReference: secret, Key: "tls_only", Optional: new(true),
		}}},
	}
}

// sortedEnv sorts variables by name. Of several variables with the same name, it keeps the first
// one.
func sortedEnv(env []corev1.EnvVar) []corev1.EnvVar {
	slices.SortStableFunc(env, func(a, b corev1.EnvVar) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(env, func(a, b corev1.EnvVar) bool { return a.Name == b.Name })
}

func (r *resources) kubernetes() corev1.ResourceRequirements {
	return corev1.ResourceRequirements{Requests: resourceList(r.cpuRequest, r.memoryRequest), Limits: resourceList(r.cpuLimit, r.memoryLimit)}
}

func resourceList(cpu, memory *resource.Quantity) corev1.ResourceList {
	if cpu == nil && memory == nil {
		return nil
	}
	l := corev1.ResourceList{}
	if cpu != nil {
		l[corev1.ResourceCPU] = *cpu
	}
	if memory != nil {
		l[corev1.ResourceMemory] = *memory
	}
	return l
}
