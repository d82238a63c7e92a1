---
apiVersion: apps/v1
kind: Deployment
metadata:
  annotations:
    oaas.io/applied: 504e5f71656134a8
  labels:
    app: cart-x1
    oaas.io/function: f
    oaas.io/owner: cart-x1
  name: cart-x1-f-pods
  namespace: oaas
  ownerReferences:
  - apiVersion: oaas.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ClassRuntime
    name: cart-x1
    uid: uid-1
spec:
  selector:
    matchLabels:
      app: cart-x1
      oaas.io/function: f
      oaas.io/owner: cart-x1
      oaas.io/workload: deployment
  template:
    metadata:
      annotations:
        oaas.io/package-version: "2"
        prometheus.io/path: /metrics
        prometheus.io/port: "8112"
        prometheus.io/scrape: "true"
      labels:
        app: cart-x1
        oaas.io/function: f
        oaas.io/owner: cart-x1
        oaas.io/workload: deployment
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app: cart-x1
                  oaas.io/function: f
                  oaas.io/owner: cart-x1
                  oaas.io/workload: deployment
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - env:
        - name: K_CONFIGURATION
          value: cart-x1-f-pods
        - name: K_REVISION
          value: "2"
        - name: K_SERVICE
          value: cart-x1-f-pods
        - name: OAAS_SIGNATURE_KEY
          valueFrom:
            secretKeyRef:
              key: key
              name: cart-x1-f-pods-key-2wlwnswc
        - name: OAAS_URL
          value: http://oaas-gateway.oaas
        - name: ODGM_ENABLED
          value: "true"
        - name: ODGM_SERVICE
          value: cart-x1-odgm:8080
        - name: OPRC_ZENOH_MODE
          value: client
        - name: OPRC_ZENOH_PEERS
          value: tcp/oaas-router.oaas:17447
        - name: PORT
          value: "8112"
        image: i
        name: function
        ports:
        - containerPort: 8112
          protocol: TCP
        readinessProbe:
          failureThreshold: 3
          periodSeconds: 2
          tcpSocket:
            port: 8112
        resources:
          requests:
            cpu: 100m
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          runAsNonRoot: true
          seccompProfile:
            type: RuntimeDefault
      - args:
        - tls-proxy
        - --listen
        - :8012
        - --function
        - '[$(POD_IP)]:8112'
        env:
        - name: OAAS_SIGNATURE_KEY
          valueFrom:
            secretKeyRef:
              key: key
              name: cart-x1-f-pods-key-2wlwnswc
        - name: POD_IP
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: status.podIP
        image: reg/odgm:1
        name: tls-proxy
        ports:
        - containerPort: 8012
          protocol: TCP
        readinessProbe:
          failureThreshold: 3
          periodSeconds: 2
          tcpSocket:
            port: 8012
        resources:
          requests:
            cpu: 10m
            memory: 24Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          runAsUser: 65532
          seccompProfile:
            type: RuntimeDefault
        terminationMessagePolicy: FallbackToLogsOnError
      enableServiceLinks: false
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    oaas.io/applied: 2268a8d7e4bd63ae
  labels:
    app: cart-x1
    oaas.io/function: f
    oaas.io/owner: cart-x1
  name: cart-x1-f-pods
  namespace: oaas
  ownerReferences:
  - apiVersion: oaas.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ClassRuntime
    name: cart-x1
    uid: uid-1
spec:
  ports:
  - name: http
    port: 80
    protocol: TCP
    targetPort: 8112
  - name: https
    port: 443
    protocol: TCP
    targetPort: 8012
  selector:
    app: cart-x1
    oaas.io/function: f
    oaas.io/owner: cart-x1
    oaas.io/workload: deployment
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  annotations:
    oaas.io/applied: e15ee95e8ea42166
  labels:
    app: cart-x1
    oaas.io/function: f
    oaas.io/owner: cart-x1
  name: cart-x1-f-pods
  namespace: oaas
  ownerReferences:
  - apiVersion: oaas.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ClassRuntime
    name: cart-x1
    uid: uid-1
spec:
  maxReplicas: 20
  metrics:
  - containerResource:
      container: function
      name: cpu
      target:
        averageUtilization: 80
        type: Utilization
    type: ContainerResource
  minReplicas: 1
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: cart-x1-f-pods
---
apiVersion: apps/v1
kind: Deployment
metadata:
  annotations:
    oaas.io/applied: cc2690220b653575
  labels:
    app: cart-x1
    oaas.io/function: g
    oaas.io/owner: cart-x1
  name: cart-x1-g-pods
  namespace: oaas
  ownerReferences:
  - apiVersion: oaas.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ClassRuntime
    name: cart-x1
    uid: uid-1
spec:
  selector:
    matchLabels:
      app: cart-x1
      oaas.io/function: g
      oaas.io/owner: cart-x1
      oaas.io/workload: deployment
  template:
    metadata:
      annotations:
        oaas.io/http2: "true"
        oaas.io/package-version: "2"
        prometheus.io/path: /metrics
        prometheus.io/port: "8080"
        prometheus.io/scrape: "true"
      labels:
        app: cart-x1
        oaas.io/function: g
        oaas.io/owner: cart-x1
        oaas.io/workload: deployment
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app: cart-x1
                  oaas.io/function: g
                  oaas.io/owner: cart-x1
                  oaas.io/workload: deployment
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - env:
        - name: K_CONFIGURATION
          value: cart-x1-g-pods
        - name: K_REVISION
          value: "2"
        - name: K_SERVICE
          value: cart-x1-g-pods
        - name: OAAS_URL
          value: http://oaas-gateway.oaas
        - name: ODGM_ENABLED
          value: "true"
        - name: ODGM_SERVICE
          value: cart-x1-odgm:8080
        - name: OPRC_ZENOH_MODE
          value: client
        - name: OPRC_ZENOH_PEERS
          value: tcp/oaas-router.oaas:17447
        - name: PORT
          value: "8080"
        image: j
        name: function
        ports:
        - containerPort: 8080
          protocol: TCP
        readinessProbe:
          failureThreshold: 3
          periodSeconds: 2
          tcpSocket:
            port: 8080
        resources:
          requests:
            cpu: 100m
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          runAsNonRoot: true
          seccompProfile:
            type: RuntimeDefault
      - args:
        - tls-proxy
        - --listen
        - :8112
        - --function
        - '[$(POD_IP)]:8080'
        env:
        - name: OAAS_SIGNATURE_KEY
          valueFrom:
            secretKeyRef:
              key: key
              name: cart-x1-g-pods-key-2wlwnswc
        - name: POD_IP
          valueFrom:
            fieldRef:
              apiVersion: v1
              fieldPath: status.podIP
        image: reg/odgm:1
        name: tls-proxy
        ports:
        - containerPort: 8112
          protocol: TCP
        readinessProbe:
          failureThreshold: 3
          periodSeconds: 2
          tcpSocket:
            port: 8112
        resources:
          requests:
            cpu: 10m
            memory: 24Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
          runAsNonRoot: true
          runAsUser: 65532
          seccompProfile:
            type: RuntimeDefault
        terminationMessagePolicy: FallbackToLogsOnError
      enableServiceLinks: false
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    oaas.io/applied: 39dbca8da7199ad8
  labels:
    app: cart-x1
    oaas.io/function: g
    oaas.io/owner: cart-x1
  name: cart-x1-g-pods
  namespace: oaas
  ownerReferences:
  - apiVersion: oaas.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ClassRuntime
    name: cart-x1
    uid: uid-1
spec:
  ports:
  - appProtocol: kubernetes.io/h2c
    name: http
    port: 80
    protocol: TCP
    targetPort: 8080
  - name: https
    port: 443
    protocol: TCP
    targetPort: 8112
  selector:
    app: cart-x1
    oaas.io/function: g
    oaas.io/owner: cart-x1
    oaas.io/workload: deployment
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  annotations:
    oaas.io/applied: 45cecbd0c71b11cf
  labels:
    app: cart-x1
    oaas.io/function: g
    oaas.io/owner: cart-x1
  name: cart-x1-g-pods
  namespace: oaas
  ownerReferences:
  - apiVersion: oaas.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ClassRuntime
    name: cart-x1
    uid: uid-1
spec:
  maxReplicas: 20
  metrics:
  - containerResource:
      container: function
      name: cpu
      target:
        averageUtilization: 80
        type: Utilization
    type: ContainerResource
  minReplicas: 1
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: cart-x1-g-pods
---
apiVersion: sources.knative.dev/v1
kind: SinkBinding
metadata:
  annotations:
    oaas.io/applied: 20c3b9d33449e83f
  labels:
    app: cart-x1
    oaas.io/class: p-c
    oaas.io/owner: cart-x1
  name: cart-x1-odgm
  namespace: oaas
  ownerReferences:
  - apiVersion: oaas.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ClassRuntime
    name: cart-x1
    uid: uid-1
spec:
  sink:
    ref:
      apiVersion: eventing.knative.dev/v1
      kind: Broker
      name: default
      namespace: oaas
  subject:
    apiVersion: apps/v1
    kind: StatefulSet
    name: cart-x1-odgm
    namespace: oaas
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    oaas.io/applied: 447be2017d39aa98
  labels:
    app: cart-x1
    oaas.io/class: p-c
    oaas.io/owner: cart-x1
  name: cart-x1-odgm
  namespace: oaas
  ownerReferences:
  - apiVersion: oaas.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ClassRuntime
    name: cart-x1
    uid: uid-1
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
    oaas.io/class: p-c
    oaas.io/owner: cart-x1
---
apiVersion: v1
data:
  members: |
    cart-x1-odgm-0=cart-x1-odgm-0.cart-x1-odgm:17448
  members.revision: "0"
kind: ConfigMap
metadata:
  annotations:
    oaas.io/applied: 4e75142cec2806cb
  labels:
    app: cart-x1
    oaas.io/class: p-c
    oaas.io/owner: cart-x1
  name: cart-x1-odgm-members
  namespace: oaas
  ownerReferences:
  - apiVersion: oaas.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ClassRuntime
    name: cart-x1
    uid: uid-1
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  annotations:
    oaas.io/applied: 64dc4b96244c7c97
    oaas.io/installation: 2fv8dhsz
  labels:
    app: cart-x1
    oaas.io/class: p-c
    oaas.io/owner: cart-x1
  name: cart-x1-odgm
  namespace: oaas
  ownerReferences:
  - apiVersion: oaas.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ClassRuntime
    name: cart-x1
    uid: uid-1
spec:
  podManagementPolicy: Parallel
  replicas: 1
  selector:
    matchLabels:
      oaas.io/class: p-c
      oaas.io/owner: cart-x1
  serviceName: cart-x1-odgm
  template:
    metadata:
      annotations:
        oaas.io/encrypts-calls: 3q6ormdq
        oaas.io/signs-calls: 3q6ormdq
        prometheus.io/path: /metrics
        prometheus.io/port: "8080"
        prometheus.io/scrape: "true"
      labels:
        app: cart-x1
        oaas.io/class: p-c
        oaas.io/owner: cart-x1
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  oaas.io/class: p-c
                  oaas.io/owner: cart-x1
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: true
      containers:
      - args:
        - --package
        - /etc/oaas/package/package.yaml
        - --data-dir
        - /data
        env:
        - name: OAAS_ACCESS_KEY
          valueFrom:
            secretKeyRef:
              key: key
              name: oaas-access
        - name: OAAS_ACCESS_URL
        - name: OAAS_TLS_ONLY
          valueFrom:
            secretKeyRef:
              key: tls_only
              name: oaas-access
              optional: true
        - name: ODGM_BACKUP_FOLDER
          value: oaas/p.C
        - name: ODGM_CHAIN_SECRET
          valueFrom:
            secretKeyRef:
              key: secret
              name: oaas-chain
              optional: true
        - name: ODGM_CLUSTER_ID
          value: cart-x1
        - name: ODGM_FUNCTION_CA
          value: /etc/oaas/functions/ca.crt
        - name: ODGM_GROUP
          value: '@/etc/oaas/members/members'
        - name: OPRC_CLS_ID
          value: p.C
        - name: OPRC_DEPLOYMENT_ID
          value: cart-x1
        - name: OPRC_ZENOH_MODE
          value: client
        - name: OPRC_ZENOH_PEERS
          value: tcp/oaas-router.oaas:17447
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
            memory: 64Mi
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
        - mountPath: /etc/oaas/package
          name: package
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
          name: cart-x1-odgm-members
        name: members
      - name: function-ca
        secret:
          items:
          - key: ca.crt
            path: ca.crt
          optional: true
          secretName: serving-certs
      - configMap:
          name: cart-x1-odgm
        name: package
  volumeClaimTemplates:
  - metadata:
      labels:
        oaas.io/owner: cart-x1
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
    oaas.io/applied: fd483927a79fa52d
  labels:
    app: cart-x1
    oaas.io/class: p-c
    oaas.io/owner: cart-x1
  name: cart-x1-odgm
  namespace: oaas
  ownerReferences:
  - apiVersion: oaas.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ClassRuntime
    name: cart-x1
    uid: uid-1
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      oaas.io/class: p-c
      oaas.io/owner: cart-x1
---
apiVersion: v1
data:
  package.yaml: |
    {
     "name": "p",
     "version": null,
     "metadata": {
      "author": null,
      "description": null,
      "tags": []
     },
     "classes": [
      {
       "key": "C",
       "description": null,
       "state_spec": null,
       "function_bindings": [
        {
         "name": "m",
         "function_key": "f",
         "access_modifier": "PUBLIC",
         "stateless": false,
         "parameters": []
        },
        {
         "name": "n",
         "function_key": "g",
         "access_modifier": "PUBLIC",
         "stateless": false,
         "parameters": []
        }
       ]
      }
     ],
     "functions": [
      {
       "key": "f",
       "function_type": "CUSTOM",
       "description": null,
       "provision_config": {
        "container_image": "i",
        "port": 8112,
        "max_concurrency": 0,
        "need_http2": false,
        "cpu_request": null,
        "memory_request": null,
        "cpu_limit": null,
        "memory_limit": null,
        "min_scale": null,
        "max_scale": null
       },
       "config": {},
       "url": "https://cart-x1-f-pods.oaas.svc.cluster.local",
       "contract": "http"
      },
      {
       "key": "g",
       "function_type": "CUSTOM",
       "description": null,
       "provision_config": {
        "container_image": "j",
        "port": null,
        "max_concurrency": 0,
        "need_http2": false,
        "cpu_request": null,
        "memory_request": null,
        "cpu_limit": null,
        "memory_limit": null,
        "min_scale": null,
        "max_scale": null
       },
       "config": {},
       "url": "https://cart-x1-g-pods.oaas.svc.cluster.local",
       "contract": "grpc"
      }
     ],
     "dependencies": [],
     "deployments": [
      {
       "key": "cart-x1",
       "package_name": "p",
       "class_key": "C",
       "nfr_requirements": {
        "min_throughput_rps": null,
        "availability": null,
        "cpu_utilization_target": null
       },
       "functions": [],
       "condition": "PENDING",
       "odgm": {
        "collections": [
         "p.C"
        ],
        "partition_count": 1,
        "replica_count": 1,
        "shard_type": "none"
       }
      }
     ]
    }
kind: ConfigMap
metadata:
  annotations:
    oaas.io/applied: 15f4ce21d521df7c
  labels:
    app: cart-x1
    oaas.io/class: p-c
    oaas.io/owner: cart-x1
  name: cart-x1-odgm
  namespace: oaas
  ownerReferences:
  - apiVersion: oaas.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ClassRuntime
    name: cart-x1
    uid: uid-1
