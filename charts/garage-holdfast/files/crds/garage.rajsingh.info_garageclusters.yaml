---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: garageclusters.garage.rajsingh.info
spec:
  group: garage.rajsingh.info
  names:
    kind: GarageCluster
    listKind: GarageClusterList
    plural: garageclusters
    shortNames:
    - gc
    singular: garagecluster
  scope: Namespaced
  versions:
  - name: v1alpha1
    schema:
      openAPIV3Schema:
        type: object
        x-kubernetes-preserve-unknown-fields: true
    served: false
    storage: false
  - additionalPrinterColumns:
    - jsonPath: .spec.replicas
      name: Replicas
      type: integer
    - jsonPath: .status.readyReplicas
      name: Ready
      type: integer
    - jsonPath: .spec.zone
      name: Zone
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.conditions[?(@.type=="FullyReplicated")].status
      name: Replicated
      type: string
    - jsonPath: .status.redundancy.scope
      name: Scope
      type: string
    - jsonPath: .status.redundancy.storageNodes.verified
      name: Verified
      type: integer
    - jsonPath: .status.health.storageNodes
      name: Total
      type: integer
    - jsonPath: .status.conditions[?(@.type=="DisruptionAllowed")].status
      name: Disruptable
      type: string
    - jsonPath: .status.operation
      name: Operation
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    deprecated: true
    deprecationWarning: garage.rajsingh.info/v1beta1 GarageCluster is deprecated; use garage.rajsingh.info/v1beta2
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: "Deprecated: use garage.rajsingh.info/v1beta2, which describes each field."
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            properties:
              admin:
                properties:
                  adminTokenSecretRef:
                    properties:
                      key:
                        type: string
                      name:
                        default: ""
                        type: string
                      optional:
                        type: boolean
                    required:
                    - key
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  bindAddress:
                    type: string
                  bindPort:
                    default: 3903
                    format: int32
                    type: integer
                  metricsRequireToken:
                    type: boolean
                  metricsTokenSecretRef:
                    properties:
                      key:
                        type: string
                      name:
                        default: ""
                        type: string
                      optional:
                        type: boolean
                    required:
                    - key
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  traceSink:
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              affinity:
                properties:
                  nodeAffinity:
                    properties:
                      preferredDuringSchedulingIgnoredDuringExecution:
                        items:
                          properties:
                            preference:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  type: array
                                matchFields:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  type: array
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            weight:
                              format: int32
                              type: integer
                          required:
                          - preference
                          - weight
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      requiredDuringSchedulingIgnoredDuringExecution:
                        properties:
                          nodeSelectorTerms:
                            items:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  type: array
                                matchFields:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  type: array
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type: array
                        required:
                        - nodeSelectorTerms
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  podAffinity:
                    properties:
                      preferredDuringSchedulingIgnoredDuringExecution:
                        items:
                          properties:
                            podAffinityTerm:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                matchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                namespaces:
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  type: string
                              required:
                              - topologyKey
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            weight:
                              format: int32
                              type: integer
                          required:
                          - podAffinityTerm
                          - weight
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      requiredDuringSchedulingIgnoredDuringExecution:
                        items:
                          properties:
                            labelSelector:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  type: object
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            matchLabelKeys:
                              items:
                                type: string
                              type: array
                            mismatchLabelKeys:
                              items:
                                type: string
                              type: array
                            namespaceSelector:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  type: object
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            namespaces:
                              items:
                                type: string
                              type: array
                            topologyKey:
                              type: string
                          required:
                          - topologyKey
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  podAntiAffinity:
                    properties:
                      preferredDuringSchedulingIgnoredDuringExecution:
                        items:
                          properties:
                            podAffinityTerm:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                matchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                namespaces:
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  type: string
                              required:
                              - topologyKey
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            weight:
                              format: int32
                              type: integer
                          required:
                          - podAffinityTerm
                          - weight
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      requiredDuringSchedulingIgnoredDuringExecution:
                        items:
                          properties:
                            labelSelector:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  type: object
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            matchLabelKeys:
                              items:
                                type: string
                              type: array
                            mismatchLabelKeys:
                              items:
                                type: string
                              type: array
                            namespaceSelector:
                              properties:
                                matchExpressions:
                                  items:
                                    properties:
                                      key:
                                        type: string
                                      operator:
                                        type: string
                                      values:
                                        items:
                                          type: string
                                        type: array
                                    required:
                                    - key
                                    - operator
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  type: array
                                matchLabels:
                                  additionalProperties:
                                    type: string
                                  type: object
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            namespaces:
                              items:
                                type: string
                              type: array
                            topologyKey:
                              type: string
                          required:
                          - topologyKey
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              blocks:
                properties:
                  compressionLevel:
                    type: string
                  disableScrub:
                    type: boolean
                  maxConcurrentReads:
                    format: int64
                    minimum: 1.0
                    type: integer
                  maxConcurrentWritesPerRequest:
                    format: int64
                    minimum: 1.0
                    type: integer
                  ramBufferMax:
                    anyOf:
                    - type: integer
                    - type: string
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                  size:
                    anyOf:
                    - type: integer
                    - type: string
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                  useLocalTZ:
                    type: boolean
                type: object
                x-kubernetes-preserve-unknown-fields: true
              capacityReservePercent:
                format: int32
                maximum: 50.0
                minimum: 0.0
                type: integer
              catchUp:
                enum:
                - Timers
                - Evidence
                type: string
              connectTo:
                properties:
                  adminApiEndpoint:
                    type: string
                  adminTokenSecretRef:
                    properties:
                      key:
                        type: string
                      name:
                        default: ""
                        type: string
                      optional:
                        type: boolean
                    required:
                    - key
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  bootstrapPeers:
                    items:
                      type: string
                    type: array
                  clusterRef:
                    properties:
                      kubeConfigSecretRef:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      name:
                        type: string
                      namespace:
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  rpcSecretRef:
                    properties:
                      key:
                        type: string
                      name:
                        default: ""
                        type: string
                      optional:
                        type: boolean
                    required:
                    - key
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              containerSecurityContext:
                properties:
                  allowPrivilegeEscalation:
                    type: boolean
                  appArmorProfile:
                    properties:
                      localhostProfile:
                        type: string
                      type:
                        type: string
                    required:
                    - type
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  capabilities:
                    properties:
                      add:
                        items:
                          type: string
                        type: array
                      drop:
                        items:
                          type: string
                        type: array
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  privileged:
                    type: boolean
                  procMount:
                    type: string
                  readOnlyRootFilesystem:
                    type: boolean
                  runAsGroup:
                    format: int64
                    type: integer
                  runAsNonRoot:
                    type: boolean
                  runAsUser:
                    format: int64
                    type: integer
                  seLinuxOptions:
                    properties:
                      level:
                        type: string
                      role:
                        type: string
                      type:
                        type: string
                      user:
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  seccompProfile:
                    properties:
                      localhostProfile:
                        type: string
                      type:
                        type: string
                    required:
                    - type
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  windowsOptions:
                    properties:
                      gmsaCredentialSpec:
                        type: string
                      gmsaCredentialSpecName:
                        type: string
                      hostProcess:
                        type: boolean
                      runAsUserName:
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              database:
                properties:
                  engine:
                    default: lmdb
                    enum:
                    - lmdb
                    - sqlite
                    - fjall
                    type: string
                  fjallBlockCacheSize:
                    anyOf:
                    - type: integer
                    - type: string
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                  lmdbMapSize:
                    anyOf:
                    - type: integer
                    - type: string
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              defaultNodeTags:
                items:
                  type: string
                type: array
              deletionPolicy:
                enum:
                - Destroy
                - Drain
                type: string
              discovery:
                properties:
                  consul:
                    properties:
                      api:
                        default: catalog
                        enum:
                        - catalog
                        - agent
                        type: string
                      caCert:
                        type: string
                      caCertSecretRef:
                        properties:
                          key:
                            type: string
                          name:
                            default: ""
                            type: string
                          optional:
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      clientCertSecretRef:
                        properties:
                          key:
                            type: string
                          name:
                            default: ""
                            type: string
                          optional:
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      clientKeySecretRef:
                        properties:
                          key:
                            type: string
                          name:
                            default: ""
                            type: string
                          optional:
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      datacenters:
                        items:
                          type: string
                        type: array
                      enabled:
                        type: boolean
                      httpAddr:
                        type: string
                      meta:
                        additionalProperties:
                          type: string
                        type: object
                      serviceName:
                        type: string
                      tags:
                        items:
                          type: string
                        type: array
                      tlsSkipVerify:
                        type: boolean
                      tokenSecretRef:
                        properties:
                          key:
                            type: string
                          name:
                            default: ""
                            type: string
                          optional:
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  kubernetes:
                    properties:
                      enabled:
                        type: boolean
                      namespace:
                        type: string
                      serviceName:
                        type: string
                      skipCRD:
                        type: boolean
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              diskWatch:
                properties:
                  enabled:
                    type: boolean
                  letDisksSleep:
                    type: boolean
                  resources:
                    properties:
                      claims:
                        items:
                          properties:
                            name:
                              type: string
                            request:
                              type: string
                          required:
                          - name
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      limits:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          x-kubernetes-int-or-string: true
                        type: object
                      requests:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          x-kubernetes-int-or-string: true
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              extraContainers:
                items:
                  properties:
                    name:
                      maxLength: 63
                      minLength: 1
                      type: string
                  required:
                  - name
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              extraVolumes:
                items:
                  properties:
                    name:
                      maxLength: 63
                      minLength: 1
                      type: string
                  required:
                  - name
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                maxItems: 32
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              gateway:
                type: boolean
              image:
                type: string
              imagePullPolicy:
                default: IfNotPresent
                type: string
              imagePullSecrets:
                items:
                  properties:
                    name:
                      default: ""
                      type: string
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              imageRepository:
                type: string
              initContainers:
                items:
                  properties:
                    name:
                      maxLength: 63
                      minLength: 1
                      type: string
                  required:
                  - name
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              k2vApi:
                properties:
                  bindAddress:
                    type: string
                  bindPort:
                    default: 3904
                    format: int32
                    type: integer
                  publicEndpoint:
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              layoutManagement:
                properties:
                  autoApply:
                    type: boolean
                  drain:
                    properties:
                      unverifiedPeersPolicy:
                        default: Block
                        enum:
                        - Block
                        - AssumeConsistent
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  minNodesHealthy:
                    format: int64
                    type: integer
                  redundancyVerification:
                    properties:
                      afterOutage:
                        type: boolean
                      interval:
                        type: string
                      onTopologyChange:
                        type: boolean
                      schedule:
                        type: string
                      timeZone:
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  siteRole:
                    enum:
                    - Writer
                    - Follower
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              layoutPolicy:
                default: Auto
                enum:
                - Auto
                - Manual
                type: string
              logging:
                properties:
                  journald:
                    type: boolean
                  level:
                    type: string
                  syslog:
                    type: boolean
                type: object
                x-kubernetes-preserve-unknown-fields: true
              maintenance:
                properties:
                  suspended:
                    type: boolean
                type: object
                x-kubernetes-preserve-unknown-fields: true
              monitoring:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              network:
                properties:
                  bootstrapPeers:
                    items:
                      type: string
                    type: array
                  rpcBindAddress:
                    type: string
                  rpcBindOutgoing:
                    type: boolean
                  rpcBindPort:
                    default: 3901
                    format: int32
                    type: integer
                  rpcPingTimeout:
                    type: string
                  rpcPublicAddr:
                    type: string
                  rpcPublicAddrSubnet:
                    type: string
                  rpcSecretRef:
                    properties:
                      key:
                        type: string
                      name:
                        default: ""
                        type: string
                      optional:
                        type: boolean
                    required:
                    - key
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  rpcTimeout:
                    type: string
                  service:
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        type: object
                      exposeAdmin:
                        type: boolean
                      externalTrafficPolicy:
                        type: string
                      labels:
                        additionalProperties:
                          type: string
                        type: object
                      loadBalancerIP:
                        type: string
                      loadBalancerSourceRanges:
                        items:
                          type: string
                        type: array
                      type:
                        default: ClusterIP
                        enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              nodeSelector:
                additionalProperties:
                  type: string
                type: object
              offSiteCopy:
                properties:
                  buckets:
                    additionalProperties:
                      properties:
                        maxChangePercent:
                          format: int32
                          maximum: 100.0
                          minimum: 0.0
                          type: integer
                        skip:
                          type: boolean
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: object
                  claimName:
                    type: string
                  env:
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  image:
                    type: string
                  keepDays:
                    format: int32
                    maximum: 9999.0
                    minimum: 1.0
                    type: integer
                  maxChangePercent:
                    format: int32
                    maximum: 100.0
                    minimum: 0.0
                    type: integer
                  maxSkippedKeys:
                    format: int32
                    minimum: 0.0
                    type: integer
                  nodeSelector:
                    additionalProperties:
                      type: string
                    type: object
                  podAnnotations:
                    additionalProperties:
                      type: string
                    type: object
                  podLabels:
                    additionalProperties:
                      type: string
                    type: object
                  resources:
                    properties:
                      claims:
                        items:
                          properties:
                            name:
                              type: string
                            request:
                              type: string
                          required:
                          - name
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      limits:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          x-kubernetes-int-or-string: true
                        type: object
                      requests:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          x-kubernetes-int-or-string: true
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  sampleSize:
                    format: int32
                    minimum: 1.0
                    type: integer
                  schedule:
                    type: string
                  secretName:
                    maxLength: 253
                    minLength: 1
                    type: string
                  securityContext:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  serviceAccountName:
                    type: string
                  suspend:
                    type: boolean
                  timeZone:
                    type: string
                  tolerations:
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  unverified:
                    type: boolean
                required:
                - secretName
                type: object
                x-kubernetes-preserve-unknown-fields: true
              podAnnotations:
                additionalProperties:
                  type: string
                type: object
              podDisruptionBudget:
                properties:
                  enabled:
                    default: true
                    type: boolean
                  maxUnavailable:
                    anyOf:
                    - type: integer
                    - type: string
                    x-kubernetes-int-or-string: true
                  minAvailable:
                    anyOf:
                    - type: integer
                    - type: string
                    x-kubernetes-int-or-string: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              podLabels:
                additionalProperties:
                  type: string
                type: object
              priorityClassName:
                type: string
              publicEndpoint:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              remoteClusters:
                items:
                  properties:
                    connection:
                      properties:
                        adminApiEndpoint:
                          type: string
                        adminTokenSecretRef:
                          properties:
                            key:
                              type: string
                            name:
                              default: ""
                              type: string
                            optional:
                              type: boolean
                          required:
                          - key
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        gatewayRpcEndpointTemplate:
                          type: string
                        storageRpcEndpointTemplate:
                          type: string
                      required:
                      - adminApiEndpoint
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    defaultCapacity:
                      anyOf:
                      - type: integer
                      - type: string
                      pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    name:
                      type: string
                    zone:
                      type: string
                  required:
                  - connection
                  - name
                  - zone
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              replicas:
                default: 3
                format: int32
                minimum: 0.0
                type: integer
              replication:
                properties:
                  allowSharedNodes:
                    type: boolean
                  consistencyMode:
                    default: consistent
                    enum:
                    - consistent
                    - degraded
                    - dangerous
                    type: string
                  factor:
                    default: 3
                    format: int32
                    maximum: 7.0
                    minimum: 1.0
                    type: integer
                  zoneRedundancyMinZones:
                    format: int32
                    maximum: 7.0
                    minimum: 1.0
                    type: integer
                  zoneRedundancyMode:
                    enum:
                    - Maximum
                    - AtLeast
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              resources:
                properties:
                  claims:
                    items:
                      properties:
                        name:
                          type: string
                        request:
                          type: string
                      required:
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  limits:
                    additionalProperties:
                      anyOf:
                      - type: integer
                      - type: string
                      x-kubernetes-int-or-string: true
                    type: object
                  requests:
                    additionalProperties:
                      anyOf:
                      - type: integer
                      - type: string
                      x-kubernetes-int-or-string: true
                    type: object
                type: object
                x-kubernetes-preserve-unknown-fields: true
              s3Api:
                properties:
                  bindAddress:
                    type: string
                  bindPort:
                    default: 3900
                    format: int32
                    type: integer
                  publicEndpoint:
                    type: string
                  publicEndpointPathStyle:
                    type: boolean
                  region:
                    default: garage
                    type: string
                  rootDomain:
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              security:
                properties:
                  allowInsecureSecretPermissions:
                    type: boolean
                  allowPunycode:
                    type: boolean
                  tls:
                    properties:
                      caSecretRef:
                        properties:
                          key:
                            type: string
                          name:
                            default: ""
                            type: string
                          optional:
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      certSecretRef:
                        properties:
                          key:
                            type: string
                          name:
                            default: ""
                            type: string
                          optional:
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      enabled:
                        type: boolean
                      keySecretRef:
                        properties:
                          key:
                            type: string
                          name:
                            default: ""
                            type: string
                          optional:
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              securityContext:
                properties:
                  appArmorProfile:
                    properties:
                      localhostProfile:
                        type: string
                      type:
                        type: string
                    required:
                    - type
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  fsGroup:
                    format: int64
                    type: integer
                  fsGroupChangePolicy:
                    type: string
                  runAsGroup:
                    format: int64
                    type: integer
                  runAsNonRoot:
                    type: boolean
                  runAsUser:
                    format: int64
                    type: integer
                  seLinuxChangePolicy:
                    type: string
                  seLinuxOptions:
                    properties:
                      level:
                        type: string
                      role:
                        type: string
                      type:
                        type: string
                      user:
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  seccompProfile:
                    properties:
                      localhostProfile:
                        type: string
                      type:
                        type: string
                    required:
                    - type
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  supplementalGroups:
                    items:
                      format: int64
                      type: integer
                    type: array
                  supplementalGroupsPolicy:
                    type: string
                  sysctls:
                    items:
                      properties:
                        name:
                          type: string
                        value:
                          type: string
                      required:
                      - name
                      - value
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  windowsOptions:
                    properties:
                      gmsaCredentialSpec:
                        type: string
                      gmsaCredentialSpecName:
                        type: string
                      hostProcess:
                        type: boolean
                      runAsUserName:
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              serviceAccountName:
                type: string
              storage:
                properties:
                  data:
                    properties:
                      accessModes:
                        items:
                          type: string
                        type: array
                      annotations:
                        additionalProperties:
                          type: string
                        type: object
                      labels:
                        additionalProperties:
                          type: string
                        type: object
                      paths:
                        items:
                          properties:
                            capacity:
                              anyOf:
                              - type: integer
                              - type: string
                              pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                              x-kubernetes-int-or-string: true
                            path:
                              type: string
                            readOnly:
                              type: boolean
                            volume:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          required:
                          - path
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      selector:
                        properties:
                          matchExpressions:
                            items:
                              properties:
                                key:
                                  type: string
                                operator:
                                  type: string
                                values:
                                  items:
                                    type: string
                                  type: array
                                  x-kubernetes-list-type: atomic
                              required:
                              - key
                              - operator
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type: array
                            x-kubernetes-list-type: atomic
                          matchLabels:
                            additionalProperties:
                              type: string
                            type: object
                        type: object
                        x-kubernetes-map-type: atomic
                        x-kubernetes-preserve-unknown-fields: true
                      size:
                        anyOf:
                        - type: integer
                        - type: string
                        pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                        x-kubernetes-int-or-string: true
                      storageClassName:
                        type: string
                      type:
                        default: PersistentVolumeClaim
                        enum:
                        - PersistentVolumeClaim
                        - EmptyDir
                        type: string
                      volumeClaimTemplateSpec:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  dataFsync:
                    type: boolean
                  env:
                    items:
                      properties:
                        name:
                          type: string
                        value:
                          type: string
                        valueFrom:
                          properties:
                            configMapKeyRef:
                              properties:
                                key:
                                  type: string
                                name:
                                  type: string
                                optional:
                                  type: boolean
                              required:
                              - key
                              - name
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            fieldRef:
                              properties:
                                apiVersion:
                                  type: string
                                fieldPath:
                                  type: string
                              required:
                              - fieldPath
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            fileKeyRef:
                              properties:
                                key:
                                  type: string
                                optional:
                                  type: boolean
                                path:
                                  type: string
                                volumeName:
                                  type: string
                              required:
                              - key
                              - path
                              - volumeName
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            resourceFieldRef:
                              properties:
                                containerName:
                                  type: string
                                divisor:
                                  anyOf:
                                  - type: integer
                                  - type: string
                                  x-kubernetes-int-or-string: true
                                resource:
                                  type: string
                              required:
                              - resource
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            secretKeyRef:
                              properties:
                                key:
                                  type: string
                                name:
                                  type: string
                                optional:
                                  type: boolean
                              required:
                              - key
                              - name
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      required:
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  envFrom:
                    items:
                      properties:
                        configMapRef:
                          properties:
                            name:
                              type: string
                            optional:
                              type: boolean
                          required:
                          - name
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        prefix:
                          type: string
                        secretRef:
                          properties:
                            name:
                              type: string
                            optional:
                              type: boolean
                          required:
                          - name
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  layoutPolicy:
                    type: string
                  metadata:
                    properties:
                      accessModes:
                        items:
                          type: string
                        type: array
                      annotations:
                        additionalProperties:
                          type: string
                        type: object
                      labels:
                        additionalProperties:
                          type: string
                        type: object
                      paths:
                        items:
                          properties:
                            capacity:
                              anyOf:
                              - type: integer
                              - type: string
                              pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                              x-kubernetes-int-or-string: true
                            path:
                              type: string
                            readOnly:
                              type: boolean
                            volume:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          required:
                          - path
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      selector:
                        properties:
                          matchExpressions:
                            items:
                              properties:
                                key:
                                  type: string
                                operator:
                                  type: string
                                values:
                                  items:
                                    type: string
                                  type: array
                                  x-kubernetes-list-type: atomic
                              required:
                              - key
                              - operator
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type: array
                            x-kubernetes-list-type: atomic
                          matchLabels:
                            additionalProperties:
                              type: string
                            type: object
                        type: object
                        x-kubernetes-map-type: atomic
                        x-kubernetes-preserve-unknown-fields: true
                      size:
                        anyOf:
                        - type: integer
                        - type: string
                        pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                        x-kubernetes-int-or-string: true
                      storageClassName:
                        type: string
                      type:
                        default: PersistentVolumeClaim
                        enum:
                        - PersistentVolumeClaim
                        - EmptyDir
                        type: string
                      volumeClaimTemplateSpec:
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  metadataAutoSnapshotInterval:
                    type: string
                  metadataFsync:
                    type: boolean
                  metadataSnapshotsDir:
                    type: string
                  pvcRetentionPolicy:
                    properties:
                      whenDeleted:
                        default: Retain
                        enum:
                        - Retain
                        - Delete
                        type: string
                      whenScaled:
                        default: Retain
                        enum:
                        - Retain
                        - Delete
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  rpcPublicAddr:
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              tolerations:
                items:
                  properties:
                    effect:
                      type: string
                    key:
                      type: string
                    operator:
                      type: string
                    tolerationSeconds:
                      format: int64
                      type: integer
                    value:
                      type: string
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              topologySpreadConstraints:
                items:
                  properties:
                    labelSelector:
                      properties:
                        matchExpressions:
                          items:
                            properties:
                              key:
                                type: string
                              operator:
                                type: string
                              values:
                                items:
                                  type: string
                                type: array
                            required:
                            - key
                            - operator
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                          type: array
                        matchLabels:
                          additionalProperties:
                            type: string
                          type: object
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    matchLabelKeys:
                      items:
                        type: string
                      type: array
                    maxSkew:
                      format: int32
                      type: integer
                    minDomains:
                      format: int32
                      type: integer
                    nodeAffinityPolicy:
                      type: string
                    nodeTaintsPolicy:
                      type: string
                    topologyKey:
                      type: string
                    whenUnsatisfiable:
                      type: string
                  required:
                  - maxSkew
                  - topologyKey
                  - whenUnsatisfiable
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              updateStrategy:
                properties:
                  type:
                    enum:
                    - RollingUpdate
                    - OnDelete
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              webApi:
                properties:
                  addHostToMetrics:
                    type: boolean
                  bindAddress:
                    type: string
                  bindPort:
                    default: 3902
                    format: int32
                    type: integer
                  enabled:
                    type: boolean
                  rootDomain:
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              workers:
                properties:
                  refillSpeed:
                    enum:
                    - "Off"
                    - Slow
                    - Fast
                    type: string
                  resyncTranquility:
                    format: int32
                    minimum: 0.0
                    type: integer
                  resyncWorkerCount:
                    format: int32
                    maximum: 8.0
                    minimum: 1.0
                    type: integer
                  scrubTranquility:
                    format: int32
                    minimum: 0.0
                    type: integer
                type: object
                x-kubernetes-preserve-unknown-fields: true
              zone:
                type: string
              zoneFrom:
                properties:
                  nodeLabel:
                    maxLength: 316
                    minLength: 1
                    type: string
                required:
                - nodeLabel
                type: object
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
            x-kubernetes-validations:
            - message: "gateway: true and connectTo must be set together"
              rule: (has(self.gateway) && self.gateway) == has(self.connectTo)
          status:
            default:
              observedGeneration: -1
            properties:
              activeRepairs:
                items:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              blockErrorDetails:
                properties:
                  count:
                    format: int32
                    type: integer
                  lastErrorAt:
                    format: date-time
                    type: string
                  topErrors:
                    items:
                      properties:
                        blockHash:
                          type: string
                        errorCount:
                          format: int32
                          type: integer
                        lastAttempt:
                          format: date-time
                          type: string
                        lastError:
                          type: string
                        nextRetry:
                          format: date-time
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              blockErrors:
                format: int32
                type: integer
              blockTransit:
                properties:
                  assignment:
                    type: string
                  cleared:
                    properties:
                      at:
                        format: date-time
                        type: string
                      nodeIds:
                        items:
                          pattern: ^[0-9a-f]{64}$
                          type: string
                        type: array
                      proofAfter:
                        format: date-time
                        type: string
                    required:
                    - at
                    - nodeIds
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  layoutVersion:
                    format: int64
                    minimum: 0.0
                    type: integer
                  senders:
                    items:
                      properties:
                        nodeId:
                          pattern: ^[0-9a-f]{64}$
                          type: string
                        since:
                          format: date-time
                          type: string
                        stage:
                          enum:
                          - Tables
                          - Blocks
                          - Done
                          type: string
                      required:
                      - nodeId
                      - stage
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  storageNodeIds:
                    items:
                      pattern: ^[0-9a-f]{64}$
                      type: string
                    type: array
                required:
                - assignment
                - layoutVersion
                type: object
                x-kubernetes-preserve-unknown-fields: true
              buildInfo:
                properties:
                  version:
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              catchUp:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              clusterId:
                type: string
              conditions:
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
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
                  x-kubernetes-preserve-unknown-fields: true
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              contentProof:
                properties:
                  completedAt:
                    format: date-time
                    type: string
                  current:
                    properties:
                      errors:
                        format: int64
                        type: integer
                      hasUnseenErrors:
                        type: boolean
                      launches:
                        format: int32
                        type: integer
                      nodeId:
                        pattern: ^[0-9a-f]{64}$
                        type: string
                      observedAt:
                        format: date-time
                        type: string
                      percent:
                        format: int32
                        maximum: 100.0
                        minimum: 0.0
                        type: integer
                      previousScrubAt:
                        format: date-time
                        type: string
                      process:
                        type: string
                      startedAt:
                        format: date-time
                        type: string
                    required:
                    - errors
                    - launches
                    - nodeId
                    - observedAt
                    - percent
                    - previousScrubAt
                    - process
                    - startedAt
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  nodes:
                    items:
                      properties:
                        corruptBefore:
                          format: int64
                          type: integer
                        corruptBlocks:
                          format: int64
                          type: integer
                        endedAt:
                          format: date-time
                          type: string
                        failure:
                          type: string
                        nodeId:
                          pattern: ^[0-9a-f]{64}$
                          type: string
                        startedAt:
                          format: date-time
                          type: string
                      required:
                      - nodeId
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 256
                    type: array
                    x-kubernetes-list-map-keys:
                    - nodeId
                    x-kubernetes-list-type: map
                  requestToken:
                    maxLength: 253
                    type: string
                  scrubbedAt:
                    format: date-time
                    type: string
                  startedAt:
                    format: date-time
                    type: string
                required:
                - requestToken
                - startedAt
                type: object
                x-kubernetes-preserve-unknown-fields: true
              details:
                properties:
                  affectedMember:
                    type: string
                  diskReplacement:
                    properties:
                      position:
                        type: string
                      question:
                        properties:
                          annotation:
                            type: string
                          name:
                            enum:
                            - Unverified
                            - NodeIsOff
                            - Swapped
                            type: string
                          value:
                            type: string
                          why:
                            type: string
                        required:
                        - annotation
                        - name
                        - value
                        - why
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      waitingFor:
                        type: string
                      waitsForProof:
                        type: boolean
                    required:
                    - position
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  failedDisks:
                    items:
                      properties:
                        fault:
                          enum:
                          - Errors
                          - ReadOnly
                          - Hanging
                          - Emptied
                          - RefusesWrites
                          type: string
                        member:
                          type: string
                        node:
                          type: string
                        nodeId:
                          pattern: ^[0-9a-f]{64}$
                          type: string
                        podUid:
                          type: string
                        volume:
                          type: string
                      required:
                      - fault
                      - member
                      - node
                      - podUid
                      - volume
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  failingMembers:
                    items:
                      type: string
                    type: array
                  fullDisks:
                    items:
                      properties:
                        member:
                          type: string
                        volume:
                          type: string
                      required:
                      - member
                      - volume
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  inOldPods:
                    items:
                      type: string
                    type: array
                  proofSummary:
                    type: string
                  warnings:
                    items:
                      type: string
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              disruption:
                properties:
                  disturbedAt:
                    format: date-time
                    type: string
                  failedSyncCalls:
                    format: int64
                    type: integer
                  missedWrites:
                    format: int64
                    type: integer
                  nodeId:
                    pattern: ^[0-9a-f]{64}$
                    type: string
                  phase:
                    enum:
                    - Away
                    - Hashing
                    - Comparing
                    - Fetching
                    - CaughtUp
                    type: string
                  runs:
                    additionalProperties:
                      type: string
                    maxProperties: 256
                    type: object
                  since:
                    format: date-time
                    type: string
                  syncErrors:
                    format: int64
                    type: integer
                  topologyHash:
                    type: string
                  waitsForNodeIds:
                    items:
                      pattern: ^[0-9a-f]{64}$
                      type: string
                    maxItems: 256
                    type: array
                    x-kubernetes-list-type: set
                required:
                - phase
                type: object
                x-kubernetes-preserve-unknown-fields: true
              drainingNodes:
                format: int64
                type: integer
              endpoints:
                properties:
                  admin:
                    type: string
                  rpc:
                    type: string
                  s3:
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              factorChange:
                properties:
                  closedAt:
                    format: date-time
                    type: string
                  evidence:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  from:
                    format: int32
                    maximum: 7.0
                    minimum: 1.0
                    type: integer
                  openedAt:
                    format: date-time
                    type: string
                  phase:
                    enum:
                    - Waiting
                    - Proving
                    - Snapshotting
                    - Restarting
                    - Applying
                    - Syncing
                    - Copying
                    - Opening
                    - Verifying
                    - Completed
                    - RollingBack
                    - RolledBack
                    type: string
                  phaseStartedAt:
                    format: date-time
                    type: string
                  progressAt:
                    format: date-time
                    type: string
                  to:
                    format: int32
                    maximum: 7.0
                    minimum: 1.0
                    type: integer
                required:
                - from
                - phase
                - phaseStartedAt
                - progressAt
                - to
                type: object
                x-kubernetes-preserve-unknown-fields: true
              factorMigration:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              federation:
                properties:
                  acknowledgedAt:
                    format: date-time
                    type: string
                  closedSince:
                    format: date-time
                    type: string
                  coordinated:
                    type: boolean
                  essentialSites:
                    items:
                      type: string
                    type: array
                  forWriter:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  lostNodes:
                    items:
                      pattern: ^[0-9a-f]{64}$
                      type: string
                    type: array
                  noMajorityAt:
                    format: date-time
                    type: string
                  others:
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  own:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  requestedTurn:
                    properties:
                      grantedAt:
                        format: date-time
                        type: string
                      spent:
                        type: boolean
                      token:
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              gatewayReadyReplicas:
                format: int32
                type: integer
              gatewayReplicas:
                format: int32
                type: integer
              gateways:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              groupMembers:
                items:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              health:
                properties:
                  available:
                    type: boolean
                  connectedNodes:
                    format: int64
                    type: integer
                  healthy:
                    type: boolean
                  knownNodes:
                    format: int64
                    type: integer
                  partitions:
                    format: int64
                    type: integer
                  partitionsAllOk:
                    format: int64
                    type: integer
                  partitionsQuorum:
                    format: int64
                    type: integer
                  status:
                    type: string
                  storageNodes:
                    format: int64
                    type: integer
                  storageNodesOk:
                    format: int64
                    type: integer
                type: object
                x-kubernetes-preserve-unknown-fields: true
              keptVolumes:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              lastEdit:
                type: string
              layoutDiagnosis:
                type: string
              layoutHistory:
                properties:
                  currentVersion:
                    format: int64
                    type: integer
                  minAck:
                    format: int64
                    type: integer
                  versions:
                    items:
                      properties:
                        gatewayNodes:
                          format: int64
                          type: integer
                        status:
                          type: string
                        storageNodes:
                          format: int64
                          type: integer
                        version:
                          format: int64
                          type: integer
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 64
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              layoutVersion:
                format: int64
                type: integer
              lifecycleStatus:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              memberHealth:
                items:
                  properties:
                    corruptBlocks:
                      format: int64
                      minimum: 0.0
                      type: integer
                    counters:
                      properties:
                        beforeProcess:
                          format: int64
                          type: integer
                        process:
                          type: string
                        scrubs:
                          format: int64
                          type: integer
                        scrubsBeforeProcess:
                          format: int64
                          type: integer
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    failingWorkers:
                      items:
                        properties:
                          error:
                            type: string
                          name:
                            type: string
                        required:
                        - name
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      maxItems: 8
                      type: array
                    lastCorruptionAt:
                      format: date-time
                      type: string
                    lastScrubAt:
                      format: date-time
                      type: string
                    neverScrubbed:
                      type: boolean
                    nodeId:
                      pattern: ^[0-9a-f]{64}$
                      type: string
                    observed:
                      type: boolean
                    scrub:
                      enum:
                      - Idle
                      - Running
                      - Paused
                      - Disabled
                      type: string
                    unscrubbedSince:
                      format: date-time
                      type: string
                  required:
                  - nodeId
                  - observed
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                maxItems: 256
                type: array
                x-kubernetes-list-map-keys:
                - nodeId
                x-kubernetes-list-type: map
              memberRebuild:
                properties:
                  completedAt:
                    format: date-time
                    type: string
                  copies:
                    type: boolean
                  current:
                    type: string
                  engine:
                    type: string
                  generation:
                    format: int64
                    type: integer
                  next:
                    properties:
                      keepsMetadata:
                        type: boolean
                      member:
                        type: string
                      nodeId:
                        pattern: ^[0-9a-f]{64}$
                        type: string
                      replacesData:
                        type: boolean
                    required:
                    - member
                    - nodeId
                    - replacesData
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  oldDataNodeIds:
                    items:
                      pattern: ^[0-9a-f]{64}$
                      type: string
                    type: array
                  oldNodeIds:
                    items:
                      pattern: ^[0-9a-f]{64}$
                      type: string
                    type: array
                  progressAt:
                    format: date-time
                    type: string
                  remaining:
                    items:
                      type: string
                    type: array
                  requestToken:
                    type: string
                  target:
                    type: string
                required:
                - engine
                - generation
                type: object
                x-kubernetes-preserve-unknown-fields: true
              memberRemoval:
                properties:
                  acceptsRequests:
                    type: boolean
                  current:
                    properties:
                      emptiedAt:
                        format: date-time
                        type: string
                      garageNode:
                        type: string
                      lastProgressAt:
                        format: date-time
                        type: string
                      layoutVersion:
                        format: int64
                        minimum: 0.0
                        type: integer
                      member:
                        type: string
                      nodeId:
                        pattern: ^[0-9a-f]{64}$
                        type: string
                      phase:
                        enum:
                        - Waiting
                        - Applying
                        - Settling
                        - Moving
                        - Verifying
                        - Stopping
                        - Cleaning
                        - Removed
                        - Withdrawn
                        type: string
                      podUid:
                        type: string
                      proofAfter:
                        format: date-time
                        type: string
                      readsContent:
                        type: boolean
                      remaining:
                        format: int64
                        type: integer
                      since:
                        format: date-time
                        type: string
                      skippedAt:
                        format: date-time
                        type: string
                      uncleanStopAt:
                        format: date-time
                        type: string
                      unsyncedReceivers:
                        additionalProperties:
                          type: string
                        type: object
                    required:
                    - garageNode
                    - member
                    - phase
                    - since
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  ignoredRequests:
                    items:
                      properties:
                        byReplicas:
                          type: boolean
                        garageNode:
                          type: string
                      required:
                      - byReplicas
                      - garageNode
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  minZones:
                    format: int32
                    type: integer
                  removed:
                    items:
                      properties:
                        excluded:
                          type: boolean
                        member:
                          type: string
                        nodeId:
                          pattern: ^[0-9a-f]{64}$
                          type: string
                        stoppedAt:
                          format: date-time
                          type: string
                      required:
                      - excluded
                      - member
                      - stoppedAt
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                required:
                - acceptsRequests
                type: object
                x-kubernetes-preserve-unknown-fields: true
              memberRollout:
                properties:
                  member:
                    properties:
                      garageNode:
                        type: string
                      kubernetesNode:
                        type: string
                      phase:
                        enum:
                        - Leaving
                        - Deleting
                        - Returning
                        type: string
                      podUid:
                        type: string
                      pool:
                        type: string
                      since:
                        format: date-time
                        type: string
                    required:
                    - kubernetesNode
                    - phase
                    - podUid
                    - pool
                    - since
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  observedGeneration:
                    format: int64
                    type: integer
                  preparedImage:
                    type: string
                  restartAt:
                    format: date-time
                    type: string
                  settledGeneration:
                    format: int64
                    type: integer
                  settledNodes:
                    type: string
                  settledTokens:
                    type: string
                  since:
                    format: date-time
                    type: string
                  snapshots:
                    items:
                      properties:
                        completedAt:
                          format: date-time
                          type: string
                        confirmed:
                          type: boolean
                        member:
                          type: string
                        nodeId:
                          pattern: ^[0-9a-f]{64}$
                          type: string
                      required:
                      - completedAt
                      - confirmed
                      - member
                      - nodeId
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                required:
                - observedGeneration
                - settledGeneration
                type: object
                x-kubernetes-preserve-unknown-fields: true
              nodeLocalService:
                properties:
                  activationReturns:
                    format: int32
                    minimum: 0.0
                    type: integer
                  activationSeen:
                    type: boolean
                  bootId:
                    type: string
                  garageNode:
                    type: string
                  garageNodeId:
                    pattern: ^[0-9a-f]{64}$
                    type: string
                  kubernetesNode:
                    type: string
                  missedAt:
                    format: date-time
                    type: string
                  missedWrites:
                    format: int64
                    minimum: 0.0
                    type: integer
                  operation:
                    enum:
                    - OutOfService
                    - ReplaceIdentity
                    type: string
                  phase:
                    enum:
                    - Waiting
                    - Deactivating
                    - Terminating
                    - OutOfService
                    - Restoring
                    - InService
                    - Applying
                    - Settling
                    - RepairingPins
                    - Completed
                    type: string
                  phaseStartedAt:
                    format: date-time
                    type: string
                  podUid:
                    type: string
                  pool:
                    type: string
                  processEndedAt:
                    format: date-time
                    type: string
                  proven:
                    type: boolean
                  replacement:
                    properties:
                      baseLayoutVersion:
                        format: int64
                        minimum: 0.0
                        type: integer
                      completedAt:
                        format: date-time
                        type: string
                      layoutVersion:
                        format: int64
                        minimum: 0.0
                        type: integer
                      newNodeId:
                        pattern: ^[0-9a-f]{64}$
                        type: string
                      oldNodeId:
                        pattern: ^[0-9a-f]{64}$
                        type: string
                      skippedAt:
                        format: date-time
                        type: string
                    required:
                    - oldNodeId
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  returnedAs:
                    pattern: ^[0-9a-f]{64}$
                    type: string
                  returnedAt:
                    format: date-time
                    type: string
                  safeSince:
                    format: date-time
                    type: string
                  startedAt:
                    format: date-time
                    type: string
                  successorNode:
                    type: string
                  terminationUnconfirmedSince:
                    format: date-time
                    type: string
                  unverified:
                    type: boolean
                required:
                - kubernetesNode
                - operation
                - phase
                - pool
                type: object
                x-kubernetes-preserve-unknown-fields: true
              nodes:
                items:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              observedGeneration:
                format: int64
                type: integer
              offSiteCopy:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              operation:
                type: string
              phase:
                type: string
              readyReplicas:
                format: int32
                type: integer
              redundancy:
                properties:
                  coordination:
                    properties:
                      lastRemoteRepairAt:
                        format: date-time
                        type: string
                      lastRemoteRepairNodeId:
                        pattern: ^[0-9a-f]{64}$
                        type: string
                      remoteRepairWorkerIds:
                        additionalProperties:
                          format: int64
                          type: integer
                        maxProperties: 256
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  databases:
                    items:
                      properties:
                        dataUsed:
                          format: int64
                          minimum: 0.0
                          type: integer
                        intact:
                          properties:
                            blockRefs:
                              format: int64
                              minimum: 0.0
                              type: integer
                            blocks:
                              format: int64
                              minimum: 0.0
                              type: integer
                            engine:
                              maxLength: 16
                              type: string
                            process:
                              maxLength: 16
                              type: string
                          required:
                          - blockRefs
                          - blocks
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        latest:
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        nodeId:
                          pattern: ^[0-9a-f]{64}$
                          type: string
                        suspectedLoss:
                          properties:
                            leap:
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            seen:
                              properties:
                                blockRefs:
                                  format: int64
                                  minimum: 0.0
                                  type: integer
                                blocks:
                                  format: int64
                                  minimum: 0.0
                                  type: integer
                                engine:
                                  maxLength: 16
                                  type: string
                                process:
                                  maxLength: 16
                                  type: string
                              required:
                              - blockRefs
                              - blocks
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            sign:
                              enum:
                              - EngineChanged
                              - Shrunk
                              - UnaccountedData
                              - NoBuckets
                              - RolledBack
                              type: string
                            since:
                              format: date-time
                              type: string
                          required:
                          - seen
                          - sign
                          - since
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      required:
                      - nodeId
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 256
                    type: array
                    x-kubernetes-list-map-keys:
                    - nodeId
                    x-kubernetes-list-type: map
                  deferredNodes:
                    items:
                      properties:
                        nodeId:
                          pattern: ^[0-9a-f]{64}$
                          type: string
                        reason:
                          enum:
                          - Down
                          - NotReporting
                          - RepairFailed
                          type: string
                        retryAfter:
                          format: date-time
                          type: string
                        since:
                          format: date-time
                          type: string
                      required:
                      - nodeId
                      - reason
                      - since
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 256
                    type: array
                    x-kubernetes-list-map-keys:
                    - nodeId
                    x-kubernetes-list-type: map
                  lastProgressAt:
                    format: date-time
                    type: string
                  lossAcceptedAt:
                    format: date-time
                    type: string
                  nodes:
                    items:
                      properties:
                        blockErrors:
                          format: int32
                          minimum: 0.0
                          type: integer
                        blockRepairProgress:
                          maxLength: 64
                          type: string
                        fetchedBlocks:
                          format: int64
                          minimum: 0.0
                          type: integer
                        metadataQueueLength:
                          format: int64
                          minimum: 0.0
                          type: integer
                        metadataSyncPartitions:
                          format: int32
                          minimum: 0.0
                          type: integer
                        missedWrites:
                          format: int64
                          minimum: 0.0
                          type: integer
                        noRoomSeenAt:
                          format: date-time
                          type: string
                        nodeId:
                          pattern: ^[0-9a-f]{64}$
                          type: string
                        observed:
                          type: boolean
                        resyncIdle:
                          type: boolean
                        resyncQueueLength:
                          format: int64
                          minimum: 0.0
                          type: integer
                      required:
                      - nodeId
                      - observed
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 256
                    type: array
                    x-kubernetes-list-map-keys:
                    - nodeId
                    x-kubernetes-list-type: map
                  progressObservedAt:
                    format: date-time
                    type: string
                  schedule:
                    properties:
                      cadence:
                        type: string
                      error:
                        type: string
                      nextAt:
                        format: date-time
                        type: string
                      outageAt:
                        format: date-time
                        type: string
                      steadySince:
                        format: date-time
                        type: string
                      waitsFor:
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  scope:
                    enum:
                    - Cluster
                    - Local
                    type: string
                  storageNodes:
                    properties:
                      local:
                        format: int32
                        minimum: 0.0
                        type: integer
                      remote:
                        format: int32
                        minimum: 0.0
                        type: integer
                      total:
                        format: int32
                        minimum: 0.0
                        type: integer
                      verified:
                        format: int32
                        minimum: 0.0
                        type: integer
                    required:
                    - local
                    - remote
                    - total
                    - verified
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  verification:
                    properties:
                      completedNodeIds:
                        items:
                          pattern: ^[0-9a-f]{64}$
                          type: string
                        maxItems: 256
                        type: array
                        x-kubernetes-list-type: set
                      currentNodeId:
                        pattern: ^[0-9a-f]{64}$
                        type: string
                      endedByRestart:
                        type: boolean
                      evidence:
                        properties:
                          blockErrorsBaseline:
                            format: int32
                            type: integer
                          blockErrorsBaselineAt:
                            format: date-time
                            type: string
                          blocksLaunches:
                            additionalProperties:
                              format: int64
                              type: integer
                            maxProperties: 256
                            type: object
                          idleSince:
                            format: date-time
                            type: string
                          incarnations:
                            additionalProperties:
                              properties:
                                dataTotal:
                                  format: int64
                                  type: integer
                                highestWorkerId:
                                  format: int64
                                  type: integer
                                metadataTotal:
                                  format: int64
                                  type: integer
                                podUid:
                                  type: string
                                restartCount:
                                  format: int32
                                  type: integer
                                syncErrors:
                                  format: int64
                                  type: integer
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            maxProperties: 256
                            type: object
                          launches:
                            format: int32
                            maximum: 3.0
                            minimum: 0.0
                            type: integer
                          missedNodeIds:
                            items:
                              pattern: ^[0-9a-f]{64}$
                              type: string
                            maxItems: 256
                            type: array
                            x-kubernetes-list-type: set
                          missedWritesNodeId:
                            pattern: ^[0-9a-f]{64}$
                            type: string
                          nodeStage:
                            enum:
                            - Tables
                            - Blocks
                            - Pause
                            type: string
                          passesWithoutWorker:
                            format: int32
                            type: integer
                          pauseUntil:
                            format: date-time
                            type: string
                          peerDownSeen:
                            type: boolean
                          quietSince:
                            format: date-time
                            type: string
                          remotePassesSeenAt:
                            format: date-time
                            type: string
                          repairDoneSeenAt:
                            format: date-time
                            type: string
                          repairWorkerId:
                            format: int64
                            type: integer
                          resyncBusyNodeIds:
                            items:
                              pattern: ^[0-9a-f]{64}$
                              type: string
                            maxItems: 256
                            type: array
                            x-kubernetes-list-type: set
                          resyncErrorBaselines:
                            additionalProperties:
                              format: int64
                              type: integer
                            type: object
                          silentSince:
                            format: date-time
                            type: string
                          stageLaunchedAt:
                            format: date-time
                            type: string
                          syncErrorBaselines:
                            additionalProperties:
                              format: int64
                              type: integer
                            type: object
                          syncMetricsUnread:
                            type: boolean
                          syncRpcErrorBaseline:
                            format: int64
                            type: integer
                          tablesDoneNodeIds:
                            items:
                              pattern: ^[0-9a-f]{64}$
                              type: string
                            maxItems: 256
                            type: array
                            x-kubernetes-list-type: set
                          tablesRecheckNodeIds:
                            items:
                              pattern: ^[0-9a-f]{64}$
                              type: string
                            maxItems: 256
                            type: array
                            x-kubernetes-list-type: set
                          workerBaseline:
                            format: int64
                            type: integer
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      expired:
                        type: boolean
                      layoutVersion:
                        format: int64
                        minimum: 0.0
                        type: integer
                      oldestScanAt:
                        format: date-time
                        type: string
                      othersVerifiedAt:
                        format: date-time
                        type: string
                      othersWereWhole:
                        type: boolean
                      phase:
                        enum:
                        - Idle
                        - Pending
                        - SyncingMetadata
                        - ScanningBlocks
                        - Settling
                        - Partial
                        - Verified
                        type: string
                      phaseStartedAt:
                        format: date-time
                        type: string
                      requestToken:
                        maxLength: 253
                        type: string
                      servicedNodeId:
                        pattern: ^[0-9a-f]{64}$
                        type: string
                      startedAt:
                        format: date-time
                        type: string
                      topologyHash:
                        pattern: ^[0-9a-f]{64}$
                        type: string
                      trigger:
                        enum:
                        - Requested
                        - NodeChanged
                        - LayoutChanged
                        - Scheduled
                        - Outage
                        - Content
                        type: string
                      verifiedAt:
                        format: date-time
                        type: string
                      wasWhole:
                        type: boolean
                      withoutNodeId:
                        pattern: ^[0-9a-f]{64}$
                        type: string
                    required:
                    - phase
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              replicas:
                format: int32
                type: integer
              resyncQueueLength:
                format: int64
                type: integer
              rpcSecretChange:
                properties:
                  phase:
                    enum:
                    - Switching
                    - Restarting
                    - Connecting
                    - Completed
                    type: string
                  replaces:
                    type: string
                  since:
                    format: date-time
                    type: string
                  token:
                    type: string
                required:
                - phase
                - replaces
                - since
                - token
                type: object
                x-kubernetes-preserve-unknown-fields: true
              runningConfig:
                properties:
                  consistencyModes:
                    items:
                      type: string
                    type: array
                  databaseEngine:
                    type: string
                  replicationFactor:
                    format: int64
                    type: integer
                  rpcTimeout:
                    properties:
                      earlier:
                        properties:
                          seconds:
                            format: int64
                            type: integer
                          until:
                            format: date-time
                            type: string
                        required:
                        - seconds
                        - until
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      seconds:
                        format: int64
                        type: integer
                    required:
                    - seconds
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                required:
                - consistencyModes
                - databaseEngine
                - replicationFactor
                type: object
                x-kubernetes-preserve-unknown-fields: true
              runsClaimMembers:
                type: boolean
              scaleReplicas:
                format: int32
                type: integer
              scaleSelector:
                type: string
              scrubStatus:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              selector:
                type: string
              spentRequests:
                properties:
                  completedReplacement:
                    type: string
                  diskReplacements:
                    items:
                      type: string
                    type: array
                  outOfService:
                    type: string
                  rebuilds:
                    items:
                      type: string
                    type: array
                  replaceIdentity:
                    type: string
                  replacedIdentities:
                    items:
                      pattern: ^[0-9a-f]{64}$
                      type: string
                    type: array
                  rpcSecretChanges:
                    items:
                      type: string
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              storageDrain:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              storageReadyReplicas:
                format: int32
                type: integer
              storageReplicas:
                format: int32
                type: integer
              storageRollout:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              storageStats:
                properties:
                  availableCapacity:
                    anyOf:
                    - type: integer
                    - type: string
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                  totalCapacity:
                    anyOf:
                    - type: integer
                    - type: string
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                  usedCapacity:
                    anyOf:
                    - type: integer
                    - type: string
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              totalNodes:
                type: integer
              workerCount:
                format: int32
                type: integer
              workers:
                type: object
                x-kubernetes-preserve-unknown-fields: true
              workersFailed:
                format: int32
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        required:
        - spec
        type: object
    served: true
    storage: false
    subresources:
      scale:
        labelSelectorPath: .status.scaleSelector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.scaleReplicas
      status: {}
  - additionalPrinterColumns:
    - jsonPath: .status.storageReplicas
      name: Storage
      type: integer
    - jsonPath: .status.gatewayReplicas
      name: Gateway
      type: integer
    - jsonPath: .status.readyReplicas
      name: Ready
      type: integer
    - jsonPath: .spec.zone
      name: Zone
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.conditions[?(@.type=="FullyReplicated")].status
      name: Replicated
      type: string
    - jsonPath: .status.redundancy.scope
      name: Scope
      type: string
    - jsonPath: .status.redundancy.storageNodes.verified
      name: Verified
      type: integer
    - jsonPath: .status.health.storageNodes
      name: Total
      type: integer
    - jsonPath: .status.conditions[?(@.type=="DisruptionAllowed")].status
      name: Disruptable
      type: string
    - jsonPath: .status.operation
      name: Operation
      type: string
    - jsonPath: .status.conditions[?(@.type=="StorageRolloutReady")].status
      name: RolledOut
      priority: 1
      type: string
    - jsonPath: .status.conditions[?(@.type=="FullyReplicated")].reason
      name: Proof
      priority: 1
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1beta2
    schema:
      openAPIV3Schema:
        description: A Garage cluster, or one site of it.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: The desired state of a GarageCluster.
            properties:
              admin:
                description: Admin API settings.
                properties:
                  adminTokenSecretRef:
                    description: The Secret with the admin token. Without it, a new site with storage gets a generated one.
                    properties:
                      key:
                        description: The key in the Secret.
                        type: string
                      name:
                        default: ""
                        description: Name of the Secret.
                        type: string
                      optional:
                        description: Whether the Secret or the key may be missing.
                        type: boolean
                    required:
                    - key
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  bindAddress:
                    description: The address to listen on. A port in it overrides `bindPort`.
                    type: string
                  bindPort:
                    default: 3903
                    description: The port to listen on.
                    format: int32
                    type: integer
                  metricsRequireToken:
                    description: Whether metrics need a token.
                    type: boolean
                  metricsTokenSecretRef:
                    description: The Secret with the metrics token.
                    properties:
                      key:
                        description: The key in the Secret.
                        type: string
                      name:
                        default: ""
                        description: Name of the Secret.
                        type: string
                      optional:
                        description: Whether the Secret or the key may be missing.
                        type: boolean
                    required:
                    - key
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  traceSink:
                    description: The OpenTelemetry collector for Garage's traces.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              blocks:
                description: Block storage settings.
                properties:
                  compressionLevel:
                    description: "The compression level: `none` or a number."
                    type: string
                  disableScrub:
                    description: Disables the periodic scrub.
                    type: boolean
                  maxConcurrentReads:
                    description: The maximum number of concurrent block reads.
                    format: int64
                    minimum: 1.0
                    type: integer
                  maxConcurrentWritesPerRequest:
                    description: The maximum number of concurrent block writes for one request.
                    format: int64
                    minimum: 1.0
                    type: integer
                  ramBufferMax:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Memory for block buffers.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                  size:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Size of a block.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                  useLocalTZ:
                    description: Whether Garage uses the local time zone instead of UTC.
                    type: boolean
                type: object
                x-kubernetes-preserve-unknown-fields: true
              catchUp:
                description: "`Evidence`, the default, syncs the tables after an outage, and ends a proof when the queues are empty. `Timers` waits for Garage's own delays, as a federation always does."
                enum:
                - Timers
                - Evidence
                type: string
              connectTo:
                description: Makes this object a handle for, or a gateway of, another cluster.
                properties:
                  adminApiEndpoint:
                    description: URL of the Admin API.
                    type: string
                  adminTokenSecretRef:
                    description: The Secret with the admin token.
                    properties:
                      key:
                        description: The key in the Secret.
                        type: string
                      name:
                        default: ""
                        description: Name of the Secret.
                        type: string
                      optional:
                        description: Whether the Secret or the key may be missing.
                        type: boolean
                    required:
                    - key
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  bootstrapPeers:
                    description: The peers to connect to.
                    items:
                      type: string
                    type: array
                  clusterRef:
                    description: The GarageCluster to connect to.
                    properties:
                      kubeConfigSecretRef:
                        description: Not supported. Do not set it.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      name:
                        description: The name of the GarageCluster.
                        type: string
                      namespace:
                        description: The namespace of the GarageCluster.
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  rpcSecretRef:
                    description: The Secret with the RPC secret.
                    properties:
                      key:
                        description: The key in the Secret.
                        type: string
                      name:
                        default: ""
                        description: Name of the Secret.
                        type: string
                      optional:
                        description: Whether the Secret or the key may be missing.
                        type: boolean
                    required:
                    - key
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              database:
                description: Metadata database settings.
                properties:
                  engine:
                    default: lmdb
                    description: "`database.engine`."
                    enum:
                    - lmdb
                    - sqlite
                    - fjall
                    type: string
                  fjallBlockCacheSize:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Size of Fjall's block cache.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                  lmdbMapSize:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Size of the LMDB map.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              defaultNodeTags:
                description: Tags added to every layout role, after the computed tags.
                items:
                  type: string
                type: array
              deletionPolicy:
                description: "`spec.deletionPolicy`."
                enum:
                - Destroy
                - Drain
                type: string
              discovery:
                description: Peer discovery settings.
                properties:
                  consul:
                    description: Peer discovery through Consul.
                    properties:
                      api:
                        default: catalog
                        description: "`catalog` or `agent`."
                        enum:
                        - catalog
                        - agent
                        type: string
                      caCert:
                        description: The path of the CA certificate file.
                        type: string
                      caCertSecretRef:
                        description: The Secret with the CA certificate.
                        properties:
                          key:
                            description: The key in the Secret.
                            type: string
                          name:
                            default: ""
                            description: Name of the Secret.
                            type: string
                          optional:
                            description: Whether the Secret or the key may be missing.
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      clientCertSecretRef:
                        description: The Secret with the client certificate.
                        properties:
                          key:
                            description: The key in the Secret.
                            type: string
                          name:
                            default: ""
                            description: Name of the Secret.
                            type: string
                          optional:
                            description: Whether the Secret or the key may be missing.
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      clientKeySecretRef:
                        description: The Secret with the client key.
                        properties:
                          key:
                            description: The key in the Secret.
                            type: string
                          name:
                            default: ""
                            description: Name of the Secret.
                            type: string
                          optional:
                            description: Whether the Secret or the key may be missing.
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      datacenters:
                        description: The datacenters to search for peers.
                        items:
                          type: string
                        type: array
                      enabled:
                        description: Whether this feature is enabled.
                        type: boolean
                      httpAddr:
                        description: Address of Consul.
                        type: string
                      meta:
                        additionalProperties:
                          type: string
                        description: Metadata of the service.
                        type: object
                      serviceName:
                        description: The service name that peers register under.
                        type: string
                      tags:
                        description: Tags of the service.
                        items:
                          type: string
                        type: array
                      tlsSkipVerify:
                        description: Disables verification of Consul's certificate.
                        type: boolean
                      tokenSecretRef:
                        description: The Secret with the Consul token.
                        properties:
                          key:
                            description: The key in the Secret.
                            type: string
                          name:
                            default: ""
                            description: Name of the Secret.
                            type: string
                          optional:
                            description: Whether the Secret or the key may be missing.
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  kubernetes:
                    description: Peer discovery through Kubernetes.
                    properties:
                      enabled:
                        description: Whether this feature is enabled.
                        type: boolean
                      namespace:
                        description: The namespace in which peers register.
                        type: string
                      serviceName:
                        description: The service name that peers register under.
                        type: string
                      skipCRD:
                        description: If true, Garage does not create or update its discovery CRD.
                        type: boolean
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              diskWatch:
                description: The container that tests the volumes of each storage member.
                properties:
                  enabled:
                    description: Whether it runs. Defaults to true.
                    type: boolean
                  letDisksSleep:
                    description: Test a volume only after something else was written to it, so that an idle hard disk can sleep. Defaults to false.
                    type: boolean
                  resources:
                    description: Its resources. By default, it has small amounts of those that the garage container has.
                    properties:
                      claims:
                        items:
                          properties:
                            name:
                              type: string
                            request:
                              type: string
                          required:
                          - name
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      limits:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          x-kubernetes-int-or-string: true
                        type: object
                      requests:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          x-kubernetes-int-or-string: true
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              gateway:
                description: "The gateways: nodes that serve clients and store no objects."
                properties:
                  affinity:
                    description: The Pod's affinity rules.
                    properties:
                      nodeAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                preference:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                    matchFields:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                weight:
                                  format: int32
                                  type: integer
                              required:
                              - preference
                              - weight
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            properties:
                              nodeSelectorTerms:
                                items:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                    matchFields:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                type: array
                            required:
                            - nodeSelectorTerms
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      podAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                podAffinityTerm:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                weight:
                                  format: int32
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                matchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                namespaces:
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  type: string
                              required:
                              - topologyKey
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type: array
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      podAntiAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                podAffinityTerm:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                weight:
                                  format: int32
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                matchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                namespaces:
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  type: string
                              required:
                              - topologyKey
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type: array
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  containerSecurityContext:
                    description: The security context of the garage container.
                    properties:
                      allowPrivilegeEscalation:
                        type: boolean
                      appArmorProfile:
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      capabilities:
                        properties:
                          add:
                            items:
                              type: string
                            type: array
                          drop:
                            items:
                              type: string
                            type: array
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      privileged:
                        type: boolean
                      procMount:
                        type: string
                      readOnlyRootFilesystem:
                        type: boolean
                      runAsGroup:
                        format: int64
                        type: integer
                      runAsNonRoot:
                        type: boolean
                      runAsUser:
                        format: int64
                        type: integer
                      seLinuxOptions:
                        properties:
                          level:
                            type: string
                          role:
                            type: string
                          type:
                            type: string
                          user:
                            type: string
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      seccompProfile:
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      windowsOptions:
                        properties:
                          gmsaCredentialSpec:
                            type: string
                          gmsaCredentialSpecName:
                            type: string
                          hostProcess:
                            type: boolean
                          runAsUserName:
                            type: string
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  env:
                    description: Environment variables for the garage container.
                    items:
                      properties:
                        name:
                          type: string
                        value:
                          type: string
                        valueFrom:
                          properties:
                            configMapKeyRef:
                              properties:
                                key:
                                  type: string
                                name:
                                  type: string
                                optional:
                                  type: boolean
                              required:
                              - key
                              - name
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            fieldRef:
                              properties:
                                apiVersion:
                                  type: string
                                fieldPath:
                                  type: string
                              required:
                              - fieldPath
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            fileKeyRef:
                              properties:
                                key:
                                  type: string
                                optional:
                                  type: boolean
                                path:
                                  type: string
                                volumeName:
                                  type: string
                              required:
                              - key
                              - path
                              - volumeName
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            resourceFieldRef:
                              properties:
                                containerName:
                                  type: string
                                divisor:
                                  anyOf:
                                  - type: integer
                                  - type: string
                                  x-kubernetes-int-or-string: true
                                resource:
                                  type: string
                              required:
                              - resource
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            secretKeyRef:
                              properties:
                                key:
                                  type: string
                                name:
                                  type: string
                                optional:
                                  type: boolean
                              required:
                              - key
                              - name
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      required:
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  envFrom:
                    description: ConfigMaps and Secrets that provide environment variables.
                    items:
                      properties:
                        configMapRef:
                          properties:
                            name:
                              type: string
                            optional:
                              type: boolean
                          required:
                          - name
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        prefix:
                          type: string
                        secretRef:
                          properties:
                            name:
                              type: string
                            optional:
                              type: boolean
                          required:
                          - name
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  extraContainers:
                    description: Sidecar containers. They can mount only extraVolumes.
                    items:
                      properties:
                        name:
                          maxLength: 63
                          minLength: 1
                          type: string
                      required:
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 16
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  extraVolumes:
                    description: Volumes for initContainers and extraContainers.
                    items:
                      properties:
                        name:
                          maxLength: 63
                          minLength: 1
                          type: string
                      required:
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 32
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  initContainers:
                    description: Init containers that run before Garage, or beside it with restartPolicy Always.
                    items:
                      properties:
                        name:
                          maxLength: 63
                          minLength: 1
                          type: string
                      required:
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 16
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  metadata:
                    description: The metadata volume of the gateways.
                    properties:
                      accessModes:
                        description: The access modes of the claim.
                        items:
                          type: string
                        type: array
                      annotations:
                        additionalProperties:
                          type: string
                        description: Annotations of the claim.
                        type: object
                      labels:
                        additionalProperties:
                          type: string
                        description: Labels of the claim.
                        type: object
                      paths:
                        description: Multiple data directories, instead of a single one.
                        items:
                          description: One directory of a volume.
                          properties:
                            capacity:
                              anyOf:
                              - type: integer
                              - type: string
                              description: The capacity of this directory.
                              pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                              x-kubernetes-int-or-string: true
                            path:
                              description: The mount path in the Pod.
                              type: string
                            readOnly:
                              description: If true, Garage writes no new blocks to this directory.
                              type: boolean
                            volume:
                              description: The volume for this directory.
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          required:
                          - path
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      selector:
                        description: Selects the PersistentVolumes that the claim can bind.
                        properties:
                          matchExpressions:
                            items:
                              properties:
                                key:
                                  type: string
                                operator:
                                  type: string
                                values:
                                  items:
                                    type: string
                                  type: array
                                  x-kubernetes-list-type: atomic
                              required:
                              - key
                              - operator
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type: array
                            x-kubernetes-list-type: atomic
                          matchLabels:
                            additionalProperties:
                              type: string
                            type: object
                        type: object
                        x-kubernetes-map-type: atomic
                        x-kubernetes-preserve-unknown-fields: true
                      size:
                        anyOf:
                        - type: integer
                        - type: string
                        description: The volume size.
                        pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                        x-kubernetes-int-or-string: true
                      storageClassName:
                        description: The StorageClass of the claim.
                        type: string
                      type:
                        default: PersistentVolumeClaim
                        description: "`type` of a volume."
                        enum:
                        - PersistentVolumeClaim
                        - EmptyDir
                        type: string
                      volumeClaimTemplateSpec:
                        description: Not supported. Do not set it.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  nodeSelector:
                    additionalProperties:
                      type: string
                    description: The Pod's node selector. Ignored in a pool.
                    type: object
                  podAnnotations:
                    additionalProperties:
                      type: string
                    description: Annotations of the Pod.
                    type: object
                  podDisruptionBudget:
                    description: The PodDisruptionBudget of this tier.
                    properties:
                      enabled:
                        default: true
                        description: Whether to create the PodDisruptionBudget.
                        type: boolean
                      maxUnavailable:
                        anyOf:
                        - type: integer
                        - type: string
                        description: The maximum number of unavailable Pods.
                        x-kubernetes-int-or-string: true
                      minAvailable:
                        anyOf:
                        - type: integer
                        - type: string
                        description: The minimum number of available Pods.
                        x-kubernetes-int-or-string: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  podLabels:
                    additionalProperties:
                      type: string
                    description: Labels of the Pod.
                    type: object
                  priorityClassName:
                    description: The Pod's PriorityClass.
                    type: string
                  pvcRetentionPolicy:
                    description: The retention policy for PersistentVolumeClaims.
                    properties:
                      whenDeleted:
                        default: Retain
                        description: What happens to a claim.
                        enum:
                        - Retain
                        - Delete
                        type: string
                      whenScaled:
                        default: Retain
                        description: What happens to a claim.
                        enum:
                        - Retain
                        - Delete
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  readinessProbe:
                    description: The readiness probe of the gateways.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  replicas:
                    default: 2
                    description: The number of gateway nodes.
                    format: int32
                    minimum: 0.0
                    type: integer
                  resources:
                    description: Resources of the garage container.
                    properties:
                      claims:
                        items:
                          properties:
                            name:
                              type: string
                            request:
                              type: string
                          required:
                          - name
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      limits:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          x-kubernetes-int-or-string: true
                        type: object
                      requests:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          x-kubernetes-int-or-string: true
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  rpcPublicAddr:
                    description: The RPC address that a gateway advertises to its peers.
                    type: string
                  securityContext:
                    description: The Pod's security context.
                    properties:
                      appArmorProfile:
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      fsGroup:
                        format: int64
                        type: integer
                      fsGroupChangePolicy:
                        type: string
                      runAsGroup:
                        format: int64
                        type: integer
                      runAsNonRoot:
                        type: boolean
                      runAsUser:
                        format: int64
                        type: integer
                      seLinuxChangePolicy:
                        type: string
                      seLinuxOptions:
                        properties:
                          level:
                            type: string
                          role:
                            type: string
                          type:
                            type: string
                          user:
                            type: string
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      seccompProfile:
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      supplementalGroups:
                        items:
                          format: int64
                          type: integer
                        type: array
                      supplementalGroupsPolicy:
                        type: string
                      sysctls:
                        items:
                          properties:
                            name:
                              type: string
                            value:
                              type: string
                          required:
                          - name
                          - value
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      windowsOptions:
                        properties:
                          gmsaCredentialSpec:
                            type: string
                          gmsaCredentialSpecName:
                            type: string
                          hostProcess:
                            type: boolean
                          runAsUserName:
                            type: string
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  tolerations:
                    description: The Pod's tolerations.
                    items:
                      properties:
                        effect:
                          type: string
                        key:
                          type: string
                        operator:
                          type: string
                        tolerationSeconds:
                          format: int64
                          type: integer
                        value:
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  topologySpreadConstraints:
                    description: The Pod's topology spread constraints.
                    items:
                      properties:
                        labelSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        matchLabelKeys:
                          items:
                            type: string
                          type: array
                        maxSkew:
                          format: int32
                          type: integer
                        minDomains:
                          format: int32
                          type: integer
                        nodeAffinityPolicy:
                          type: string
                        nodeTaintsPolicy:
                          type: string
                        topologyKey:
                          type: string
                        whenUnsatisfiable:
                          type: string
                      required:
                      - maxSkew
                      - topologyKey
                      - whenUnsatisfiable
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              image:
                description: The Garage container image.
                type: string
              imagePullPolicy:
                default: IfNotPresent
                description: The image pull policy.
                type: string
              imagePullSecrets:
                description: Secrets for pulling the image.
                items:
                  description: The name of a Secret in the same namespace.
                  properties:
                    name:
                      default: ""
                      description: The name of the Secret.
                      type: string
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              imageRepository:
                description: The image repository, used with the default tag when `image` is not set.
                type: string
              k2vApi:
                description: K2V API settings. The API is served only if this is set.
                properties:
                  bindAddress:
                    description: The address to listen on. A port in it overrides `bindPort`.
                    type: string
                  bindPort:
                    default: 3904
                    description: The port to listen on.
                    format: int32
                    type: integer
                  publicEndpoint:
                    description: The URL in the client configurations that Garage generates. Requires Garage 2.5.0.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              layoutManagement:
                description: Layout management settings.
                properties:
                  autoApply:
                    description: Whether layout changes are applied automatically.
                    type: boolean
                  drain:
                    description: How nodes are drained.
                    properties:
                      unverifiedPeersPolicy:
                        default: Block
                        description: "`drain.unverifiedPeersPolicy`."
                        enum:
                        - Block
                        - AssumeConsistent
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  minNodesHealthy:
                    description: The minimum number of healthy nodes for a layout change.
                    format: int64
                    type: integer
                  redundancyVerification:
                    description: Settings for starting a proof automatically.
                    properties:
                      afterOutage:
                        description: Whether a proof starts after an outage or a restart has invalidated the last one. Defaults to false.
                        type: boolean
                      interval:
                        description: Starts a proof this long after the last one completed, such as `168h`. At least `1h`. Cannot be combined with `schedule`.
                        type: string
                      onTopologyChange:
                        description: Whether a change to the storage nodes, their zones or their capacities starts a proof. Defaults to false.
                        type: boolean
                      schedule:
                        description: Starts proofs on a cron schedule in the format of a CronJob, such as `0 3 * * 0`. At most once an hour.
                        type: string
                      timeZone:
                        description: The time zone of `schedule`, such as `Europe/Paris`. Defaults to UTC.
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  siteRole:
                    description: "`layoutManagement.siteRole`."
                    enum:
                    - Writer
                    - Follower
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              layoutPolicy:
                default: Auto
                description: "`layoutPolicy`."
                enum:
                - Auto
                - Manual
                type: string
              logging:
                description: Logging settings.
                properties:
                  journald:
                    description: Whether Garage logs to journald.
                    type: boolean
                  level:
                    description: The log filter, as in `RUST_LOG`. The default is `info` without the lines that have a request's URL, because that can have a signature.
                    type: string
                  syslog:
                    description: Whether Garage logs to syslog.
                    type: boolean
                type: object
                x-kubernetes-preserve-unknown-fields: true
              maintenance:
                description: Maintenance settings.
                properties:
                  suspended:
                    description: If true, the operator makes no changes and starts no repairs.
                    type: boolean
                type: object
                x-kubernetes-preserve-unknown-fields: true
              monitoring:
                description: Monitoring settings.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              network:
                description: RPC and Service settings.
                properties:
                  bootstrapPeers:
                    description: Peers written to garage.toml.
                    items:
                      type: string
                    type: array
                  rpcBindAddress:
                    description: The RPC address to listen on. A port in it overrides `rpcBindPort`.
                    type: string
                  rpcBindOutgoing:
                    description: Whether outgoing connections use the bind address.
                    type: boolean
                  rpcBindPort:
                    default: 3901
                    description: The RPC port.
                    format: int32
                    type: integer
                  rpcPingTimeout:
                    description: Garage's ping timeout.
                    type: string
                  rpcPublicAddr:
                    description: The RPC address that a node advertises to its peers.
                    type: string
                  rpcPublicAddrSubnet:
                    description: The subnet in which Garage detects its public RPC address.
                    type: string
                  rpcSecretRef:
                    description: The Secret with the RPC secret. Defaults to a generated secret.
                    properties:
                      key:
                        description: The key in the Secret.
                        type: string
                      name:
                        default: ""
                        description: Name of the Secret.
                        type: string
                      optional:
                        description: Whether the Secret or the key may be missing.
                        type: boolean
                    required:
                    - key
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  rpcTimeout:
                    description: Garage's RPC timeout. Defaults to 60s, or to 300s with `remoteClusters` or a `siteRole`.
                    type: string
                  service:
                    description: The Service for clients.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Annotations of the Service.
                        type: object
                      exposeAdmin:
                        description: Whether a `NodePort` or `LoadBalancer` Service has the port of the Admin API, which has no TLS. Defaults to true only in a federation.
                        type: boolean
                      externalTrafficPolicy:
                        description: "`Cluster` or `Local`."
                        type: string
                      labels:
                        additionalProperties:
                          type: string
                        description: Labels of the Service.
                        type: object
                      loadBalancerIP:
                        description: The requested load balancer address.
                        type: string
                      loadBalancerSourceRanges:
                        description: The CIDR ranges that may connect to the load balancer.
                        items:
                          type: string
                        type: array
                      type:
                        default: ClusterIP
                        description: "`ClusterIP`, `NodePort` or `LoadBalancer`."
                        enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              offSiteCopy:
                description: A scheduled copy of every bucket to another place.
                properties:
                  buckets:
                    additionalProperties:
                      description: How one bucket is copied.
                      properties:
                        maxChangePercent:
                          description: Its own limit, for a small or busy bucket.
                          format: int32
                          maximum: 100.0
                          minimum: 0.0
                          type: integer
                        skip:
                          description: Do not copy it. What the copy has of it stays.
                          type: boolean
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    description: Other settings for some buckets, by global alias.
                    type: object
                  claimName:
                    description: A PersistentVolumeClaim that is mounted at `/destination`, for a copy on a file system.
                    type: string
                  env:
                    description: Variables for rclone, such as `RCLONE_BWLIMIT`. A run refuses filters.
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  image:
                    description: An image with rclone 1.73 or newer, and a shell. Defaults to `rclone/rclone:1.73.3`.
                    type: string
                  keepDays:
                    description: For how many days deleted and overwritten objects are kept. Defaults to 30.
                    format: int32
                    maximum: 9999.0
                    minimum: 1.0
                    type: integer
                  maxChangePercent:
                    description: The share of a bucket's copy that one run may delete or overwrite. Defaults to 20.
                    format: int32
                    maximum: 100.0
                    minimum: 0.0
                    type: integer
                  maxSkippedKeys:
                    description: How many keys that rclone cannot copy a bucket may have. Defaults to 0.
                    format: int32
                    minimum: 0.0
                    type: integer
                  nodeSelector:
                    additionalProperties:
                      type: string
                    description: The Nodes on which its Pods may run.
                    type: object
                  podAnnotations:
                    additionalProperties:
                      type: string
                    description: Further annotations of its Pods.
                    type: object
                  podLabels:
                    additionalProperties:
                      type: string
                    description: Further labels of its Pods.
                    type: object
                  resources:
                    description: The resources of its Pods. By default, they request 100m and 256Mi, and are limited to 1Gi.
                    properties:
                      claims:
                        items:
                          properties:
                            name:
                              type: string
                            request:
                              type: string
                          required:
                          - name
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      limits:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          x-kubernetes-int-or-string: true
                        type: object
                      requests:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          x-kubernetes-int-or-string: true
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  sampleSize:
                    description: How many objects of each bucket a run downloads from both sides and compares. Defaults to 10.
                    format: int32
                    minimum: 1.0
                    type: integer
                  schedule:
                    description: A cron schedule. Defaults to `0 3 * * *`.
                    type: string
                  secretName:
                    description: The Secret whose entry `rclone.conf` has the remote `copy`. Its other entries are files in `/secrets`. The operator does not read it.
                    maxLength: 253
                    minLength: 1
                    type: string
                  securityContext:
                    description: The security context of its Pods. By default, they run as user 65532.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  serviceAccountName:
                    description: The ServiceAccount of its Pods. They need no permission in Kubernetes.
                    type: string
                  suspend:
                    description: Start no copy and no rehearsal. Restores still work.
                    type: boolean
                  timeZone:
                    description: The time zone of the schedule. Defaults to UTC.
                    type: string
                  tolerations:
                    description: The tolerations of its Pods.
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  unverified:
                    description: Copy although the operator cannot tell whether metadata is lost. A GarageCluster with `connectTo` needs that.
                    type: boolean
                required:
                - secretName
                type: object
                x-kubernetes-preserve-unknown-fields: true
              publicEndpoint:
                description: The endpoint at which other sites reach the nodes.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              remoteClusters:
                description: The other sites of a federation.
                items:
                  description: Another site of the same Garage cluster.
                  properties:
                    connection:
                      description: How to connect to the site.
                      properties:
                        adminApiEndpoint:
                          description: The URL of the site's Admin API.
                          type: string
                        adminTokenSecretRef:
                          description: The Secret with the site's admin token.
                          properties:
                            key:
                              description: The key in the Secret.
                              type: string
                            name:
                              default: ""
                              description: Name of the Secret.
                              type: string
                            optional:
                              description: Whether the Secret or the key may be missing.
                              type: boolean
                          required:
                          - key
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        gatewayRpcEndpointTemplate:
                          description: The template for the RPC address of a gateway.
                          type: string
                        storageRpcEndpointTemplate:
                          description: The template for the RPC address of a storage node (v1beta2 only).
                          type: string
                      required:
                      - adminApiEndpoint
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    defaultCapacity:
                      anyOf:
                      - type: integer
                      - type: string
                      description: Not supported. Do not set it.
                      pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                      x-kubernetes-int-or-string: true
                    name:
                      description: The name of the site.
                      type: string
                    zone:
                      description: The zone of the site.
                      type: string
                  required:
                  - connection
                  - name
                  - zone
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              replication:
                description: Replication settings.
                properties:
                  allowSharedNodes:
                    description: Whether members on claims may share a Node, as in a trial on a single Node. The loss of that Node can then take every copy.
                    type: boolean
                  consistencyMode:
                    default: consistent
                    description: "`replication.consistencyMode`, in Garage's words."
                    enum:
                    - consistent
                    - degraded
                    - dangerous
                    type: string
                  factor:
                    default: 3
                    description: The number of storage nodes that hold each object.
                    format: int32
                    maximum: 7.0
                    minimum: 1.0
                    type: integer
                  zoneRedundancyMinZones:
                    description: The minimum number of zones for each object, with `AtLeast`.
                    format: int32
                    maximum: 7.0
                    minimum: 1.0
                    type: integer
                  zoneRedundancyMode:
                    description: "`replication.zoneRedundancyMode`."
                    enum:
                    - Maximum
                    - AtLeast
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              s3Api:
                description: S3 API settings.
                properties:
                  bindAddress:
                    description: The address to listen on. A port in it overrides `bindPort`.
                    type: string
                  bindPort:
                    default: 3900
                    description: The port to listen on.
                    format: int32
                    type: integer
                  publicEndpoint:
                    description: The URL in the client configurations that Garage generates. Requires Garage 2.5.0.
                    type: string
                  publicEndpointPathStyle:
                    description: Whether those client configurations use path-style bucket addresses.
                    type: boolean
                  region:
                    default: garage
                    description: The S3 region that clients sign requests for.
                    type: string
                  rootDomain:
                    description: Domain of virtual-hosted buckets.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              security:
                description: Security settings.
                properties:
                  allowInsecureSecretPermissions:
                    description: Whether Garage accepts secret files that other users can read.
                    type: boolean
                  allowPunycode:
                    description: Whether bucket names may be Punycode.
                    type: boolean
                  tls:
                    description: Not supported. Do not set it.
                    properties:
                      caSecretRef:
                        description: The Secret with the CA certificate.
                        properties:
                          key:
                            description: The key in the Secret.
                            type: string
                          name:
                            default: ""
                            description: Name of the Secret.
                            type: string
                          optional:
                            description: Whether the Secret or the key may be missing.
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      certSecretRef:
                        description: The Secret with the certificate.
                        properties:
                          key:
                            description: The key in the Secret.
                            type: string
                          name:
                            default: ""
                            description: Name of the Secret.
                            type: string
                          optional:
                            description: Whether the Secret or the key may be missing.
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      enabled:
                        description: Whether this feature is enabled.
                        type: boolean
                      keySecretRef:
                        description: The Secret with the private key.
                        properties:
                          key:
                            description: The key in the Secret.
                            type: string
                          name:
                            default: ""
                            description: Name of the Secret.
                            type: string
                          optional:
                            description: Whether the Secret or the key may be missing.
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              serviceAccountName:
                description: The ServiceAccount of the Pods.
                type: string
              storage:
                description: The storage tier.
                properties:
                  affinity:
                    description: The Pod's affinity rules.
                    properties:
                      nodeAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                preference:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                    matchFields:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                weight:
                                  format: int32
                                  type: integer
                              required:
                              - preference
                              - weight
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            properties:
                              nodeSelectorTerms:
                                items:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                    matchFields:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                type: array
                            required:
                            - nodeSelectorTerms
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      podAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                podAffinityTerm:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                weight:
                                  format: int32
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                matchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                namespaces:
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  type: string
                              required:
                              - topologyKey
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type: array
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      podAntiAffinity:
                        properties:
                          preferredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                podAffinityTerm:
                                  properties:
                                    labelSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    matchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    mismatchLabelKeys:
                                      items:
                                        type: string
                                      type: array
                                    namespaceSelector:
                                      properties:
                                        matchExpressions:
                                          items:
                                            properties:
                                              key:
                                                type: string
                                              operator:
                                                type: string
                                              values:
                                                items:
                                                  type: string
                                                type: array
                                            required:
                                            - key
                                            - operator
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          type: array
                                        matchLabels:
                                          additionalProperties:
                                            type: string
                                          type: object
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                    namespaces:
                                      items:
                                        type: string
                                      type: array
                                    topologyKey:
                                      type: string
                                  required:
                                  - topologyKey
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                weight:
                                  format: int32
                                  type: integer
                              required:
                              - podAffinityTerm
                              - weight
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type: array
                          requiredDuringSchedulingIgnoredDuringExecution:
                            items:
                              properties:
                                labelSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                matchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                mismatchLabelKeys:
                                  items:
                                    type: string
                                  type: array
                                namespaceSelector:
                                  properties:
                                    matchExpressions:
                                      items:
                                        properties:
                                          key:
                                            type: string
                                          operator:
                                            type: string
                                          values:
                                            items:
                                              type: string
                                            type: array
                                        required:
                                        - key
                                        - operator
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                    matchLabels:
                                      additionalProperties:
                                        type: string
                                      type: object
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                namespaces:
                                  items:
                                    type: string
                                  type: array
                                topologyKey:
                                  type: string
                              required:
                              - topologyKey
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type: array
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  capacityReservePercent:
                    description: The percentage of each disk that is excluded from the role's capacity.
                    format: int32
                    maximum: 50.0
                    minimum: 0.0
                    type: integer
                  containerSecurityContext:
                    description: The security context of the garage container.
                    properties:
                      allowPrivilegeEscalation:
                        type: boolean
                      appArmorProfile:
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      capabilities:
                        properties:
                          add:
                            items:
                              type: string
                            type: array
                          drop:
                            items:
                              type: string
                            type: array
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      privileged:
                        type: boolean
                      procMount:
                        type: string
                      readOnlyRootFilesystem:
                        type: boolean
                      runAsGroup:
                        format: int64
                        type: integer
                      runAsNonRoot:
                        type: boolean
                      runAsUser:
                        format: int64
                        type: integer
                      seLinuxOptions:
                        properties:
                          level:
                            type: string
                          role:
                            type: string
                          type:
                            type: string
                          user:
                            type: string
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      seccompProfile:
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      windowsOptions:
                        properties:
                          gmsaCredentialSpec:
                            type: string
                          gmsaCredentialSpecName:
                            type: string
                          hostProcess:
                            type: boolean
                          runAsUserName:
                            type: string
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  data:
                    description: Data volume of the default group.
                    properties:
                      accessModes:
                        description: The access modes of the claim.
                        items:
                          type: string
                        type: array
                      annotations:
                        additionalProperties:
                          type: string
                        description: Annotations of the claim.
                        type: object
                      labels:
                        additionalProperties:
                          type: string
                        description: Labels of the claim.
                        type: object
                      paths:
                        description: Multiple data directories, instead of a single one.
                        items:
                          description: One directory of a volume.
                          properties:
                            capacity:
                              anyOf:
                              - type: integer
                              - type: string
                              description: The capacity of this directory.
                              pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                              x-kubernetes-int-or-string: true
                            path:
                              description: The mount path in the Pod.
                              type: string
                            readOnly:
                              description: If true, Garage writes no new blocks to this directory.
                              type: boolean
                            volume:
                              description: The volume for this directory.
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          required:
                          - path
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      selector:
                        description: Selects the PersistentVolumes that the claim can bind.
                        properties:
                          matchExpressions:
                            items:
                              properties:
                                key:
                                  type: string
                                operator:
                                  type: string
                                values:
                                  items:
                                    type: string
                                  type: array
                                  x-kubernetes-list-type: atomic
                              required:
                              - key
                              - operator
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type: array
                            x-kubernetes-list-type: atomic
                          matchLabels:
                            additionalProperties:
                              type: string
                            type: object
                        type: object
                        x-kubernetes-map-type: atomic
                        x-kubernetes-preserve-unknown-fields: true
                      size:
                        anyOf:
                        - type: integer
                        - type: string
                        description: The volume size.
                        pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                        x-kubernetes-int-or-string: true
                      storageClassName:
                        description: The StorageClass of the claim.
                        type: string
                      type:
                        default: PersistentVolumeClaim
                        description: "`type` of a volume."
                        enum:
                        - PersistentVolumeClaim
                        - EmptyDir
                        type: string
                      volumeClaimTemplateSpec:
                        description: Not supported. Do not set it.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  dataFsync:
                    description: Whether Garage calls fsync after data writes. Defaults to true.
                    type: boolean
                  env:
                    description: Environment variables for the default group.
                    items:
                      properties:
                        name:
                          type: string
                        value:
                          type: string
                        valueFrom:
                          properties:
                            configMapKeyRef:
                              properties:
                                key:
                                  type: string
                                name:
                                  type: string
                                optional:
                                  type: boolean
                              required:
                              - key
                              - name
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            fieldRef:
                              properties:
                                apiVersion:
                                  type: string
                                fieldPath:
                                  type: string
                              required:
                              - fieldPath
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            fileKeyRef:
                              properties:
                                key:
                                  type: string
                                optional:
                                  type: boolean
                                path:
                                  type: string
                                volumeName:
                                  type: string
                              required:
                              - key
                              - path
                              - volumeName
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            resourceFieldRef:
                              properties:
                                containerName:
                                  type: string
                                divisor:
                                  anyOf:
                                  - type: integer
                                  - type: string
                                  x-kubernetes-int-or-string: true
                                resource:
                                  type: string
                              required:
                              - resource
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            secretKeyRef:
                              properties:
                                key:
                                  type: string
                                name:
                                  type: string
                                optional:
                                  type: boolean
                              required:
                              - key
                              - name
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      required:
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  envFrom:
                    description: ConfigMaps and Secrets that provide environment variables.
                    items:
                      properties:
                        configMapRef:
                          properties:
                            name:
                              type: string
                            optional:
                              type: boolean
                          required:
                          - name
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        prefix:
                          type: string
                        secretRef:
                          properties:
                            name:
                              type: string
                            optional:
                              type: boolean
                          required:
                          - name
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  extraContainers:
                    description: Sidecar containers. They can mount only extraVolumes.
                    items:
                      properties:
                        name:
                          maxLength: 63
                          minLength: 1
                          type: string
                      required:
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 16
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  extraVolumes:
                    description: Volumes for initContainers and extraContainers.
                    items:
                      properties:
                        name:
                          maxLength: 63
                          minLength: 1
                          type: string
                      required:
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 32
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  initContainers:
                    description: Init containers that run before Garage, or beside it with restartPolicy Always.
                    items:
                      properties:
                        name:
                          maxLength: 63
                          minLength: 1
                          type: string
                      required:
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 16
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  layoutPolicy:
                    description: "`layoutPolicy`."
                    enum:
                    - Auto
                    - Manual
                    type: string
                  metadata:
                    description: Metadata volume of the default group.
                    properties:
                      accessModes:
                        description: The access modes of the claim.
                        items:
                          type: string
                        type: array
                      annotations:
                        additionalProperties:
                          type: string
                        description: Annotations of the claim.
                        type: object
                      labels:
                        additionalProperties:
                          type: string
                        description: Labels of the claim.
                        type: object
                      paths:
                        description: Multiple data directories, instead of a single one.
                        items:
                          description: One directory of a volume.
                          properties:
                            capacity:
                              anyOf:
                              - type: integer
                              - type: string
                              description: The capacity of this directory.
                              pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                              x-kubernetes-int-or-string: true
                            path:
                              description: The mount path in the Pod.
                              type: string
                            readOnly:
                              description: If true, Garage writes no new blocks to this directory.
                              type: boolean
                            volume:
                              description: The volume for this directory.
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          required:
                          - path
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      selector:
                        description: Selects the PersistentVolumes that the claim can bind.
                        properties:
                          matchExpressions:
                            items:
                              properties:
                                key:
                                  type: string
                                operator:
                                  type: string
                                values:
                                  items:
                                    type: string
                                  type: array
                                  x-kubernetes-list-type: atomic
                              required:
                              - key
                              - operator
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            type: array
                            x-kubernetes-list-type: atomic
                          matchLabels:
                            additionalProperties:
                              type: string
                            type: object
                        type: object
                        x-kubernetes-map-type: atomic
                        x-kubernetes-preserve-unknown-fields: true
                      size:
                        anyOf:
                        - type: integer
                        - type: string
                        description: The volume size.
                        pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                        x-kubernetes-int-or-string: true
                      storageClassName:
                        description: The StorageClass of the claim.
                        type: string
                      type:
                        default: PersistentVolumeClaim
                        description: "`type` of a volume."
                        enum:
                        - PersistentVolumeClaim
                        - EmptyDir
                        type: string
                      volumeClaimTemplateSpec:
                        description: Not supported. Do not set it.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  metadataAutoSnapshotInterval:
                    description: "The interval between metadata snapshots: `6h` on a new site, none if empty."
                    type: string
                  metadataFsync:
                    description: Whether Garage calls fsync after metadata writes. Defaults to true.
                    type: boolean
                  metadataSnapshotsDir:
                    description: The directory for metadata snapshots.
                    type: string
                  nodeLocalPools:
                    description: Pools of members, each bound to one Kubernetes Node and its disks.
                    items:
                      description: A node-local pool.
                      properties:
                        capacity:
                          anyOf:
                          - type: integer
                          - type: string
                          description: The capacity of each member's role. Must be at least 1Ki.
                          pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                          x-kubernetes-int-or-string: true
                        data:
                          description: The data directory on the Node.
                          properties:
                            hostPath:
                              description: The path on the Node.
                              type: string
                            hostPathType:
                              default: Directory
                              description: "`hostPathType`."
                              enum:
                              - Directory
                              - DirectoryOrCreate
                              type: string
                          required:
                          - hostPath
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        dataPaths:
                          description: Multiple data directories, instead of a single one.
                          items:
                            description: One data directory of a pool.
                            properties:
                              capacity:
                                anyOf:
                                - type: integer
                                - type: string
                                description: The capacity of this directory.
                                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                                x-kubernetes-int-or-string: true
                              hostPath:
                                description: The path on the Node.
                                type: string
                              hostPathType:
                                default: Directory
                                description: "`hostPathType`."
                                enum:
                                - Directory
                                - DirectoryOrCreate
                                type: string
                              path:
                                description: The mount path in the Pod.
                                type: string
                              readOnly:
                                description: If true, Garage writes no new blocks to this directory.
                                type: boolean
                            required:
                            - hostPath
                            - path
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-validations:
                            - message: capacity is required unless readOnly is true, and is not allowed with readOnly
                              rule: (has(self.readOnly) && self.readOnly) != has(self.capacity)
                          maxItems: 32
                          type: array
                          x-kubernetes-list-map-keys:
                          - path
                          x-kubernetes-list-type: map
                        metadata:
                          description: The metadata directory on the Node.
                          properties:
                            hostPath:
                              description: The path on the Node.
                              type: string
                            hostPathType:
                              default: Directory
                              description: "`hostPathType`."
                              enum:
                              - Directory
                              - DirectoryOrCreate
                              type: string
                          required:
                          - hostPath
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: "The pool's name: a DNS label that is unique in the GarageCluster."
                          maxLength: 63
                          minLength: 1
                          pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                          type: string
                        network:
                          description: Network settings of the members.
                          properties:
                            rpcPublicAddrTemplate:
                              description: The RPC address of each member, which must contain `{nodeName}`. It keeps the `rpc-address:` tag stable.
                              pattern: \{nodeName\}
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        podTemplate:
                          description: Pod settings of the members.
                          properties:
                            affinity:
                              description: The Pod's affinity rules.
                              properties:
                                nodeAffinity:
                                  properties:
                                    preferredDuringSchedulingIgnoredDuringExecution:
                                      items:
                                        properties:
                                          preference:
                                            properties:
                                              matchExpressions:
                                                items:
                                                  properties:
                                                    key:
                                                      type: string
                                                    operator:
                                                      type: string
                                                    values:
                                                      items:
                                                        type: string
                                                      type: array
                                                  required:
                                                  - key
                                                  - operator
                                                  type: object
                                                  x-kubernetes-preserve-unknown-fields: true
                                                type: array
                                              matchFields:
                                                items:
                                                  properties:
                                                    key:
                                                      type: string
                                                    operator:
                                                      type: string
                                                    values:
                                                      items:
                                                        type: string
                                                      type: array
                                                  required:
                                                  - key
                                                  - operator
                                                  type: object
                                                  x-kubernetes-preserve-unknown-fields: true
                                                type: array
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          weight:
                                            format: int32
                                            type: integer
                                        required:
                                        - preference
                                        - weight
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                    requiredDuringSchedulingIgnoredDuringExecution:
                                      properties:
                                        nodeSelectorTerms:
                                          items:
                                            properties:
                                              matchExpressions:
                                                items:
                                                  properties:
                                                    key:
                                                      type: string
                                                    operator:
                                                      type: string
                                                    values:
                                                      items:
                                                        type: string
                                                      type: array
                                                  required:
                                                  - key
                                                  - operator
                                                  type: object
                                                  x-kubernetes-preserve-unknown-fields: true
                                                type: array
                                              matchFields:
                                                items:
                                                  properties:
                                                    key:
                                                      type: string
                                                    operator:
                                                      type: string
                                                    values:
                                                      items:
                                                        type: string
                                                      type: array
                                                  required:
                                                  - key
                                                  - operator
                                                  type: object
                                                  x-kubernetes-preserve-unknown-fields: true
                                                type: array
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          type: array
                                      required:
                                      - nodeSelectorTerms
                                      type: object
                                      x-kubernetes-preserve-unknown-fields: true
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                podAffinity:
                                  properties:
                                    preferredDuringSchedulingIgnoredDuringExecution:
                                      items:
                                        properties:
                                          podAffinityTerm:
                                            properties:
                                              labelSelector:
                                                properties:
                                                  matchExpressions:
                                                    items:
                                                      properties:
                                                        key:
                                                          type: string
                                                        operator:
                                                          type: string
                                                        values:
                                                          items:
                                                            type: string
                                                          type: array
                                                      required:
                                                      - key
                                                      - operator
                                                      type: object
                                                      x-kubernetes-preserve-unknown-fields: true
                                                    type: array
                                                  matchLabels:
                                                    additionalProperties:
                                                      type: string
                                                    type: object
                                                type: object
                                                x-kubernetes-preserve-unknown-fields: true
                                              matchLabelKeys:
                                                items:
                                                  type: string
                                                type: array
                                              mismatchLabelKeys:
                                                items:
                                                  type: string
                                                type: array
                                              namespaceSelector:
                                                properties:
                                                  matchExpressions:
                                                    items:
                                                      properties:
                                                        key:
                                                          type: string
                                                        operator:
                                                          type: string
                                                        values:
                                                          items:
                                                            type: string
                                                          type: array
                                                      required:
                                                      - key
                                                      - operator
                                                      type: object
                                                      x-kubernetes-preserve-unknown-fields: true
                                                    type: array
                                                  matchLabels:
                                                    additionalProperties:
                                                      type: string
                                                    type: object
                                                type: object
                                                x-kubernetes-preserve-unknown-fields: true
                                              namespaces:
                                                items:
                                                  type: string
                                                type: array
                                              topologyKey:
                                                type: string
                                            required:
                                            - topologyKey
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          weight:
                                            format: int32
                                            type: integer
                                        required:
                                        - podAffinityTerm
                                        - weight
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                    requiredDuringSchedulingIgnoredDuringExecution:
                                      items:
                                        properties:
                                          labelSelector:
                                            properties:
                                              matchExpressions:
                                                items:
                                                  properties:
                                                    key:
                                                      type: string
                                                    operator:
                                                      type: string
                                                    values:
                                                      items:
                                                        type: string
                                                      type: array
                                                  required:
                                                  - key
                                                  - operator
                                                  type: object
                                                  x-kubernetes-preserve-unknown-fields: true
                                                type: array
                                              matchLabels:
                                                additionalProperties:
                                                  type: string
                                                type: object
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          matchLabelKeys:
                                            items:
                                              type: string
                                            type: array
                                          mismatchLabelKeys:
                                            items:
                                              type: string
                                            type: array
                                          namespaceSelector:
                                            properties:
                                              matchExpressions:
                                                items:
                                                  properties:
                                                    key:
                                                      type: string
                                                    operator:
                                                      type: string
                                                    values:
                                                      items:
                                                        type: string
                                                      type: array
                                                  required:
                                                  - key
                                                  - operator
                                                  type: object
                                                  x-kubernetes-preserve-unknown-fields: true
                                                type: array
                                              matchLabels:
                                                additionalProperties:
                                                  type: string
                                                type: object
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          namespaces:
                                            items:
                                              type: string
                                            type: array
                                          topologyKey:
                                            type: string
                                        required:
                                        - topologyKey
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                podAntiAffinity:
                                  properties:
                                    preferredDuringSchedulingIgnoredDuringExecution:
                                      items:
                                        properties:
                                          podAffinityTerm:
                                            properties:
                                              labelSelector:
                                                properties:
                                                  matchExpressions:
                                                    items:
                                                      properties:
                                                        key:
                                                          type: string
                                                        operator:
                                                          type: string
                                                        values:
                                                          items:
                                                            type: string
                                                          type: array
                                                      required:
                                                      - key
                                                      - operator
                                                      type: object
                                                      x-kubernetes-preserve-unknown-fields: true
                                                    type: array
                                                  matchLabels:
                                                    additionalProperties:
                                                      type: string
                                                    type: object
                                                type: object
                                                x-kubernetes-preserve-unknown-fields: true
                                              matchLabelKeys:
                                                items:
                                                  type: string
                                                type: array
                                              mismatchLabelKeys:
                                                items:
                                                  type: string
                                                type: array
                                              namespaceSelector:
                                                properties:
                                                  matchExpressions:
                                                    items:
                                                      properties:
                                                        key:
                                                          type: string
                                                        operator:
                                                          type: string
                                                        values:
                                                          items:
                                                            type: string
                                                          type: array
                                                      required:
                                                      - key
                                                      - operator
                                                      type: object
                                                      x-kubernetes-preserve-unknown-fields: true
                                                    type: array
                                                  matchLabels:
                                                    additionalProperties:
                                                      type: string
                                                    type: object
                                                type: object
                                                x-kubernetes-preserve-unknown-fields: true
                                              namespaces:
                                                items:
                                                  type: string
                                                type: array
                                              topologyKey:
                                                type: string
                                            required:
                                            - topologyKey
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          weight:
                                            format: int32
                                            type: integer
                                        required:
                                        - podAffinityTerm
                                        - weight
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                    requiredDuringSchedulingIgnoredDuringExecution:
                                      items:
                                        properties:
                                          labelSelector:
                                            properties:
                                              matchExpressions:
                                                items:
                                                  properties:
                                                    key:
                                                      type: string
                                                    operator:
                                                      type: string
                                                    values:
                                                      items:
                                                        type: string
                                                      type: array
                                                  required:
                                                  - key
                                                  - operator
                                                  type: object
                                                  x-kubernetes-preserve-unknown-fields: true
                                                type: array
                                              matchLabels:
                                                additionalProperties:
                                                  type: string
                                                type: object
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          matchLabelKeys:
                                            items:
                                              type: string
                                            type: array
                                          mismatchLabelKeys:
                                            items:
                                              type: string
                                            type: array
                                          namespaceSelector:
                                            properties:
                                              matchExpressions:
                                                items:
                                                  properties:
                                                    key:
                                                      type: string
                                                    operator:
                                                      type: string
                                                    values:
                                                      items:
                                                        type: string
                                                      type: array
                                                  required:
                                                  - key
                                                  - operator
                                                  type: object
                                                  x-kubernetes-preserve-unknown-fields: true
                                                type: array
                                              matchLabels:
                                                additionalProperties:
                                                  type: string
                                                type: object
                                            type: object
                                            x-kubernetes-preserve-unknown-fields: true
                                          namespaces:
                                            items:
                                              type: string
                                            type: array
                                          topologyKey:
                                            type: string
                                        required:
                                        - topologyKey
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      type: array
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            containerSecurityContext:
                              description: The security context of the garage container.
                              properties:
                                allowPrivilegeEscalation:
                                  type: boolean
                                appArmorProfile:
                                  properties:
                                    localhostProfile:
                                      type: string
                                    type:
                                      type: string
                                  required:
                                  - type
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                capabilities:
                                  properties:
                                    add:
                                      items:
                                        type: string
                                      type: array
                                    drop:
                                      items:
                                        type: string
                                      type: array
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                privileged:
                                  type: boolean
                                procMount:
                                  type: string
                                readOnlyRootFilesystem:
                                  type: boolean
                                runAsGroup:
                                  format: int64
                                  type: integer
                                runAsNonRoot:
                                  type: boolean
                                runAsUser:
                                  format: int64
                                  type: integer
                                seLinuxOptions:
                                  properties:
                                    level:
                                      type: string
                                    role:
                                      type: string
                                    type:
                                      type: string
                                    user:
                                      type: string
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                seccompProfile:
                                  properties:
                                    localhostProfile:
                                      type: string
                                    type:
                                      type: string
                                  required:
                                  - type
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                windowsOptions:
                                  properties:
                                    gmsaCredentialSpec:
                                      type: string
                                    gmsaCredentialSpecName:
                                      type: string
                                    hostProcess:
                                      type: boolean
                                    runAsUserName:
                                      type: string
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            env:
                              description: Environment variables for the garage container.
                              items:
                                properties:
                                  name:
                                    type: string
                                  value:
                                    type: string
                                  valueFrom:
                                    properties:
                                      configMapKeyRef:
                                        properties:
                                          key:
                                            type: string
                                          name:
                                            type: string
                                          optional:
                                            type: boolean
                                        required:
                                        - key
                                        - name
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      fieldRef:
                                        properties:
                                          apiVersion:
                                            type: string
                                          fieldPath:
                                            type: string
                                        required:
                                        - fieldPath
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      fileKeyRef:
                                        properties:
                                          key:
                                            type: string
                                          optional:
                                            type: boolean
                                          path:
                                            type: string
                                          volumeName:
                                            type: string
                                        required:
                                        - key
                                        - path
                                        - volumeName
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      resourceFieldRef:
                                        properties:
                                          containerName:
                                            type: string
                                          divisor:
                                            anyOf:
                                            - type: integer
                                            - type: string
                                            x-kubernetes-int-or-string: true
                                          resource:
                                            type: string
                                        required:
                                        - resource
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                      secretKeyRef:
                                        properties:
                                          key:
                                            type: string
                                          name:
                                            type: string
                                          optional:
                                            type: boolean
                                        required:
                                        - key
                                        - name
                                        type: object
                                        x-kubernetes-preserve-unknown-fields: true
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                required:
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              maxItems: 256
                              type: array
                            envFrom:
                              description: ConfigMaps and Secrets that provide environment variables.
                              items:
                                properties:
                                  configMapRef:
                                    properties:
                                      name:
                                        type: string
                                      optional:
                                        type: boolean
                                    required:
                                    - name
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  prefix:
                                    type: string
                                  secretRef:
                                    properties:
                                      name:
                                        type: string
                                      optional:
                                        type: boolean
                                    required:
                                    - name
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                            extraContainers:
                              description: Sidecar containers. They can mount only extraVolumes.
                              items:
                                properties:
                                  name:
                                    maxLength: 63
                                    minLength: 1
                                    type: string
                                required:
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              maxItems: 16
                              type: array
                              x-kubernetes-list-map-keys:
                              - name
                              x-kubernetes-list-type: map
                            extraVolumes:
                              description: Volumes for initContainers and extraContainers.
                              items:
                                properties:
                                  name:
                                    maxLength: 63
                                    minLength: 1
                                    type: string
                                required:
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              maxItems: 32
                              type: array
                              x-kubernetes-list-map-keys:
                              - name
                              x-kubernetes-list-type: map
                            initContainers:
                              description: Init containers that run before Garage, or beside it with restartPolicy Always.
                              items:
                                properties:
                                  name:
                                    maxLength: 63
                                    minLength: 1
                                    type: string
                                required:
                                - name
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              maxItems: 16
                              type: array
                              x-kubernetes-list-map-keys:
                              - name
                              x-kubernetes-list-type: map
                            nodeSelector:
                              additionalProperties:
                                type: string
                              description: The Pod's node selector. Ignored in a pool.
                              type: object
                            podAnnotations:
                              additionalProperties:
                                type: string
                              description: Annotations of the Pod.
                              type: object
                            podLabels:
                              additionalProperties:
                                type: string
                              description: Labels of the Pod.
                              type: object
                            priorityClassName:
                              description: The Pod's PriorityClass.
                              type: string
                            resources:
                              description: Resources of the garage container.
                              properties:
                                claims:
                                  items:
                                    properties:
                                      name:
                                        type: string
                                      request:
                                        type: string
                                    required:
                                    - name
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  type: array
                                limits:
                                  additionalProperties:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    x-kubernetes-int-or-string: true
                                  type: object
                                requests:
                                  additionalProperties:
                                    anyOf:
                                    - type: integer
                                    - type: string
                                    x-kubernetes-int-or-string: true
                                  type: object
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            securityContext:
                              description: The Pod's security context.
                              properties:
                                appArmorProfile:
                                  properties:
                                    localhostProfile:
                                      type: string
                                    type:
                                      type: string
                                  required:
                                  - type
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                fsGroup:
                                  format: int64
                                  type: integer
                                fsGroupChangePolicy:
                                  type: string
                                runAsGroup:
                                  format: int64
                                  type: integer
                                runAsNonRoot:
                                  type: boolean
                                runAsUser:
                                  format: int64
                                  type: integer
                                seLinuxChangePolicy:
                                  type: string
                                seLinuxOptions:
                                  properties:
                                    level:
                                      type: string
                                    role:
                                      type: string
                                    type:
                                      type: string
                                    user:
                                      type: string
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                seccompProfile:
                                  properties:
                                    localhostProfile:
                                      type: string
                                    type:
                                      type: string
                                  required:
                                  - type
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                                supplementalGroups:
                                  items:
                                    format: int64
                                    type: integer
                                  type: array
                                supplementalGroupsPolicy:
                                  type: string
                                sysctls:
                                  items:
                                    properties:
                                      name:
                                        type: string
                                      value:
                                        type: string
                                    required:
                                    - name
                                    - value
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  type: array
                                windowsOptions:
                                  properties:
                                    gmsaCredentialSpec:
                                      type: string
                                    gmsaCredentialSpecName:
                                      type: string
                                    hostProcess:
                                      type: boolean
                                    runAsUserName:
                                      type: string
                                  type: object
                                  x-kubernetes-preserve-unknown-fields: true
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            tolerations:
                              description: The Pod's tolerations.
                              items:
                                properties:
                                  effect:
                                    type: string
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  tolerationSeconds:
                                    format: int64
                                    type: integer
                                  value:
                                    type: string
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                            topologySpreadConstraints:
                              description: The Pod's topology spread constraints.
                              items:
                                properties:
                                  labelSelector:
                                    properties:
                                      matchExpressions:
                                        items:
                                          properties:
                                            key:
                                              type: string
                                            operator:
                                              type: string
                                            values:
                                              items:
                                                type: string
                                              type: array
                                          required:
                                          - key
                                          - operator
                                          type: object
                                          x-kubernetes-preserve-unknown-fields: true
                                        type: array
                                      matchLabels:
                                        additionalProperties:
                                          type: string
                                        type: object
                                    type: object
                                    x-kubernetes-preserve-unknown-fields: true
                                  matchLabelKeys:
                                    items:
                                      type: string
                                    type: array
                                  maxSkew:
                                    format: int32
                                    type: integer
                                  minDomains:
                                    format: int32
                                    type: integer
                                  nodeAffinityPolicy:
                                    type: string
                                  nodeTaintsPolicy:
                                    type: string
                                  topologyKey:
                                    type: string
                                  whenUnsatisfiable:
                                    type: string
                                required:
                                - maxSkew
                                - topologyKey
                                - whenUnsatisfiable
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                          x-kubernetes-validations:
                          - message: GARAGE_CONFIG_FILE is set by the controller
                            rule: "!has(self.env) || self.env.all(e, e.name != 'GARAGE_CONFIG_FILE')"
                        selector:
                          description: Selects the Kubernetes Nodes that run a member.
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                    x-kubernetes-list-type: atomic
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                              x-kubernetes-list-type: atomic
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                          x-kubernetes-map-type: atomic
                          x-kubernetes-preserve-unknown-fields: true
                      required:
                      - capacity
                      - metadata
                      - name
                      - selector
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                      x-kubernetes-validations:
                      - message: exactly one of data and a non-empty dataPaths is required
                        rule: has(self.data) != (has(self.dataPaths) && size(self.dataPaths) > 0)
                    maxItems: 32
                    type: array
                    x-kubernetes-list-map-keys:
                    - name
                    x-kubernetes-list-type: map
                  nodeSelector:
                    additionalProperties:
                      type: string
                    description: The Pod's node selector. Ignored in a pool.
                    type: object
                  podAnnotations:
                    additionalProperties:
                      type: string
                    description: Annotations of the Pod.
                    type: object
                  podDisruptionBudget:
                    description: Makes drains wait for the site. Without this field they do, unless the site needs every member.
                    properties:
                      enabled:
                        default: true
                        description: Whether to create the PodDisruptionBudget.
                        type: boolean
                      maxUnavailable:
                        anyOf:
                        - type: integer
                        - type: string
                        description: The maximum number of unavailable Pods.
                        x-kubernetes-int-or-string: true
                      minAvailable:
                        anyOf:
                        - type: integer
                        - type: string
                        description: The minimum number of available Pods.
                        x-kubernetes-int-or-string: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  podLabels:
                    additionalProperties:
                      type: string
                    description: Labels of the Pod.
                    type: object
                  priorityClassName:
                    description: The Pod's PriorityClass.
                    type: string
                  pvcRetentionPolicy:
                    description: The retention policy for PersistentVolumeClaims.
                    properties:
                      whenDeleted:
                        default: Retain
                        description: What happens to a claim.
                        enum:
                        - Retain
                        - Delete
                        type: string
                      whenScaled:
                        default: Retain
                        description: What happens to a claim.
                        enum:
                        - Retain
                        - Delete
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  replicas:
                    default: 3
                    description: The number of nodes in the default storage group. Defaults to 3. Set it to 0 if the site has only pools.
                    format: int32
                    minimum: 0.0
                    type: integer
                  resources:
                    description: Resources of the garage container.
                    properties:
                      claims:
                        items:
                          properties:
                            name:
                              type: string
                            request:
                              type: string
                          required:
                          - name
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      limits:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          x-kubernetes-int-or-string: true
                        type: object
                      requests:
                        additionalProperties:
                          anyOf:
                          - type: integer
                          - type: string
                          x-kubernetes-int-or-string: true
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  rpcPublicAddr:
                    description: The RPC address that a node of the default group advertises to its peers.
                    type: string
                  securityContext:
                    description: The Pod's security context.
                    properties:
                      appArmorProfile:
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      fsGroup:
                        format: int64
                        type: integer
                      fsGroupChangePolicy:
                        type: string
                      runAsGroup:
                        format: int64
                        type: integer
                      runAsNonRoot:
                        type: boolean
                      runAsUser:
                        format: int64
                        type: integer
                      seLinuxChangePolicy:
                        type: string
                      seLinuxOptions:
                        properties:
                          level:
                            type: string
                          role:
                            type: string
                          type:
                            type: string
                          user:
                            type: string
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      seccompProfile:
                        properties:
                          localhostProfile:
                            type: string
                          type:
                            type: string
                        required:
                        - type
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      supplementalGroups:
                        items:
                          format: int64
                          type: integer
                        type: array
                      supplementalGroupsPolicy:
                        type: string
                      sysctls:
                        items:
                          properties:
                            name:
                              type: string
                            value:
                              type: string
                          required:
                          - name
                          - value
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      windowsOptions:
                        properties:
                          gmsaCredentialSpec:
                            type: string
                          gmsaCredentialSpecName:
                            type: string
                          hostProcess:
                            type: boolean
                          runAsUserName:
                            type: string
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  tolerations:
                    description: The Pod's tolerations.
                    items:
                      properties:
                        effect:
                          type: string
                        key:
                          type: string
                        operator:
                          type: string
                        tolerationSeconds:
                          format: int64
                          type: integer
                        value:
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  topologySpreadConstraints:
                    description: The Pod's topology spread constraints.
                    items:
                      properties:
                        labelSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    type: string
                                  operator:
                                    type: string
                                  values:
                                    items:
                                      type: string
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                                x-kubernetes-preserve-unknown-fields: true
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              type: object
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        matchLabelKeys:
                          items:
                            type: string
                          type: array
                        maxSkew:
                          format: int32
                          type: integer
                        minDomains:
                          format: int32
                          type: integer
                        nodeAffinityPolicy:
                          type: string
                        nodeTaintsPolicy:
                          type: string
                        topologyKey:
                          type: string
                        whenUnsatisfiable:
                          type: string
                      required:
                      - maxSkew
                      - topologyKey
                      - whenUnsatisfiable
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              updateStrategy:
                description: How spec changes are rolled out to pool members.
                properties:
                  type:
                    description: "`updateStrategy.type`, in the words of Kubernetes."
                    enum:
                    - RollingUpdate
                    - OnDelete
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              webApi:
                description: Settings for bucket websites.
                properties:
                  addHostToMetrics:
                    description: Whether metrics have a host label.
                    type: boolean
                  bindAddress:
                    description: The address to listen on. A port in it overrides `bindPort`.
                    type: string
                  bindPort:
                    default: 3902
                    description: The port to listen on.
                    format: int32
                    type: integer
                  enabled:
                    description: Whether bucket websites are served. Defaults to true.
                    type: boolean
                  rootDomain:
                    description: The domain of bucket websites. Defaults to `.<cluster>.<namespace>.svc`.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              workers:
                description: Garage's worker variables.
                properties:
                  refillSpeed:
                    description: "`workers.refillSpeed`, the slowest first."
                    enum:
                    - "Off"
                    - Slow
                    - Fast
                    type: string
                  resyncTranquility:
                    description: Garage's `resync-tranquility` variable.
                    format: int32
                    minimum: 0.0
                    type: integer
                  resyncWorkerCount:
                    description: Garage's `resync-worker-count` variable.
                    format: int32
                    maximum: 8.0
                    minimum: 1.0
                    type: integer
                  scrubTranquility:
                    description: Garage's `scrub-tranquility` variable.
                    format: int32
                    minimum: 0.0
                    type: integer
                type: object
                x-kubernetes-preserve-unknown-fields: true
              zone:
                description: The zone of the layout roles. Defaults to `default`.
                type: string
              zoneFrom:
                description: Takes the zone from a label of the Kubernetes Node.
                properties:
                  nodeLabel:
                    description: Label of the Kubernetes Node that holds the zone.
                    maxLength: 316
                    minLength: 1
                    type: string
                required:
                - nodeLabel
                type: object
                x-kubernetes-preserve-unknown-fields: true
            type: object
            x-kubernetes-preserve-unknown-fields: true
            x-kubernetes-validations:
            - message: one of storage, gateway and connectTo is required
              rule: has(self.storage) || has(self.gateway) || has(self.connectTo)
            - message: a gateway tier requires storage or connectTo
              rule: "!has(self.gateway) || has(self.storage) || has(self.connectTo)"
          status:
            default:
              observedGeneration: -1
            description: The observed state of a GarageCluster. It is the same in both versions.
            properties:
              activeRepairs:
                description: "Deprecated: never populated."
                items:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              blockErrorDetails:
                description: A sample of the blocks with errors. Set only if every storage node responded.
                properties:
                  count:
                    description: The number of blocks with errors.
                    format: int32
                    type: integer
                  lastErrorAt:
                    description: When the last error occurred.
                    format: date-time
                    type: string
                  topErrors:
                    description: The blocks with the most errors.
                    items:
                      description: A block with resync errors.
                      properties:
                        blockHash:
                          description: The block's hash.
                          type: string
                        errorCount:
                          description: The number of failed attempts.
                          format: int32
                          type: integer
                        lastAttempt:
                          description: The time of the last attempt.
                          format: date-time
                          type: string
                        lastError:
                          description: The last error that Garage reported.
                          type: string
                        nextRetry:
                          description: The time of the next attempt.
                          format: date-time
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              blockErrors:
                description: The number of blocks with resync errors. Set only if every storage node responded.
                format: int32
                type: integer
              blockTransit:
                description: The nodes that may still have blocks to hand over after a layout change.
                properties:
                  assignment:
                    description: A digest of what decides which node stores which partition in that version.
                    type: string
                  cleared:
                    description: Set from the time at which the operator clears a resync queue until a proof has checked every block again.
                    properties:
                      at:
                        description: When the last of them was cleared.
                        format: date-time
                        type: string
                      nodeIds:
                        description: Their nodes, sorted.
                        items:
                          pattern: ^[0-9a-f]{64}$
                          type: string
                        type: array
                      proofAfter:
                        description: A proof must start at or after this time. While it is unset, no proof runs.
                        format: date-time
                        type: string
                    required:
                    - at
                    - nodeIds
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  layoutVersion:
                    description: The layout version that was observed last.
                    format: int64
                    minimum: 0.0
                    type: integer
                  senders:
                    description: The nodes that may have lost partitions, sorted by node ID.
                    items:
                      description: A node that may have lost partitions.
                      properties:
                        nodeId:
                          description: The node's identity.
                          pattern: ^[0-9a-f]{64}$
                          type: string
                        since:
                          description: In `Tables`, since when its table sync has been idle. After that, when it had sent all references.
                          format: date-time
                          type: string
                        stage:
                          description: What it is handing over.
                          enum:
                          - Tables
                          - Blocks
                          - Done
                          type: string
                      required:
                      - nodeId
                      - stage
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  storageNodeIds:
                    description: The nodes with a storage role in that version, sorted.
                    items:
                      pattern: ^[0-9a-f]{64}$
                      type: string
                    type: array
                required:
                - assignment
                - layoutVersion
                type: object
                x-kubernetes-preserve-unknown-fields: true
              buildInfo:
                description: The running Garage build.
                properties:
                  version:
                    description: Garage's version.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              catchUp:
                description: The evidence for `spec.catchUp`. Its format is internal.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              clusterId:
                description: Garage's identifier for the cluster.
                type: string
              conditions:
                description: The current conditions.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0.0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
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
                  x-kubernetes-preserve-unknown-fields: true
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              contentProof:
                description: The current or last proof that reads the content of every block.
                properties:
                  completedAt:
                    description: When the proof of redundancy after the scrubs completed.
                    format: date-time
                    type: string
                  current:
                    description: The scrub that is running.
                    properties:
                      errors:
                        description: The errors of the scrub worker in that process.
                        format: int64
                        type: integer
                      hasUnseenErrors:
                        description: Whether the scrub may have had an error that was not observed. It is then repeated.
                        type: boolean
                      launches:
                        description: How often it was told to start (1 to 3).
                        format: int32
                        type: integer
                      nodeId:
                        description: The node's identity.
                        pattern: ^[0-9a-f]{64}$
                        type: string
                      observedAt:
                        description: When that progress was observed.
                        format: date-time
                        type: string
                      percent:
                        description: Its progress.
                        format: int32
                        maximum: 100.0
                        minimum: 0.0
                        type: integer
                      previousScrubAt:
                        description: The end of the node's previous scrub, by its own clock. A later time shows that this one has completed.
                        format: date-time
                        type: string
                      process:
                        description: Identifies the Garage process.
                        type: string
                      startedAt:
                        description: When it was last told to start.
                        format: date-time
                        type: string
                    required:
                    - errors
                    - launches
                    - nodeId
                    - observedAt
                    - percent
                    - previousScrubAt
                    - process
                    - startedAt
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  nodes:
                    description: The storage nodes, sorted by node ID.
                    items:
                      description: The part of one storage node.
                      properties:
                        corruptBefore:
                          description: Its count of corrupt blocks when the proof started.
                          format: int64
                          type: integer
                        corruptBlocks:
                          description: The corrupt blocks that were found on it during the proof.
                          format: int64
                          type: integer
                        endedAt:
                          description: When its scrub ended.
                          format: date-time
                          type: string
                        failure:
                          description: Why not all of its blocks were read.
                          type: string
                        nodeId:
                          description: The node's identity.
                          pattern: ^[0-9a-f]{64}$
                          type: string
                        startedAt:
                          description: When the scrub that counts began.
                          format: date-time
                          type: string
                      required:
                      - nodeId
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 256
                    type: array
                    x-kubernetes-list-map-keys:
                    - nodeId
                    x-kubernetes-list-type: map
                  requestToken:
                    description: The `verify-content` token that requested it.
                    maxLength: 253
                    type: string
                  scrubbedAt:
                    description: When the last of its scrubs ended.
                    format: date-time
                    type: string
                  startedAt:
                    description: When it started.
                    format: date-time
                    type: string
                required:
                - requestToken
                - startedAt
                type: object
                x-kubernetes-preserve-unknown-fields: true
              details:
                description: What the conditions say in words, as fields. An earlier release of the operator does not write it.
                properties:
                  affectedMember:
                    description: The member that keeps `NodeLocalPoolsReady` from being True, if it is the only one.
                    type: string
                  diskReplacement:
                    description: The progress of the disk replacement that the operator is working on.
                    properties:
                      position:
                        description: The member and the current step, in words.
                        type: string
                      question:
                        description: What an administrator must confirm before the replacement continues.
                        properties:
                          annotation:
                            description: The annotation that answers it.
                            type: string
                          name:
                            description: Which question it is.
                            enum:
                            - Unverified
                            - NodeIsOff
                            - Swapped
                            type: string
                          value:
                            description: The value that this annotation needs.
                            type: string
                          why:
                            description: Why it is asked.
                            type: string
                        required:
                        - annotation
                        - name
                        - value
                        - why
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      waitingFor:
                        description: What the step is waiting for, in words.
                        type: string
                      waitsForProof:
                        description: Whether that is the proof on which `FullyReplicated` reports.
                        type: boolean
                    required:
                    - position
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  failedDisks:
                    description: The volumes that have failed.
                    items:
                      description: An entry of `status.details.failedDisks`.
                      properties:
                        fault:
                          description: What is wrong.
                          enum:
                          - Errors
                          - ReadOnly
                          - Hanging
                          - Emptied
                          - RefusesWrites
                          type: string
                        member:
                          description: Its member.
                          type: string
                        node:
                          description: The Node on which it runs.
                          type: string
                        nodeId:
                          description: The identity of that member.
                          pattern: ^[0-9a-f]{64}$
                          type: string
                        podUid:
                          description: The UID of the Pod in which the fault was seen.
                          type: string
                        volume:
                          description: "The name of the volume in that Pod: `metadata`, `data` or `data-K`."
                          type: string
                      required:
                      - fault
                      - member
                      - node
                      - podUid
                      - volume
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  failingMembers:
                    description: The members that run, but fail client requests or miss writes.
                    items:
                      type: string
                    type: array
                  fullDisks:
                    description: The disks with so little free space that no proof can complete.
                    items:
                      description: An entry of `status.details.fullDisks`.
                      properties:
                        member:
                          description: Its member.
                          type: string
                        volume:
                          description: "`metadata`, or `data` for all data volumes together."
                          type: string
                      required:
                      - member
                      - volume
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  inOldPods:
                    description: The members that are moving in, and whose Garage still runs in its old Pod.
                    items:
                      type: string
                    type: array
                  proofSummary:
                    description: The message of `FullyReplicated` without its advice and its remarks. Absent if it has none.
                    type: string
                  warnings:
                    description: What is wrong but stops no member, such as a claim that does not grow. The message of `NodeLocalPoolsReady` ends with these.
                    items:
                      type: string
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              disruption:
                description: Whether every storage node has caught up on the writes that it missed while it was down.
                properties:
                  disturbedAt:
                    description: When that was first observed.
                    format: date-time
                    type: string
                  failedSyncCalls:
                    description: The number of failed table sync calls, if the nodes report it.
                    format: int64
                    type: integer
                  missedWrites:
                    description: The number of writes that local nodes missed, if the nodes report it.
                    format: int64
                    type: integer
                  nodeId:
                    description: The node that was most recently down or missed data.
                    pattern: ^[0-9a-f]{64}$
                    type: string
                  phase:
                    description: The current phase of catching up.
                    enum:
                    - Away
                    - Hashing
                    - Comparing
                    - Fetching
                    - CaughtUp
                    type: string
                  runs:
                    additionalProperties:
                      type: string
                    description: A hash that identifies each local node's process. It changes with a new Pod, a container restart or a reboot.
                    maxProperties: 256
                    type: object
                  since:
                    description: When this phase started. Unset while blocks are missing.
                    format: date-time
                    type: string
                  syncErrors:
                    description: The total table sync errors of all nodes.
                    format: int64
                    type: integer
                  topologyHash:
                    description: Hash of the storage roles in the layout. A change moves data between the nodes, so they must catch up again.
                    type: string
                  waitsForNodeIds:
                    description: Nodes that have not yet been observed to complete this phase.
                    items:
                      pattern: ^[0-9a-f]{64}$
                      type: string
                    maxItems: 256
                    type: array
                    x-kubernetes-list-type: set
                required:
                - phase
                type: object
                x-kubernetes-preserve-unknown-fields: true
              drainingNodes:
                description: The number of nodes that are being drained. Written only by another operator.
                format: int64
                type: integer
              endpoints:
                description: The addresses of the APIs.
                properties:
                  admin:
                    description: The address of the Admin API.
                    type: string
                  rpc:
                    description: The RPC address.
                    type: string
                  s3:
                    description: The address of the S3 API.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              factorChange:
                description: The current or last change of the replication factor.
                properties:
                  closedAt:
                    description: When the members were told to stop serving clients.
                    format: date-time
                    type: string
                  evidence:
                    description: What the operator needs to resume.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  from:
                    description: The old factor.
                    format: int32
                    maximum: 7.0
                    minimum: 1.0
                    type: integer
                  openedAt:
                    description: When they served clients again.
                    format: date-time
                    type: string
                  phase:
                    description: The current phase.
                    enum:
                    - Waiting
                    - Proving
                    - Snapshotting
                    - Restarting
                    - Applying
                    - Syncing
                    - Copying
                    - Opening
                    - Verifying
                    - Completed
                    - RollingBack
                    - RolledBack
                    type: string
                  phaseStartedAt:
                    description: When this phase started.
                    format: date-time
                    type: string
                  progressAt:
                    description: When progress was last observed.
                    format: date-time
                    type: string
                  to:
                    description: The new factor.
                    format: int32
                    maximum: 7.0
                    minimum: 1.0
                    type: integer
                required:
                - from
                - phase
                - phaseStartedAt
                - progressAt
                - to
                type: object
                x-kubernetes-preserve-unknown-fields: true
              factorMigration:
                description: Another operator's factor migration. This operator only reads it.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              federation:
                description: The sites of the federation, and their turn. Set only on a federated site.
                properties:
                  acknowledgedAt:
                    description: Since when every node has acknowledged the layout version without them, or was skipped.
                    format: date-time
                    type: string
                  closedSince:
                    description: Since when this site has allowed no disruption. Unset while it may allow one.
                    format: date-time
                    type: string
                  coordinated:
                    description: Whether every storage node belongs to a site that reports, or is listed in `unmanaged-nodes`.
                    type: boolean
                  essentialSites:
                    description: The zones of the sites without which no majority of all roles would remain. Empty with fewer than three sites.
                    items:
                      type: string
                    type: array
                  forWriter:
                    description: A List of the external GarageNodes that the Writer needs for the members of this site.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  lostNodes:
                    description: The identities in `lost-nodes` whose roles this site is giving to new members.
                    items:
                      pattern: ^[0-9a-f]{64}$
                      type: string
                    type: array
                  noMajorityAt:
                    description: A recent time at which no site could report, because no majority of all roles was up.
                    format: date-time
                    type: string
                  others:
                    description: The last report of each other site.
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  own:
                    description: What this site reports to the others.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  requestedTurn:
                    description: What became of the value of `request-turn`.
                    properties:
                      grantedAt:
                        description: When `DisruptionAllowed` became True for it.
                        format: date-time
                        type: string
                      spent:
                        description: Whether its turn is over.
                        type: boolean
                      token:
                        description: The value of the annotation.
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              gatewayReadyReplicas:
                description: The number of ready gateway nodes.
                format: int32
                type: integer
              gatewayReplicas:
                description: The number of gateway nodes.
                format: int32
                type: integer
              gateways:
                description: The state of each gateway, and the roles that belong to them.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              groupMembers:
                description: The `slot`, `garageNode` and `existingClaims` of each member of the default group that differs from the spec.
                items:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              health:
                description: The cluster's health, as reported by Garage.
                properties:
                  available:
                    description: Whether requests are served.
                    type: boolean
                  connectedNodes:
                    description: The number of connected nodes.
                    format: int64
                    type: integer
                  healthy:
                    description: Whether the status is `healthy`.
                    type: boolean
                  knownNodes:
                    description: The number of nodes that Garage knows.
                    format: int64
                    type: integer
                  partitions:
                    description: The number of partitions.
                    format: int64
                    type: integer
                  partitionsAllOk:
                    description: The number of partitions with all their nodes up.
                    format: int64
                    type: integer
                  partitionsQuorum:
                    description: The number of partitions that have a quorum.
                    format: int64
                    type: integer
                  status:
                    description: The health status that Garage reports.
                    type: string
                  storageNodes:
                    description: The number of storage nodes in the active layout versions.
                    format: int64
                    type: integer
                  storageNodesOk:
                    description: The number of storage nodes that are up.
                    format: int64
                    type: integer
                type: object
                x-kubernetes-preserve-unknown-fields: true
              keptVolumes:
                description: The PersistentVolumes whose claims a disk replacement has deleted, by name.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              lastEdit:
                description: The generation and a digest of the last spec that can start a rollout.
                type: string
              layoutDiagnosis:
                description: A one-sentence description of a problem with the layout.
                type: string
              layoutHistory:
                description: Garage's layout versions.
                properties:
                  currentVersion:
                    description: The current version.
                    format: int64
                    type: integer
                  minAck:
                    description: Lowest version that every node acknowledged.
                    format: int64
                    type: integer
                  versions:
                    description: The layout versions that Garage reports.
                    items:
                      description: One layout version.
                      properties:
                        gatewayNodes:
                          description: The number of gateways in this version.
                          format: int64
                          type: integer
                        status:
                          description: The status that Garage reports for this version.
                          type: string
                        storageNodes:
                          description: The number of storage nodes in this version.
                          format: int64
                          type: integer
                        version:
                          description: The version number.
                          format: int64
                          type: integer
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 64
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              layoutVersion:
                description: The current layout version.
                format: int64
                type: integer
              lifecycleStatus:
                description: "Deprecated: never populated."
                type: object
                x-kubernetes-preserve-unknown-fields: true
              memberHealth:
                description: The corrupt blocks, the scrubs and the failing workers of each storage node of this site, sorted by node ID.
                items:
                  description: The signs of a failing disk on one storage node. A value that was never observed is unset, not 0.
                  properties:
                    corruptBlocks:
                      description: The number of corrupt blocks that reads and scrubs have found on this identity. It is approximate, and never falls.
                      format: int64
                      minimum: 0.0
                      type: integer
                    counters:
                      description: The internal state that carries that number across a restart of Garage.
                      properties:
                        beforeProcess:
                          description: The corrupt blocks that were found before it started.
                          format: int64
                          type: integer
                        process:
                          description: Identifies the Garage process.
                          type: string
                        scrubs:
                          description: The last count of the scrub worker.
                          format: int64
                          type: integer
                        scrubsBeforeProcess:
                          description: The count of the scrub worker when it started.
                          format: int64
                          type: integer
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    failingWorkers:
                      description: The background workers that keep failing.
                      items:
                        description: A background worker of Garage that keeps failing.
                        properties:
                          error:
                            description: Its error when it was first seen to fail, shortened.
                            type: string
                          name:
                            description: Its name.
                            type: string
                        required:
                        - name
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      maxItems: 8
                      type: array
                    lastCorruptionAt:
                      description: When that number was last seen to rise.
                      format: date-time
                      type: string
                    lastScrubAt:
                      description: When the last scrub completed.
                      format: date-time
                      type: string
                    neverScrubbed:
                      description: Whether Garage reports that it has never completed a scrub.
                      type: boolean
                    nodeId:
                      description: The node's identity.
                      pattern: ^[0-9a-f]{64}$
                      type: string
                    observed:
                      description: Whether the node responded to the last poll. If not, the other fields keep their previous values.
                      type: boolean
                    scrub:
                      description: "`memberHealth[].scrub`."
                      enum:
                      - Idle
                      - Running
                      - Paused
                      - Disabled
                      type: string
                    unscrubbedSince:
                      description: Since when the node has been observed without a completed scrub.
                      format: date-time
                      type: string
                  required:
                  - nodeId
                  - observed
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                maxItems: 256
                type: array
                x-kubernetes-list-map-keys:
                - nodeId
                x-kubernetes-list-type: map
              memberRebuild:
                description: The current or last rolling rebuild of the members.
                properties:
                  completedAt:
                    description: When it completed.
                    format: date-time
                    type: string
                  copies:
                    description: It began on a site with a full disk, and copies each member's volumes to larger ones.
                    type: boolean
                  current:
                    description: The member that is being rebuilt.
                    type: string
                  engine:
                    description: The database engine that the members get.
                    type: string
                  generation:
                    description: The generation that it rolls out.
                    format: int64
                    type: integer
                  next:
                    description: The turn that may begin now.
                    properties:
                      keepsMetadata:
                        description: Whether its metadata claim stays. Only a rebuild that copies has such turns.
                        type: boolean
                      member:
                        description: The member.
                        type: string
                      nodeId:
                        description: Its identity.
                        pattern: ^[0-9a-f]{64}$
                        type: string
                      replacesData:
                        description: Whether its data claims are replaced too.
                        type: boolean
                    required:
                    - member
                    - nodeId
                    - replacesData
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  oldDataNodeIds:
                    description: Those of them that also get new data claims.
                    items:
                      pattern: ^[0-9a-f]{64}$
                      type: string
                    type: array
                  oldNodeIds:
                    description: The identities that it replaces.
                    items:
                      pattern: ^[0-9a-f]{64}$
                      type: string
                    type: array
                  progressAt:
                    description: When it last made progress. Unset unless it is running.
                    format: date-time
                    type: string
                  remaining:
                    description: The members that are still to be rebuilt.
                    items:
                      type: string
                    type: array
                  requestToken:
                    description: The token of its request. Unset if it was withdrawn.
                    type: string
                  target:
                    description: The engine, the storage classes and the sizes that it leads to. Unset if an earlier release began it, whose plugin took the steps.
                    type: string
                required:
                - engine
                - generation
                type: object
                x-kubernetes-preserve-unknown-fields: true
              memberRemoval:
                description: The removal of storage members.
                properties:
                  acceptsRequests:
                    description: Whether this operator removes members on request.
                    type: boolean
                  current:
                    description: The current or last removal.
                    properties:
                      emptiedAt:
                        description: Since when the member's tables have been empty.
                        format: date-time
                        type: string
                      garageNode:
                        description: The name of its GarageNode.
                        type: string
                      lastProgressAt:
                        description: When `remaining` was last recorded.
                        format: date-time
                        type: string
                      layoutVersion:
                        description: The layout version without its role.
                        format: int64
                        minimum: 0.0
                        type: integer
                      member:
                        description: The name of the member.
                        type: string
                      nodeId:
                        description: Its identity. Unset if it never recorded one.
                        pattern: ^[0-9a-f]{64}$
                        type: string
                      phase:
                        description: The current phase.
                        enum:
                        - Waiting
                        - Applying
                        - Settling
                        - Moving
                        - Verifying
                        - Stopping
                        - Cleaning
                        - Removed
                        - Withdrawn
                        type: string
                      podUid:
                        description: The UID of the Pod that served clients when the removal began.
                        type: string
                      proofAfter:
                        description: Only a proof that started at or after this time counts.
                        format: date-time
                        type: string
                      readsContent:
                        description: The request asks for a proof of content.
                        type: boolean
                      remaining:
                        description: The rows or blocks that it has yet to hand over.
                        format: int64
                        type: integer
                      since:
                        description: When this phase started.
                        format: date-time
                        type: string
                      skippedAt:
                        description: When the operator last asked Garage to skip the dead identity.
                        format: date-time
                        type: string
                      uncleanStopAt:
                        description: When one of those was last found to have restarted, or to have run unobserved.
                        format: date-time
                        type: string
                      unsyncedReceivers:
                        additionalProperties:
                          type: string
                        description: The process of each other member that receives its data without fsync, by node ID.
                        type: object
                    required:
                    - garageNode
                    - member
                    - phase
                    - since
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  ignoredRequests:
                    description: Requests from before it did. They have no effect.
                    items:
                      description: A request to remove a member.
                      properties:
                        byReplicas:
                          description: True if `spec.storage.replicas` requests it, and false if the annotation `drain` does.
                          type: boolean
                        garageNode:
                          description: The name of the member's GarageNode.
                          type: string
                      required:
                      - byReplicas
                      - garageNode
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  minZones:
                    description: The number of zones that the spec or the layout requires.
                    format: int32
                    type: integer
                  removed:
                    description: Members that were removed, oldest first.
                    items:
                      description: A member that was removed.
                      properties:
                        excluded:
                          description: The spec still describes this member, and the operator does not start it.
                          type: boolean
                        member:
                          description: The name of the member.
                          type: string
                        nodeId:
                          description: The identity that it had.
                          pattern: ^[0-9a-f]{64}$
                          type: string
                        stoppedAt:
                          description: When it was stopped.
                          format: date-time
                          type: string
                      required:
                      - excluded
                      - member
                      - stoppedAt
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                required:
                - acceptsRequests
                type: object
                x-kubernetes-preserve-unknown-fields: true
              memberRollout:
                description: The progress of a rollout to the pool members.
                properties:
                  member:
                    description: The member that is being restarted.
                    properties:
                      garageNode:
                        description: The GarageNode of a member on claims.
                        type: string
                      kubernetesNode:
                        description: The member's Kubernetes Node. Empty for a member on claims.
                        type: string
                      phase:
                        description: The current phase of the restart.
                        enum:
                        - Leaving
                        - Deleting
                        - Returning
                        type: string
                      podUid:
                        description: The UID of the Pod that is being replaced.
                        type: string
                      pool:
                        description: The member's pool. Empty for a member on claims.
                        type: string
                      since:
                        description: When this phase started. In `Returning`, when the Pod was deleted.
                        format: date-time
                        type: string
                    required:
                    - kubernetesNode
                    - phase
                    - podUid
                    - pool
                    - since
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  observedGeneration:
                    description: The newest `metadata.generation` seen. A newer `status.observedGeneration` is from another release or operator.
                    format: int64
                    type: integer
                  preparedImage:
                    description: The image with another Garage version that may enter the Pod templates, because the members have their snapshots.
                    type: string
                  restartAt:
                    description: The latest time in the annotation `restart-at` that has come. Members with older Pods are restarted.
                    format: date-time
                    type: string
                  settledGeneration:
                    description: Spec changes up to this `metadata.generation` are not rolled out automatically.
                    format: int64
                    type: integer
                  settledNodes:
                    description: A digest of the hand-written GarageNodes' generations. A change starts a rollout.
                    type: string
                  settledTokens:
                    description: A keyed digest of the tokens, or `Changed` during their rollout.
                    type: string
                  since:
                    description: When the rollout started or last finished a member. Unset if there is no rollout.
                    format: date-time
                    type: string
                  snapshots:
                    description: The latest metadata snapshot of each member that has yet to start another Garage version.
                    items:
                      description: The metadata snapshot of one member.
                      properties:
                        completedAt:
                          description: When the snapshot completed.
                          format: date-time
                          type: string
                        confirmed:
                          description: Garage reported success. False if the snapshot outlasted Garage's RPC timeout, so that only its end was observed.
                          type: boolean
                        member:
                          description: The member, as `pool/kubernetes-node`.
                          type: string
                        nodeId:
                          description: The identity whose database the snapshot contains.
                          pattern: ^[0-9a-f]{64}$
                          type: string
                      required:
                      - completedAt
                      - confirmed
                      - member
                      - nodeId
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                required:
                - observedGeneration
                - settledGeneration
                type: object
                x-kubernetes-preserve-unknown-fields: true
              nodeLocalService:
                description: The current or last hold or replacement of a pool member.
                properties:
                  activationReturns:
                    description: How often another client restored the activation label.
                    format: int32
                    minimum: 0.0
                    type: integer
                  activationSeen:
                    description: |-
                      Whether the activation label was present at any time since the hold was requested. If so, the operator restores it if it
                      disappears before the hold begins.
                    type: boolean
                  bootId:
                    description: The boot ID of the Node while that process ran.
                    type: string
                  garageNode:
                    description: The GarageNode of a member on claims.
                    type: string
                  garageNodeId:
                    description: The member's identity.
                    pattern: ^[0-9a-f]{64}$
                    type: string
                  kubernetesNode:
                    description: The member's Kubernetes Node. For a member on claims, the Node on which its process last ran, if that is known.
                    type: string
                  missedAt:
                    description: When another member last showed signs of missing data. The disk is not safe to touch until some time after this.
                    format: date-time
                    type: string
                  missedWrites:
                    description: The number of writes that the other members had missed at the last poll, as counted by them since each started.
                    format: int64
                    minimum: 0.0
                    type: integer
                  operation:
                    description: "The operation: a hold (`OutOfService`) or a replacement (`ReplaceIdentity`)."
                    enum:
                    - OutOfService
                    - ReplaceIdentity
                    type: string
                  phase:
                    description: The current phase of the operation.
                    enum:
                    - Waiting
                    - Deactivating
                    - Terminating
                    - OutOfService
                    - Restoring
                    - InService
                    - Applying
                    - Settling
                    - RepairingPins
                    - Completed
                    type: string
                  phaseStartedAt:
                    description: When this phase started.
                    format: date-time
                    type: string
                  podUid:
                    description: The UID of the member's Pod.
                    type: string
                  pool:
                    description: The member's pool. Empty for a member on claims.
                    type: string
                  processEndedAt:
                    description: When the process was confirmed to have ended, by its kubelet's report or by a reboot of its machine.
                    format: date-time
                    type: string
                  proven:
                    description: |-
                      Whether the hold began with a valid proof and the member has not served requests since. The disk is never safe to touch
                      otherwise.
                    type: boolean
                  replacement:
                    description: The details of a replacement.
                    properties:
                      baseLayoutVersion:
                        description: The layout version before the replacement.
                        format: int64
                        minimum: 0.0
                        type: integer
                      completedAt:
                        description: When the replacement completed.
                        format: date-time
                        type: string
                      layoutVersion:
                        description: The layout version that applies the replacement.
                        format: int64
                        minimum: 0.0
                        type: integer
                      newNodeId:
                        description: The new identity.
                        pattern: ^[0-9a-f]{64}$
                        type: string
                      oldNodeId:
                        description: The identity that is being replaced.
                        pattern: ^[0-9a-f]{64}$
                        type: string
                      skippedAt:
                        description: When the dead identity was skipped.
                        format: date-time
                        type: string
                    required:
                    - oldNodeId
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  returnedAs:
                    description: The different identity that the member started with, on a disk that is not its own.
                    pattern: ^[0-9a-f]{64}$
                    type: string
                  returnedAt:
                    description: Since when every node has reported the returned member as up.
                    format: date-time
                    type: string
                  safeSince:
                    description: When the disk became safe to touch.
                    format: date-time
                    type: string
                  startedAt:
                    description: When the request was accepted.
                    format: date-time
                    type: string
                  successorNode:
                    description: The Kubernetes Node of the same pool that takes over the role, if the member's own Node is gone.
                    type: string
                  terminationUnconfirmedSince:
                    description: When the Pod was first seen gone while its Node was not Ready.
                    format: date-time
                    type: string
                  unverified:
                    description: Whether the hold began with an acknowledgement instead of a proof.
                    type: boolean
                required:
                - kubernetesNode
                - operation
                - phase
                - pool
                type: object
                x-kubernetes-preserve-unknown-fields: true
              nodes:
                description: "Deprecated: never populated."
                items:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              observedGeneration:
                description: The generation that this status describes.
                format: int64
                type: integer
              offSiteCopy:
                description: The last off-site copy, rehearsal and restore. Set only with `spec.offSiteCopy`.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              operation:
                description: The open operations, separated by commas. For display only.
                type: string
              phase:
                description: "`Pending`, `Creating`, `Running`, `Ready`, `Degraded`, `Updating`, `Deleting`, `Failed` or `Unknown`."
                type: string
              readyReplicas:
                description: The number of ready nodes in all tiers.
                format: int32
                type: integer
              redundancy:
                description: The proof that every object is on every node that should hold it.
                properties:
                  coordination:
                    description: Repairs observed on other sites. Set only on federated sites.
                    properties:
                      lastRemoteRepairAt:
                        description: When another site's proof was last active. Updated at most every 60 seconds.
                        format: date-time
                        type: string
                      lastRemoteRepairNodeId:
                        description: The node on which that activity was observed.
                        pattern: ^[0-9a-f]{64}$
                        type: string
                      remoteRepairWorkerIds:
                        additionalProperties:
                          format: int64
                          type: integer
                        description: Highest `Block repair worker` ID seen per remote storage node.
                        maxProperties: 256
                        type: object
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  databases:
                    description: Each local storage node's metadata database, sorted by node ID. No blocks repair starts while one has `suspectedLoss`.
                    items:
                      description: One local storage node's metadata database.
                      properties:
                        dataUsed:
                          description: Bytes in use on its data disk at that time.
                          format: int64
                          minimum: 0.0
                          type: integer
                        intact:
                          description: Its last intact state, with approximate counts.
                          properties:
                            blockRefs:
                              description: References to blocks, including those deleted within the last day.
                              format: int64
                              minimum: 0.0
                              type: integer
                            blocks:
                              description: The number of blocks that the database knows.
                              format: int64
                              minimum: 0.0
                              type: integer
                            engine:
                              description: "`lmdb`, `sqlite` or `fjall`."
                              maxLength: 16
                              type: string
                            process:
                              description: Identifies the Garage process.
                              maxLength: 16
                              type: string
                          required:
                          - blockRefs
                          - blocks
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        latest:
                          description: The exact counts as last seen.
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        nodeId:
                          description: The node's identity.
                          pattern: ^[0-9a-f]{64}$
                          type: string
                        suspectedLoss:
                          description: Set while its metadata may be lost.
                          properties:
                            leap:
                              description: The last time that its blocks more than doubled without a known restart.
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            seen:
                              description: The database as last seen.
                              properties:
                                blockRefs:
                                  description: References to blocks, including those deleted within the last day.
                                  format: int64
                                  minimum: 0.0
                                  type: integer
                                blocks:
                                  description: The number of blocks that the database knows.
                                  format: int64
                                  minimum: 0.0
                                  type: integer
                                engine:
                                  description: "`lmdb`, `sqlite` or `fjall`."
                                  maxLength: 16
                                  type: string
                                process:
                                  description: Identifies the Garage process.
                                  maxLength: 16
                                  type: string
                              required:
                              - blockRefs
                              - blocks
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            sign:
                              description: The evidence of the loss.
                              enum:
                              - EngineChanged
                              - Shrunk
                              - UnaccountedData
                              - NoBuckets
                              - RolledBack
                              type: string
                            since:
                              description: When the loss was first suspected.
                              format: date-time
                              type: string
                          required:
                          - seen
                          - sign
                          - since
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                      required:
                      - nodeId
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 256
                    type: array
                    x-kubernetes-list-map-keys:
                    - nodeId
                    x-kubernetes-list-type: map
                  deferredNodes:
                    description: Nodes that the proof has deferred.
                    items:
                      description: A node that the proof has deferred.
                      properties:
                        nodeId:
                          description: The node's identity.
                          pattern: ^[0-9a-f]{64}$
                          type: string
                        reason:
                          description: Why the node is deferred.
                          enum:
                          - Down
                          - NotReporting
                          - RepairFailed
                          type: string
                        retryAfter:
                          description: The earliest time of the next attempt. Unset for `RepairFailed`, which only a new token retries.
                          format: date-time
                          type: string
                        since:
                          description: When the node was deferred.
                          format: date-time
                          type: string
                      required:
                      - nodeId
                      - reason
                      - since
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 256
                    type: array
                    x-kubernetes-list-map-keys:
                    - nodeId
                    x-kubernetes-list-type: map
                  lastProgressAt:
                    description: When the remaining work last decreased. Updated at most every 60 seconds.
                    format: date-time
                    type: string
                  lossAcceptedAt:
                    description: When an administrator last accepted a loss of metadata. Older block files may be deleted although no metadata knows them.
                    format: date-time
                    type: string
                  nodes:
                    description: Progress per node, sorted by node ID.
                    items:
                      description: The progress of one node. A counter that was never observed is unset, not 0.
                      properties:
                        blockErrors:
                          description: The number of blocks with resync errors.
                          format: int32
                          minimum: 0.0
                          type: integer
                        blockRepairProgress:
                          description: The progress that Garage reports for this proof's blocks repair. Set only while the repair runs.
                          maxLength: 64
                          type: string
                        fetchedBlocks:
                          description: The number of missing blocks that the node has fetched since it started.
                          format: int64
                          minimum: 0.0
                          type: integer
                        metadataQueueLength:
                          description: The total length of the five tables' Merkle and insert queues.
                          format: int64
                          minimum: 0.0
                          type: integer
                        metadataSyncPartitions:
                          description: The total length of the five tables' sync queues. It is 0 between syncs and on an idle site.
                          format: int32
                          minimum: 0.0
                          type: integer
                        missedWrites:
                          description: The number of writes that the node missed, as counted by this site's nodes since each started.
                          format: int64
                          minimum: 0.0
                          type: integer
                        noRoomSeenAt:
                          description: When this node, running Garage older than 2.3.0, was last seen without free space. A later scrub clears it.
                          format: date-time
                          type: string
                        nodeId:
                          description: The node's identity.
                          pattern: ^[0-9a-f]{64}$
                          type: string
                        observed:
                          description: Whether the node responded to the last poll. If not, its counters keep their previous values.
                          type: boolean
                        resyncIdle:
                          description: Whether every enabled resync worker is idle.
                          type: boolean
                        resyncQueueLength:
                          description: The number of blocks in the resync queue, including delayed rechecks.
                          format: int64
                          minimum: 0.0
                          type: integer
                      required:
                      - nodeId
                      - observed
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 256
                    type: array
                    x-kubernetes-list-map-keys:
                    - nodeId
                    x-kubernetes-list-type: map
                  progressObservedAt:
                    description: When `nodes` was last updated.
                    format: date-time
                    type: string
                  schedule:
                    description: The state of automatic proofs. Set only if the spec has an interval, a schedule or `afterOutage`.
                    properties:
                      cadence:
                        description: The interval or schedule from which `nextAt` was computed.
                        type: string
                      error:
                        description: Why the interval or schedule cannot be used. It then starts no proof.
                        type: string
                      nextAt:
                        description: When the next scheduled proof is due. A time that has passed stays until a proof completes.
                        format: date-time
                        type: string
                      outageAt:
                        description: When an outage invalidated the last proof. A proof is due until one completes.
                        format: date-time
                        type: string
                      steadySince:
                        description: Since when every storage node has been up, without a restart, maintenance or an unmet precondition.
                        format: date-time
                        type: string
                      waitsFor:
                        description: Why a proof that is due does not start.
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  scope:
                    description: "`status.redundancy.scope`."
                    enum:
                    - Cluster
                    - Local
                    type: string
                  storageNodes:
                    description: Counts of the current layout's storage roles.
                    properties:
                      local:
                        description: The number of storage roles on this site.
                        format: int32
                        minimum: 0.0
                        type: integer
                      remote:
                        description: The number of storage roles on other sites.
                        format: int32
                        minimum: 0.0
                        type: integer
                      total:
                        description: Storage roles of the current layout.
                        format: int32
                        minimum: 0.0
                        type: integer
                      verified:
                        description: The number of local nodes that the current or last proof has finished.
                        format: int32
                        minimum: 0.0
                        type: integer
                    required:
                    - local
                    - remote
                    - total
                    - verified
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  verification:
                    description: The proof. Unset while the reason is `SiteRoleUnset`.
                    properties:
                      completedNodeIds:
                        description: Nodes that have completed both the tables repair and the blocks repair.
                        items:
                          pattern: ^[0-9a-f]{64}$
                          type: string
                        maxItems: 256
                        type: array
                        x-kubernetes-list-type: set
                      currentNodeId:
                        description: The node that is being repaired.
                        pattern: ^[0-9a-f]{64}$
                        type: string
                      endedByRestart:
                        description: True if only restarts by the operator have ended the last proof, so that nothing is known to be missing.
                        type: boolean
                      evidence:
                        description: The internal state of the running proof. If its format is not recognized, the proof restarts.
                        properties:
                          blockErrorsBaseline:
                            description: The number of block errors at the start of the 30-minute window.
                            format: int32
                            type: integer
                          blockErrorsBaselineAt:
                            description: When that window started.
                            format: date-time
                            type: string
                          blocksLaunches:
                            additionalProperties:
                              format: int64
                              type: integer
                            description: For each node whose blocks repair was interrupted, the number of launches already used.
                            maxProperties: 256
                            type: object
                          idleSince:
                            description: The time of the first of the two clean observations that end a tables stage.
                            format: date-time
                            type: string
                          incarnations:
                            additionalProperties:
                              description: The state of a node at the end of its repair.
                              properties:
                                dataTotal:
                                  description: The size of the data file system in bytes.
                                  format: int64
                                  type: integer
                                highestWorkerId:
                                  description: Highest worker ID.
                                  format: int64
                                  type: integer
                                metadataTotal:
                                  description: The size of the metadata file system in bytes.
                                  format: int64
                                  type: integer
                                podUid:
                                  description: The UID of the node's Pod.
                                  type: string
                                restartCount:
                                  description: The restart count of the `garage` container.
                                  format: int32
                                  type: integer
                                syncErrors:
                                  description: The total errors of the five sync workers. It rises only when the node reaches too few peers. Unset if unknown.
                                  format: int64
                                  type: integer
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            description: For each finished node, the values that would reveal a restart between two polls.
                            maxProperties: 256
                            type: object
                          launches:
                            description: How often this stage's repair was launched (0 to 3).
                            format: int32
                            maximum: 3.0
                            minimum: 0.0
                            type: integer
                          missedNodeIds:
                            description: |-
                              Nodes that may have missed items from another node's tables repair. Their blocks repair waits until no node needs a
                              recheck.
                            items:
                              pattern: ^[0-9a-f]{64}$
                              type: string
                            maxItems: 256
                            type: array
                            x-kubernetes-list-type: set
                          missedWritesNodeId:
                            description: |-
                              A local node that missed writes which no remaining tables repair delivers. The quiet period waits for Garage's periodic
                              table sync.
                            pattern: ^[0-9a-f]{64}$
                            type: string
                          nodeStage:
                            description: "`evidence.nodeStage`."
                            enum:
                            - Tables
                            - Blocks
                            - Pause
                            type: string
                          passesWithoutWorker:
                            description: The number of polls after a blocks launch in which the node reported no new worker (0 to 3).
                            format: int32
                            type: integer
                          pauseUntil:
                            description: When the pause after a blocks repair ends.
                            format: date-time
                            type: string
                          peerDownSeen:
                            description: Whether a peer was down during this tables stage.
                            type: boolean
                          quietSince:
                            description: When the quiet period started.
                            format: date-time
                            type: string
                          remotePassesSeenAt:
                            description: |-
                              When the awaited sync workers were first observed idle together, at least one anti-entropy interval after `quietSince`.
                              Each has then completed a full sync. The proof awaits the nodes of other sites, or all nodes if a local node missed
                              writes.
                            format: date-time
                            type: string
                          repairDoneSeenAt:
                            description: When the tracked repair was first observed as complete.
                            format: date-time
                            type: string
                          repairWorkerId:
                            description: The ID of the `Block repair worker` that the proof tracks.
                            format: int64
                            type: integer
                          resyncBusyNodeIds:
                            description: Local nodes whose block resync was busy at every poll since the quiet period ended.
                            items:
                              pattern: ^[0-9a-f]{64}$
                              type: string
                            maxItems: 256
                            type: array
                            x-kubernetes-list-type: set
                          resyncErrorBaselines:
                            additionalProperties:
                              format: int64
                              type: integer
                            description: "`persistentErrors` per `<nodeId>/<workerId>`; kept only in `Settling` with empty lists."
                            type: object
                          silentSince:
                            description: Since when the current node (or, between repairs, any node) has been up but not responding.
                            format: date-time
                            type: string
                          stageLaunchedAt:
                            description: When the stage's repair was launched.
                            format: date-time
                            type: string
                          syncErrorBaselines:
                            additionalProperties:
                              format: int64
                              type: integer
                            description: "`errors` of the five sync workers before the launch, by worker name."
                            type: object
                          syncMetricsUnread:
                            description: Whether a tables stage of this proof ended while its counter of failed sync calls was unreadable.
                            type: boolean
                          syncRpcErrorBaseline:
                            description: The number of failed table sync calls of the current node before the stage.
                            format: int64
                            type: integer
                          tablesDoneNodeIds:
                            description: Nodes whose tables repair completed without errors.
                            items:
                              pattern: ^[0-9a-f]{64}$
                              type: string
                            maxItems: 256
                            type: array
                            x-kubernetes-list-type: set
                          tablesRecheckNodeIds:
                            description: Nodes whose tables repair must be repeated.
                            items:
                              pattern: ^[0-9a-f]{64}$
                              type: string
                            maxItems: 256
                            type: array
                            x-kubernetes-list-type: set
                          workerBaseline:
                            description: The highest worker ID before the repair was launched.
                            format: int64
                            type: integer
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      expired:
                        description: This proof made no progress for a day, so it starts again when it can continue.
                        type: boolean
                      layoutVersion:
                        description: The layout version that the proof or baseline applies to.
                        format: int64
                        minimum: 0.0
                        type: integer
                      oldestScanAt:
                        description: No block scan of this proof began before this time.
                        format: date-time
                        type: string
                      othersVerifiedAt:
                        description: When all other members were verified to have all data that any of them references.
                        format: date-time
                        type: string
                      othersWereWhole:
                        description: |-
                          Whether every storage node was verified when that maintenance began, and no other member was refilled since. If so, the
                          others lack nothing that only its disk references.
                        type: boolean
                      phase:
                        description: The current phase of the proof.
                        enum:
                        - Idle
                        - Pending
                        - SyncingMetadata
                        - ScanningBlocks
                        - Settling
                        - Partial
                        - Verified
                        type: string
                      phaseStartedAt:
                        description: When this phase started.
                        format: date-time
                        type: string
                      requestToken:
                        description: The last `verify-redundancy` token that the operator handled.
                        maxLength: 253
                        type: string
                      servicedNodeId:
                        description: The member that was last under maintenance or suspected of lost metadata.
                        pattern: ^[0-9a-f]{64}$
                        type: string
                      startedAt:
                        description: When the proof started.
                        format: date-time
                        type: string
                      topologyHash:
                        description: |-
                          Two hashes of 32 hex characters: one of the storage node IDs, and one that also covers zones, capacities and layout
                          parameters.
                        pattern: ^[0-9a-f]{64}$
                        type: string
                      trigger:
                        description: "`verification.trigger`."
                        enum:
                        - Requested
                        - NodeChanged
                        - LayoutChanged
                        - Scheduled
                        - Outage
                        - Content
                        type: string
                      verifiedAt:
                        description: When a proof last completed. It is kept when the proof becomes invalid.
                        format: date-time
                        type: string
                      wasWhole:
                        description: Whether every storage node was verified since the last layout change or maintenance.
                        type: boolean
                      withoutNodeId:
                        description: The out-of-service member that this proof excludes. Such a proof never sets `FullyReplicated` to True.
                        pattern: ^[0-9a-f]{64}$
                        type: string
                    required:
                    - phase
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              replicas:
                description: The number of nodes in all tiers.
                format: int32
                type: integer
              resyncQueueLength:
                description: The number of blocks in resync queues. Set only if every storage node responded.
                format: int64
                type: integer
              rpcSecretChange:
                description: The current or last change of the RPC secret.
                properties:
                  phase:
                    description: How far it is.
                    enum:
                    - Switching
                    - Restarting
                    - Connecting
                    - Completed
                    type: string
                  replaces:
                    description: The fingerprint of the secret that it replaces.
                    type: string
                  since:
                    description: When that phase began.
                    format: date-time
                    type: string
                  token:
                    description: The value of `change-rpc-secret` that began it.
                    type: string
                required:
                - phase
                - replaces
                - since
                - token
                type: object
                x-kubernetes-preserve-unknown-fields: true
              runningConfig:
                description: The database engine, replication factor and consistency modes that the pools' members run with.
                properties:
                  consistencyModes:
                    description: Every consistency mode that a member runs with.
                    items:
                      type: string
                    type: array
                  databaseEngine:
                    description: The database engine of the member that has run longest. On a partly rebuilt site, the one that differs from the spec.
                    type: string
                  replicationFactor:
                    description: The replication factor of the member that has run longest.
                    format: int64
                    type: integer
                  rpcTimeout:
                    description: The longest RPC timeout of any member.
                    properties:
                      earlier:
                        description: A longer one, whose block checks may still be queued.
                        properties:
                          seconds:
                            description: Its length.
                            format: int64
                            type: integer
                          until:
                            description: When the last of those checks is due.
                            format: date-time
                            type: string
                        required:
                        - seconds
                        - until
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      seconds:
                        description: Its length.
                        format: int64
                        type: integer
                    required:
                    - seconds
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                required:
                - consistencyModes
                - databaseEngine
                - replicationFactor
                type: object
                x-kubernetes-preserve-unknown-fields: true
              runsClaimMembers:
                description: Whether the operator runs the default storage group and the hand-written GarageNodes of this site.
                type: boolean
              scaleReplicas:
                description: The replica count for the scale subresource.
                format: int32
                type: integer
              scaleSelector:
                description: The label selector for the scale subresource.
                type: string
              scrubStatus:
                description: "Deprecated: never populated."
                type: object
                x-kubernetes-preserve-unknown-fields: true
              selector:
                description: Label selector of the Pods.
                type: string
              spentRequests:
                description: Requests that have no effect although their annotation may remain.
                properties:
                  completedReplacement:
                    description: The last completed replacement, as `pool/kubernetes-node/old-id`.
                    type: string
                  diskReplacements:
                    description: The same for `replace-disk-request`, as `IDENTITY` or `IDENTITY/TOKEN`.
                    items:
                      type: string
                    type: array
                  outOfService:
                    description: |-
                      The value of `node-local-out-of-service` that the cluster was created with. Cleared when the annotation is changed or
                      removed.
                    type: string
                  rebuilds:
                    description: The last tokens of `rebuild` that are complete, or that the cluster was created with.
                    items:
                      type: string
                    type: array
                  replaceIdentity:
                    description: |-
                      The value of `node-local-replace-identity` that the cluster was created with. Cleared when the annotation is changed or
                      removed.
                    type: string
                  replacedIdentities:
                    description: Identities that were replaced. Their disks are outdated, so they do not start, and get no role.
                    items:
                      pattern: ^[0-9a-f]{64}$
                      type: string
                    type: array
                  rpcSecretChanges:
                    description: The same for `change-rpc-secret`.
                    items:
                      type: string
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              storageDrain:
                description: Another operator's drain. This operator only reads it.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              storageReadyReplicas:
                description: The number of ready storage nodes.
                format: int32
                type: integer
              storageReplicas:
                description: The number of storage nodes.
                format: int32
                type: integer
              storageRollout:
                description: Another operator's rollout. This operator only reads it.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              storageStats:
                description: Disk usage.
                properties:
                  availableCapacity:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Free bytes.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                  totalCapacity:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Total bytes.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                  usedCapacity:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Used bytes.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              totalNodes:
                description: "Deprecated: never populated."
                type: integer
              workerCount:
                description: "Deprecated: never populated."
                format: int32
                type: integer
              workers:
                description: "Deprecated: never populated."
                type: object
                x-kubernetes-preserve-unknown-fields: true
              workersFailed:
                description: "Deprecated: never populated."
                format: int32
                type: integer
            type: object
            x-kubernetes-preserve-unknown-fields: true
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.scaleSelector
        specReplicasPath: .spec.storage.replicas
        statusReplicasPath: .status.scaleReplicas
      status: {}
