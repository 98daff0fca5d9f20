---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: garagenodes.garage.rajsingh.info
spec:
  group: garage.rajsingh.info
  names:
    kind: GarageNode
    listKind: GarageNodeList
    plural: garagenodes
    shortNames:
    - gn
    singular: garagenode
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
    - jsonPath: .spec.clusterRef.name
      name: Cluster
      type: string
    - jsonPath: .status.zone
      name: Zone
      type: string
    - jsonPath: .spec.capacity
      name: Capacity
      type: string
    - jsonPath: .spec.gateway
      name: Gateway
      type: boolean
    - jsonPath: .status.connected
      name: Connected
      type: boolean
    - jsonPath: .status.inLayout
      name: InLayout
      type: boolean
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: One node of a Garage cluster.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: The desired state of a GarageNode.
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
              backing:
                description: "`spec.backing`."
                enum:
                - StatefulSet
                - NodeLocalPool
                type: string
              capacity:
                anyOf:
                - type: integer
                - type: string
                description: The capacity of the node's role.
                pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                x-kubernetes-int-or-string: true
              clusterRef:
                description: The GarageCluster that this node belongs to.
                properties:
                  kubeConfigSecretRef:
                    description: Not supported. Do not set it.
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
                  name:
                    description: The name of the GarageCluster.
                    type: string
                  namespace:
                    description: The namespace of the GarageCluster. Must be the GarageNode's own namespace.
                    type: string
                required:
                - name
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
                description: Overrides the cluster's environment variables.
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
                description: Overrides the cluster's sources of environment variables.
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
              external:
                description: Set for a node that runs outside this Kubernetes cluster.
                properties:
                  address:
                    description: The node's address.
                    type: string
                  port:
                    default: 3901
                    description: The node's RPC port.
                    format: int32
                    type: integer
                  remoteClusterRef:
                    description: Not supported. Do not set it.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                required:
                - address
                type: object
                x-kubernetes-preserve-unknown-fields: true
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
              gateway:
                description: Whether the node is a gateway.
                type: boolean
              image:
                description: Overrides the cluster's image.
                type: string
              imagePullPolicy:
                description: Overrides the cluster's image pull policy.
                type: string
              imagePullSecrets:
                description: Overrides the cluster's image pull secrets.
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
                description: Overrides the cluster's image repository.
                type: string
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
              kubernetesNodeName:
                description: The Kubernetes Node of a pool member.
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
              network:
                description: Network settings of the node.
                properties:
                  rpcPublicAddr:
                    description: The address in the `rpc-address:` tag.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              nodeId:
                description: The node's identity. Never set on a pool member.
                pattern: ^[0-9a-fA-F]{64}$
                type: string
              nodeLocalPoolName:
                description: The pool of a pool member.
                type: string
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
              publicEndpoint:
                description: The endpoint at which other sites reach the node.
                type: object
                x-kubernetes-preserve-unknown-fields: true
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
              serviceAccountName:
                description: Overrides the cluster's ServiceAccount.
                type: string
              storage:
                description: Volumes of a node that a StatefulSet runs.
                properties:
                  data:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  dataFsync:
                    type: boolean
                  dataPaths:
                    items:
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                  metadata:
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  metadataAutoSnapshotInterval:
                    type: string
                  metadataFsync:
                    type: boolean
                  metadataSnapshotsDir:
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
                x-kubernetes-validations:
                - message: data and dataPaths are mutually exclusive
                  rule: "!(has(self.data) && has(self.dataPaths))"
              tags:
                description: User-defined tags of the node's role.
                items:
                  type: string
                type: array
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
              zone:
                description: The zone of the node's role.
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
            required:
            - clusterRef
            - zone
            type: object
            x-kubernetes-preserve-unknown-fields: true
            x-kubernetes-validations:
            - message: a node that is neither a gateway nor external needs a capacity
              rule: (has(self.gateway) && self.gateway) || has(self.external) || has(self.capacity)
            - message: "gateway cannot be changed, because storage nodes and gateways have different disks: create a GarageNode with another name"
              rule: (has(self.gateway) && self.gateway) == (has(oldSelf.gateway) && oldSelf.gateway)
          status:
            default:
              observedGeneration: -1
            description: The observed state of a GarageNode.
            properties:
              address:
                description: The node's RPC address.
                type: string
              blockErrors:
                description: "Deprecated: never populated."
                format: int32
                type: integer
              boundVolumes:
                additionalProperties:
                  anyOf:
                  - type: integer
                  - type: string
                  pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                  x-kubernetes-int-or-string: true
                description: For a member on claims, the granted size of each volume whose claim has ever been bound. Those may hold data.
                type: object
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
              connected:
                description: Whether Garage reports the node as up. Always set.
                type: boolean
              cyclePhase:
                description: "While the member gets a successor: `Provisioning`, `Syncing` or `Draining`."
                type: string
              cycleSiblingName:
                description: The name of that successor.
                type: string
              cycleSiblingNodeId:
                description: The identity of that successor.
                type: string
              dataPartition:
                description: Usage of the data file system.
                properties:
                  available:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Free bytes.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                  total:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Total bytes.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                  usedPercent:
                    description: Percent used.
                    format: int32
                    type: integer
                type: object
                x-kubernetes-preserve-unknown-fields: true
              hostname:
                description: The node's host name.
                type: string
              identityNode:
                description: |-
                  The Kubernetes Node on which the recorded identity last ran. It differs from `kubernetesNode` while the member runs on new disks
                  elsewhere.
                type: string
              idlePodUid:
                description: The UID of a Pod that had not started Garage when the previous process was known to have exited.
                type: string
              inLayout:
                description: Whether the node has a role. Always set.
                type: boolean
              kubernetesNode:
                description: The Kubernetes Node on which a member on claims runs, or last ran.
                type: string
              lastSeen:
                description: When Garage last saw the node.
                format: date-time
                type: string
              layoutVersion:
                description: The layout version in which the node was observed.
                format: int64
                type: integer
              managedPVCs:
                description: Written only by another operator.
                items:
                  properties:
                    name:
                      type: string
                    pendingReservationHash:
                      pattern: ^[0-9a-f]{64}$
                      type: string
                    uid:
                      type: string
                  required:
                  - name
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                  x-kubernetes-validations:
                  - message: exactly one of uid and pendingReservationHash is required
                    rule: has(self.uid) != has(self.pendingReservationHash)
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              metadataPartition:
                description: Usage of the metadata file system.
                properties:
                  available:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Free bytes.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                  total:
                    anyOf:
                    - type: integer
                    - type: string
                    description: Total bytes.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                  usedPercent:
                    description: Percent used.
                    format: int32
                    type: integer
                type: object
                x-kubernetes-preserve-unknown-fields: true
              newestVersion:
                description: The newest Garage version that has run on the node's disks.
                type: string
              nodeId:
                description: The identity that the node's process reports.
                type: string
              observedGeneration:
                description: The generation that this status describes.
                format: int64
                type: integer
              observedPodUid:
                description: The UID of the Pod that reported the identity.
                type: string
              parentDeletionRequestGeneration:
                description: Written only by another operator.
                format: int64
                type: integer
              partitions:
                description: The number of partitions that the node stores.
                format: int64
                type: integer
              phase:
                description: The phase, such as `Pending`, `Ready`, `Failed` or `Deleting`.
                type: string
              ranAsDefaultUser:
                description: Set for a member on claims whose Garage last started as the default user. It keeps that user on other claims.
                type: boolean
              refill:
                description: Set while the node lacks many blocks. Records the Garage settings that the operator changed for the refill.
                properties:
                  nodeId:
                    description: The identity that the settings belong to. Garage stores them on its disk.
                    pattern: ^[0-9a-f]{64}$
                    type: string
                  requestMillis:
                    description: The average duration of a client request before the refill, in milliseconds.
                    format: int64
                    minimum: 0.0
                    type: integer
                  since:
                    description: When the refill started.
                    format: date-time
                    type: string
                  speed:
                    description: The current speed. It is lower than requested while clients are slowed down.
                    enum:
                    - "Off"
                    - Slow
                    - Fast
                    type: string
                  speedSince:
                    description: When the current speed was set.
                    format: date-time
                    type: string
                  workerVariables:
                    description: The worker variables that the operator changed.
                    items:
                      description: A worker variable that the operator changed.
                      properties:
                        before:
                          description: The original value, which the operator restores.
                          type: string
                        name:
                          description: The variable's name in Garage.
                          type: string
                        set:
                          description: The values that the operator may have set. Any other value was set by another client and is kept.
                          items:
                            type: string
                          maxItems: 8
                          type: array
                      required:
                      - before
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    maxItems: 8
                    type: array
                required:
                - nodeId
                - since
                - speed
                - speedSince
                type: object
                x-kubernetes-preserve-unknown-fields: true
              repairInProgress:
                description: "Deprecated: never populated."
                type: boolean
              repairProgress:
                description: "Deprecated: never populated."
                type: string
              repairType:
                description: "Deprecated: never populated."
                type: string
              snapshots:
                description: The node's automatic metadata snapshots. Unset until Garage has reported them.
                properties:
                  lastAt:
                    description: When the last one was taken. Garage reports only the next, so this can be early by a fifth of the interval. Unset if unknown.
                    format: date-time
                    type: string
                  nextAt:
                    description: When the next one is due.
                    format: date-time
                    type: string
                  nodeId:
                    description: The identity whose database they contain.
                    pattern: ^[0-9a-f]{64}$
                    type: string
                  state:
                    description: Whether they are taken.
                    enum:
                    - Scheduled
                    - Failing
                    - Disabled
                    type: string
                required:
                - nodeId
                - state
                type: object
                x-kubernetes-preserve-unknown-fields: true
              startedPodUid:
                description: The UID of the last Pod in which Garage was started.
                type: string
              storedData:
                anyOf:
                - type: integer
                - type: string
                description: "Deprecated: never populated."
                x-kubernetes-int-or-string: true
              tags:
                description: The tags of the node's role.
                items:
                  type: string
                type: array
              version:
                description: Garage's version.
                type: string
              zone:
                description: The zone of the node's role.
                type: string
            type: object
            x-kubernetes-preserve-unknown-fields: true
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
