---
apiVersion: apps/v1
kind: Deployment
metadata:
  annotations:
    oaas.io/applied: 7ba76af649b98098
  labels:
    app: legacy
    oaas.io/function: math-add
    oaas.io/owner: legacy
  name: legacy-math-add-pods
  namespace: oaas
  ownerReferences:
  - apiVersion: oaas.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ClassRuntime
    name: legacy
    uid: uid-2
spec:
  replicas: 1
  selector:
    matchLabels:
      app: legacy
      oaas.io/function: math-add
      oaas.io/owner: legacy
      oaas.io/workload: deployment
  template:
    metadata:
      annotations:
        oaas.io/http2: "true"
        prometheus.io/path: /metrics
        prometheus.io/port: "8080"
        prometheus.io/scrape: "true"
      labels:
        app: legacy
        oaas.io/function: math-add
        oaas.io/owner: legacy
        oaas.io/workload: deployment
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app: legacy
                  oaas.io/function: math-add
                  oaas.io/owner: legacy
                  oaas.io/workload: deployment
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - env:
        - name: K_CONFIGURATION
          value: legacy-math-add-pods
        - name: K_REVISION
          value: legacy-math-add-pods
        - name: K_SERVICE
          value: legacy-math-add-pods
        - name: OAAS_URL
          value: http://oaas-gateway.oaas
        - name: ODGM_ENABLED
          value: "no"
        - name: ODGM_SERVICE
          value: legacy-odgm:8080
        - name: OPRC_ZENOH_MODE
          value: client
        - name: OPRC_ZENOH_PEERS
          value: tcp/oaas-router.oaas:17447
        - name: OTEL_EXPORTER_OTLP_ENDPOINT
          value: http://otel-collector:4317
        - name: OTEL_EXPORTER_OTLP_PROTOCOL
          value: grpc
        - name: OTEL_LOGS_ENABLED
          value: "false"
        - name: OTEL_SERVICE_NAME
          value: legacy-math-add-pods
        - name: OTEL_TRACES_ENABLED
          value: "true"
        - name: OTEL_TRACES_SAMPLER
          value: parentbased_traceidratio
        - name: OTEL_TRACES_SAMPLER_ARG
          value: "0.1"
        - name: PORT
          value: "8080"
        image: reg/add
        name: function
        ports:
        - containerPort: 8080
          protocol: TCP
        readinessProbe:
          failureThreshold: 3
          periodSeconds: 2
          tcpSocket:
            port: 8080
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          runAsNonRoot: true
          seccompProfile:
            type: RuntimeDefault
      enableServiceLinks: false
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    oaas.io/applied: ec9e9db6de339684
  labels:
    app: legacy
    oaas.io/function: math-add
    oaas.io/owner: legacy
  name: legacy-math-add-pods
  namespace: oaas
  ownerReferences:
  - apiVersion: oaas.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ClassRuntime
    name: legacy
    uid: uid-2
spec:
  ports:
  - appProtocol: kubernetes.io/h2c
    name: http
    port: 80
    protocol: TCP
    targetPort: 8080
  selector:
    app: legacy
    oaas.io/function: math-add
    oaas.io/owner: legacy
    oaas.io/workload: deployment
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    oaas.io/applied: db3fdcb053a2ecee
  labels:
    app: legacy
    oaas.io/class: math-calc
    oaas.io/owner: legacy
  name: legacy-odgm
  namespace: oaas
  ownerReferences:
  - apiVersion: oaas.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ClassRuntime
    name: legacy
    uid: uid-2
spec:
  clusterIP: None
  ports:
  - name: http
    port: 8080
    protocol: TCP
    targetPort: http
  - name: zenoh
    port: 17447
    protocol: TCP
    targetPort: zenoh
  - name: members
    port: 17448
    protocol: TCP
    targetPort: members
  publishNotReadyAddresses: true
  selector:
    oaas.io/class: math-calc
    oaas.io/owner: legacy
---
apiVersion: v1
data:
  members: |
    legacy-odgm-0=legacy-odgm-0.legacy-odgm:17448
  members.revision: "0"
kind: ConfigMap
metadata:
  annotations:
    oaas.io/applied: 3f0c501c83d26eec
  labels:
    app: legacy
    oaas.io/class: math-calc
    oaas.io/owner: legacy
  name: legacy-odgm-members
  namespace: oaas
  ownerReferences:
  - apiVersion: oaas.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ClassRuntime
    name: legacy
    uid: uid-2
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    oaas.io/applied: 382618e51ecaf8e2
    oaas.io/installation: 28he9zf5
  labels:
    app: legacy
    oaas.io/class: math-calc
    oaas.io/owner: legacy
  name: legacy-odgm
  namespace: oaas
  ownerReferences:
  - apiVersion: oaas.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ClassRuntime
    name: legacy
    uid: uid-2
spec:
  podManagementPolicy: Parallel
  replicas: 1
  selector:
    matchLabels:
      oaas.io/class: math-calc
      oaas.io/owner: legacy
  serviceName: legacy-odgm
  template:
    metadata:
      annotations:
        prometheus.io/path: /metrics
        prometheus.io/port: "8080"
        prometheus.io/scrape: "true"
      labels:
        app: legacy
        oaas.io/class: math-calc
        oaas.io/owner: legacy
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  oaas.io/class: math-calc
                  oaas.io/owner: legacy
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - args:
        - --data-dir
        - /data
        env:
        - name: ODGM_BACKUP_FOLDER
          value: oaas/math.Calc
        - name: ODGM_CHAIN_SECRET
          valueFrom:
            secretKeyRef:
              key: secret
              name: oaas-chain
              optional: true
        - name: ODGM_CLUSTER_ID
          value: legacy
        - name: ODGM_COLLECTION
          value: '[{"name":"math.Calc","partition_count":2,"replica_count":1,"shard_type":"none","shard_assignments":[],"options":{},"invocations":{"fn_routes":{"add":{"url":"http://legacy-math-add-pods.oaas.svc.cluster.local/","stateless":true,"standby":false,"active_group":null},"far":{"url":"http://other.oaas.svc.cluster.local/","stateless":true,"standby":false,"active_group":null},"gone":{"url":"https://a.example.com/x","stateless":true,"standby":false,"active_group":null},"plus":{"url":"http://legacy-math-add-pods.oaas.svc.cluster.local/","stateless":true,"standby":false,"active_group":null},"sum":{"url":"wasm://math.sum","stateless":true,"standby":false,"active_group":null,"wasm_module_url":"oci://reg/sum"}},"disabled_fn":[]}}]'
        - name: ODGM_FUNCTION_CA
          value: /etc/oaas/functions/ca.crt
        - name: ODGM_GROUP
          value: '@/etc/oaas/members/members'
        - name: ODGM_LOG
          value: debug
        - name: ODGM_MEMBERS
          value: 3,7
        - name: ODGM_NODE_ID
          value: "3"
        - name: OPRC_CLS_ID
          value: math.Calc
        - name: OPRC_DEPLOYMENT_ID
          value: legacy
        - name: OPRC_ZENOH_MODE
          value: client
        - name: OPRC_ZENOH_PEERS
          value: tcp/oaas-router.oaas:17447
        - name: OTEL_EXPORTER_OTLP_ENDPOINT
          value: http://otel-collector:4317
        - name: OTEL_EXPORTER_OTLP_PROTOCOL
          value: grpc
        - name: OTEL_LOGS_ENABLED
          value: "false"
        - name: OTEL_SERVICE_NAME
          value: legacy-odgm
        - name: OTEL_TRACES_ENABLED
          value: "true"
        - name: OTEL_TRACES_SAMPLER
          value: parentbased_traceidratio
        - name: OTEL_TRACES_SAMPLER_ARG
          value: "0.1"
        envFrom:
        - secretRef:
            name: oaas-backup
            optional: true
        image: reg/odgm:1
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: http
          periodSeconds: 10
          timeoutSeconds: 5
        name: odgm
        ports:
        - containerPort: 8080
          name: http
          protocol: TCP
        - containerPort: 17447
          name: zenoh
          protocol: TCP
        - containerPort: 17448
          name: members
          protocol: TCP
        readinessProbe:
          failureThreshold: 3
          httpGet:
            path: /readyz
            port: http
          periodSeconds: 2
          timeoutSeconds: 2
        resources:
          requests:
            cpu: 50m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          seccompProfile:
            type: RuntimeDefault
        startupProbe:
          failureThreshold: 300
          httpGet:
            path: /healthz
            port: http
          periodSeconds: 2
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /data
          name: data
        - mountPath: /tmp
          name: tmp
        - mountPath: /etc/oaas/members
          name: members
          readOnly: true
        - mountPath: /etc/oaas/functions
          name: function-ca
          readOnly: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 60
      volumes:
      - emptyDir: {}
        name: tmp
      - configMap:
          name: legacy-odgm-members
        name: members
      - name: function-ca
        secret:
          items:
          - key: ca.crt
            path: ca.crt
          optional: true
          secretName: serving-certs
  volumeClaimTemplates:
  - metadata:
      labels:
        oaas.io/owner: legacy
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 1Gi
      volumeMode: Filesystem
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  annotations:
    oaas.io/applied: c0a2d0d04067866b
  labels:
    app: legacy
    oaas.io/class: math-calc
    oaas.io/owner: legacy
  name: legacy-odgm
  namespace: oaas
  ownerReferences:
  - apiVersion: oaas.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ClassRuntime
    name: legacy
    uid: uid-2
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      oaas.io/class: math-calc
      oaas.io/owner: legacy
