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
    - jsonPath: '.spec.replicas'
      name: Replicas
      type: integer
    - jsonPath: '.status.readyReplicas'
      name: Ready
      type: integer
    - jsonPath: '.spec.zone'
      name: Zone
      type: string
    - jsonPath: '.status.phase'
      name: Phase
      type: string
    - jsonPath: '.status.conditions[?(@.type=="FullyReplicated")].status'
      name: Replicated
      type: string
    - jsonPath: '.status.redundancy.scope'
      name: Scope
      type: string
    - jsonPath: '.status.redundancy.storageNodes.verified'
      name: Verified
      type: integer
    - jsonPath: '.status.redundancy.storageNodes.total'
      name: Total
      type: integer
    - jsonPath: '.status.conditions[?(@.type=="DisruptionAllowed")].status'
      name: Disruptable
      type: string
    - jsonPath: '.metadata.creationTimestamp'
      name: Age
      type: date
    deprecated: true
    deprecationWarning: garage.rajsingh.info/v1beta1 GarageCluster is deprecated; use garage.rajsingh.info/v1beta2
    name: v1beta1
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
            description: 'What a GarageCluster asks for: one flat tier.'
            properties:
              admin:
                description: The Admin API.
                properties:
                  adminTokenSecretRef:
                    description: Where the admin token is; required with pools, never generated.
                    properties:
                      key:
                        description: Key in it.
                        type: string
                      name:
                        default: ''
                        description: Name of the Secret.
                        type: string
                      optional:
                        description: Whether it may be missing.
                        type: boolean
                    required:
                    - key
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  bindAddress:
                    description: Its address; a port in it wins.
                    type: string
                  bindPort:
                    default: 3903
                    description: Its port.
                    format: int32
                    type: integer
                  metricsRequireToken:
                    description: Whether metrics need a token.
                    type: boolean
                  metricsTokenSecretRef:
                    description: Where the metrics token is.
                    properties:
                      key:
                        description: Key in it.
                        type: string
                      name:
                        default: ''
                        description: Name of the Secret.
                        type: string
                      optional:
                        description: Whether it may be missing.
                        type: boolean
                    required:
                    - key
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  traceSink:
                    description: Where traces go.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              affinity:
                description: Where it likes to be.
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
                description: Blocks.
                properties:
                  compressionLevel:
                    description: '`none` or a number.'
                    type: string
                  disableScrub:
                    description: Whether the scrub is off.
                    type: boolean
                  maxConcurrentReads:
                    description: Blocks read at once.
                    format: int64
                    minimum: 1.0
                    type: integer
                  maxConcurrentWritesPerRequest:
                    description: Blocks of one request written at once.
                    format: int64
                    minimum: 1.0
                    type: integer
                  ramBufferMax:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Memory for block buffers.
                    pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                    x-kubernetes-int-or-string: true
                  size:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Size of a block.
                    pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                    x-kubernetes-int-or-string: true
                  useLocalTZ:
                    description: Whether times are local.
                    type: boolean
                type: object
                x-kubernetes-preserve-unknown-fields: true
              capacityReservePercent:
                description: Part of a disk that Garage is not told of, in percent.
                format: int32
                maximum: 50.0
                minimum: 0.0
                type: integer
              connectTo:
                description: A handle on, or a gateway of, another cluster.
                properties:
                  adminApiEndpoint:
                    description: URL of the Admin API.
                    type: string
                  adminTokenSecretRef:
                    description: Its token.
                    properties:
                      key:
                        description: Key in it.
                        type: string
                      name:
                        default: ''
                        description: Name of the Secret.
                        type: string
                      optional:
                        description: Whether it may be missing.
                        type: boolean
                    required:
                    - key
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  bootstrapPeers:
                    description: Peers.
                    items:
                      type: string
                    type: array
                  clusterRef:
                    description: A GarageCluster.
                    properties:
                      kubeConfigSecretRef:
                        description: Refused by the full operator.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      name:
                        description: Its name.
                        type: string
                      namespace:
                        description: Its namespace.
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  rpcSecretRef:
                    description: The RPC secret.
                    properties:
                      key:
                        description: Key in it.
                        type: string
                      name:
                        default: ''
                        description: Name of the Secret.
                        type: string
                      optional:
                        description: Whether it may be missing.
                        type: boolean
                    required:
                    - key
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              containerSecurityContext:
                description: That of the garage container.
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
                description: The metadata engine.
                properties:
                  engine:
                    default: lmdb
                    description: '`database.engine`.'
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
                    pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                    x-kubernetes-int-or-string: true
                  lmdbMapSize:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Size of the LMDB map.
                    pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                    x-kubernetes-int-or-string: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              defaultNodeTags:
                description: Tags of every role.
                items:
                  type: string
                type: array
              deletionPolicy:
                description: '`spec.deletionPolicy`.'
                enum:
                - Destroy
                - Drain
                type: string
              discovery:
                description: Where peers are found.
                properties:
                  consul:
                    description: Peers from Consul.
                    properties:
                      api:
                        default: catalog
                        description: '`catalog` or `agent`.'
                        enum:
                        - catalog
                        - agent
                        type: string
                      caCert:
                        description: File of the CA.
                        type: string
                      caCertSecretRef:
                        description: The CA.
                        properties:
                          key:
                            description: Key in it.
                            type: string
                          name:
                            default: ''
                            description: Name of the Secret.
                            type: string
                          optional:
                            description: Whether it may be missing.
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      clientCertSecretRef:
                        description: The client certificate.
                        properties:
                          key:
                            description: Key in it.
                            type: string
                          name:
                            default: ''
                            description: Name of the Secret.
                            type: string
                          optional:
                            description: Whether it may be missing.
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      clientKeySecretRef:
                        description: Its key.
                        properties:
                          key:
                            description: Key in it.
                            type: string
                          name:
                            default: ''
                            description: Name of the Secret.
                            type: string
                          optional:
                            description: Whether it may be missing.
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      datacenters:
                        description: Datacenters to look in.
                        items:
                          type: string
                        type: array
                      enabled:
                        description: Whether it is on.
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
                        description: Which service.
                        type: string
                      tags:
                        description: Tags of the service.
                        items:
                          type: string
                        type: array
                      tlsSkipVerify:
                        description: Whether the certificate is not checked.
                        type: boolean
                      tokenSecretRef:
                        description: The token.
                        properties:
                          key:
                            description: Key in it.
                            type: string
                          name:
                            default: ''
                            description: Name of the Secret.
                            type: string
                          optional:
                            description: Whether it may be missing.
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  kubernetes:
                    description: Peers from Kubernetes.
                    properties:
                      enabled:
                        description: Whether it is on.
                        type: boolean
                      namespace:
                        description: Where.
                        type: string
                      serviceName:
                        description: Which service.
                        type: string
                      skipCRD:
                        description: Whether Garage leaves its CRD alone.
                        type: boolean
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              extraContainers:
                description: Containers that run beside Garage. They mount extraVolumes alone.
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
                description: Volumes of the two.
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
                description: Whether the tier is a gateway.
                type: boolean
              image:
                description: Garage's image.
                type: string
              imagePullPolicy:
                default: IfNotPresent
                description: When it is pulled.
                type: string
              imagePullSecrets:
                description: Secrets to pull it with.
                items:
                  description: The name of a Secret in the same namespace.
                  properties:
                    name:
                      default: ''
                      description: Its name.
                      type: string
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              imageRepository:
                description: Its repository, with the default tag.
                type: string
              initContainers:
                description: Containers that run before Garage, as Kubernetes has them; with restartPolicy Always beside it.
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
                description: The K2V API.
                properties:
                  bindAddress:
                    description: Its address; a port in it wins.
                    type: string
                  bindPort:
                    default: 3904
                    description: Its port.
                    format: int32
                    type: integer
                  publicEndpoint:
                    description: The URL that Garage writes into the client configurations that it makes, since 2.5.0.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              layoutManagement:
                description: Who decides about the layout.
                properties:
                  autoApply:
                    description: Whether layout changes are applied without asking.
                    type: boolean
                  drain:
                    description: How nodes are drained.
                    properties:
                      unverifiedPeersPolicy:
                        default: Block
                        description: '`drain.unverifiedPeersPolicy`.'
                        enum:
                        - Block
                        - AssumeConsistent
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  minNodesHealthy:
                    description: Fewest healthy nodes for a change.
                    format: int64
                    type: integer
                  redundancyVerification:
                    description: What starts a proof besides a request.
                    properties:
                      onTopologyChange:
                        description: Whether a change of the storage nodes, their zones or capacities starts a proof. Absent means no.
                        type: boolean
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  siteRole:
                    description: '`layoutManagement.siteRole`.'
                    enum:
                    - Writer
                    - Follower
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              layoutPolicy:
                default: Auto
                description: '`layoutPolicy`.'
                enum:
                - Auto
                - Manual
                type: string
              logging:
                description: Logs.
                properties:
                  journald:
                    description: To journald.
                    type: boolean
                  level:
                    description: '`RUST_LOG`.'
                    type: string
                  syslog:
                    description: To syslog.
                    type: boolean
                type: object
                x-kubernetes-preserve-unknown-fields: true
              maintenance:
                description: Maintenance.
                properties:
                  suspended:
                    description: Stops every write and launch here.
                    type: boolean
                type: object
                x-kubernetes-preserve-unknown-fields: true
              monitoring:
                description: Monitoring.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              network:
                description: RPC and Service.
                properties:
                  bootstrapPeers:
                    description: Peers written to garage.toml.
                    items:
                      type: string
                    type: array
                  rpcBindAddress:
                    description: Address of the RPC; a port in it wins.
                    type: string
                  rpcBindOutgoing:
                    description: Whether outgoing connections use the bind address.
                    type: boolean
                  rpcBindPort:
                    default: 3901
                    description: Port of the RPC.
                    format: int32
                    type: integer
                  rpcPingTimeout:
                    description: Garage's ping timeout.
                    type: string
                  rpcPublicAddr:
                    description: Address under which others reach a node.
                    type: string
                  rpcPublicAddrSubnet:
                    description: Subnet that this address is looked for in.
                    type: string
                  rpcSecretRef:
                    description: Where the RPC secret is; generated where absent.
                    properties:
                      key:
                        description: Key in it.
                        type: string
                      name:
                        default: ''
                        description: Name of the Secret.
                        type: string
                      optional:
                        description: Whether it may be missing.
                        type: boolean
                    required:
                    - key
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  rpcTimeout:
                    description: Garage's RPC timeout.
                    type: string
                  service:
                    description: The client Service.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Its annotations.
                        type: object
                      externalTrafficPolicy:
                        description: '`Cluster` or `Local`.'
                        type: string
                      labels:
                        additionalProperties:
                          type: string
                        description: Its labels.
                        type: object
                      loadBalancerIP:
                        description: Address asked for.
                        type: string
                      loadBalancerSourceRanges:
                        description: Who may connect.
                        items:
                          type: string
                        type: array
                      type:
                        default: ClusterIP
                        description: '`ClusterIP`, `NodePort` or `LoadBalancer`.'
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
                description: Nodes that may run it. Not in a pool.
                type: object
              podAnnotations:
                additionalProperties:
                  type: string
                description: Its annotations.
                type: object
              podDisruptionBudget:
                description: Disruption budget of the tier.
                properties:
                  enabled:
                    default: true
                    description: Whether there is one, where the object is present.
                    type: boolean
                  maxUnavailable:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Most Pods that may be away.
                    x-kubernetes-int-or-string: true
                  minAvailable:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Fewest Pods.
                    x-kubernetes-int-or-string: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              podLabels:
                additionalProperties:
                  type: string
                description: Its labels.
                type: object
              priorityClassName:
                description: Its priority.
                type: string
              publicEndpoint:
                description: How other sites reach the nodes.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              remoteClusters:
                description: The other sites.
                items:
                  description: '`spec.remoteClusters[]`: another site of the same Garage cluster.'
                  properties:
                    connection:
                      description: How it is reached.
                      properties:
                        adminApiEndpoint:
                          description: URL of its Admin API.
                          type: string
                        adminTokenSecretRef:
                          description: Its admin token.
                          properties:
                            key:
                              description: Key in it.
                              type: string
                            name:
                              default: ''
                              description: Name of the Secret.
                              type: string
                            optional:
                              description: Whether it may be missing.
                              type: boolean
                          required:
                          - key
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        gatewayRpcEndpointTemplate:
                          description: Address of a gateway.
                          type: string
                        storageRpcEndpointTemplate:
                          description: Address of a storage node (v1beta2 only).
                          type: string
                      required:
                      - adminApiEndpoint
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    defaultCapacity:
                      anyOf:
                      - type: integer
                      - type: string
                      description: Refused by the full operator.
                      pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                      x-kubernetes-int-or-string: true
                    name:
                      description: Its name.
                      type: string
                    zone:
                      description: Its zone.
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
                description: Nodes of the tier.
                format: int32
                minimum: 0.0
                type: integer
              replication:
                description: How objects are replicated.
                properties:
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
                    description: Storage nodes that each object is on.
                    format: int32
                    maximum: 7.0
                    minimum: 1.0
                    type: integer
                  zoneRedundancyMinZones:
                    description: Zones that each object is in, with `AtLeast`.
                    format: int32
                    maximum: 7.0
                    minimum: 1.0
                    type: integer
                  zoneRedundancyMode:
                    description: '`replication.zoneRedundancyMode`.'
                    enum:
                    - Maximum
                    - AtLeast
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              resources:
                description: Of the garage container.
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
                description: The S3 API.
                properties:
                  bindAddress:
                    description: Its address; a port in it wins.
                    type: string
                  bindPort:
                    default: 3900
                    description: Its port.
                    format: int32
                    type: integer
                  publicEndpoint:
                    description: The URL that Garage writes into the client configurations that it makes, since 2.5.0.
                    type: string
                  publicEndpointPathStyle:
                    description: Whether these name the bucket in the path, not in the domain.
                    type: boolean
                  region:
                    default: garage
                    description: The region clients sign for.
                    type: string
                  rootDomain:
                    description: Domain of virtual-hosted buckets.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              security:
                description: Security.
                properties:
                  allowInsecureSecretPermissions:
                    description: Whether Garage takes secret files that others can read.
                    type: boolean
                  allowPunycode:
                    description: Whether bucket names may be Punycode.
                    type: boolean
                  tls:
                    description: Refused by the full operator.
                    properties:
                      caSecretRef:
                        description: Its CA.
                        properties:
                          key:
                            description: Key in it.
                            type: string
                          name:
                            default: ''
                            description: Name of the Secret.
                            type: string
                          optional:
                            description: Whether it may be missing.
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      certSecretRef:
                        description: The certificate.
                        properties:
                          key:
                            description: Key in it.
                            type: string
                          name:
                            default: ''
                            description: Name of the Secret.
                            type: string
                          optional:
                            description: Whether it may be missing.
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      enabled:
                        description: Whether it is on.
                        type: boolean
                      keySecretRef:
                        description: Its key.
                        properties:
                          key:
                            description: Key in it.
                            type: string
                          name:
                            default: ''
                            description: Name of the Secret.
                            type: string
                          optional:
                            description: Whether it may be missing.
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
                description: Its security context.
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
                description: Account of the Pods.
                type: string
              storage:
                description: Volumes of the tier.
                properties:
                  data:
                    description: Data volume.
                    properties:
                      accessModes:
                        description: Its access modes.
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
                        description: Several directories instead of one.
                        items:
                          description: '`paths[]` of a volume.'
                          properties:
                            capacity:
                              anyOf:
                              - type: integer
                              - type: string
                              description: Its capacity.
                              pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                              x-kubernetes-int-or-string: true
                            path:
                              description: Where the Pod sees it.
                              type: string
                            readOnly:
                              description: Garage writes nothing new there.
                              type: boolean
                            volume:
                              description: What it is.
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          required:
                          - path
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      selector:
                        description: Which volumes fit.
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
                        description: Its size.
                        pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                        x-kubernetes-int-or-string: true
                      storageClassName:
                        description: Its class.
                        type: string
                      type:
                        default: PersistentVolumeClaim
                        description: '`type` of a volume.'
                        enum:
                        - PersistentVolumeClaim
                        - EmptyDir
                        type: string
                      volumeClaimTemplateSpec:
                        description: Refused by the full operator.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  dataFsync:
                    description: Whether data is flushed at once.
                    type: boolean
                  env:
                    description: Environment of the garage container.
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
                    description: Environment from elsewhere.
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
                    description: Whether roles follow the spec; any word.
                    type: string
                  metadata:
                    description: Metadata volume.
                    properties:
                      accessModes:
                        description: Its access modes.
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
                        description: Several directories instead of one.
                        items:
                          description: '`paths[]` of a volume.'
                          properties:
                            capacity:
                              anyOf:
                              - type: integer
                              - type: string
                              description: Its capacity.
                              pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                              x-kubernetes-int-or-string: true
                            path:
                              description: Where the Pod sees it.
                              type: string
                            readOnly:
                              description: Garage writes nothing new there.
                              type: boolean
                            volume:
                              description: What it is.
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          required:
                          - path
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      selector:
                        description: Which volumes fit.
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
                        description: Its size.
                        pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                        x-kubernetes-int-or-string: true
                      storageClassName:
                        description: Its class.
                        type: string
                      type:
                        default: PersistentVolumeClaim
                        description: '`type` of a volume.'
                        enum:
                        - PersistentVolumeClaim
                        - EmptyDir
                        type: string
                      volumeClaimTemplateSpec:
                        description: Refused by the full operator.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  metadataAutoSnapshotInterval:
                    description: How often they are taken.
                    type: string
                  metadataFsync:
                    description: Whether metadata is flushed at once.
                    type: boolean
                  metadataSnapshotsDir:
                    description: Where metadata snapshots go.
                    type: string
                  pvcRetentionPolicy:
                    description: What happens to claims.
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
                  rpcPublicAddr:
                    description: Address under which others reach a node.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              tolerations:
                description: Taints that it bears.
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
                description: How it spreads.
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
                description: How a change comes to the pools' members.
                properties:
                  type:
                    description: '`updateStrategy.type`, in the words of Kubernetes.'
                    enum:
                    - RollingUpdate
                    - OnDelete
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              webApi:
                description: Bucket websites.
                properties:
                  addHostToMetrics:
                    description: Whether metrics name the host.
                    type: boolean
                  bindAddress:
                    description: Its address; a port in it wins.
                    type: string
                  bindPort:
                    default: 3902
                    description: Its port.
                    format: int32
                    type: integer
                  enabled:
                    description: Absent means true.
                    type: boolean
                  rootDomain:
                    description: Domain of bucket websites; absent means `.<cluster>.<namespace>.svc`.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              workers:
                description: Garage's worker variables.
                properties:
                  refillSpeed:
                    description: '`workers.refillSpeed`, the slowest first.'
                    enum:
                    - 'Off'
                    - Slow
                    - Fast
                    type: string
                  resyncTranquility:
                    description: '`resync-tranquility`.'
                    format: int32
                    minimum: 0.0
                    type: integer
                  resyncWorkerCount:
                    description: '`resync-worker-count`.'
                    format: int32
                    maximum: 8.0
                    minimum: 1.0
                    type: integer
                  scrubTranquility:
                    description: '`scrub-tranquility`.'
                    format: int32
                    minimum: 0.0
                    type: integer
                type: object
                x-kubernetes-preserve-unknown-fields: true
              zone:
                description: Zone of the roles.
                type: string
              zoneFrom:
                description: Zone from a label of the Kubernetes Node.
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
            - message: 'gateway: true and connectTo go together'
              rule: '(has(self.gateway) && self.gateway) == has(self.connectTo)'
          status:
            description: What is known of a GarageCluster; the same in both versions.
            properties:
              activeRepairs:
                description: 'Deprecated: never populated.'
                items:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              blockErrorDetails:
                description: Some of the blocks with errors; absent unless every storage node answered.
                properties:
                  count:
                    description: Blocks with errors.
                    format: int32
                    type: integer
                  lastErrorAt:
                    description: The last error.
                    format: date-time
                    type: string
                  topErrors:
                    description: Those with the most errors.
                    items:
                      description: '`blockErrorDetails.topErrors[]`.'
                      properties:
                        blockHash:
                          description: Which block.
                          type: string
                        errorCount:
                          description: How often it failed.
                          format: int32
                          type: integer
                        lastAttempt:
                          description: When it was last tried.
                          format: date-time
                          type: string
                        lastError:
                          description: In Garage's words.
                          type: string
                        nextRetry:
                          description: When it is tried next.
                          format: date-time
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              blockErrors:
                description: Blocks with resync errors in the cluster; absent unless every storage node answered.
                format: int32
                type: integer
              buildInfo:
                description: What runs.
                properties:
                  version:
                    description: Garage's version.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              clusterId:
                description: Garage's name for the cluster.
                type: string
              conditions:
                description: Conditions.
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
                      pattern: '^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$'
                      type: string
                    status:
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      pattern: '^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$'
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
              disruption:
                description: Whether every storage node has what was written while one of them was away.
                properties:
                  disturbedAt:
                    description: When that was first seen.
                    format: date-time
                    type: string
                  failedSyncCalls:
                    description: Calls of these syncs that failed, where the nodes tell.
                    format: int64
                    type: integer
                  missedWrites:
                    description: Writes that a node of this site missed, where the nodes tell.
                    format: int64
                    type: integer
                  nodeId:
                    description: The node that was away, or missed something, last.
                    pattern: '^[0-9a-f]{64}$'
                    type: string
                  phase:
                    description: What is waited for.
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
                    description: |-
                      Which run of its process each node of this site had, in a hash: another Pod, another start and another boot of its
                      machine are another one.
                    maxProperties: 256
                    type: object
                  since:
                    description: Since when; absent while blocks are missing.
                    format: date-time
                    type: string
                  syncErrors:
                    description: Errors of the table syncs of all nodes.
                    format: int64
                    type: integer
                  topologyHash:
                    description: Hash of the storage roles in the layout. A change moves data between the nodes, so they must catch up again.
                    type: string
                  waitsForNodeIds:
                    description: Nodes that were not yet seen in this phase as they have to be once.
                    items:
                      pattern: '^[0-9a-f]{64}$'
                      type: string
                    maxItems: 256
                    type: array
                    x-kubernetes-list-type: set
                required:
                - phase
                type: object
                x-kubernetes-preserve-unknown-fields: true
              drainingNodes:
                description: Nodes being drained, counted by the full operator.
                format: int64
                type: integer
              endpoints:
                description: Where the APIs are.
                properties:
                  admin:
                    description: The Admin API.
                    type: string
                  rpc:
                    description: The RPC.
                    type: string
                  s3:
                    description: The S3 API.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              factorMigration:
                description: A factor migration of the full operator; any shape. Read only.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              gatewayReadyReplicas:
                description: Of these, ready.
                format: int32
                type: integer
              gatewayReplicas:
                description: Nodes of the gateway tier.
                format: int32
                type: integer
              health:
                description: Garage's own word on its health.
                properties:
                  available:
                    description: Whether requests are served.
                    type: boolean
                  connectedNodes:
                    description: Of these, connected.
                    format: int64
                    type: integer
                  healthy:
                    description: Whether that word is `healthy`.
                    type: boolean
                  knownNodes:
                    description: Nodes that Garage knows.
                    format: int64
                    type: integer
                  partitions:
                    description: Partitions.
                    format: int64
                    type: integer
                  partitionsAllOk:
                    description: Of these, with every node.
                    format: int64
                    type: integer
                  partitionsQuorum:
                    description: Of these, with a quorum.
                    format: int64
                    type: integer
                  status:
                    description: Garage's word.
                    type: string
                  storageNodes:
                    description: Storage nodes of the live layout versions.
                    format: int64
                    type: integer
                  storageNodesOk:
                    description: Of these, up.
                    format: int64
                    type: integer
                type: object
                x-kubernetes-preserve-unknown-fields: true
              layoutDiagnosis:
                description: What is wrong with the layout, in a sentence.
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
                    description: The versions that Garage shows.
                    items:
                      description: '`layoutHistory.versions[]`.'
                      properties:
                        gatewayNodes:
                          description: Its gateways.
                          format: int64
                          type: integer
                        status:
                          description: Garage's word.
                          type: string
                        storageNodes:
                          description: Its storage nodes.
                          format: int64
                          type: integer
                        version:
                          description: Which.
                          format: int64
                          type: integer
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 64
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              layoutVersion:
                description: Version of the layout.
                format: int64
                type: integer
              lifecycleStatus:
                description: 'Deprecated: never populated.'
                type: object
                x-kubernetes-preserve-unknown-fields: true
              memberRollout:
                description: How far a change of the spec has come to the pools' members.
                properties:
                  member:
                    description: The member that is being renewed.
                    properties:
                      kubernetesNode:
                        description: Its Kubernetes Node.
                        type: string
                      phase:
                        description: Where it stands.
                        enum:
                        - Leaving
                        - Deleting
                        - Returning
                        type: string
                      podUid:
                        description: The Pod that goes.
                        type: string
                      pool:
                        description: Its pool.
                        type: string
                      since:
                        description: Since when; while it returns, since its Pod was deleted.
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
                    description: |-
                      The newest `metadata.generation` that was looked at here. Where `status.observedGeneration` is newer, another release or
                      another operator was in charge meanwhile.
                    format: int64
                    type: integer
                  preparedImage:
                    description: The image with another Garage version that may enter the Pod templates, because the members have their snapshots.
                    type: string
                  settledGeneration:
                    description: What differs of the spec up to this `metadata.generation` is not rolled by itself.
                    format: int64
                    type: integer
                  since:
                    description: Since when a roll has renewed no further member; absent while there is none.
                    format: date-time
                    type: string
                  snapshots:
                    description: The latest metadata snapshot of each member that has yet to start another Garage version.
                    items:
                      description: One of `memberRollout.snapshots`.
                      properties:
                        completedAt:
                          description: When it was complete.
                          format: date-time
                          type: string
                        confirmed:
                          description: Garage reported success. False if the snapshot outlasted Garage's RPC timeout, so that only its end was observed.
                          type: boolean
                        member:
                          description: The member, as `pool/kubernetes-node`.
                          type: string
                        nodeId:
                          description: The identity whose database it holds.
                          pattern: '^[0-9a-f]{64}$'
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
                description: Hold and refill of a pool's member.
                properties:
                  activationReturns:
                    description: How often the activation came back by another's hand.
                    format: int32
                    minimum: 0.0
                    type: integer
                  activationSeen:
                    description: |-
                      Whether its activation was there at some time since the hold was asked for: it is put back then when it goes
                      missing before the hold begins.
                    type: boolean
                  bootId:
                    description: 'The run of the machine on which that process was: the boot ID of its Node.'
                    type: string
                  garageNodeId:
                    description: The member's identity.
                    pattern: '^[0-9a-f]{64}$'
                    type: string
                  kubernetesNode:
                    description: The Kubernetes Node.
                    type: string
                  missedAt:
                    description: 'When another member last showed that it may lack something: the disk may be touched only some time after.'
                    format: date-time
                    type: string
                  missedWrites:
                    description: |-
                      Writes that the other members had missed, as they themselves have counted them since each started, when this was
                      last looked at.
                    format: int64
                    minimum: 0.0
                    type: integer
                  operation:
                    description: What is done.
                    enum:
                    - OutOfService
                    - ReplaceIdentity
                    type: string
                  phase:
                    description: Where it stands.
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
                    description: When this phase began.
                    format: date-time
                    type: string
                  podUid:
                    description: The exact Pod.
                    type: string
                  pool:
                    description: The pool.
                    type: string
                  processEndedAt:
                    description: "When the exact process was seen to have ended: by its kubelet's report, or since its machine started anew."
                    format: date-time
                    type: string
                  proven:
                    description: 'Whether the hold began on a proof and the member has not served since: only then may its disk be touched.'
                    type: boolean
                  replacement:
                    description: Of a replacement.
                    properties:
                      baseLayoutVersion:
                        description: The version before.
                        format: int64
                        minimum: 0.0
                        type: integer
                      completedAt:
                        description: When it was done.
                        format: date-time
                        type: string
                      layoutVersion:
                        description: The version after.
                        format: int64
                        minimum: 0.0
                        type: integer
                      newNodeId:
                        description: The identity that comes.
                        pattern: '^[0-9a-f]{64}$'
                        type: string
                      oldNodeId:
                        description: The identity that goes.
                        pattern: '^[0-9a-f]{64}$'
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
                    description: The other identity that its process came up with, on a disk that is not its own.
                    pattern: '^[0-9a-f]{64}$'
                    type: string
                  returnedAt:
                    description: Since when every node has seen the returned identity up.
                    format: date-time
                    type: string
                  safeSince:
                    description: Since when the disk may be touched.
                    format: date-time
                    type: string
                  startedAt:
                    description: When it was accepted.
                    format: date-time
                    type: string
                  successorNode:
                    description: The Kubernetes Node of the same pool whose member takes the role over, where the pair's own Node is gone.
                    type: string
                  terminationUnconfirmedSince:
                    description: When the Pod was first seen gone while its Node was not Ready.
                    format: date-time
                    type: string
                  unverified:
                    description: Whether it was begun on an acknowledgement, without a proof.
                    type: boolean
                required:
                - kubernetesNode
                - operation
                - phase
                - pool
                type: object
                x-kubernetes-preserve-unknown-fields: true
              nodes:
                description: 'Deprecated: never populated.'
                items:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              observedGeneration:
                description: The generation that this status is about.
                format: int64
                type: integer
              phase:
                description: '`Pending`, `Creating`, `Running`, `Ready`, `Degraded`, `Updating`, `Deleting`, `Failed` or `Unknown`.'
                type: string
              readyReplicas:
                description: Of these, ready.
                format: int32
                type: integer
              redundancy:
                description: The proof that every object is on every node that should hold it.
                properties:
                  coordination:
                    description: Federated sites only.
                    properties:
                      lastRemoteRepairAt:
                        description: Last activity of another site's proof; moves in steps of 60 s.
                        format: date-time
                        type: string
                      lastRemoteRepairNodeId:
                        description: Where it was seen.
                        pattern: '^[0-9a-f]{64}$'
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
                      description: One local storage node's metadata database when it was last known to be intact. The counts are approximate.
                      properties:
                        dataUsed:
                          description: Bytes in use on its data file system when `intact.blocks` was recorded.
                          format: int64
                          minimum: 0.0
                          type: integer
                        intact:
                          description: The database. Absent if it was never seen intact.
                          properties:
                            blockRefs:
                              description: References to blocks, including those deleted within the last day.
                              format: int64
                              minimum: 0.0
                              type: integer
                            blocks:
                              description: Blocks that it knows of.
                              format: int64
                              minimum: 0.0
                              type: integer
                            engine:
                              description: '`lmdb`, `sqlite` or `fjall`.'
                              maxLength: 16
                              type: string
                            process:
                              description: A digest that identifies the Garage process, where a later decision depends on it.
                              maxLength: 16
                              type: string
                          required:
                          - blockRefs
                          - blocks
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        nodeId:
                          description: The node.
                          pattern: '^[0-9a-f]{64}$'
                          type: string
                        suspectedLoss:
                          description: Set while its metadata may be lost. The other fields do not change meanwhile.
                          properties:
                            seen:
                              description: The database as last seen.
                              properties:
                                blockRefs:
                                  description: References to blocks, including those deleted within the last day.
                                  format: int64
                                  minimum: 0.0
                                  type: integer
                                blocks:
                                  description: Blocks that it knows of.
                                  format: int64
                                  minimum: 0.0
                                  type: integer
                                engine:
                                  description: '`lmdb`, `sqlite` or `fjall`.'
                                  maxLength: 16
                                  type: string
                                process:
                                  description: A digest that identifies the Garage process, where a later decision depends on it.
                                  maxLength: 16
                                  type: string
                              required:
                              - blockRefs
                              - blocks
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            sign:
                              description: What shows it.
                              enum:
                              - EngineChanged
                              - Shrunk
                              - UnaccountedData
                              - NoBuckets
                              type: string
                            since:
                              description: When it was first seen.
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
                    description: Nodes whose turn is put off.
                    items:
                      description: A node whose turn is put off.
                      properties:
                        nodeId:
                          description: Which node.
                          pattern: '^[0-9a-f]{64}$'
                          type: string
                        reason:
                          description: Why.
                          enum:
                          - Down
                          - NotReporting
                          - RepairFailed
                          type: string
                        retryAfter:
                          description: 'Not before. Absent for `RepairFailed`: only a new token retries such a node.'
                          format: date-time
                          type: string
                        since:
                          description: Since when.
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
                    description: Last time remaining work decreased; moves in steps of at least 60 s.
                    format: date-time
                    type: string
                  nodes:
                    description: Progress per node, sorted by node ID.
                    items:
                      description: '`status.redundancy.nodes[]`. A counter never observed is absent, not 0.'
                      properties:
                        blockErrors:
                          description: Blocks with resync errors there.
                          format: int32
                          minimum: 0.0
                          type: integer
                        blockRepairProgress:
                          description: Garage's words for the repair that this proof adopted, only while it runs (max 64).
                          maxLength: 64
                          type: string
                        metadataQueueLength:
                          description: Sum over the five tables' Merkle and insert queues.
                          format: int64
                          minimum: 0.0
                          type: integer
                        metadataSyncPartitions:
                          description: Sum over the five tables' sync queues; 0 between passes, and of a site at rest.
                          format: int32
                          minimum: 0.0
                          type: integer
                        missedWrites:
                          description: Writes that it missed, as this site's nodes have counted them since each started.
                          format: int64
                          minimum: 0.0
                          type: integer
                        noRoomSeenAt:
                          description: |-
                            When this node, of a Garage before 2.3.0, was last seen without room; absent again after a scrub
                            that completed later.
                          format: date-time
                          type: string
                        nodeId:
                          description: Which node.
                          pattern: '^[0-9a-f]{64}$'
                          type: string
                        observed:
                          description: Whether it answered in this pass; if not, its counters keep their previous values.
                          type: boolean
                        resyncIdle:
                          description: Every enabled resync worker is idle.
                          type: boolean
                        resyncQueueLength:
                          description: Blocks in its resync queue, delayed rechecks included.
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
                    description: When `nodes` was last rewritten.
                    format: date-time
                    type: string
                  scope:
                    description: '`status.redundancy.scope`.'
                    enum:
                    - Cluster
                    - Local
                    type: string
                  storageNodes:
                    description: Counts of the current layout's storage roles.
                    properties:
                      local:
                        description: Of these, local.
                        format: int32
                        minimum: 0.0
                        type: integer
                      remote:
                        description: Of these, remote.
                        format: int32
                        minimum: 0.0
                        type: integer
                      total:
                        description: Storage roles of the current layout.
                        format: int32
                        minimum: 0.0
                        type: integer
                      verified:
                        description: Local nodes finished in the current or last proof.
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
                    description: The proof. Absent under `SiteRoleUnset`.
                    properties:
                      completedNodeIds:
                        description: Nodes with both turns done.
                        items:
                          pattern: '^[0-9a-f]{64}$'
                          type: string
                        maxItems: 256
                        type: array
                        x-kubernetes-list-type: set
                      currentNodeId:
                        description: Whose turn it is.
                        pattern: '^[0-9a-f]{64}$'
                        type: string
                      evidence:
                        description: 'What the running proof must remember. Reading it never fails: see [`Evidence::unrecognized`].'
                        properties:
                          blockErrorsBaseline:
                            description: Listed block errors at the begin of the 30-minute window.
                            format: int32
                            type: integer
                          blockErrorsBaselineAt:
                            description: When that window began.
                            format: date-time
                            type: string
                          blocksLaunches:
                            additionalProperties:
                              format: int64
                              type: integer
                            description: Blocks launches that an interrupted blocks turn has already used.
                            maxProperties: 256
                            type: object
                          idleSince:
                            description: First of the two clean observations of a tables stage.
                            format: date-time
                            type: string
                          incarnations:
                            additionalProperties:
                              description: What a node was at the end of its turn.
                              properties:
                                dataTotal:
                                  description: Bytes in all of its data partition.
                                  format: int64
                                  type: integer
                                highestWorkerId:
                                  description: Highest worker ID.
                                  format: int64
                                  type: integer
                                metadataTotal:
                                  description: Bytes in all of its metadata partition.
                                  format: int64
                                  type: integer
                                podUid:
                                  description: UID of its Pod.
                                  type: string
                                restartCount:
                                  description: Restarts of its `garage` container.
                                  format: int32
                                  type: integer
                                syncErrors:
                                  description: "Sum of the five sync workers' errors: they rise only where a node reaches too few others. Absent is unknown."
                                  format: int64
                                  type: integer
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            description: Per finished node, what would show that it went down between two passes.
                            maxProperties: 256
                            type: object
                          launches:
                            description: Launches of this stage (0..3).
                            format: int32
                            maximum: 3.0
                            minimum: 0.0
                            type: integer
                          missedNodeIds:
                            description: |-
                              Nodes that may lack items which another node's tables turn should have pushed: their
                              blocks turn waits until nobody is due a recheck.
                            items:
                              pattern: '^[0-9a-f]{64}$'
                              type: string
                            maxItems: 256
                            type: array
                            x-kubernetes-list-type: set
                          missedWritesNodeId:
                            description: |-
                              A local node that missed writes which no tables turn brings any more: the quiet period waits for the comparison of
                              tables that the nodes make by themselves.
                            pattern: '^[0-9a-f]{64}$'
                            type: string
                          nodeStage:
                            description: '`evidence.nodeStage`.'
                            enum:
                            - Tables
                            - Blocks
                            - Pause
                            type: string
                          passesWithoutWorker:
                            description: Passes after a blocks launch in which the node reported without a new worker (0..3).
                            format: int32
                            type: integer
                          pauseUntil:
                            description: End of the pause after a blocks turn.
                            format: date-time
                            type: string
                          peerDownSeen:
                            description: A peer was missed in this tables stage.
                            type: boolean
                          quietSince:
                            description: Begin of the quiet period.
                            format: date-time
                            type: string
                          remotePassesSeenAt:
                            description: |-
                              When, one anti-entropy interval after `quietSince`, the sync workers of all nodes whose own comparison is waited for
                              were first seen idle together, so that each has ended a whole pass since: those of other sites, and where a local
                              one missed writes all.
                            format: date-time
                            type: string
                          repairDoneSeenAt:
                            description: When the adopted repair was first seen done.
                            format: date-time
                            type: string
                          repairWorkerId:
                            description: The adopted `Block repair worker`.
                            format: int64
                            type: integer
                          resyncBusyNodeIds:
                            description: Local nodes whose block resync was busy in every pass since the quiet period was over.
                            items:
                              pattern: '^[0-9a-f]{64}$'
                              type: string
                            maxItems: 256
                            type: array
                            x-kubernetes-list-type: set
                          resyncErrorBaselines:
                            additionalProperties:
                              format: int64
                              type: integer
                            description: '`persistentErrors` per `<nodeId>/<workerId>`; kept only in `Settling` with empty lists.'
                            type: object
                          silentSince:
                            description: Since when the current node, or outside a turn any, is up but missing from the answers.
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
                            description: '`errors` of the five sync workers before the launch, by worker name.'
                            type: object
                          syncMetricsUnread:
                            description: A tables stage of this proof ended without its counter of failed sync calls being readable.
                            type: boolean
                          syncRpcErrorBaseline:
                            description: Failed table-sync calls of the current node before the stage.
                            format: int64
                            type: integer
                          tablesDoneNodeIds:
                            description: Nodes with a clean tables turn.
                            items:
                              pattern: '^[0-9a-f]{64}$'
                              type: string
                            maxItems: 256
                            type: array
                            x-kubernetes-list-type: set
                          tablesRecheckNodeIds:
                            description: Nodes whose tables turn must be repeated.
                            items:
                              pattern: '^[0-9a-f]{64}$'
                              type: string
                            maxItems: 256
                            type: array
                            x-kubernetes-list-type: set
                          workerBaseline:
                            description: Highest worker ID before the launch.
                            format: int64
                            type: integer
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      expired:
                        description: This proof made no progress for a day, so it starts again when it can continue.
                        type: boolean
                      layoutVersion:
                        description: Layout version that the proof or baseline is about.
                        format: int64
                        minimum: 0.0
                        type: integer
                      oldestScanAt:
                        description: No block scan of this proof began before this time.
                        format: date-time
                        type: string
                      othersVerifiedAt:
                        description: Since when all others are proven to have what any of them knows of.
                        format: date-time
                        type: string
                      othersWereWhole:
                        description: |-
                          Whether every storage node was proven when that began, and none of the others was refilled since: then they miss nothing
                          that only its disk knows of.
                        type: boolean
                      phase:
                        description: Where the proof stands.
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
                        description: When this phase began.
                        format: date-time
                        type: string
                      requestToken:
                        description: The last handled `verify-redundancy` token (max 253).
                        maxLength: 253
                        type: string
                      servicedNodeId:
                        description: The member that was in somebody's hands last.
                        pattern: '^[0-9a-f]{64}$'
                        type: string
                      startedAt:
                        description: When it started.
                        format: date-time
                        type: string
                      topologyHash:
                        description: First 32 hex over the storage node IDs, last 32 over ID, zone, capacity and parameters.
                        pattern: '^[0-9a-f]{64}$'
                        type: string
                      trigger:
                        description: '`verification.trigger`.'
                        enum:
                        - Requested
                        - NodeChanged
                        - LayoutChanged
                        type: string
                      verifiedAt:
                        description: When a proof last completed; kept across invalidation.
                        format: date-time
                        type: string
                      wasWhole:
                        description: Whether every storage node was proven since the layout changed or one of them was in somebody's hands.
                        type: boolean
                      withoutNodeId:
                        description: The member that is out of service and no part of this proof, which is never True therefore.
                        pattern: '^[0-9a-f]{64}$'
                        type: string
                    required:
                    - phase
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              replicas:
                description: Nodes of all tiers.
                format: int32
                type: integer
              resyncQueueLength:
                description: Blocks in resync queues of the cluster; absent unless every storage node answered.
                format: int64
                type: integer
              runningConfig:
                description: The database engine, replication factor and consistency modes that the pools' members run with.
                properties:
                  consistencyModes:
                    description: Every consistency mode that a member runs with.
                    items:
                      type: string
                    type: array
                  databaseEngine:
                    description: The database engine of the member that has run longest.
                    type: string
                  replicationFactor:
                    description: The replication factor of the member that has run longest.
                    format: int64
                    type: integer
                required:
                - consistencyModes
                - databaseEngine
                - replicationFactor
                type: object
                x-kubernetes-preserve-unknown-fields: true
              scaleReplicas:
                description: For the scale subresource.
                format: int32
                type: integer
              scaleSelector:
                description: For the scale subresource.
                type: string
              scrubStatus:
                description: 'Deprecated: never populated.'
                type: object
                x-kubernetes-preserve-unknown-fields: true
              selector:
                description: Label selector of the Pods.
                type: string
              spentRequests:
                description: Requests whose annotation may stay, and does nothing.
                properties:
                  completedReplacement:
                    description: '`pool/kubernetes-node/old-id` of the replacement that was completed last.'
                    type: string
                  outOfService:
                    description: |-
                      The value of `node-local-out-of-service` that the cluster was created with. Forgotten once the annotation has another
                      value or is gone.
                    type: string
                  replaceIdentity:
                    description: The value of `node-local-replace-identity` that the cluster was created with. Forgotten in the same way.
                    type: string
                  replacedIdentities:
                    description: |-
                      Identities whose role went to a member on another Node. Their disks have an old state, so they get none again by
                      themselves.
                    items:
                      pattern: '^[0-9a-f]{64}$'
                      type: string
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              storageDrain:
                description: A drain of the full operator; any shape. Read only.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              storageReadyReplicas:
                description: Of these, ready.
                format: int32
                type: integer
              storageReplicas:
                description: Nodes of the storage tier.
                format: int32
                type: integer
              storageRollout:
                description: A rollout of the full operator; any shape. Read only.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              storageStats:
                description: Room.
                properties:
                  availableCapacity:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Bytes left.
                    pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                    x-kubernetes-int-or-string: true
                  totalCapacity:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Bytes in all.
                    pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                    x-kubernetes-int-or-string: true
                  usedCapacity:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Bytes used.
                    pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                    x-kubernetes-int-or-string: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              totalNodes:
                description: 'Deprecated: never populated.'
                type: integer
              workerCount:
                description: 'Deprecated: never populated.'
                format: int32
                type: integer
              workers:
                description: 'Deprecated: never populated.'
                type: object
                x-kubernetes-preserve-unknown-fields: true
              workersFailed:
                description: 'Deprecated: never populated.'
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
        labelSelectorPath: '.status.scaleSelector'
        specReplicasPath: '.spec.replicas'
        statusReplicasPath: '.status.scaleReplicas'
      status: {}
  - additionalPrinterColumns:
    - jsonPath: '.status.storageReplicas'
      name: Storage
      type: integer
    - jsonPath: '.status.gatewayReplicas'
      name: Gateway
      type: integer
    - jsonPath: '.status.readyReplicas'
      name: Ready
      type: integer
    - jsonPath: '.spec.zone'
      name: Zone
      type: string
    - jsonPath: '.status.phase'
      name: Phase
      type: string
    - jsonPath: '.status.conditions[?(@.type=="FullyReplicated")].status'
      name: Replicated
      type: string
    - jsonPath: '.status.redundancy.scope'
      name: Scope
      type: string
    - jsonPath: '.status.redundancy.storageNodes.verified'
      name: Verified
      type: integer
    - jsonPath: '.status.redundancy.storageNodes.total'
      name: Total
      type: integer
    - jsonPath: '.status.conditions[?(@.type=="DisruptionAllowed")].status'
      name: Disruptable
      type: string
    - jsonPath: '.status.conditions[?(@.type=="StorageRolloutReady")].status'
      name: RolledOut
      priority: 1
      type: string
    - jsonPath: '.status.conditions[?(@.type=="FullyReplicated")].reason'
      name: Reason
      priority: 1
      type: string
    - jsonPath: '.status.layoutDiagnosis'
      name: Diagnosis
      priority: 1
      type: string
    - jsonPath: '.metadata.creationTimestamp'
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
            description: What a GarageCluster asks for.
            properties:
              admin:
                description: The Admin API.
                properties:
                  adminTokenSecretRef:
                    description: Where the admin token is; required with pools, never generated.
                    properties:
                      key:
                        description: Key in it.
                        type: string
                      name:
                        default: ''
                        description: Name of the Secret.
                        type: string
                      optional:
                        description: Whether it may be missing.
                        type: boolean
                    required:
                    - key
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  bindAddress:
                    description: Its address; a port in it wins.
                    type: string
                  bindPort:
                    default: 3903
                    description: Its port.
                    format: int32
                    type: integer
                  metricsRequireToken:
                    description: Whether metrics need a token.
                    type: boolean
                  metricsTokenSecretRef:
                    description: Where the metrics token is.
                    properties:
                      key:
                        description: Key in it.
                        type: string
                      name:
                        default: ''
                        description: Name of the Secret.
                        type: string
                      optional:
                        description: Whether it may be missing.
                        type: boolean
                    required:
                    - key
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  traceSink:
                    description: Where traces go.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              blocks:
                description: Blocks.
                properties:
                  compressionLevel:
                    description: '`none` or a number.'
                    type: string
                  disableScrub:
                    description: Whether the scrub is off.
                    type: boolean
                  maxConcurrentReads:
                    description: Blocks read at once.
                    format: int64
                    minimum: 1.0
                    type: integer
                  maxConcurrentWritesPerRequest:
                    description: Blocks of one request written at once.
                    format: int64
                    minimum: 1.0
                    type: integer
                  ramBufferMax:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Memory for block buffers.
                    pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                    x-kubernetes-int-or-string: true
                  size:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Size of a block.
                    pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                    x-kubernetes-int-or-string: true
                  useLocalTZ:
                    description: Whether times are local.
                    type: boolean
                type: object
                x-kubernetes-preserve-unknown-fields: true
              connectTo:
                description: A handle on, or a gateway of, another cluster.
                properties:
                  adminApiEndpoint:
                    description: URL of the Admin API.
                    type: string
                  adminTokenSecretRef:
                    description: Its token.
                    properties:
                      key:
                        description: Key in it.
                        type: string
                      name:
                        default: ''
                        description: Name of the Secret.
                        type: string
                      optional:
                        description: Whether it may be missing.
                        type: boolean
                    required:
                    - key
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  bootstrapPeers:
                    description: Peers.
                    items:
                      type: string
                    type: array
                  clusterRef:
                    description: A GarageCluster.
                    properties:
                      kubeConfigSecretRef:
                        description: Refused by the full operator.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      name:
                        description: Its name.
                        type: string
                      namespace:
                        description: Its namespace.
                        type: string
                    required:
                    - name
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  rpcSecretRef:
                    description: The RPC secret.
                    properties:
                      key:
                        description: Key in it.
                        type: string
                      name:
                        default: ''
                        description: Name of the Secret.
                        type: string
                      optional:
                        description: Whether it may be missing.
                        type: boolean
                    required:
                    - key
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              database:
                description: The metadata engine.
                properties:
                  engine:
                    default: lmdb
                    description: '`database.engine`.'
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
                    pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                    x-kubernetes-int-or-string: true
                  lmdbMapSize:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Size of the LMDB map.
                    pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                    x-kubernetes-int-or-string: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              defaultNodeTags:
                description: Tags of every role, after the computed ones.
                items:
                  type: string
                type: array
              deletionPolicy:
                description: '`spec.deletionPolicy`.'
                enum:
                - Destroy
                - Drain
                type: string
              discovery:
                description: Where peers are found.
                properties:
                  consul:
                    description: Peers from Consul.
                    properties:
                      api:
                        default: catalog
                        description: '`catalog` or `agent`.'
                        enum:
                        - catalog
                        - agent
                        type: string
                      caCert:
                        description: File of the CA.
                        type: string
                      caCertSecretRef:
                        description: The CA.
                        properties:
                          key:
                            description: Key in it.
                            type: string
                          name:
                            default: ''
                            description: Name of the Secret.
                            type: string
                          optional:
                            description: Whether it may be missing.
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      clientCertSecretRef:
                        description: The client certificate.
                        properties:
                          key:
                            description: Key in it.
                            type: string
                          name:
                            default: ''
                            description: Name of the Secret.
                            type: string
                          optional:
                            description: Whether it may be missing.
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      clientKeySecretRef:
                        description: Its key.
                        properties:
                          key:
                            description: Key in it.
                            type: string
                          name:
                            default: ''
                            description: Name of the Secret.
                            type: string
                          optional:
                            description: Whether it may be missing.
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      datacenters:
                        description: Datacenters to look in.
                        items:
                          type: string
                        type: array
                      enabled:
                        description: Whether it is on.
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
                        description: Which service.
                        type: string
                      tags:
                        description: Tags of the service.
                        items:
                          type: string
                        type: array
                      tlsSkipVerify:
                        description: Whether the certificate is not checked.
                        type: boolean
                      tokenSecretRef:
                        description: The token.
                        properties:
                          key:
                            description: Key in it.
                            type: string
                          name:
                            default: ''
                            description: Name of the Secret.
                            type: string
                          optional:
                            description: Whether it may be missing.
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  kubernetes:
                    description: Peers from Kubernetes.
                    properties:
                      enabled:
                        description: Whether it is on.
                        type: boolean
                      namespace:
                        description: Where.
                        type: string
                      serviceName:
                        description: Which service.
                        type: string
                      skipCRD:
                        description: Whether Garage leaves its CRD alone.
                        type: boolean
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              gateway:
                description: The gateway tier.
                properties:
                  affinity:
                    description: Where it likes to be.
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
                    description: That of the garage container.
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
                    description: Environment of the garage container.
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
                    description: Environment from elsewhere.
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
                    description: Containers that run beside Garage. They mount extraVolumes alone.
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
                    description: Volumes of the two.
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
                    description: Containers that run before Garage, as Kubernetes has them; with restartPolicy Always beside it.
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
                    description: Its metadata volume.
                    properties:
                      accessModes:
                        description: Its access modes.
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
                        description: Several directories instead of one.
                        items:
                          description: '`paths[]` of a volume.'
                          properties:
                            capacity:
                              anyOf:
                              - type: integer
                              - type: string
                              description: Its capacity.
                              pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                              x-kubernetes-int-or-string: true
                            path:
                              description: Where the Pod sees it.
                              type: string
                            readOnly:
                              description: Garage writes nothing new there.
                              type: boolean
                            volume:
                              description: What it is.
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          required:
                          - path
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      selector:
                        description: Which volumes fit.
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
                        description: Its size.
                        pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                        x-kubernetes-int-or-string: true
                      storageClassName:
                        description: Its class.
                        type: string
                      type:
                        default: PersistentVolumeClaim
                        description: '`type` of a volume.'
                        enum:
                        - PersistentVolumeClaim
                        - EmptyDir
                        type: string
                      volumeClaimTemplateSpec:
                        description: Refused by the full operator.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  nodeSelector:
                    additionalProperties:
                      type: string
                    description: Nodes that may run it. Not in a pool.
                    type: object
                  podAnnotations:
                    additionalProperties:
                      type: string
                    description: Its annotations.
                    type: object
                  podDisruptionBudget:
                    description: Its disruption budget.
                    properties:
                      enabled:
                        default: true
                        description: Whether there is one, where the object is present.
                        type: boolean
                      maxUnavailable:
                        anyOf:
                        - type: integer
                        - type: string
                        description: Most Pods that may be away.
                        x-kubernetes-int-or-string: true
                      minAvailable:
                        anyOf:
                        - type: integer
                        - type: string
                        description: Fewest Pods.
                        x-kubernetes-int-or-string: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  podLabels:
                    additionalProperties:
                      type: string
                    description: Its labels.
                    type: object
                  priorityClassName:
                    description: Its priority.
                    type: string
                  pvcRetentionPolicy:
                    description: What happens to claims.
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
                    description: Its readiness probe.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  replicas:
                    default: 2
                    description: Its nodes.
                    format: int32
                    minimum: 0.0
                    type: integer
                  resources:
                    description: Of the garage container.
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
                    description: Address under which others reach a gateway.
                    type: string
                  securityContext:
                    description: Its security context.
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
                    description: Taints that it bears.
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
                    description: How it spreads.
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
                description: Garage's image.
                type: string
              imagePullPolicy:
                default: IfNotPresent
                description: When it is pulled.
                type: string
              imagePullSecrets:
                description: Secrets to pull it with.
                items:
                  description: The name of a Secret in the same namespace.
                  properties:
                    name:
                      default: ''
                      description: Its name.
                      type: string
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              imageRepository:
                description: Its repository, with the default tag.
                type: string
              k2vApi:
                description: The K2V API.
                properties:
                  bindAddress:
                    description: Its address; a port in it wins.
                    type: string
                  bindPort:
                    default: 3904
                    description: Its port.
                    format: int32
                    type: integer
                  publicEndpoint:
                    description: The URL that Garage writes into the client configurations that it makes, since 2.5.0.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              layoutManagement:
                description: Who decides about the layout.
                properties:
                  autoApply:
                    description: Whether layout changes are applied without asking.
                    type: boolean
                  drain:
                    description: How nodes are drained.
                    properties:
                      unverifiedPeersPolicy:
                        default: Block
                        description: '`drain.unverifiedPeersPolicy`.'
                        enum:
                        - Block
                        - AssumeConsistent
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  minNodesHealthy:
                    description: Fewest healthy nodes for a change.
                    format: int64
                    type: integer
                  redundancyVerification:
                    description: What starts a proof besides a request.
                    properties:
                      onTopologyChange:
                        description: Whether a change of the storage nodes, their zones or capacities starts a proof. Absent means no.
                        type: boolean
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  siteRole:
                    description: '`layoutManagement.siteRole`.'
                    enum:
                    - Writer
                    - Follower
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              layoutPolicy:
                default: Auto
                description: '`layoutPolicy`.'
                enum:
                - Auto
                - Manual
                type: string
              logging:
                description: Logs.
                properties:
                  journald:
                    description: To journald.
                    type: boolean
                  level:
                    description: '`RUST_LOG`.'
                    type: string
                  syslog:
                    description: To syslog.
                    type: boolean
                type: object
                x-kubernetes-preserve-unknown-fields: true
              maintenance:
                description: Maintenance.
                properties:
                  suspended:
                    description: Stops every write and launch here.
                    type: boolean
                type: object
                x-kubernetes-preserve-unknown-fields: true
              monitoring:
                description: Monitoring.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              network:
                description: RPC and Service.
                properties:
                  bootstrapPeers:
                    description: Peers written to garage.toml.
                    items:
                      type: string
                    type: array
                  rpcBindAddress:
                    description: Address of the RPC; a port in it wins.
                    type: string
                  rpcBindOutgoing:
                    description: Whether outgoing connections use the bind address.
                    type: boolean
                  rpcBindPort:
                    default: 3901
                    description: Port of the RPC.
                    format: int32
                    type: integer
                  rpcPingTimeout:
                    description: Garage's ping timeout.
                    type: string
                  rpcPublicAddr:
                    description: Address under which others reach a node.
                    type: string
                  rpcPublicAddrSubnet:
                    description: Subnet that this address is looked for in.
                    type: string
                  rpcSecretRef:
                    description: Where the RPC secret is; generated where absent.
                    properties:
                      key:
                        description: Key in it.
                        type: string
                      name:
                        default: ''
                        description: Name of the Secret.
                        type: string
                      optional:
                        description: Whether it may be missing.
                        type: boolean
                    required:
                    - key
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  rpcTimeout:
                    description: Garage's RPC timeout.
                    type: string
                  service:
                    description: The client Service.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Its annotations.
                        type: object
                      externalTrafficPolicy:
                        description: '`Cluster` or `Local`.'
                        type: string
                      labels:
                        additionalProperties:
                          type: string
                        description: Its labels.
                        type: object
                      loadBalancerIP:
                        description: Address asked for.
                        type: string
                      loadBalancerSourceRanges:
                        description: Who may connect.
                        items:
                          type: string
                        type: array
                      type:
                        default: ClusterIP
                        description: '`ClusterIP`, `NodePort` or `LoadBalancer`.'
                        enum:
                        - ClusterIP
                        - NodePort
                        - LoadBalancer
                        type: string
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              publicEndpoint:
                description: How other sites reach the nodes.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              remoteClusters:
                description: The other sites.
                items:
                  description: '`spec.remoteClusters[]`: another site of the same Garage cluster.'
                  properties:
                    connection:
                      description: How it is reached.
                      properties:
                        adminApiEndpoint:
                          description: URL of its Admin API.
                          type: string
                        adminTokenSecretRef:
                          description: Its admin token.
                          properties:
                            key:
                              description: Key in it.
                              type: string
                            name:
                              default: ''
                              description: Name of the Secret.
                              type: string
                            optional:
                              description: Whether it may be missing.
                              type: boolean
                          required:
                          - key
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        gatewayRpcEndpointTemplate:
                          description: Address of a gateway.
                          type: string
                        storageRpcEndpointTemplate:
                          description: Address of a storage node (v1beta2 only).
                          type: string
                      required:
                      - adminApiEndpoint
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    defaultCapacity:
                      anyOf:
                      - type: integer
                      - type: string
                      description: Refused by the full operator.
                      pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                      x-kubernetes-int-or-string: true
                    name:
                      description: Its name.
                      type: string
                    zone:
                      description: Its zone.
                      type: string
                  required:
                  - connection
                  - name
                  - zone
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              replication:
                description: How objects are replicated.
                properties:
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
                    description: Storage nodes that each object is on.
                    format: int32
                    maximum: 7.0
                    minimum: 1.0
                    type: integer
                  zoneRedundancyMinZones:
                    description: Zones that each object is in, with `AtLeast`.
                    format: int32
                    maximum: 7.0
                    minimum: 1.0
                    type: integer
                  zoneRedundancyMode:
                    description: '`replication.zoneRedundancyMode`.'
                    enum:
                    - Maximum
                    - AtLeast
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              s3Api:
                description: The S3 API.
                properties:
                  bindAddress:
                    description: Its address; a port in it wins.
                    type: string
                  bindPort:
                    default: 3900
                    description: Its port.
                    format: int32
                    type: integer
                  publicEndpoint:
                    description: The URL that Garage writes into the client configurations that it makes, since 2.5.0.
                    type: string
                  publicEndpointPathStyle:
                    description: Whether these name the bucket in the path, not in the domain.
                    type: boolean
                  region:
                    default: garage
                    description: The region clients sign for.
                    type: string
                  rootDomain:
                    description: Domain of virtual-hosted buckets.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              security:
                description: Security.
                properties:
                  allowInsecureSecretPermissions:
                    description: Whether Garage takes secret files that others can read.
                    type: boolean
                  allowPunycode:
                    description: Whether bucket names may be Punycode.
                    type: boolean
                  tls:
                    description: Refused by the full operator.
                    properties:
                      caSecretRef:
                        description: Its CA.
                        properties:
                          key:
                            description: Key in it.
                            type: string
                          name:
                            default: ''
                            description: Name of the Secret.
                            type: string
                          optional:
                            description: Whether it may be missing.
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      certSecretRef:
                        description: The certificate.
                        properties:
                          key:
                            description: Key in it.
                            type: string
                          name:
                            default: ''
                            description: Name of the Secret.
                            type: string
                          optional:
                            description: Whether it may be missing.
                            type: boolean
                        required:
                        - key
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      enabled:
                        description: Whether it is on.
                        type: boolean
                      keySecretRef:
                        description: Its key.
                        properties:
                          key:
                            description: Key in it.
                            type: string
                          name:
                            default: ''
                            description: Name of the Secret.
                            type: string
                          optional:
                            description: Whether it may be missing.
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
                description: Account of the Pods.
                type: string
              storage:
                description: The storage tier.
                properties:
                  affinity:
                    description: Where it likes to be.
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
                    description: Part of a disk that Garage is not told of, in percent.
                    format: int32
                    maximum: 50.0
                    minimum: 0.0
                    type: integer
                  containerSecurityContext:
                    description: That of the garage container.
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
                        description: Its access modes.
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
                        description: Several directories instead of one.
                        items:
                          description: '`paths[]` of a volume.'
                          properties:
                            capacity:
                              anyOf:
                              - type: integer
                              - type: string
                              description: Its capacity.
                              pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                              x-kubernetes-int-or-string: true
                            path:
                              description: Where the Pod sees it.
                              type: string
                            readOnly:
                              description: Garage writes nothing new there.
                              type: boolean
                            volume:
                              description: What it is.
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          required:
                          - path
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      selector:
                        description: Which volumes fit.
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
                        description: Its size.
                        pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                        x-kubernetes-int-or-string: true
                      storageClassName:
                        description: Its class.
                        type: string
                      type:
                        default: PersistentVolumeClaim
                        description: '`type` of a volume.'
                        enum:
                        - PersistentVolumeClaim
                        - EmptyDir
                        type: string
                      volumeClaimTemplateSpec:
                        description: Refused by the full operator.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  dataFsync:
                    description: Whether data is flushed at once.
                    type: boolean
                  env:
                    description: Environment of the default group.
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
                    description: Environment from elsewhere.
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
                    description: Containers that run beside Garage. They mount extraVolumes alone.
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
                    description: Volumes of the two.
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
                    description: Containers that run before Garage, as Kubernetes has them; with restartPolicy Always beside it.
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
                    description: '`layoutPolicy`.'
                    enum:
                    - Auto
                    - Manual
                    type: string
                  metadata:
                    description: Metadata volume of the default group.
                    properties:
                      accessModes:
                        description: Its access modes.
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
                        description: Several directories instead of one.
                        items:
                          description: '`paths[]` of a volume.'
                          properties:
                            capacity:
                              anyOf:
                              - type: integer
                              - type: string
                              description: Its capacity.
                              pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                              x-kubernetes-int-or-string: true
                            path:
                              description: Where the Pod sees it.
                              type: string
                            readOnly:
                              description: Garage writes nothing new there.
                              type: boolean
                            volume:
                              description: What it is.
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                          required:
                          - path
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        type: array
                      selector:
                        description: Which volumes fit.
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
                        description: Its size.
                        pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                        x-kubernetes-int-or-string: true
                      storageClassName:
                        description: Its class.
                        type: string
                      type:
                        default: PersistentVolumeClaim
                        description: '`type` of a volume.'
                        enum:
                        - PersistentVolumeClaim
                        - EmptyDir
                        type: string
                      volumeClaimTemplateSpec:
                        description: Refused by the full operator.
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  metadataAutoSnapshotInterval:
                    description: How often they are taken, in Garage's words.
                    type: string
                  metadataFsync:
                    description: Whether metadata is flushed at once.
                    type: boolean
                  metadataSnapshotsDir:
                    description: Where metadata snapshots go.
                    type: string
                  nodeLocalPools:
                    description: Pools of members that are bound to a Kubernetes Node and its disks.
                    items:
                      description: '`spec.storage.nodeLocalPools[]`.'
                      properties:
                        capacity:
                          anyOf:
                          - type: integer
                          - type: string
                          description: Capacity of each member's role; at least 1Ki.
                          pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                          x-kubernetes-int-or-string: true
                        data:
                          description: Directory of the data.
                          properties:
                            hostPath:
                              description: Where it is.
                              type: string
                            hostPathType:
                              default: Directory
                              description: '`hostPathType`.'
                              enum:
                              - Directory
                              - DirectoryOrCreate
                              type: string
                          required:
                          - hostPath
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        dataPaths:
                          description: Several directories instead of one.
                          items:
                            description: '`dataPaths[]` of a pool.'
                            properties:
                              capacity:
                                anyOf:
                                - type: integer
                                - type: string
                                description: Its capacity.
                                pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                                x-kubernetes-int-or-string: true
                              hostPath:
                                description: Where it is on the Node.
                                type: string
                              hostPathType:
                                default: Directory
                                description: '`hostPathType`.'
                                enum:
                                - Directory
                                - DirectoryOrCreate
                                type: string
                              path:
                                description: Where the Pod sees it.
                                type: string
                              readOnly:
                                description: Garage writes nothing new there.
                                type: boolean
                            required:
                            - hostPath
                            - path
                            type: object
                            x-kubernetes-preserve-unknown-fields: true
                            x-kubernetes-validations:
                            - message: capacity is required unless readOnly, and not allowed with it
                              rule: '(has(self.readOnly) && self.readOnly) != has(self.capacity)'
                          maxItems: 32
                          type: array
                          x-kubernetes-list-map-keys:
                          - path
                          x-kubernetes-list-type: map
                        metadata:
                          description: Directory of the metadata.
                          properties:
                            hostPath:
                              description: Where it is.
                              type: string
                            hostPathType:
                              default: Directory
                              description: '`hostPathType`.'
                              enum:
                              - Directory
                              - DirectoryOrCreate
                              type: string
                          required:
                          - hostPath
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        name:
                          description: 'Its name: a DNS label, unique in the cluster.'
                          maxLength: 63
                          minLength: 1
                          pattern: '^[a-z0-9]([-a-z0-9]*[a-z0-9])?$'
                          type: string
                        network:
                          description: How others reach a member.
                          properties:
                            rpcPublicAddrTemplate:
                              description: Address of each member with `{nodeName}` in it; it makes the tag `rpc-address:` stable.
                              pattern: '\{nodeName\}'
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        podTemplate:
                          description: Pod fields of the members.
                          properties:
                            affinity:
                              description: Where it likes to be.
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
                              description: That of the garage container.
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
                              description: Environment of the garage container.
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
                              description: Environment from elsewhere.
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
                              description: Containers that run beside Garage. They mount extraVolumes alone.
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
                              description: Volumes of the two.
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
                              description: Containers that run before Garage, as Kubernetes has them; with restartPolicy Always beside it.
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
                              description: Nodes that may run it. Not in a pool.
                              type: object
                            podAnnotations:
                              additionalProperties:
                                type: string
                              description: Its annotations.
                              type: object
                            podLabels:
                              additionalProperties:
                                type: string
                              description: Its labels.
                              type: object
                            priorityClassName:
                              description: Its priority.
                              type: string
                            resources:
                              description: Of the garage container.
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
                              description: Its security context.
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
                              description: Taints that it bears.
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
                              description: How it spreads.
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
                          description: Which Kubernetes Nodes are members.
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
                    description: Nodes that may run it. Not in a pool.
                    type: object
                  podAnnotations:
                    additionalProperties:
                      type: string
                    description: Its annotations.
                    type: object
                  podDisruptionBudget:
                    description: Its disruption budget.
                    properties:
                      enabled:
                        default: true
                        description: Whether there is one, where the object is present.
                        type: boolean
                      maxUnavailable:
                        anyOf:
                        - type: integer
                        - type: string
                        description: Most Pods that may be away.
                        x-kubernetes-int-or-string: true
                      minAvailable:
                        anyOf:
                        - type: integer
                        - type: string
                        description: Fewest Pods.
                        x-kubernetes-int-or-string: true
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  podLabels:
                    additionalProperties:
                      type: string
                    description: Its labels.
                    type: object
                  priorityClassName:
                    description: Its priority.
                    type: string
                  pvcRetentionPolicy:
                    description: What happens to claims.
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
                    description: 'Nodes of the default group. A site of pools alone says 0: absent means 3.'
                    format: int32
                    minimum: 0.0
                    type: integer
                  resources:
                    description: Of the garage container.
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
                    description: Address under which others reach a node of the default group.
                    type: string
                  securityContext:
                    description: Its security context.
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
                    description: Taints that it bears.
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
                    description: How it spreads.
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
                description: How a change comes to the pools' members.
                properties:
                  type:
                    description: '`updateStrategy.type`, in the words of Kubernetes.'
                    enum:
                    - RollingUpdate
                    - OnDelete
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              webApi:
                description: Bucket websites.
                properties:
                  addHostToMetrics:
                    description: Whether metrics name the host.
                    type: boolean
                  bindAddress:
                    description: Its address; a port in it wins.
                    type: string
                  bindPort:
                    default: 3902
                    description: Its port.
                    format: int32
                    type: integer
                  enabled:
                    description: Absent means true.
                    type: boolean
                  rootDomain:
                    description: Domain of bucket websites; absent means `.<cluster>.<namespace>.svc`.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              workers:
                description: Garage's worker variables.
                properties:
                  refillSpeed:
                    description: '`workers.refillSpeed`, the slowest first.'
                    enum:
                    - 'Off'
                    - Slow
                    - Fast
                    type: string
                  resyncTranquility:
                    description: '`resync-tranquility`.'
                    format: int32
                    minimum: 0.0
                    type: integer
                  resyncWorkerCount:
                    description: '`resync-worker-count`.'
                    format: int32
                    maximum: 8.0
                    minimum: 1.0
                    type: integer
                  scrubTranquility:
                    description: '`scrub-tranquility`.'
                    format: int32
                    minimum: 0.0
                    type: integer
                type: object
                x-kubernetes-preserve-unknown-fields: true
              zone:
                description: Zone of the roles; absent means `default`.
                type: string
              zoneFrom:
                description: Zone from a label of the Kubernetes Node.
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
            - message: a gateway tier needs storage beside it, or connectTo
              rule: '!has(self.gateway) || has(self.storage) || has(self.connectTo)'
          status:
            description: What is known of a GarageCluster; the same in both versions.
            properties:
              activeRepairs:
                description: 'Deprecated: never populated.'
                items:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              blockErrorDetails:
                description: Some of the blocks with errors; absent unless every storage node answered.
                properties:
                  count:
                    description: Blocks with errors.
                    format: int32
                    type: integer
                  lastErrorAt:
                    description: The last error.
                    format: date-time
                    type: string
                  topErrors:
                    description: Those with the most errors.
                    items:
                      description: '`blockErrorDetails.topErrors[]`.'
                      properties:
                        blockHash:
                          description: Which block.
                          type: string
                        errorCount:
                          description: How often it failed.
                          format: int32
                          type: integer
                        lastAttempt:
                          description: When it was last tried.
                          format: date-time
                          type: string
                        lastError:
                          description: In Garage's words.
                          type: string
                        nextRetry:
                          description: When it is tried next.
                          format: date-time
                          type: string
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              blockErrors:
                description: Blocks with resync errors in the cluster; absent unless every storage node answered.
                format: int32
                type: integer
              buildInfo:
                description: What runs.
                properties:
                  version:
                    description: Garage's version.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              clusterId:
                description: Garage's name for the cluster.
                type: string
              conditions:
                description: Conditions.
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
                      pattern: '^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$'
                      type: string
                    status:
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      pattern: '^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$'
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
              disruption:
                description: Whether every storage node has what was written while one of them was away.
                properties:
                  disturbedAt:
                    description: When that was first seen.
                    format: date-time
                    type: string
                  failedSyncCalls:
                    description: Calls of these syncs that failed, where the nodes tell.
                    format: int64
                    type: integer
                  missedWrites:
                    description: Writes that a node of this site missed, where the nodes tell.
                    format: int64
                    type: integer
                  nodeId:
                    description: The node that was away, or missed something, last.
                    pattern: '^[0-9a-f]{64}$'
                    type: string
                  phase:
                    description: What is waited for.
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
                    description: |-
                      Which run of its process each node of this site had, in a hash: another Pod, another start and another boot of its
                      machine are another one.
                    maxProperties: 256
                    type: object
                  since:
                    description: Since when; absent while blocks are missing.
                    format: date-time
                    type: string
                  syncErrors:
                    description: Errors of the table syncs of all nodes.
                    format: int64
                    type: integer
                  topologyHash:
                    description: Hash of the storage roles in the layout. A change moves data between the nodes, so they must catch up again.
                    type: string
                  waitsForNodeIds:
                    description: Nodes that were not yet seen in this phase as they have to be once.
                    items:
                      pattern: '^[0-9a-f]{64}$'
                      type: string
                    maxItems: 256
                    type: array
                    x-kubernetes-list-type: set
                required:
                - phase
                type: object
                x-kubernetes-preserve-unknown-fields: true
              drainingNodes:
                description: Nodes being drained, counted by the full operator.
                format: int64
                type: integer
              endpoints:
                description: Where the APIs are.
                properties:
                  admin:
                    description: The Admin API.
                    type: string
                  rpc:
                    description: The RPC.
                    type: string
                  s3:
                    description: The S3 API.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              factorMigration:
                description: A factor migration of the full operator; any shape. Read only.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              gatewayReadyReplicas:
                description: Of these, ready.
                format: int32
                type: integer
              gatewayReplicas:
                description: Nodes of the gateway tier.
                format: int32
                type: integer
              health:
                description: Garage's own word on its health.
                properties:
                  available:
                    description: Whether requests are served.
                    type: boolean
                  connectedNodes:
                    description: Of these, connected.
                    format: int64
                    type: integer
                  healthy:
                    description: Whether that word is `healthy`.
                    type: boolean
                  knownNodes:
                    description: Nodes that Garage knows.
                    format: int64
                    type: integer
                  partitions:
                    description: Partitions.
                    format: int64
                    type: integer
                  partitionsAllOk:
                    description: Of these, with every node.
                    format: int64
                    type: integer
                  partitionsQuorum:
                    description: Of these, with a quorum.
                    format: int64
                    type: integer
                  status:
                    description: Garage's word.
                    type: string
                  storageNodes:
                    description: Storage nodes of the live layout versions.
                    format: int64
                    type: integer
                  storageNodesOk:
                    description: Of these, up.
                    format: int64
                    type: integer
                type: object
                x-kubernetes-preserve-unknown-fields: true
              layoutDiagnosis:
                description: What is wrong with the layout, in a sentence.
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
                    description: The versions that Garage shows.
                    items:
                      description: '`layoutHistory.versions[]`.'
                      properties:
                        gatewayNodes:
                          description: Its gateways.
                          format: int64
                          type: integer
                        status:
                          description: Garage's word.
                          type: string
                        storageNodes:
                          description: Its storage nodes.
                          format: int64
                          type: integer
                        version:
                          description: Which.
                          format: int64
                          type: integer
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 64
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              layoutVersion:
                description: Version of the layout.
                format: int64
                type: integer
              lifecycleStatus:
                description: 'Deprecated: never populated.'
                type: object
                x-kubernetes-preserve-unknown-fields: true
              memberRollout:
                description: How far a change of the spec has come to the pools' members.
                properties:
                  member:
                    description: The member that is being renewed.
                    properties:
                      kubernetesNode:
                        description: Its Kubernetes Node.
                        type: string
                      phase:
                        description: Where it stands.
                        enum:
                        - Leaving
                        - Deleting
                        - Returning
                        type: string
                      podUid:
                        description: The Pod that goes.
                        type: string
                      pool:
                        description: Its pool.
                        type: string
                      since:
                        description: Since when; while it returns, since its Pod was deleted.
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
                    description: |-
                      The newest `metadata.generation` that was looked at here. Where `status.observedGeneration` is newer, another release or
                      another operator was in charge meanwhile.
                    format: int64
                    type: integer
                  preparedImage:
                    description: The image with another Garage version that may enter the Pod templates, because the members have their snapshots.
                    type: string
                  settledGeneration:
                    description: What differs of the spec up to this `metadata.generation` is not rolled by itself.
                    format: int64
                    type: integer
                  since:
                    description: Since when a roll has renewed no further member; absent while there is none.
                    format: date-time
                    type: string
                  snapshots:
                    description: The latest metadata snapshot of each member that has yet to start another Garage version.
                    items:
                      description: One of `memberRollout.snapshots`.
                      properties:
                        completedAt:
                          description: When it was complete.
                          format: date-time
                          type: string
                        confirmed:
                          description: Garage reported success. False if the snapshot outlasted Garage's RPC timeout, so that only its end was observed.
                          type: boolean
                        member:
                          description: The member, as `pool/kubernetes-node`.
                          type: string
                        nodeId:
                          description: The identity whose database it holds.
                          pattern: '^[0-9a-f]{64}$'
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
                description: Hold and refill of a pool's member.
                properties:
                  activationReturns:
                    description: How often the activation came back by another's hand.
                    format: int32
                    minimum: 0.0
                    type: integer
                  activationSeen:
                    description: |-
                      Whether its activation was there at some time since the hold was asked for: it is put back then when it goes
                      missing before the hold begins.
                    type: boolean
                  bootId:
                    description: 'The run of the machine on which that process was: the boot ID of its Node.'
                    type: string
                  garageNodeId:
                    description: The member's identity.
                    pattern: '^[0-9a-f]{64}$'
                    type: string
                  kubernetesNode:
                    description: The Kubernetes Node.
                    type: string
                  missedAt:
                    description: 'When another member last showed that it may lack something: the disk may be touched only some time after.'
                    format: date-time
                    type: string
                  missedWrites:
                    description: |-
                      Writes that the other members had missed, as they themselves have counted them since each started, when this was
                      last looked at.
                    format: int64
                    minimum: 0.0
                    type: integer
                  operation:
                    description: What is done.
                    enum:
                    - OutOfService
                    - ReplaceIdentity
                    type: string
                  phase:
                    description: Where it stands.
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
                    description: When this phase began.
                    format: date-time
                    type: string
                  podUid:
                    description: The exact Pod.
                    type: string
                  pool:
                    description: The pool.
                    type: string
                  processEndedAt:
                    description: "When the exact process was seen to have ended: by its kubelet's report, or since its machine started anew."
                    format: date-time
                    type: string
                  proven:
                    description: 'Whether the hold began on a proof and the member has not served since: only then may its disk be touched.'
                    type: boolean
                  replacement:
                    description: Of a replacement.
                    properties:
                      baseLayoutVersion:
                        description: The version before.
                        format: int64
                        minimum: 0.0
                        type: integer
                      completedAt:
                        description: When it was done.
                        format: date-time
                        type: string
                      layoutVersion:
                        description: The version after.
                        format: int64
                        minimum: 0.0
                        type: integer
                      newNodeId:
                        description: The identity that comes.
                        pattern: '^[0-9a-f]{64}$'
                        type: string
                      oldNodeId:
                        description: The identity that goes.
                        pattern: '^[0-9a-f]{64}$'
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
                    description: The other identity that its process came up with, on a disk that is not its own.
                    pattern: '^[0-9a-f]{64}$'
                    type: string
                  returnedAt:
                    description: Since when every node has seen the returned identity up.
                    format: date-time
                    type: string
                  safeSince:
                    description: Since when the disk may be touched.
                    format: date-time
                    type: string
                  startedAt:
                    description: When it was accepted.
                    format: date-time
                    type: string
                  successorNode:
                    description: The Kubernetes Node of the same pool whose member takes the role over, where the pair's own Node is gone.
                    type: string
                  terminationUnconfirmedSince:
                    description: When the Pod was first seen gone while its Node was not Ready.
                    format: date-time
                    type: string
                  unverified:
                    description: Whether it was begun on an acknowledgement, without a proof.
                    type: boolean
                required:
                - kubernetesNode
                - operation
                - phase
                - pool
                type: object
                x-kubernetes-preserve-unknown-fields: true
              nodes:
                description: 'Deprecated: never populated.'
                items:
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              observedGeneration:
                description: The generation that this status is about.
                format: int64
                type: integer
              phase:
                description: '`Pending`, `Creating`, `Running`, `Ready`, `Degraded`, `Updating`, `Deleting`, `Failed` or `Unknown`.'
                type: string
              readyReplicas:
                description: Of these, ready.
                format: int32
                type: integer
              redundancy:
                description: The proof that every object is on every node that should hold it.
                properties:
                  coordination:
                    description: Federated sites only.
                    properties:
                      lastRemoteRepairAt:
                        description: Last activity of another site's proof; moves in steps of 60 s.
                        format: date-time
                        type: string
                      lastRemoteRepairNodeId:
                        description: Where it was seen.
                        pattern: '^[0-9a-f]{64}$'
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
                      description: One local storage node's metadata database when it was last known to be intact. The counts are approximate.
                      properties:
                        dataUsed:
                          description: Bytes in use on its data file system when `intact.blocks` was recorded.
                          format: int64
                          minimum: 0.0
                          type: integer
                        intact:
                          description: The database. Absent if it was never seen intact.
                          properties:
                            blockRefs:
                              description: References to blocks, including those deleted within the last day.
                              format: int64
                              minimum: 0.0
                              type: integer
                            blocks:
                              description: Blocks that it knows of.
                              format: int64
                              minimum: 0.0
                              type: integer
                            engine:
                              description: '`lmdb`, `sqlite` or `fjall`.'
                              maxLength: 16
                              type: string
                            process:
                              description: A digest that identifies the Garage process, where a later decision depends on it.
                              maxLength: 16
                              type: string
                          required:
                          - blockRefs
                          - blocks
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        nodeId:
                          description: The node.
                          pattern: '^[0-9a-f]{64}$'
                          type: string
                        suspectedLoss:
                          description: Set while its metadata may be lost. The other fields do not change meanwhile.
                          properties:
                            seen:
                              description: The database as last seen.
                              properties:
                                blockRefs:
                                  description: References to blocks, including those deleted within the last day.
                                  format: int64
                                  minimum: 0.0
                                  type: integer
                                blocks:
                                  description: Blocks that it knows of.
                                  format: int64
                                  minimum: 0.0
                                  type: integer
                                engine:
                                  description: '`lmdb`, `sqlite` or `fjall`.'
                                  maxLength: 16
                                  type: string
                                process:
                                  description: A digest that identifies the Garage process, where a later decision depends on it.
                                  maxLength: 16
                                  type: string
                              required:
                              - blockRefs
                              - blocks
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            sign:
                              description: What shows it.
                              enum:
                              - EngineChanged
                              - Shrunk
                              - UnaccountedData
                              - NoBuckets
                              type: string
                            since:
                              description: When it was first seen.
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
                    description: Nodes whose turn is put off.
                    items:
                      description: A node whose turn is put off.
                      properties:
                        nodeId:
                          description: Which node.
                          pattern: '^[0-9a-f]{64}$'
                          type: string
                        reason:
                          description: Why.
                          enum:
                          - Down
                          - NotReporting
                          - RepairFailed
                          type: string
                        retryAfter:
                          description: 'Not before. Absent for `RepairFailed`: only a new token retries such a node.'
                          format: date-time
                          type: string
                        since:
                          description: Since when.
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
                    description: Last time remaining work decreased; moves in steps of at least 60 s.
                    format: date-time
                    type: string
                  nodes:
                    description: Progress per node, sorted by node ID.
                    items:
                      description: '`status.redundancy.nodes[]`. A counter never observed is absent, not 0.'
                      properties:
                        blockErrors:
                          description: Blocks with resync errors there.
                          format: int32
                          minimum: 0.0
                          type: integer
                        blockRepairProgress:
                          description: Garage's words for the repair that this proof adopted, only while it runs (max 64).
                          maxLength: 64
                          type: string
                        metadataQueueLength:
                          description: Sum over the five tables' Merkle and insert queues.
                          format: int64
                          minimum: 0.0
                          type: integer
                        metadataSyncPartitions:
                          description: Sum over the five tables' sync queues; 0 between passes, and of a site at rest.
                          format: int32
                          minimum: 0.0
                          type: integer
                        missedWrites:
                          description: Writes that it missed, as this site's nodes have counted them since each started.
                          format: int64
                          minimum: 0.0
                          type: integer
                        noRoomSeenAt:
                          description: |-
                            When this node, of a Garage before 2.3.0, was last seen without room; absent again after a scrub
                            that completed later.
                          format: date-time
                          type: string
                        nodeId:
                          description: Which node.
                          pattern: '^[0-9a-f]{64}$'
                          type: string
                        observed:
                          description: Whether it answered in this pass; if not, its counters keep their previous values.
                          type: boolean
                        resyncIdle:
                          description: Every enabled resync worker is idle.
                          type: boolean
                        resyncQueueLength:
                          description: Blocks in its resync queue, delayed rechecks included.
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
                    description: When `nodes` was last rewritten.
                    format: date-time
                    type: string
                  scope:
                    description: '`status.redundancy.scope`.'
                    enum:
                    - Cluster
                    - Local
                    type: string
                  storageNodes:
                    description: Counts of the current layout's storage roles.
                    properties:
                      local:
                        description: Of these, local.
                        format: int32
                        minimum: 0.0
                        type: integer
                      remote:
                        description: Of these, remote.
                        format: int32
                        minimum: 0.0
                        type: integer
                      total:
                        description: Storage roles of the current layout.
                        format: int32
                        minimum: 0.0
                        type: integer
                      verified:
                        description: Local nodes finished in the current or last proof.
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
                    description: The proof. Absent under `SiteRoleUnset`.
                    properties:
                      completedNodeIds:
                        description: Nodes with both turns done.
                        items:
                          pattern: '^[0-9a-f]{64}$'
                          type: string
                        maxItems: 256
                        type: array
                        x-kubernetes-list-type: set
                      currentNodeId:
                        description: Whose turn it is.
                        pattern: '^[0-9a-f]{64}$'
                        type: string
                      evidence:
                        description: 'What the running proof must remember. Reading it never fails: see [`Evidence::unrecognized`].'
                        properties:
                          blockErrorsBaseline:
                            description: Listed block errors at the begin of the 30-minute window.
                            format: int32
                            type: integer
                          blockErrorsBaselineAt:
                            description: When that window began.
                            format: date-time
                            type: string
                          blocksLaunches:
                            additionalProperties:
                              format: int64
                              type: integer
                            description: Blocks launches that an interrupted blocks turn has already used.
                            maxProperties: 256
                            type: object
                          idleSince:
                            description: First of the two clean observations of a tables stage.
                            format: date-time
                            type: string
                          incarnations:
                            additionalProperties:
                              description: What a node was at the end of its turn.
                              properties:
                                dataTotal:
                                  description: Bytes in all of its data partition.
                                  format: int64
                                  type: integer
                                highestWorkerId:
                                  description: Highest worker ID.
                                  format: int64
                                  type: integer
                                metadataTotal:
                                  description: Bytes in all of its metadata partition.
                                  format: int64
                                  type: integer
                                podUid:
                                  description: UID of its Pod.
                                  type: string
                                restartCount:
                                  description: Restarts of its `garage` container.
                                  format: int32
                                  type: integer
                                syncErrors:
                                  description: "Sum of the five sync workers' errors: they rise only where a node reaches too few others. Absent is unknown."
                                  format: int64
                                  type: integer
                              type: object
                              x-kubernetes-preserve-unknown-fields: true
                            description: Per finished node, what would show that it went down between two passes.
                            maxProperties: 256
                            type: object
                          launches:
                            description: Launches of this stage (0..3).
                            format: int32
                            maximum: 3.0
                            minimum: 0.0
                            type: integer
                          missedNodeIds:
                            description: |-
                              Nodes that may lack items which another node's tables turn should have pushed: their
                              blocks turn waits until nobody is due a recheck.
                            items:
                              pattern: '^[0-9a-f]{64}$'
                              type: string
                            maxItems: 256
                            type: array
                            x-kubernetes-list-type: set
                          missedWritesNodeId:
                            description: |-
                              A local node that missed writes which no tables turn brings any more: the quiet period waits for the comparison of
                              tables that the nodes make by themselves.
                            pattern: '^[0-9a-f]{64}$'
                            type: string
                          nodeStage:
                            description: '`evidence.nodeStage`.'
                            enum:
                            - Tables
                            - Blocks
                            - Pause
                            type: string
                          passesWithoutWorker:
                            description: Passes after a blocks launch in which the node reported without a new worker (0..3).
                            format: int32
                            type: integer
                          pauseUntil:
                            description: End of the pause after a blocks turn.
                            format: date-time
                            type: string
                          peerDownSeen:
                            description: A peer was missed in this tables stage.
                            type: boolean
                          quietSince:
                            description: Begin of the quiet period.
                            format: date-time
                            type: string
                          remotePassesSeenAt:
                            description: |-
                              When, one anti-entropy interval after `quietSince`, the sync workers of all nodes whose own comparison is waited for
                              were first seen idle together, so that each has ended a whole pass since: those of other sites, and where a local
                              one missed writes all.
                            format: date-time
                            type: string
                          repairDoneSeenAt:
                            description: When the adopted repair was first seen done.
                            format: date-time
                            type: string
                          repairWorkerId:
                            description: The adopted `Block repair worker`.
                            format: int64
                            type: integer
                          resyncBusyNodeIds:
                            description: Local nodes whose block resync was busy in every pass since the quiet period was over.
                            items:
                              pattern: '^[0-9a-f]{64}$'
                              type: string
                            maxItems: 256
                            type: array
                            x-kubernetes-list-type: set
                          resyncErrorBaselines:
                            additionalProperties:
                              format: int64
                              type: integer
                            description: '`persistentErrors` per `<nodeId>/<workerId>`; kept only in `Settling` with empty lists.'
                            type: object
                          silentSince:
                            description: Since when the current node, or outside a turn any, is up but missing from the answers.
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
                            description: '`errors` of the five sync workers before the launch, by worker name.'
                            type: object
                          syncMetricsUnread:
                            description: A tables stage of this proof ended without its counter of failed sync calls being readable.
                            type: boolean
                          syncRpcErrorBaseline:
                            description: Failed table-sync calls of the current node before the stage.
                            format: int64
                            type: integer
                          tablesDoneNodeIds:
                            description: Nodes with a clean tables turn.
                            items:
                              pattern: '^[0-9a-f]{64}$'
                              type: string
                            maxItems: 256
                            type: array
                            x-kubernetes-list-type: set
                          tablesRecheckNodeIds:
                            description: Nodes whose tables turn must be repeated.
                            items:
                              pattern: '^[0-9a-f]{64}$'
                              type: string
                            maxItems: 256
                            type: array
                            x-kubernetes-list-type: set
                          workerBaseline:
                            description: Highest worker ID before the launch.
                            format: int64
                            type: integer
                        type: object
                        x-kubernetes-preserve-unknown-fields: true
                      expired:
                        description: This proof made no progress for a day, so it starts again when it can continue.
                        type: boolean
                      layoutVersion:
                        description: Layout version that the proof or baseline is about.
                        format: int64
                        minimum: 0.0
                        type: integer
                      oldestScanAt:
                        description: No block scan of this proof began before this time.
                        format: date-time
                        type: string
                      othersVerifiedAt:
                        description: Since when all others are proven to have what any of them knows of.
                        format: date-time
                        type: string
                      othersWereWhole:
                        description: |-
                          Whether every storage node was proven when that began, and none of the others was refilled since: then they miss nothing
                          that only its disk knows of.
                        type: boolean
                      phase:
                        description: Where the proof stands.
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
                        description: When this phase began.
                        format: date-time
                        type: string
                      requestToken:
                        description: The last handled `verify-redundancy` token (max 253).
                        maxLength: 253
                        type: string
                      servicedNodeId:
                        description: The member that was in somebody's hands last.
                        pattern: '^[0-9a-f]{64}$'
                        type: string
                      startedAt:
                        description: When it started.
                        format: date-time
                        type: string
                      topologyHash:
                        description: First 32 hex over the storage node IDs, last 32 over ID, zone, capacity and parameters.
                        pattern: '^[0-9a-f]{64}$'
                        type: string
                      trigger:
                        description: '`verification.trigger`.'
                        enum:
                        - Requested
                        - NodeChanged
                        - LayoutChanged
                        type: string
                      verifiedAt:
                        description: When a proof last completed; kept across invalidation.
                        format: date-time
                        type: string
                      wasWhole:
                        description: Whether every storage node was proven since the layout changed or one of them was in somebody's hands.
                        type: boolean
                      withoutNodeId:
                        description: The member that is out of service and no part of this proof, which is never True therefore.
                        pattern: '^[0-9a-f]{64}$'
                        type: string
                    required:
                    - phase
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              replicas:
                description: Nodes of all tiers.
                format: int32
                type: integer
              resyncQueueLength:
                description: Blocks in resync queues of the cluster; absent unless every storage node answered.
                format: int64
                type: integer
              runningConfig:
                description: The database engine, replication factor and consistency modes that the pools' members run with.
                properties:
                  consistencyModes:
                    description: Every consistency mode that a member runs with.
                    items:
                      type: string
                    type: array
                  databaseEngine:
                    description: The database engine of the member that has run longest.
                    type: string
                  replicationFactor:
                    description: The replication factor of the member that has run longest.
                    format: int64
                    type: integer
                required:
                - consistencyModes
                - databaseEngine
                - replicationFactor
                type: object
                x-kubernetes-preserve-unknown-fields: true
              scaleReplicas:
                description: For the scale subresource.
                format: int32
                type: integer
              scaleSelector:
                description: For the scale subresource.
                type: string
              scrubStatus:
                description: 'Deprecated: never populated.'
                type: object
                x-kubernetes-preserve-unknown-fields: true
              selector:
                description: Label selector of the Pods.
                type: string
              spentRequests:
                description: Requests whose annotation may stay, and does nothing.
                properties:
                  completedReplacement:
                    description: '`pool/kubernetes-node/old-id` of the replacement that was completed last.'
                    type: string
                  outOfService:
                    description: |-
                      The value of `node-local-out-of-service` that the cluster was created with. Forgotten once the annotation has another
                      value or is gone.
                    type: string
                  replaceIdentity:
                    description: The value of `node-local-replace-identity` that the cluster was created with. Forgotten in the same way.
                    type: string
                  replacedIdentities:
                    description: |-
                      Identities whose role went to a member on another Node. Their disks have an old state, so they get none again by
                      themselves.
                    items:
                      pattern: '^[0-9a-f]{64}$'
                      type: string
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              storageDrain:
                description: A drain of the full operator; any shape. Read only.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              storageReadyReplicas:
                description: Of these, ready.
                format: int32
                type: integer
              storageReplicas:
                description: Nodes of the storage tier.
                format: int32
                type: integer
              storageRollout:
                description: A rollout of the full operator; any shape. Read only.
                type: object
                x-kubernetes-preserve-unknown-fields: true
              storageStats:
                description: Room.
                properties:
                  availableCapacity:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Bytes left.
                    pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                    x-kubernetes-int-or-string: true
                  totalCapacity:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Bytes in all.
                    pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                    x-kubernetes-int-or-string: true
                  usedCapacity:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Bytes used.
                    pattern: '^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$'
                    x-kubernetes-int-or-string: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              totalNodes:
                description: 'Deprecated: never populated.'
                type: integer
              workerCount:
                description: 'Deprecated: never populated.'
                format: int32
                type: integer
              workers:
                description: 'Deprecated: never populated.'
                type: object
                x-kubernetes-preserve-unknown-fields: true
              workersFailed:
                description: 'Deprecated: never populated.'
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
        labelSelectorPath: '.status.scaleSelector'
        specReplicasPath: '.spec.storage.replicas'
        statusReplicasPath: '.status.scaleReplicas'
      status: {}
