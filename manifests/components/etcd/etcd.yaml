# Three members, of which one can fail. `oaas install` and the Helm chart add certificates, by which
# they know each other and the Package Manager. Without them, only the network policy protects etcd.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: oaas-etcd
  namespace: oaas
  labels: {app.kubernetes.io/name: oaas-etcd}
spec:
  replicas: 3
  serviceName: oaas-etcd-peers
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: oaas-etcd}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: oaas-etcd
        app.kubernetes.io/part-of: oaas
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
      - maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
        labelSelector:
          matchLabels: {app.kubernetes.io/name: oaas-etcd}
      containers:
      - name: etcd
        image: registry.k8s.io/etcd:3.6.4-0
        command: [etcd]
        args:
        - --name=$(POD_NAME)
        - --data-dir=/data/etcd
        - --listen-client-urls=http://0.0.0.0:2379
        - --advertise-client-urls=http://$(POD_NAME).oaas-etcd-peers:2379
        - --listen-peer-urls=http://0.0.0.0:2380
        - --initial-advertise-peer-urls=http://$(POD_NAME).oaas-etcd-peers:2380
        - --initial-cluster=oaas-etcd-0=http://oaas-etcd-0.oaas-etcd-peers:2380,oaas-etcd-1=http://oaas-etcd-1.oaas-etcd-peers:2380,oaas-etcd-2=http://oaas-etcd-2.oaas-etcd-peers:2380
        - --initial-cluster-token=oaas
        - --listen-metrics-urls=http://0.0.0.0:2381
        - --auto-compaction-mode=periodic
        - --auto-compaction-retention=1h
        env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        ports:
        - {name: client, containerPort: 2379}
        - {name: peer, containerPort: 2380}
        - {name: metrics, containerPort: 2381}
        startupProbe:
          httpGet: {path: /livez, port: metrics}
          periodSeconds: 2
          failureThreshold: 90
        livenessProbe:
          httpGet: {path: /livez, port: metrics}
          periodSeconds: 10
          failureThreshold: 6
        readinessProbe:
          httpGet: {path: /readyz, port: metrics}
          periodSeconds: 5
        resources:
          requests: {cpu: 50m, memory: 64Mi}
          limits: {memory: 512Mi}
        securityContext:
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
        volumeMounts:
        - {name: data, mountPath: /data}
        - {name: tmp, mountPath: /tmp}
      volumes:
      - name: tmp
        emptyDir: {}
  volumeClaimTemplates:
  - metadata:
      name: data
      labels: {app.kubernetes.io/name: oaas-etcd, app.kubernetes.io/part-of: oaas}
    spec:
      accessModes: [ReadWriteOnce]
      resources:
        requests: {storage: 2Gi}
---
apiVersion: v1
kind: Service
metadata:
  name: oaas-etcd
  namespace: oaas
  labels: {app.kubernetes.io/name: oaas-etcd}
spec:
  selector: {app.kubernetes.io/name: oaas-etcd}
  ports:
  - {name: client, port: 2379, targetPort: client}
---
apiVersion: v1
kind: Service
metadata:
  name: oaas-etcd-peers
  namespace: oaas
  labels: {app.kubernetes.io/name: oaas-etcd}
spec:
  clusterIP: None
  # members must resolve each other before they are ready
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: oaas-etcd}
  ports:
  - {name: client, port: 2379, targetPort: client}
  - {name: peer, port: 2380, targetPort: peer}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: oaas-etcd
  namespace: oaas
  labels: {app.kubernetes.io/name: oaas-etcd}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: oaas-etcd}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: oaas-etcd
  namespace: oaas
  labels: {app.kubernetes.io/name: oaas-etcd}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: oaas-etcd}
  policyTypes: [Ingress]
  ingress:
  - from:
    - podSelector:
        matchLabels: {app.kubernetes.io/name: oaas-pm}
    - podSelector:
        matchLabels: {app.kubernetes.io/name: oaas-etcd}
    ports:
    - {port: client}
  - from:
    - podSelector:
        matchLabels: {app.kubernetes.io/name: oaas-etcd}
    ports:
    - {port: peer}
  - ports:
    - {port: metrics}
