apiVersion: v1
kind: Namespace
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/part-of: oaas
    pod-security.kubernetes.io/audit: restricted
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted
  name: oaas
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-crm
    app.kubernetes.io/part-of: oaas
  name: oaas-crm
  namespace: oaas
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: oaas-crm
  template:
    metadata:
      labels:
        app.kubernetes.io/name: oaas-crm
        app.kubernetes.io/part-of: oaas
    spec:
      containers:
      - env:
        - name: OAAS_CRM_ODGM_CPU
          value: 10m
        - name: HTTP_PORT
          value: "8088"
        - name: OPRC_CRM_K8S_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - name: OPRC_CRM_PROFILE
          value: full
        - name: OPRC_CRM_SECURITY_MTLS
          value: "false"
        - name: OAAS_CRM_METRICS
          value: :8081
        - name: OPRC_ZENOH_PEERS
          value: tcp/oaas-router:17447
        - name: OPRC_ZENOH_MODE
          value: client
        - name: OPRC_CRM_FEATURES_LEADER_ELECTION
          value: "true"
        - name: OPRC_CRM_TEMPLATES_ODGM_IMAGE
          value: registry.oaas.test/oaas/oaas-odgm:devel
        - name: OAAS_CRM_ROUTER_IMAGE
          value: registry.oaas.test/oaas/oaas-router:devel
        - name: OAAS_CRM_PACKAGE_MANAGER
          value: http://oaas-pm.oaas
        - name: OAAS_CRM_MODULE_HOSTS
          value: oaas-pm
        image: registry.oaas.test/oaas/oaas-crm:devel
        livenessProbe:
          failureThreshold: 3
          httpGet:
            path: /livez
            port: metrics
          periodSeconds: 10
        name: crm
        ports:
        - containerPort: 8088
          name: grpc
        - containerPort: 8081
          name: metrics
        readinessProbe:
          httpGet:
            path: /readyz
            port: metrics
          periodSeconds: 5
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 50m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 60
          httpGet:
            path: /livez
            port: metrics
          periodSeconds: 1
        volumeMounts:
        - mountPath: /tmp
          name: tmp
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: oaas-crm
      terminationGracePeriodSeconds: 45
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: oaas-crm
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - emptyDir: {}
        name: tmp
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-crm
    app.kubernetes.io/part-of: oaas
  name: oaas-crm
  namespace: oaas
spec:
  ports:
  - appProtocol: kubernetes.io/h2c
    name: grpc
    port: 8088
    targetPort: grpc
  - name: metrics
    port: 8081
    targetPort: metrics
  selector:
    app.kubernetes.io/name: oaas-crm
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-crm
    app.kubernetes.io/part-of: oaas
  name: oaas-crm
  namespace: oaas
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: oaas-crm
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-crm
    app.kubernetes.io/part-of: oaas
  name: oaas-crm
  namespace: oaas
spec:
  ingress:
  - from:
    - podSelector:
        matchLabels:
          app.kubernetes.io/name: oaas-pm
    - namespaceSelector:
        matchLabels:
          app.kubernetes.io/part-of: oaas
      podSelector:
        matchLabels:
          app.kubernetes.io/name: oaas-pm
    ports:
    - port: grpc
  - ports:
    - port: metrics
  podSelector:
    matchLabels:
      app.kubernetes.io/name: oaas-crm
  policyTypes:
  - Ingress
---
apiVersion: v1
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-crm
    app.kubernetes.io/part-of: oaas
  name: oaas-crm
  namespace: oaas
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-crm
    app.kubernetes.io/part-of: oaas
  name: oaas-crm
  namespace: oaas
rules:
- apiGroups:
  - oaas.io
  resources:
  - classruntimes
  verbs:
  - get
  - list
  - watch
  - create
  - update
  - patch
  - delete
- apiGroups:
  - oaas.io
  resources:
  - classruntimes/status
  - classruntimes/finalizers
  verbs:
  - update
  - patch
- apiGroups:
  - oaas.io
  resources:
  - zenohsources
  - zenohsinks
  verbs:
  - get
  - list
  - watch
- apiGroups:
  - oaas.io
  resources:
  - zenohsources/status
  - zenohsinks/status
  verbs:
  - update
- apiGroups:
  - eventing.knative.dev
  - messaging.knative.dev
  - flows.knative.dev
  resources:
  - brokers
  - channels
  - inmemorychannels
  - sequences
  - parallels
  verbs:
  - get
- apiGroups:
  - apps
  resources:
  - deployments
  - statefulsets
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - ""
  resources:
  - services
  - configmaps
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - ""
  resources:
  - secrets
  verbs:
  - create
- apiGroups:
  - ""
  resources:
  - persistentvolumeclaims
  verbs:
  - get
  - list
  - watch
  - patch
  - delete
- apiGroups:
  - ""
  resources:
  - pods
  verbs:
  - get
  - list
  - watch
  - patch
  - delete
- apiGroups:
  - ""
  resources:
  - pods/log
  verbs:
  - get
- apiGroups:
  - ""
  - events.k8s.io
  resources:
  - events
  verbs:
  - create
  - patch
  - list
- apiGroups:
  - policy
  resources:
  - poddisruptionbudgets
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - networking.k8s.io
  resources:
  - networkpolicies
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - autoscaling
  resources:
  - horizontalpodautoscalers
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - serving.knative.dev
  resources:
  - services
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - eventing.knative.dev
  resources:
  - triggers
  - eventtypes
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - sources.knative.dev
  resources:
  - sinkbindings
  verbs:
  - get
  - list
  - watch
  - create
  - patch
  - delete
- apiGroups:
  - coordination.k8s.io
  resources:
  - leases
  verbs:
  - get
  - create
  - update
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-crm
    app.kubernetes.io/part-of: oaas
  name: oaas-crm
  namespace: oaas
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: oaas-crm
subjects:
- kind: ServiceAccount
  name: oaas-crm
  namespace: oaas
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-crm
    app.kubernetes.io/part-of: oaas
  name: oaas-crm
rules:
- apiGroups:
  - ""
  resources:
  - nodes
  verbs:
  - list
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-crm
    app.kubernetes.io/part-of: oaas
  name: oaas-crm
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: oaas-crm
subjects:
- kind: ServiceAccount
  name: oaas-crm
  namespace: oaas
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-crm
    app.kubernetes.io/part-of: oaas
    duck.knative.dev/addressable: "true"
  name: oaas-addressable-resolver
rules:
- apiGroups:
  - oaas.io
  resources:
  - zenohsinks
  - zenohsinks/status
  verbs:
  - get
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-crm
    app.kubernetes.io/part-of: oaas
    duck.knative.dev/source: "true"
  name: oaas-source-observer
rules:
- apiGroups:
  - oaas.io
  resources:
  - zenohsources
  verbs:
  - get
  - list
  - watch
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app: router
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-router
    app.kubernetes.io/part-of: oaas
    platform: oaas
  name: oaas-router
  namespace: oaas
spec:
  ports:
  - name: zenoh
    port: 17447
    targetPort: zenoh
  selector:
    app: router
    platform: oaas
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-router
    app.kubernetes.io/part-of: oaas
  name: oaas-router-peers
  namespace: oaas
spec:
  clusterIP: None
  ports:
  - name: zenoh
    port: 17447
    targetPort: zenoh
  publishNotReadyAddresses: true
  selector:
    app: router
    platform: oaas
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-router
    app.kubernetes.io/part-of: oaas
  name: oaas-router
  namespace: oaas
spec:
  podManagementPolicy: Parallel
  replicas: 2
  selector:
    matchLabels:
      app: router
      platform: oaas
  serviceName: oaas-router-peers
  template:
    metadata:
      labels:
        app: router
        app.kubernetes.io/name: oaas-router
        app.kubernetes.io/part-of: oaas
        platform: oaas
    spec:
      automountServiceAccountToken: false
      containers:
      - env:
        - name: OPRC_ZENOH_PORT
          value: "17447"
        - name: OPRC_ZENOH_PEERS
          value: tcp/oaas-router-0.oaas-router-peers:17447,tcp/oaas-router-1.oaas-router-peers:17447
        - name: OPRC_ZENOH_SCOUTING_MULTICAST_ENABLED
          value: "false"
        - name: OAAS_ROUTER_METRICS
          value: :8080
        image: registry.oaas.test/oaas/oaas-router:devel
        livenessProbe:
          failureThreshold: 3
          httpGet:
            path: /healthz
            port: http
          periodSeconds: 10
        name: router
        ports:
        - containerPort: 17447
          name: zenoh
        - containerPort: 8080
          name: http
        readinessProbe:
          periodSeconds: 5
          tcpSocket:
            port: zenoh
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 50m
            memory: 32Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 60
          httpGet:
            path: /healthz
            port: http
          periodSeconds: 1
        volumeMounts:
        - mountPath: /tmp
          name: tmp
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: oaas-router
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - emptyDir: {}
        name: tmp
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-router
    app.kubernetes.io/part-of: oaas
  name: oaas-router
  namespace: oaas
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: router
      platform: oaas
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-router
    app.kubernetes.io/part-of: oaas
  name: oaas-router
  namespace: oaas
spec:
  ingress:
  - from:
    - podSelector: {}
    ports:
    - port: zenoh
  - ports:
    - port: http
  podSelector:
    matchLabels:
      app: router
      platform: oaas
  policyTypes:
  - Ingress
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-gateway
    app.kubernetes.io/part-of: oaas
  name: oaas-gateway
  namespace: oaas
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: oaas-gateway
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/name: oaas-gateway
        app.kubernetes.io/part-of: oaas
    spec:
      automountServiceAccountToken: false
      containers:
      - env:
        - name: HTTP_PORT
          value: "8080"
        - name: DRAIN_DELAY_MS
          value: "5000"
        - name: OPRC_ZENOH_MODE
          value: client
        - name: OPRC_ZENOH_PEERS
          value: tcp/oaas-router:17447
        image: registry.oaas.test/oaas/oaas-gateway:devel
        livenessProbe:
          failureThreshold: 3
          httpGet:
            path: /healthz
            port: http
          periodSeconds: 10
        name: gateway
        ports:
        - containerPort: 8080
          name: http
        - containerPort: 1883
          name: mqtt
        readinessProbe:
          httpGet:
            path: /readyz
            port: http
          periodSeconds: 2
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 50m
            memory: 48Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 60
          httpGet:
            path: /healthz
            port: http
          periodSeconds: 1
        volumeMounts:
        - mountPath: /tmp
          name: tmp
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      terminationGracePeriodSeconds: 75
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: oaas-gateway
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - emptyDir: {}
        name: tmp
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-gateway
    app.kubernetes.io/part-of: oaas
  name: oaas-gateway
  namespace: oaas
spec:
  ports:
  - name: http
    port: 80
    targetPort: http
  - name: mqtt
    port: 1883
    targetPort: mqtt
  selector:
    app.kubernetes.io/name: oaas-gateway
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-gateway
    app.kubernetes.io/part-of: oaas
  name: oaas-gateway
  namespace: oaas
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: oaas-gateway
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-gateway
    app.kubernetes.io/part-of: oaas
  name: oaas-gateway
  namespace: oaas
spec:
  ingress:
  - ports:
    - port: http
    - port: mqtt
  podSelector:
    matchLabels:
      app.kubernetes.io/name: oaas-gateway
  policyTypes:
  - Ingress
---
apiVersion: apps/v1
kind: Deployment
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-pm
    app.kubernetes.io/part-of: oaas
  name: oaas-pm
  namespace: oaas
spec:
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: oaas-pm
  strategy:
    type: Recreate
  template:
    metadata:
      labels:
        app.kubernetes.io/name: oaas-pm
        app.kubernetes.io/part-of: oaas
    spec:
      automountServiceAccountToken: false
      containers:
      - env:
        - name: SERVER_HOST
          value: 0.0.0.0
        - name: SERVER_PORT
          value: "8080"
        - name: STORAGE_TYPE
          value: bbolt
        - name: OAAS_PM_DATA_DIR
          value: /data
        - name: POD_NAMESPACE
          valueFrom:
            fieldRef:
              fieldPath: metadata.namespace
        - name: CRM_DEFAULT_URL
          value: http://oaas-crm:8088
        - name: GATEWAY_URL
          value: http://oaas-gateway
        - name: OAAS_REGISTRY_HOST
          value: registry.oaas.test
        image: registry.oaas.test/oaas/oaas-pm:devel
        livenessProbe:
          failureThreshold: 3
          httpGet:
            path: /healthz
            port: http
          periodSeconds: 10
        name: pm
        ports:
        - containerPort: 8080
          name: http
        readinessProbe:
          httpGet:
            path: /readyz
            port: http
          periodSeconds: 2
        resources:
          limits:
            memory: 512Mi
          requests:
            cpu: 50m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 60
          httpGet:
            path: /healthz
            port: http
          periodSeconds: 1
        volumeMounts:
        - mountPath: /data
          name: data
        - mountPath: /tmp
          name: tmp
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: oaas-pm
      terminationGracePeriodSeconds: 45
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/name: oaas-pm
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - name: data
        persistentVolumeClaim:
          claimName: oaas-pm
      - emptyDir: {}
        name: tmp
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-pm
    app.kubernetes.io/part-of: oaas
  name: oaas-pm
  namespace: oaas
spec:
  accessModes:
  - ReadWriteOnce
  resources:
    requests:
      storage: 10Gi
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-pm
    app.kubernetes.io/part-of: oaas
  name: oaas-pm
  namespace: oaas
spec:
  ports:
  - name: http
    port: 80
    targetPort: http
  selector:
    app.kubernetes.io/name: oaas-pm
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-pm
    app.kubernetes.io/part-of: oaas
  name: oaas-pm
  namespace: oaas
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: oaas-pm
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-pm
    app.kubernetes.io/part-of: oaas
  name: oaas-pm
  namespace: oaas
spec:
  ingress:
  - ports:
    - port: http
  podSelector:
    matchLabels:
      app.kubernetes.io/name: oaas-pm
  policyTypes:
  - Ingress
---
apiVersion: v1
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-pm
    app.kubernetes.io/part-of: oaas
  name: oaas-pm
  namespace: oaas
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-pm
    app.kubernetes.io/part-of: oaas
  name: oaas-pm
  namespace: oaas
rules:
- apiGroups:
  - rbac.authorization.k8s.io
  resources:
  - rolebindings
  verbs:
  - list
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-pm
    app.kubernetes.io/part-of: oaas
  name: oaas-pm
  namespace: oaas
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: oaas-pm
subjects:
- kind: ServiceAccount
  name: oaas-pm
  namespace: oaas
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-pm
    app.kubernetes.io/part-of: oaas
  name: oaas-viewer
  namespace: oaas
rules:
- apiGroups:
  - oaas.io
  resources:
  - platforms
  verbs:
  - view
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-pm
    app.kubernetes.io/part-of: oaas
  name: oaas-caller
  namespace: oaas
rules:
- apiGroups:
  - oaas.io
  resources:
  - platforms
  verbs:
  - view
  - call
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-pm
    app.kubernetes.io/part-of: oaas
  name: oaas-developer
  namespace: oaas
rules:
- apiGroups:
  - oaas.io
  resources:
  - platforms
  verbs:
  - view
  - call
  - develop
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/name: oaas-pm
    app.kubernetes.io/part-of: oaas
  name: oaas-operator
  namespace: oaas
rules:
- apiGroups:
  - oaas.io
  resources:
  - platforms
  verbs:
  - view
  - call
  - develop
  - operate
