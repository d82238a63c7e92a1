---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.20.1
  labels:
    app.kubernetes.io/managed-by: oaas-install
    app.kubernetes.io/part-of: oaas
  name: classruntimes.oaas.io
spec:
  group: oaas.io
  names:
    categories:
    - oaas
    kind: ClassRuntime
    listKind: ClassRuntimeList
    plural: classruntimes
    shortNames:
    - crt
    singular: classruntime
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.package_class_key
      name: Class
      type: string
    - jsonPath: .status.conditions[?(@.type=="Available")].status
      name: Available
      type: string
    - jsonPath: .status.conditions[?(@.type=="Available")].reason
      name: Reason
      type: string
    - jsonPath: .status.phase
      name: Phase
      priority: 1
      type: string
    - jsonPath: .status.message
      name: Message
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: ClassRuntime describes how an environment runs a class of a package.
        properties:
          apiVersion:
            description: |-
              APIVersion defines the versioned schema of this representation of an object.
              Servers should convert recognized schemas to the latest internal value, and
              may reject unrecognized values.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#resources
            type: string
          kind:
            description: |-
              Kind is a string value representing the REST resource this object represents.
              Servers may infer this from the endpoint the client submits requests to.
              Cannot be updated.
              In CamelCase.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#types-kinds
            type: string
          metadata:
            type: object
          spec:
            description: Spec is the desired state of a class runtime.
            properties:
              addons:
                description: |-
                  Addons lists the components that may run beside the functions. If it is absent, all are
                  allowed.
                items:
                  type: string
                maxItems: 20
                type: array
              deployment:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              enforcement:
                description: |-
                  Enforcement configures how the requirements are enforced: not at all (off), measured only
                  (observe), or by adjusting the dimensions (enforce).
                properties:
                  dimensions:
                    items:
                      enum:
                      - replicas
                      - memory
                      - cpu
                      type: string
                    type: array
                  mode:
                    enum:
                    - "off"
                    - observe
                    - enforce
                    type: string
                type: object
              functions:
                description: Functions are the functions of the class, identified
                  by their keys.
                items:
                  description: Function describes how the environment runs a function
                    of the class.
                  properties:
                    available_location:
                      type: string
                    config:
                      additionalProperties:
                        type: string
                      description: Config holds the environment variables of the container.
                      maxProperties: 500
                      type: object
                      x-kubernetes-validations:
                      - message: a name of a variable has letters, digits, _, - and
                          ., and no digit first
                        rule: self.all(name, name.size() <= 200 && name.matches('^[-._a-zA-Z][-._a-zA-Z0-9]*$'))
                    description:
                      type: string
                    function_key:
                      maxLength: 100
                      minLength: 1
                      type: string
                    provision_config:
                      description: |-
                        ProvisionConfig describes the resources that a function needs. Quantities have the Kubernetes
                        format.
                      properties:
                        container_image:
                          maxLength: 1000
                          pattern: ^\S*$
                          type: string
                        cpu_limit:
                          maxLength: 32
                          type: string
                          x-kubernetes-validations:
                          - message: no quantity such as 250m, 2, 64Mi or 1G
                            rule: self == '' || isQuantity(self) && quantity(self).compareTo(quantity('0'))
                              >= 0
                        cpu_request:
                          maxLength: 32
                          type: string
                          x-kubernetes-validations:
                          - message: no quantity such as 250m, 2, 64Mi or 1G
                            rule: self == '' || isQuantity(self) && quantity(self).compareTo(quantity('0'))
                              >= 0
                        max_concurrency:
                          description: MaxConcurrency is the maximum number of concurrent
                            calls to a pod; 0 means no limit.
                          format: int64
                          minimum: 0
                          type: integer
                        max_scale:
                          format: int32
                          minimum: 0
                          type: integer
                        memory_limit:
                          maxLength: 32
                          type: string
                          x-kubernetes-validations:
                          - message: no quantity such as 250m, 2, 64Mi or 1G
                            rule: self == '' || isQuantity(self) && quantity(self).compareTo(quantity('0'))
                              >= 0
                        memory_request:
                          maxLength: 32
                          type: string
                          x-kubernetes-validations:
                          - message: no quantity such as 250m, 2, 64Mi or 1G
                            rule: self == '' || isQuantity(self) && quantity(self).compareTo(quantity('0'))
                              >= 0
                        min_scale:
                          format: int32
                          minimum: 0
                          type: integer
                        need_http2:
                          type: boolean
                        port:
                          format: int32
                          maximum: 65535
                          minimum: 1
                          type: integer
                        wasm_fuel:
                          format: int64
                          type: integer
                        wasm_module_url:
                          type: string
                      type: object
                      x-kubernetes-validations:
                      - message: min_scale is more than max_scale
                        rule: '!has(self.min_scale) || !has(self.max_scale) || self.max_scale
                          == 0 || self.min_scale <= self.max_scale'
                  required:
                  - function_key
                  type: object
                maxItems: 200
                type: array
                x-kubernetes-list-map-keys:
                - function_key
                x-kubernetes-list-type: map
              nfr_requirements:
                description: NfrRequirements are the non-functional requirements of
                  the class. A nil field is no requirement.
                properties:
                  availability_pct:
                    maximum: 100
                    minimum: 0
                    type: number
                  consistency:
                    type: string
                  max_latency_ms:
                    format: int32
                    type: integer
                  min_throughput_rps:
                    format: int32
                    type: integer
                type: object
              odgm_config:
                description: OdgmConfig configures how the object data grid stores
                  the objects of the class.
                properties:
                  collection_assignments:
                    additionalProperties:
                      items:
                        description: Assignment lists the nodes that hold the shards
                          of a partition.
                        properties:
                          primary:
                            format: int64
                            type: integer
                          replica:
                            items:
                              format: int64
                              type: integer
                            type: array
                          shard_ids:
                            items:
                              format: int64
                              type: integer
                            type: array
                        type: object
                      type: array
                    type: object
                  collections:
                    items:
                      type: string
                    type: array
                    x-kubernetes-list-type: set
                  env_node_ids:
                    additionalProperties:
                      items:
                        format: int64
                        type: integer
                      type: array
                    type: object
                  invocations:
                    description: Invocations configures where the methods of an OaaS-RS
                      class run.
                    properties:
                      disabled_fn:
                        items:
                          type: string
                        type: array
                      fn_routes:
                        additionalProperties:
                          description: |-
                            Route describes where one method runs. An empty URL is replaced with the URL of the function that
                            has the same key.
                          properties:
                            active_group:
                              items:
                                format: int64
                                type: integer
                              type: array
                            function_key:
                              type: string
                            standby:
                              type: boolean
                            stateless:
                              type: boolean
                            url:
                              type: string
                            wasm_fuel:
                              format: int64
                              type: integer
                            wasm_module_url:
                              type: string
                          type: object
                        type: object
                    type: object
                  log:
                    type: string
                  node_id:
                    format: int64
                    type: integer
                  options:
                    additionalProperties:
                      type: string
                    type: object
                  partition_count:
                    format: int32
                    maximum: 65536
                    minimum: 1
                    type: integer
                  replica_count:
                    format: int32
                    minimum: 1
                    type: integer
                  shard_type:
                    enum:
                    - ""
                    - none
                    - basic
                    - single
                    - mst
                    - raft
                    type: string
                  zenoh_mode:
                    enum:
                    - ""
                    - peer
                    - client
                    - router
                    type: string
                type: object
              package:
                description: |-
                  Package is the complete package document, and Deployment is the deployment of the class.
                  Without them the class is a class of OaaS-RS, which Functions and OdgmConfig fully describe.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              package_class_key:
                description: 'PackageClassKey is the name by which callers address
                  the class: <package>.<class>.'
                maxLength: 201
                pattern: ^\S*$
                type: string
              package_version:
                description: PackageVersion is the version of the package. It is informational.
                type: string
              selected_template:
                description: |-
                  SelectedTemplate is the name or alias of a template. If it is empty, the environment and the
                  requirements determine the template.
                enum:
                - ""
                - dev
                - edge
                - k8s_deployment
                - deployment
                - k8s
                - knative
                - kn
                - knsvc
                type: string
              telemetry:
                description: Telemetry configures the telemetry that the functions
                  and the object data grid export.
                properties:
                  enabled:
                    type: boolean
                  logs:
                    type: boolean
                  metrics:
                    type: boolean
                  resource_attributes:
                    additionalProperties:
                      type: string
                    type: object
                  sampling_rate:
                    maximum: 1
                    minimum: 0
                    type: number
                  service_name:
                    type: string
                  traces:
                    type: boolean
                type: object
            type: object
            x-kubernetes-validations:
            - message: 'package_class_key cannot change: the volumes have the objects
                of that class; make another ClassRuntime'
              rule: '!has(oldSelf.package_class_key) || has(self.package_class_key)
                && self.package_class_key == oldSelf.package_class_key'
            - message: 'deployment is given without package: give both or none'
              rule: '!has(self.deployment) || has(self.package)'
            - message: a function has neither container_image nor wasm_module_url,
                so nothing can run it
              rule: has(self.package) || !has(self.functions) || self.functions.all(f,
                has(f.provision_config) && (has(f.provision_config.container_image)
                || has(f.provision_config.wasm_module_url)))
          status:
            description: Status is the observed state of a class runtime.
            properties:
              conditions:
                items:
                  description: Condition contains details for one aspect of the current
                    state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: |-
                        lastTransitionTime is the last time the condition transitioned from one status to another.
                        This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      description: |-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: |-
                        observedGeneration represents the .metadata.generation that the condition was set based upon.
                        For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date
                        with respect to the current state of the instance.
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      description: |-
                        reason contains a programmatic identifier indicating the reason for the condition's last transition.
                        Producers of specific condition types may define expected values and meanings for this field,
                        and whether the values are considered a guaranteed API.
                        The value should be a CamelCase string.
                        This field may not be empty.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              copies:
                description: |-
                  Copies are the copies of the objects that the class has or wants, each a pod of the data
                  grid.
                items:
                  description: CopyStatus is the observed state of a copy of a class's
                    objects.
                  properties:
                    leads:
                      description: Leads reports whether this copy leads the others,
                        or is the only one and serves.
                      type: boolean
                    name:
                      description: Name is the name of the pod.
                      type: string
                    state:
                      description: State is Missing, NotReady, Joining or Ready.
                      type: string
                  required:
                  - name
                  - state
                  type: object
                type: array
              functions:
                items:
                  description: FunctionStatus is the observed state of a function.
                  properties:
                    cold_starts:
                      description: ColdStarts is how often the function got a pod
                        while it had none.
                      format: int32
                      type: integer
                    function_key:
                      type: string
                    lastTransitionTime:
                      type: string
                    message:
                      type: string
                    observed_url:
                      type: string
                    port:
                      format: int32
                      type: integer
                    predicted_url:
                      type: string
                    ready:
                      type: boolean
                    ready_replicas:
                      format: int32
                      type: integer
                    reason:
                      type: string
                    replicas:
                      description: |-
                        Replicas is the number of pods of the function, and ReadyReplicas the number of pods that
                        accept calls. Both are absent if the function has no pods of its own.
                      format: int32
                      type: integer
                    revisions:
                      description: Revisions are the revisions of the Knative Service
                        that receive calls.
                      items:
                        description: RevisionStatus describes a revision of a function
                          and its share of the calls.
                        properties:
                          name:
                            type: string
                          percent:
                            description: Percent is the percentage of calls that the
                              revision receives.
                            format: int32
                            type: integer
                          ready_replicas:
                            format: int32
                            type: integer
                          replicas:
                            format: int32
                            type: integer
                        required:
                        - name
                        - percent
                        - ready_replicas
                        - replicas
                        type: object
                      type: array
                    service:
                      type: string
                    template:
                      type: string
                  required:
                  - function_key
                  - port
                  - predicted_url
                  - service
                  - template
                  type: object
                type: array
              grid_image:
                description: GridImage is the image of the data grid that last became
                  ready.
                type: string
              last_applied_at:
                type: string
              last_applied_recommendations:
                items:
                  description: Recommendation is a recommended value that the controller
                    applied, with its basis.
                  properties:
                    basis:
                      type: string
                    component:
                      type: string
                    confidence:
                      type: number
                    dimension:
                      type: string
                    target:
                      format: int64
                      type: integer
                  required:
                  - component
                  - dimension
                  - target
                  type: object
                type: array
              last_updated:
                description: LastUpdated is the time of the last change of the status,
                  in RFC 3339 format.
                type: string
              message:
                type: string
              nfr_observed_at:
                description: NfrObservedAt is the time at which the metrics were last
                  evaluated, in RFC 3339 format.
                type: string
              nfr_recommendations:
                additionalProperties:
                  format: int64
                  type: integer
                description: |-
                  NfrRecommendations holds the recommended value of each dimension: replicas, cpu (in
                  millicores) and memory (in bytes). If the class has several functions, the value is their
                  sum, and each function also has its own values under <function_key>/<dimension>.
                type: object
              observed_generation:
                description: |-
                  ObservedGeneration is the latest generation that runs or whose rollout failed. The conditions
                  describe the newest generation.
                format: int64
                type: integer
              phase:
                type: string
              resource_refs:
                items:
                  description: ResourceRef identifies a child resource.
                  properties:
                    kind:
                      type: string
                    name:
                      type: string
                  required:
                  - kind
                  - name
                  type: object
                type: array
              routers:
                items:
                  description: RouterEndpoint is the address of a Zenoh router that
                    the components of the class connect to.
                  properties:
                    port:
                      format: int32
                      type: integer
                    service:
                      type: string
                  required:
                  - port
                  - service
                  type: object
                type: array
            type: object
        required:
        - spec
        type: object
        x-kubernetes-validations:
        - message: 'the name has to be a DNS label of at most 63 characters (a-z,
            0-9, -): the children''s names begin with it'
          rule: self.metadata.name.matches('^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$')
    served: true
    storage: true
    subresources:
      status: {}
