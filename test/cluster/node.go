package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"text/template"
)

const (
	apiPort = 6443
	// nodePortOfRegistry is the NodePort of the Package Manager, from which nodes pull images of
	// registry.oaas.test.
	nodePortOfRegistry = 30050
	// registryPort is the port of the registry beside the cluster, at the machine's address in the
	// cluster's network.
	registryPort = 5000
)

// The hosts of images, as pods name them. Nodes can reach no other hosts.
const (
	// RegistryHost is the registry of the Package Manager in the cluster, at NodePort 30050.
	RegistryHost = "registry.oaas.test"
	// ImagesHost is the registry beside the cluster, which runs from the start. Push images to
	// [Cluster.RegistryAddr].
	ImagesHost = "images.oaas.test"
)

func nodeName(i int) string { return "node" + strconv.Itoa(i) }

// The folders of a node, for small and for large files.
func (s state) nodeDir(i int) string  { return filepath.Join(stateDir(s.Name), nodeName(i)) }
func (s state) nodeData(i int) string { return filepath.Join(dataRoot, s.Name, nodeName(i)) }
func (s state) socket(i int) string   { return filepath.Join(s.nodeDir(i), "containerd.sock") }

// daemons returns the processes of the cluster in the order in which they start.
func (s state) daemons(bin map[string]string) []daemon {
	sub, keys := s.subnets(), &authority{dir: filepath.Join(stateDir(s.Name), "pki")}
	conf := func(name string) string { return "--kubeconfig=" + filepath.Join(stateDir(s.Name), name+".conf") }
	all := []daemon{
		{"etcd", 1, append([]string{bin["etcd"]}, etcdFlags(filepath.Join(dataRoot, s.Name, "etcd"), 2379, 2380)...)},
		{"apiserver", 1, append(append([]string{bin["kube-apiserver"]}, apiserverFlags(keys, 2379, apiPort, sub.services.String())...),
			"--bind-address=0.0.0.0", "--advertise-address="+sub.node(1), "--authorization-mode=Node,RBAC",
			"--kubelet-client-certificate="+keys.path("admin.crt"), "--kubelet-client-key="+keys.path("admin.key"),
			"--kubelet-preferred-address-types=InternalIP",
			"--default-not-ready-toleration-seconds=20", "--default-unreachable-toleration-seconds=20")},
		{"controller-manager", 1, []string{bin["kube-controller-manager"], conf("controller-manager"), "--use-service-account-credentials", "--leader-elect=false",
			"--service-account-private-key-file=" + keys.path("sa.key"), "--root-ca-file=" + keys.path("ca.crt"), "--allocate-node-cidrs=false",
			"--node-monitor-period=2s", "--node-monitor-grace-period=20s", "--kube-api-qps=100", "--kube-api-burst=200"}},
		{"scheduler", 1, []string{bin["kube-scheduler"], conf("scheduler"), "--leader-elect=false", "--kube-api-qps=100", "--kube-api-burst=200"}},
		{"registry", 0, []string{bin["crane"], "registry", "serve", "--address", s.registryAddr(), "--disk", s.registryDir()}},
	}
	for i := 1; i <= s.Nodes; i++ {
		dir := s.nodeDir(i)
		all = append(all,
			daemon{fmt.Sprintf("containerd-%d", i), i, []string{"containerd", "-c", filepath.Join(dir, "containerd.toml")}},
			daemon{fmt.Sprintf("kubelet-%d", i), i, []string{bin["kubelet"], "--config=" + filepath.Join(dir, "kubelet.yaml"), conf(nodeName(i)),
				"--hostname-override=" + nodeName(i), "--node-ip=" + sub.node(i), "--root-dir=" + filepath.Join(s.nodeData(i), "kubelet"),
				"--cert-dir=" + filepath.Join(dir, "pki")}},
			daemon{fmt.Sprintf("kube-proxy-%d", i), i, []string{bin["kube-proxy"], "--config=" + filepath.Join(dir, "proxy.yaml")}})
	}
	return all
}

func (s state) registryAddr() string { return fmt.Sprintf("%s:%d", s.subnets().host(), registryPort) }

func (s state) registryDir() string { return filepath.Join(dataRoot, s.Name, "registry") }

// certify creates the keys, and a kubeconfig for each client of the API server.
func (s state) certify() error {
	sub := s.subnets()
	keys, err := newAuthority(filepath.Join(stateDir(s.Name), "pki"))
	if err != nil {
		return err
	}
	err = keys.certify("apiserver", "kube-apiserver", nil, "kubernetes", "kubernetes.default", "kubernetes.default.svc",
		"kubernetes.default.svc.cluster.local", "localhost", "127.0.0.1", sub.service(1), sub.node(1))
	if err != nil {
		return err
	}
	users := []struct{ name, user, group string }{
		{"admin", "admin", "system:masters"},
		{"controller-manager", "system:kube-controller-manager", ""},
		{"scheduler", "system:kube-scheduler", ""},
		{"proxy", "system:kube-proxy", ""},
	}
	for i := 1; i <= s.Nodes; i++ {
		users = append(users, struct{ name, user, group string }{nodeName(i), "system:node:" + nodeName(i), "system:nodes"})
	}
	for _, u := range users {
		if err := keys.certify(u.name, u.user, []string{u.group}); err != nil {
			return err
		}
		server := fmt.Sprintf("https://%s:%d", sub.node(1), apiPort)
		if err := writeKubeconfig(filepath.Join(stateDir(s.Name), u.name+".conf"), server, keys, u.name); err != nil {
			return err
		}
	}
	return nil
}

// configure writes the configuration of a node's daemons, and creates the control group of its
// pods.
func (s state) configure(i int, pause string) error {
	if _, err := makeGroup(s.group(nodeName(i))); err != nil {
		return err
	}
	if err := os.MkdirAll(s.nodeData(i), 0o755); err != nil {
		return err
	}
	snapshotter, err := snapshotterFor(s.nodeData(i))
	if err != nil {
		return err
	}
	sub := s.subnets()
	values := map[string]string{
		"Dir": s.nodeDir(i), "Data": s.nodeData(i), "State": stateDir(s.Name), "Node": nodeName(i), "Socket": s.socket(i), "Group": s.group(nodeName(i)),
		"Pods": sub.podsOf(i), "AllPods": sub.pods.String(), "DNS": sub.service(10), "Pause": pause, "Snapshotter": snapshotter,
		"Registry": fmt.Sprintf("http://%s:%d", sub.node(1), nodePortOfRegistry), "Images": "http://" + s.registryAddr(),
	}
	for name, text := range nodeFiles {
		var b strings.Builder
		if err := template.Must(template.New(name).Option("missingkey=error").Parse(text)).Execute(&b, values); err != nil {
			return err
		}
		if err := writeFile(filepath.Join(s.nodeDir(i), name), []byte(b.String()), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// nodeFiles holds the files in the folder of a node. Containers are connected with routes (ptp) and
// not with a bridge, so that packets to a Service always pass the rules of kube-proxy.
var nodeFiles = map[string]string{
	"cni/10-oaas.conflist": `{"cniVersion": "0.4.0", "name": "oaas", "plugins": [
  {"type": "ptp", "ipMasq": false, "ipam": {"type": "host-local", "dataDir": "{{.Dir}}/ipam", "ranges": [[{"subnet": "{{.Pods}}"}]], "routes": [{"dst": "0.0.0.0/0"}]}},
  {"type": "portmap", "capabilities": {"portMappings": true}}]}
`,
	"certs.d/" + RegistryHost + "/hosts.toml": `server = "{{.Registry}}"
[host."{{.Registry}}"]
  capabilities = ["pull", "resolve"]
`,
	"certs.d/" + ImagesHost + "/hosts.toml": `server = "{{.Images}}"
[host."{{.Images}}"]
  capabilities = ["pull", "resolve"]
`,
	"resolv.conf": "nameserver 127.0.0.1\n",
	"containerd.toml": `version = 2
root = "{{.Data}}/containerd"
state = "{{.Dir}}/containerd"
[grpc]
  address = "{{.Socket}}"
[ttrpc]
  address = "{{.Socket}}.ttrpc"
[plugins."io.containerd.internal.v1.opt"]
  path = "{{.Data}}/opt"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "{{.Pause}}"
  restrict_oom_score_adj = true
  disable_apparmor = true
  netns_mounts_under_state_dir = true
  stream_server_address = "127.0.0.1"
  [plugins."io.containerd.grpc.v1.cri".containerd]
    snapshotter = "{{.Snapshotter}}"
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
    conf_dir = "{{.Dir}}/cni"
  [plugins."io.containerd.grpc.v1.cri".registry]
    config_path = "{{.Dir}}/certs.d"
`,
	"kubelet.yaml": `apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication:
  anonymous: {enabled: false}
  webhook: {enabled: true}
  x509: {clientCAFile: "{{.State}}/pki/ca.crt"}
authorization: {mode: Webhook}
cgroupDriver: cgroupfs
cgroupRoot: /{{.Group}}
enforceNodeAllocatable: []
failCgroupV1: false
failSwapOn: false
localStorageCapacityIsolation: false
oomScoreAdj: 0
containerRuntimeEndpoint: unix://{{.Socket}}
clusterDNS: ["{{.DNS}}"]
clusterDomain: cluster.local
resolvConf: "{{.Dir}}/resolv.conf"
podLogsDir: "{{.Data}}/logs" # each kubelet deletes the logs of pods that it does not know
evictionHard: {memory.available: 100Mi}
imageGCHighThresholdPercent: 100 # images are imported: what is collected could not be pulled
imageGCLowThresholdPercent: 99
maxPods: 240
nodeStatusUpdateFrequency: 4s
nodeLeaseDurationSeconds: 16
registryPullQPS: 0
serializeImagePulls: false
kubeAPIQPS: 100
kubeAPIBurst: 200
`,
	"proxy.yaml": `apiVersion: kubeproxy.config.k8s.io/v1alpha1
kind: KubeProxyConfiguration
clientConnection: {kubeconfig: "{{.State}}/proxy.conf"}
clusterCIDR: {{.AllPods}}
mode: iptables
hostnameOverride: {{.Node}}
conntrack: {maxPerCore: 0}
healthzBindAddress: 127.0.0.1:10256
metricsBindAddress: 127.0.0.1:10249
`,
}
