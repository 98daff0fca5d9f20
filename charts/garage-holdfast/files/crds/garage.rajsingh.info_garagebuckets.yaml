---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: garagebuckets.garage.rajsingh.info
spec:
  group: garage.rajsingh.info
  names:
    kind: GarageBucket
    listKind: GarageBucketList
    plural: garagebuckets
    shortNames:
    - gb
    singular: garagebucket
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
    - jsonPath: .status.globalAlias
      name: Alias
      type: string
    - jsonPath: .status.size
      name: Size
      type: string
    - jsonPath: .status.quotaUsage.objectCount
      name: Objects
      type: integer
    - jsonPath: .status.websiteEnabled
      name: Website
      type: boolean
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.conditions[?(@.type=="Adopted")].status
      name: Adopted
      priority: 1
      type: string
    - jsonPath: .status.conditions[?(@.type=="QuotaPressure")].reason
      name: Quota
      priority: 1
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1beta1
    schema:
      openAPIV3Schema:
        description: A bucket in Garage.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: The desired state of a bucket.
            properties:
              bucketId:
                description: Manages the existing bucket with this ID instead of creating one.
                type: string
              clusterRef:
                description: The GarageCluster that stores the bucket. It cannot be changed.
                properties:
                  kubeConfigSecretRef:
                    description: Not supported. Do not set it.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  name:
                    description: The name of the GarageCluster.
                    type: string
                  namespace:
                    description: Its namespace. Another namespace requires a GarageReferenceGrant there.
                    type: string
                required:
                - name
                type: object
                x-kubernetes-preserve-unknown-fields: true
              deletionPolicy:
                default: Delete
                description: What deleting the object does. `Delete` deletes the bucket when it is empty. `Retain` leaves it in Garage.
                enum:
                - Delete
                - Retain
                type: string
              globalAlias:
                description: The bucket's name in S3. Defaults to the object's name.
                type: string
              keyPermissions:
                description: Permissions of keys on this bucket. They add to those in each GarageKey.
                items:
                  description: Permissions of one key.
                  properties:
                    keyRef:
                      description: The GarageKey. Another namespace requires a GarageReferenceGrant there.
                      properties:
                        name:
                          description: The name of the object.
                          type: string
                        namespace:
                          description: Its namespace. Defaults to the namespace of the referring object.
                          type: string
                      required:
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    owner:
                      default: false
                      description: Allows changing and deleting the bucket.
                      type: boolean
                    read:
                      default: false
                      description: Allows reading and listing objects.
                      type: boolean
                    write:
                      default: false
                      description: Allows writing and deleting objects.
                      type: boolean
                  required:
                  - keyRef
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              lifecycle:
                description: Lifecycle rules. They require Garage 2.3.0 or newer.
                properties:
                  rules:
                    description: The rules. They replace all rules of the bucket.
                    items:
                      description: One lifecycle rule.
                      properties:
                        abortIncompleteMultipartUploadDays:
                          description: Aborts multipart uploads this many days after they started.
                          format: int32
                          type: integer
                        expirationDate:
                          description: Deletes objects from this date on. The time must be 00:00:00Z.
                          format: date-time
                          type: string
                        expirationDays:
                          description: Deletes objects this many days after they were written.
                          format: int32
                          type: integer
                        filter:
                          description: Limits the rule to some objects.
                          properties:
                            objectSizeGreaterThan:
                              description: Only objects larger than this many bytes.
                              format: int64
                              type: integer
                            objectSizeLessThan:
                              description: Only objects smaller than this many bytes.
                              format: int64
                              type: integer
                            prefix:
                              description: The prefix of their keys.
                              type: string
                          type: object
                          x-kubernetes-preserve-unknown-fields: true
                        id:
                          description: A unique name.
                          type: string
                        status:
                          default: Enabled
                          description: Whether the rule applies.
                          enum:
                          - Enabled
                          - Disabled
                          type: string
                      required:
                      - id
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                    type: array
                type: object
                x-kubernetes-preserve-unknown-fields: true
              localAliases:
                description: Names of the bucket that only one key sees.
                items:
                  description: A name of the bucket that only one key sees.
                  properties:
                    alias:
                      description: The name that this key uses for the bucket.
                      type: string
                    keyRef:
                      description: The name of a GarageKey in this namespace.
                      type: string
                  required:
                  - alias
                  - keyRef
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              quotas:
                description: Limits of the bucket. If unset, the bucket has none.
                properties:
                  maxObjects:
                    description: The largest number of objects.
                    format: int64
                    type: integer
                  maxSize:
                    anyOf:
                    - type: integer
                    - type: string
                    description: The largest total size of the objects.
                    pattern: ^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$
                    x-kubernetes-int-or-string: true
                type: object
                x-kubernetes-preserve-unknown-fields: true
              website:
                description: Serves the bucket as a website. If unset, the website is off.
                properties:
                  enabled:
                    description: Whether anonymous clients can read the bucket through Garage's web endpoint.
                    type: boolean
                  errorDocument:
                    description: The object that is served for an error.
                    type: string
                  indexDocument:
                    default: index.html
                    description: The object that is served for a directory.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              websiteExposure:
                description: Not supported, and ignored. Create an Ingress or HTTPRoute instead.
                type: object
                x-kubernetes-preserve-unknown-fields: true
            required:
            - clusterRef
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
            description: The observed state of a bucket.
            properties:
              bucketId:
                description: The bucket's ID in Garage.
                type: string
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
              createdAt:
                description: When the bucket was created.
                format: date-time
                type: string
              globalAlias:
                description: The bucket's name in S3.
                type: string
              incompleteUploadBytes:
                description: Their size in bytes.
                format: int64
                type: integer
              incompleteUploadParts:
                description: The number of their parts.
                format: int64
                type: integer
              incompleteUploads:
                description: The number of unfinished multipart uploads.
                format: int64
                type: integer
              keys:
                description: The keys that have permissions on the bucket, at most 200.
                items:
                  description: A key with permissions on the bucket.
                  properties:
                    keyId:
                      description: The access key ID.
                      type: string
                    name:
                      description: The key's name in Garage.
                      type: string
                    permissions:
                      description: Its permissions.
                      properties:
                        owner:
                          description: Allows changing and deleting the bucket.
                          type: boolean
                        read:
                          description: Allows reading and listing objects.
                          type: boolean
                        write:
                          description: Allows writing and deleting objects.
                          type: boolean
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              lifecycleRules:
                description: The lifecycle rules that the operator applied.
                items:
                  description: A lifecycle rule in Garage.
                  properties:
                    id:
                      description: The rule's name.
                      type: string
                    status:
                      description: Whether it applies.
                      enum:
                      - Enabled
                      - Disabled
                      type: string
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              localAliases:
                description: Every local alias of the bucket.
                items:
                  description: A local alias in Garage.
                  properties:
                    alias:
                      description: The alias.
                      type: string
                    keyId:
                      description: The access key ID.
                      type: string
                    keyName:
                      description: The key's name.
                      type: string
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              managedGlobalAlias:
                description: The global alias that the operator added. It removes no other.
                type: string
              managedKeyGrants:
                description: The access key IDs whose permissions the operator manages for `keyPermissions`.
                items:
                  type: string
                type: array
              managedLocalAliases:
                description: The local aliases that the operator added. It removes no others.
                items:
                  description: A local alias in Garage.
                  properties:
                    alias:
                      description: The alias.
                      type: string
                    keyId:
                      description: The access key ID.
                      type: string
                    keyName:
                      description: The key's name.
                      type: string
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              movedFrom:
                description: The GarageBucket in another namespace that handed the bucket over.
                properties:
                  name:
                    description: Its name.
                    type: string
                  namespace:
                    description: The namespace of the previous object.
                    type: string
                  time:
                    description: When this object took over.
                    format: date-time
                    type: string
                required:
                - name
                - namespace
                - time
                type: object
                x-kubernetes-preserve-unknown-fields: true
              observedGeneration:
                description: The last generation that was applied completely.
                format: int64
                type: integer
              pendingGlobalAlias:
                description: The global alias that the operator is adding.
                type: string
              phase:
                description: "`Pending`, `Creating`, `Ready`, `Deleting` or `Failed`."
                type: string
              quotaUsage:
                description: Usage and limits. A number that is 0 is left out.
                properties:
                  objectCount:
                    description: The number of objects.
                    format: int64
                    type: integer
                  objectLimit:
                    description: The object quota.
                    format: int64
                    type: integer
                  objectPercent:
                    description: The used percentage of the object quota.
                    format: int64
                    type: integer
                  sizeBytes:
                    description: The total size of the objects in bytes.
                    format: int64
                    type: integer
                  sizeLimit:
                    description: The size quota in bytes.
                    format: int64
                    type: integer
                  sizePercent:
                    description: The used percentage of the size quota.
                    format: int64
                    type: integer
                type: object
                x-kubernetes-preserve-unknown-fields: true
              recovery:
                description: The data of the condition `Recoverable`.
                properties:
                  evidence:
                    description: "With the reason `EvidenceStored`: what Garage's ledger says about this object."
                    type: string
                  lossCode:
                    description: "With the reason `Vanished`: the value of the annotation `recreate-missing` that confirms the loss."
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              resolutions:
                description: The key that each `keyRef` stands for. It keeps its access while the entry cannot be resolved.
                items:
                  description: The bucket or key that an entry of the spec stands for.
                  properties:
                    entry:
                      description: What the entry names.
                      type: string
                    id:
                      description: The ID in Garage, if it stands for one.
                      type: string
                    object:
                      description: The GarageBucket that last managed the bucket.
                      properties:
                        name:
                          description: The name of the object.
                          type: string
                        namespace:
                          description: Its namespace. Defaults to the namespace of the referring object.
                          type: string
                      required:
                      - name
                      type: object
                      x-kubernetes-preserve-unknown-fields: true
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
              size:
                description: The total size of the objects, such as `1.5 GiB`.
                type: string
              websiteConfig:
                description: The documents of the website.
                properties:
                  errorDocument:
                    description: The object that is served for an error.
                    type: string
                  indexDocument:
                    description: The object that is served for a directory.
                    type: string
                type: object
                x-kubernetes-preserve-unknown-fields: true
              websiteEnabled:
                description: Whether the website is on.
                type: boolean
              websiteUrl:
                description: The URL of the website.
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
