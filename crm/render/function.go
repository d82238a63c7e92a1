package render

import (
	"maps"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/intstr"
	servingv1 "knative.dev/serving/pkg/apis/serving/v1"

	"github.com/hpcclab/oaas-go/api/classruntime"
)

// Annotations, labels and values of Knative and of this project.
const (
	knativeServiceLabel = "serving.knative.dev/service"
	workloadKey         = "oaas.io/workload"

	minScale       = "autoscaling.knative.dev/min-scale"
	maxScale       = "autoscaling.knative.dev/max-scale"
	fromZeroScale  = "autoscaling.knative.dev/activation-scale"
	burstCapacity  = "autoscaling.knative.dev/target-burst-capacity"
	visibility     = "networking.knative.dev/visibility"
	versionKey     = "oaas.io/package-version"
	httpTwo        = "oaas.io/http2"
	containerName  = "function"
	knativeHTTPTwo = "h2c"
	knativeHTTPOne = "http1"
	defaultCPU     = "100m"
	cpuTarget      = 80
)

// functionObjects returns the objects that run a function.
func (u *Unit) functionObjects(f *Function, o *Observed) []*unstructured.Unstructured {
	if f.Name == "" {
		return nil
	}
	if u.Template == Knative {
		return []*unstructured.Unstructured{u.knativeService(f, o)}
	}
	scaled := u.autoscaler(f, o)
	objects := []*unstructured.Unstructured{u.deployment(f, o, scaled), u.service(f)}
	if scaled != nil {
		objects = append(objects, scaled)
	}
	if u.minReplicas(f, o) > 1 {
		objects = append(objects, u.disruptionBudget(f.Name, functionLabels(f), podLabels(f)))
	}
	return objects
}

func (u *Unit) knativeService(f *Function, o *Observed) *unstructured.Unstructured {
	annotations := maps.Clone(f.scaling)
	if annotations == nil {
		annotations = map[string]string{}
	}
	setDefault(annotations, burstCapacity, "0")
	if least := f.provision.MinScale; least != nil {
		setDefault(annotations, minScale, strconv.Itoa(int(*least)))
	}
	if most := deref(f.provision.MaxScale); most > 0 {
		setDefault(annotations, maxScale, strconv.Itoa(int(most)))
	}
	raiseMinScale(annotations, int(o.MinReplicas[f.Key]))
	maps.Copy(annotations, u.templateAnnotations(f))
	container := u.container(f, o)
	port := &container.Ports[0]
	port.Name = ifElse(f.http2, knativeHTTPTwo, knativeHTTPOne)
	s := servingv1.Service{ObjectMeta: u.meta(f.Name, functionLabels(f))}
	s.Labels[visibility] = "cluster-local"
	s.Spec.Template.Labels = u.labels(functionLabels(f))
	s.Spec.Template.Annotations = annotations
	s.Spec.Template.Spec.Containers = []corev1.Container{container}
	if n := f.provision.MaxConcurrency; n > 0 {
		s.Spec.Template.Spec.ContainerConcurrency = &n
	}
	if n := f.callSeconds; n > 0 {
		// Knative also gives a pod this time to stop. The other two limits would otherwise have the
		// cluster's defaults, which can be shorter.
		spec := &s.Spec.Template.Spec
		spec.TimeoutSeconds, spec.ResponseStartTimeoutSeconds, spec.IdleTimeoutSeconds = &n, &n, new(int64(0))
	}
	s.Spec.Traffic = u.traffic(f, o)
	return toUnstructured(KnativeServiceKind, &s)
}

// raiseMinScale raises the minimum scale to the replicas that enforcement requires, but not above
// the maximum scale. Knative rejects a scale from zero that is below the minimum.
func raiseMinScale(annotations map[string]string, least int) {
	if most, err := strconv.Atoi(annotations[maxScale]); err == nil && most > 0 {
		least = min(least, most)
	}
	if given, _ := strconv.Atoi(annotations[minScale]); least > given {
		annotations[minScale] = strconv.Itoa(least)
	}
	if start, err := strconv.Atoi(annotations[fromZeroScale]); err == nil && start < least {
		annotations[fromZeroScale] = strconv.Itoa(least)
	}
}

func setDefault(m map[string]string, key, value string) {
	if _, given := m[key]; !given {
		m[key] = value
	}
}

// templateAnnotations returns the annotations of a function's pods. They include the version of the
// package, so that a new version becomes a new revision even if the image is the same.
func (u *Unit) templateAnnotations(f *Function) map[string]string {
	annotations := map[string]string{"prometheus.io/scrape": "true", "prometheus.io/port": strconv.Itoa(int(f.port)), "prometheus.io/path": "/metrics"}
	if u.Version != "" {
		annotations[versionKey] = u.Version
	}
	return annotations
}

func (u *Unit) container(f *Function, o *Observed) corev1.Container {
	return corev1.Container{
		Name: containerName, Image: f.image, Env: u.functionEnv(f, o), Resources: f.resources.kubernetes(), SecurityContext: u.restrictedSecurityContext(),
		Ports: []corev1.ContainerPort{{ContainerPort: f.port, Protocol: corev1.ProtocolTCP}},
	}
}

// minReplicas returns the minimum number of replicas. It is at least one, as nothing can start a
// function from zero without Knative.
func (u *Unit) minReplicas(f *Function, o *Observed) int32 {
	asked := o.MinReplicas[f.Key]
	if most := deref(f.provision.MaxScale); most > 0 {
		asked = min(asked, most)
	}
	return max(deref(f.provision.MinScale), asked, 1)
}

func (u *Unit) deployment(f *Function, o *Observed, scaled *unstructured.Unstructured) *unstructured.Unstructured {
	container := u.container(f, o)
	if scaled != nil && container.Resources.Requests.Cpu().IsZero() {
		if container.Resources.Requests == nil {
			container.Resources.Requests = corev1.ResourceList{}
		}
		// the autoscaler needs the request as its reference
		container.Resources.Requests[corev1.ResourceCPU] = defaultCPURequest(f)
	}
	container.ReadinessProbe = readinessOf(f.port)
	containers := []corev1.Container{container}
	if secret := u.KeySecret(f, o); secret != nil {
		containers = append(containers, u.tlsProxy(f, secret))
	}
	selector := u.labels(podLabels(f))
	no := false
	d := appsv1.Deployment{ObjectMeta: u.meta(f.Name, functionLabels(f))}
	if scaled == nil {
		n := u.minReplicas(f, o)
		d.Spec.Replicas = &n
	}
	d.Spec.Selector = &metav1.LabelSelector{MatchLabels: selector}
	d.Spec.Template = corev1.PodTemplateSpec{
		ObjectMeta: metav1.ObjectMeta{Labels: selector, Annotations: u.templateAnnotations(f)},
		Spec: corev1.PodSpec{
			Containers: containers, AutomountServiceAccountToken: &no, EnableServiceLinks: &no, Affinity: podAntiAffinity(selector),
		},
	}
	if n := f.callSeconds; n > 0 {
		d.Spec.Template.Spec.TerminationGracePeriodSeconds = &n
	}
	if f.http2 {
		d.Spec.Template.Annotations[httpTwo] = "true"
	}
	return toUnstructured(appsv1.SchemeGroupVersion.WithKind("Deployment"), &d)
}

// defaultCPURequest returns the default CPU request for a function without one. It does not exceed
// the function's limit.
func defaultCPURequest(f *Function) resource.Quantity {
	usual := resource.MustParse(defaultCPU)
	if most := f.resources.cpuLimit; most != nil && most.Cmp(usual) < 0 {
		return *most
	}
	return usual
}

// podAntiAffinity returns an affinity that prefers different nodes for pods with the same labels.
func podAntiAffinity(labels map[string]string) *corev1.Affinity {
	return &corev1.Affinity{PodAntiAffinity: &corev1.PodAntiAffinity{
		PreferredDuringSchedulingIgnoredDuringExecution: []corev1.WeightedPodAffinityTerm{{
			Weight: 100, PodAffinityTerm: corev1.PodAffinityTerm{
				LabelSelector: &metav1.LabelSelector{MatchLabels: labels}, TopologyKey: corev1.LabelHostname,
			},
		}},
	}}
}

func (u *Unit) service(f *Function) *unstructured.Unstructured {
	port := corev1.ServicePort{Name: "http", Port: 80, TargetPort: intstr.FromInt32(f.port), Protocol: corev1.ProtocolTCP}
	if f.http2 {
		port.AppProtocol = new("kubernetes.io/h2c")
	}
	ports := []corev1.ServicePort{port}
	if u.ServesPackage() {
		// also on an open platform, whose data grid may use it until it has the next package
		ports = append(ports, corev1.ServicePort{Name: "https", Port: 443, TargetPort: intstr.FromInt32(proxyPort(f)), Protocol: corev1.ProtocolTCP})
	}
	s := corev1.Service{ObjectMeta: u.meta(f.Name, functionLabels(f)), Spec: corev1.ServiceSpec{Selector: u.labels(podLabels(f)), Ports: ports}}
	return toUnstructured(corev1.SchemeGroupVersion.WithKind("Service"), &s)
}

// autoscaler returns the autoscaler of a Deployment, or nil if the number of replicas is fixed.
func (u *Unit) autoscaler(f *Function, o *Observed) *unstructured.Unstructured {
	least, most := u.minReplicas(f, o), deref(f.provision.MaxScale)
	if most == 0 {
		most = u.settings.MaxReplicas
	}
	if u.settings.NoHPA || u.Template == Dev || least >= most {
		return nil
	}
	percent := int32(cpuTarget)
	h := autoscalingv2.HorizontalPodAutoscaler{ObjectMeta: u.meta(f.Name, functionLabels(f)), Spec: autoscalingv2.HorizontalPodAutoscalerSpec{
		ScaleTargetRef: autoscalingv2.CrossVersionObjectReference{APIVersion: "apps/v1", Kind: "Deployment", Name: f.Name},
		MinReplicas:    &least, MaxReplicas: most,
		// without the proxy, whose request is small and would soon be exceeded
		Metrics: []autoscalingv2.MetricSpec{{Type: autoscalingv2.ContainerResourceMetricSourceType, ContainerResource: &autoscalingv2.ContainerResourceMetricSource{
			Name: corev1.ResourceCPU, Container: containerName, Target: autoscalingv2.MetricTarget{Type: autoscalingv2.UtilizationMetricType, AverageUtilization: &percent},
		}}},
	}}
	return toUnstructured(autoscalingv2.SchemeGroupVersion.WithKind("HorizontalPodAutoscaler"), &h)
}

// disruptionBudget returns a budget that allows at most one pod to be evicted at a time.
func (u *Unit) disruptionBudget(name string, labels, pods map[string]string) *unstructured.Unstructured {
	one := intstr.FromInt32(1)
	b := policyv1.PodDisruptionBudget{ObjectMeta: u.meta(name, labels), Spec: policyv1.PodDisruptionBudgetSpec{
		MaxUnavailable: &one,
		Selector:       &metav1.LabelSelector{MatchLabels: mergeMaps(map[string]string{classruntime.OwnerKey: u.Owner}, pods)},
	}}
	return toUnstructured(policyv1.SchemeGroupVersion.WithKind("PodDisruptionBudget"), &b)
}
