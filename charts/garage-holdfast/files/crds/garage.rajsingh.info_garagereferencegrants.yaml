---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: garagereferencegrants.garage.rajsingh.info
spec:
  group: garage.rajsingh.info
  names:
    kind: GarageReferenceGrant
    listKind: GarageReferenceGrantList
    plural: garagereferencegrants
    shortNames:
    - grg
    singular: garagereferencegrant
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="InUse")].status
      name: InUse
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: Allows buckets and keys in other namespaces to refer to objects in this one.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: Allows objects in other namespaces to refer to objects in this one.
            properties:
              from:
                description: Who may refer to this namespace.
                items:
                  description: Objects that may refer to the grant's namespace. Set exactly one of `namespace` and `namespaceSelector`.
                  properties:
                    kind:
                      description: Their kind. `GarageAdminToken` has no effect.
                      enum:
                      - GarageBucket
                      - GarageKey
                      - GarageAdminToken
                      type: string
                    namespace:
                      description: Their namespace.
                      type: string
                    namespaceSelector:
                      description: Selects their namespaces by label. An empty selector selects all.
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
                  - kind
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                minItems: 1
                type: array
              to:
                description: What they may refer to. Defaults to all GarageClusters and GarageBuckets, but no GarageKeys.
                items:
                  description: Objects that may be referred to.
                  properties:
                    bucketIds:
                      description: For a GarageCluster. The existing buckets that a GarageBucket may manage with `spec.bucketId`.
                      items:
                        type: string
                      type: array
                    bucketScope:
                      description: Which buckets of a cluster an object may reach.
                      enum:
                      - Referenced
                      - Cluster
                      type: string
                    handOver:
                      description: For one named GarageBucket or GarageKey. When it is deleted, an object of the same kind may take over its bucket or key.
                      type: boolean
                    kind:
                      description: Their kind.
                      enum:
                      - GarageCluster
                      - GarageBucket
                      - GarageKey
                      type: string
                    name:
                      description: The name of one object. Defaults to all of the kind.
                      type: string
                  required:
                  - kind
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            required:
            - from
            type: object
            x-kubernetes-preserve-unknown-fields: true
          status:
            default:
              conditions:
              - type: Ready
                status: Unknown
                reason: Pending
                message: The operator has not reconciled this object yet
                lastTransitionTime: "1970-01-01T00:00:00Z"
            description: The observed state of a grant.
            properties:
              conditions:
                description: The conditions.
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
              inUseBy:
                description: The objects with a reference that this grant allows.
                items:
                  description: An object that uses a grant.
                  properties:
                    kind:
                      description: Its kind.
                      enum:
                      - GarageBucket
                      - GarageKey
                      - GarageAdminToken
                      type: string
                    name:
                      description: Its name.
                      type: string
                    namespace:
                      description: Its namespace.
                      type: string
                  required:
                  - kind
                  - name
                  - namespace
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
            type: object
            x-kubernetes-preserve-unknown-fields: true
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
