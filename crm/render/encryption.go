package render

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/hpcclab/oaas-go/api/function"
)

// Functions that run as Deployments get a second container on a protected platform, which takes the
// calls of the data grid over TLS. Both sides recognize each other by the key of the function.

// EncryptsKey is the annotation of the data grid's pods which shows that they can call functions over
// TLS. Its value is [Unit.SignatureMark].
const EncryptsKey = "oaas.io/encrypts-calls"

// ProxyName is the name of the container that takes calls over TLS.
const ProxyName = "tls-proxy"

// proxyPort returns the port of that container. It is one that Knative reserves in its pods, so that
// images which also run there do not use it.
func proxyPort(f *Function) int32 { return ifElse[int32](f.port == 8112, 8012, 8112) }

// tlsProxy returns the container that takes calls over TLS, and has the key in a Secret. It reaches
// the function at the address of the pod, like a Service: some listen only there, or only to IPv6.
func (u *Unit) tlsProxy(f *Function, secret *corev1.Secret) corev1.Container {
	security := u.restrictedSecurityContext()
	security.RunAsNonRoot, security.RunAsUser, security.ReadOnlyRootFilesystem = new(true), new(int64(containerUser)), new(true)
	port := proxyPort(f)
	return corev1.Container{
		Name: ProxyName, Image: u.settings.ODGMImage, ImagePullPolicy: u.settings.ODGMPullPolicy,
		Args: []string{"tls-proxy", "--listen", fmt.Sprintf(":%d", port), "--function", fmt.Sprintf("[$(POD_IP)]:%d", f.port)},
		Env: []corev1.EnvVar{keyVariable(secret), {Name: "POD_IP", ValueFrom: &corev1.EnvVarSource{
			FieldRef: &corev1.ObjectFieldSelector{APIVersion: "v1", FieldPath: "status.podIP"},
		}}},
		Ports: []corev1.ContainerPort{{ContainerPort: port, Protocol: corev1.ProtocolTCP}},
		Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{
			corev1.ResourceCPU: resource.MustParse("10m"), corev1.ResourceMemory: resource.MustParse("24Mi"),
		}},
		TerminationMessagePolicy: corev1.TerminationMessageFallbackToLogsOnError, SecurityContext: security,
		ReadinessProbe: readinessOf(port),
	}
}

// keyVariable returns the variable with the key of a function.
func keyVariable(secret *corev1.Secret) corev1.EnvVar {
	return corev1.EnvVar{Name: function.SignatureVariable, ValueFrom: &corev1.EnvVarSource{SecretKeyRef: &corev1.SecretKeySelector{
		LocalObjectReference: corev1.LocalObjectReference{Name: secret.Name}, Key: keyEntry,
	}}}
}

// readinessOf returns the probe of a container that is ready when it accepts connections.
func readinessOf(port int32) *corev1.Probe {
	return &corev1.Probe{
		ProbeHandler:  corev1.ProbeHandler{TCPSocket: &corev1.TCPSocketAction{Port: intstr.FromInt32(port)}},
		PeriodSeconds: 2, FailureThreshold: 3,
	}
}
