---
apiVersion: apps/v1
kind: Deployment
metadata:
  annotations:
    oaas.io/applied: b798a1d02a0ee9b2
  labels:
    app: cart-x1
    oaas.io/function: cart
    oaas.io/owner: cart-x1
  name: cart-x1-cart-pods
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
      oaas.io/function: cart
      oaas.io/owner: cart-x1
      oaas.io/workload: deployment
  template:
    metadata:
      annotations:
        oaas.io/package-version: "2"
        prometheus.io/path: /metrics
        prometheus.io/port: "8080"
        prometheus.io/scrape: "true"
      labels:
        app: cart-x1
        oaas.io/function: cart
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
                  oaas.io/function: cart
                  oaas.io/owner: cart-x1
                  oaas.io/workload: deployment
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - env:
        - name: DB_PASSWORD
          valueFrom:
            secretKeyRef:
              key: password
              name: db
        - name: GREETING
          value: hello
        - name: K_CONFIGURATION
          value: cart-x1-cart-pods
        - name: K_REVISION
          value: "2"
        - name: K_SERVICE
          value: cart-x1-cart-pods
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
        image: reg/cart@sha256:1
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
          limits:
            memory: 64Mi
          requests:
            cpu: 250m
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
    oaas.io/applied: ebf59eb4531b430e
  labels:
    app: cart-x1
    oaas.io/function: cart
    oaas.io/owner: cart-x1
  name: cart-x1-cart-pods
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
    targetPort: 8080
  - name: https
    port: 443
    protocol: TCP
    targetPort: 8112
  selector:
    app: cart-x1
    oaas.io/function: cart
    oaas.io/owner: cart-x1
    oaas.io/workload: deployment
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  annotations:
    oaas.io/applied: 84ee1ffb76827ac8
  labels:
    app: cart-x1
    oaas.io/function: cart
    oaas.io/owner: cart-x1
  name: cart-x1-cart-pods
  namespace: oaas
  ownerReferences:
  - apiVersion: oaas.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ClassRuntime
    name: cart-x1
    uid: uid-1
spec:
  maxReplicas: 5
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
    name: cart-x1-cart-pods
---
apiVersion: apps/v1
kind: Deployment
metadata:
  annotations:
    oaas.io/applied: 0ba2c5932fa3f2df
  labels:
    app: cart-x1
    oaas.io/function: tax
    oaas.io/owner: cart-x1
  name: cart-x1-tax-pods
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
      oaas.io/function: tax
      oaas.io/owner: cart-x1
      oaas.io/workload: deployment
  template:
    metadata:
      annotations:
        oaas.io/http2: "true"
        oaas.io/package-version: "2"
        prometheus.io/path: /metrics
        prometheus.io/port: "9000"
        prometheus.io/scrape: "true"
      labels:
        app: cart-x1
        oaas.io/function: tax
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
                  oaas.io/function: tax
                  oaas.io/owner: cart-x1
                  oaas.io/workload: deployment
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - env:
        - name: K_CONFIGURATION
          value: cart-x1-tax-pods
        - name: K_REVISION
          value: "2"
        - name: K_SERVICE
          value: cart-x1-tax-pods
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
          value: "9000"
        image: reg/tax
        name: function
        ports:
        - containerPort: 9000
          protocol: TCP
        readinessProbe:
          failureThreshold: 3
          periodSeconds: 2
          tcpSocket:
            port: 9000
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
      enableServiceLinks: false
---
apiVersion: v1
kind: Service
metadata:
  annotations:
    oaas.io/applied: 9e60c05daaca951b
  labels:
    app: cart-x1
    oaas.io/function: tax
    oaas.io/owner: cart-x1
  name: cart-x1-tax-pods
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
    targetPort: 9000
  - name: https
    port: 443
    protocol: TCP
    targetPort: 8112
  selector:
    app: cart-x1
    oaas.io/function: tax
    oaas.io/owner: cart-x1
    oaas.io/workload: deployment
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  annotations:
    oaas.io/applied: 5777a3a6255a17d9
  labels:
    app: cart-x1
    oaas.io/function: tax
    oaas.io/owner: cart-x1
  name: cart-x1-tax-pods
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
    name: cart-x1-tax-pods
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  annotations:
    oaas.io/applied: d3a2863509ef8297
  labels:
    app: cart-x1
    oaas.io/owner: cart-x1
  name: cart-x1-functions
  namespace: oaas
  ownerReferences:
  - apiVersion: oaas.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ClassRuntime
    name: cart-x1
    uid: uid-1
spec:
  ingress:
  - from:
    - podSelector: {}
    - namespaceSelector:
        matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: In
          values:
          - knative-serving
          - knative-eventing
          - contour-internal
          - contour-external
          - kourier-system
          - istio-system
          - monitoring
  podSelector:
    matchExpressions:
    - key: oaas.io/function
      operator: Exists
    matchLabels:
      oaas.io/owner: cart-x1
  policyTypes:
  - Ingress
---
apiVersion: eventing.knative.dev/v1
kind: Trigger
metadata:
  annotations:
    oaas.io/applied: 808d16dadcbdfe03
  labels:
    app: cart-x1
    oaas.io/class: store-cart
    oaas.io/owner: cart-x1
  name: cart-x1-on-10fm8ewb
  namespace: oaas
  ownerReferences:
  - apiVersion: oaas.io/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: ClassRuntime
    name: cart-x1
    uid: uid-1
spec:
  broker: default
  filter:
    attributes:
      source: /pay
      type: order.paid
  subscriber:
    ref:
      apiVersion: v1
      kind: Service
      name: oaas-gateway
      namespace: oaas
    uri: /events?class=store.Cart&source=%2Fpay
---
apiVersion: sources.knative.dev/v1
kind: SinkBinding
metadata:
  annotations:
    oaas.io/applied: cf6f6e4c5e625a1b
  labels:
    app: cart-x1
    oaas.io/class: store-cart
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
    oaas.io/applied: 0417a3d3491e387c
  labels:
    app: cart-x1
    oaas.io/class: store-cart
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
    oaas.io/class: store-cart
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
    oaas.io/applied: 13b17aaf146d9d13
  labels:
    app: cart-x1
    oaas.io/class: store-cart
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
    oaas.io/applied: a2093e6a79b4d719
    oaas.io/installation: 249mh2q1
  labels:
    app: cart-x1
    oaas.io/class: store-cart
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
      oaas.io/class: store-cart
      oaas.io/owner: cart-x1
  serviceName: cart-x1-odgm
  template:
    metadata:
      annotations:
        prometheus.io/path: /metrics
        prometheus.io/port: "8080"
        prometheus.io/scrape: "true"
      labels:
        app: cart-x1
        oaas.io/class: store-cart
        oaas.io/owner: cart-x1
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  oaas.io/class: store-cart
                  oaas.io/owner: cart-x1
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - args:
        - --package
        - /etc/oaas/package/package.yaml
        - --data-dir
        - /data
        env:
        - name: ODGM_BACKUP_FOLDER
          value: oaas/store.Cart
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
        - name: ODGM_MODULE_HOSTS
          value: modules.example,b:81
        - name: ODGM_PACKAGE_MANAGER
          value: http://oaas-pm
        - name: OPRC_CLS_ID
          value: store.Cart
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
            memory: 160Mi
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
    oaas.io/applied: 8869015d7c570d1a
  labels:
    app: cart-x1
    oaas.io/class: store-cart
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
      oaas.io/class: store-cart
      oaas.io/owner: cart-x1
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  annotations:
    oaas.io/applied: 6c24f7855299db97
  labels:
    app: cart-x1
    oaas.io/class: store-cart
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
  ingress:
  - from:
    - podSelector: {}
  - from:
    - namespaceSelector:
        matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: In
          values:
          - knative-serving
          - knative-eventing
          - contour-internal
          - contour-external
          - kourier-system
          - istio-system
          - monitoring
    ports:
    - port: 8080
      protocol: TCP
  podSelector:
    matchLabels:
      oaas.io/class: store-cart
      oaas.io/owner: cart-x1
  policyTypes:
  - Ingress
---
apiVersion: v1
data:
  package.yaml: |
    {
     "name": "store",
     "version": "2",
     "metadata": {
      "author": null,
      "description": null,
      "tags": []
     },
     "classes": [
      {
       "key": "Cart",
       "description": null,
       "state_spec": {
        "consistency_model": "NONE",
        "persistent": true,
        "serialization_format": ""
       },
       "function_bindings": [
        {
         "name": "add",
         "function_key": "cart",
         "access_modifier": "PUBLIC",
         "stateless": false,
         "parameters": []
        },
        {
         "name": "tax",
         "function_key": "tax",
         "access_modifier": "PUBLIC",
         "stateless": false,
         "parameters": []
        },
        {
         "name": "sum",
         "function_key": "sum",
         "access_modifier": "PUBLIC",
         "stateless": false,
         "parameters": []
        },
        {
         "name": "ai",
         "function_key": "ai",
         "access_modifier": "PUBLIC",
         "stateless": false,
         "parameters": []
        }
       ],
       "sink": "default",
       "triggers": [
        {
         "name": "sold",
         "on": "entry.updated",
         "target": {
          "class": "store.Stock",
          "object": "all",
          "method": "take"
         }
        }
       ],
       "subscriptions": [
        {
         "type": "order.paid",
         "source": "/pay",
         "method": "add"
        }
       ]
      }
     ],
     "functions": [
      {
       "key": "cart",
       "function_type": "CUSTOM",
       "description": null,
       "provision_config": {
        "container_image": "reg/cart@sha256:1",
        "port": null,
        "max_concurrency": 8,
        "need_http2": false,
        "cpu_request": "250m",
        "memory_request": null,
        "cpu_limit": null,
        "memory_limit": "64Mi",
        "min_scale": 1,
        "max_scale": 5
       },
       "config": {},
       "url": "http://cart-x1-cart-pods.oaas.svc.cluster.local",
       "contract": "http"
      },
      {
       "key": "tax",
       "function_type": "CUSTOM",
       "description": null,
       "provision_config": {
        "container_image": "reg/tax",
        "port": 9000,
        "max_concurrency": 0,
        "need_http2": true,
        "cpu_request": null,
        "memory_request": null,
        "cpu_limit": null,
        "memory_limit": null,
        "min_scale": null,
        "max_scale": null
       },
       "config": {},
       "url": "http://cart-x1-tax-pods.oaas.svc.cluster.local",
       "contract": "grpc"
      },
      {
       "key": "sum",
       "function_type": "CUSTOM",
       "description": null,
       "provision_config": {
        "wasm_module_url": "/api/v1/artifacts/5ec1",
        "port": null,
        "max_concurrency": 0,
        "need_http2": false,
        "cpu_request": null,
        "memory_request": "96Mi",
        "cpu_limit": null,
        "memory_limit": "128Mi",
        "min_scale": null,
        "max_scale": null
       },
       "config": {
        "UNIT": "each"
       }
      },
      {
       "key": "ai",
       "function_type": "CUSTOM",
       "description": null,
       "provision_config": null,
       "config": {},
       "url": "https://ai.example.com/run"
      }
     ],
     "dependencies": [],
     "deployments": [
      {
       "key": "cart-x1",
       "package_name": "store",
       "class_key": "Cart",
       "nfr_requirements": {
        "min_throughput_rps": null,
        "availability": null,
        "cpu_utilization_target": null
       },
       "functions": [],
       "condition": "PENDING",
       "odgm": {
        "collections": [
         "store.Cart"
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
    oaas.io/applied: 1d0f4046d704636d
  labels:
    app: cart-x1
    oaas.io/class: store-cart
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
