---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: garagekeys.garage.rajsingh.info
spec:
  group: garage.rajsingh.info
  names:
    kind: GarageKey
    listKind: GarageKeyList
    plural: garagekeys
    shortNames:
    - gk
    singular: garagekey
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
    - jsonPath: .status.accessKeyId
      name: AccessKeyID
      type: string
    - jsonPath: .status.phase
      name: Phase
      type: string
    - jsonPath: .status.clusterWide
      name: ClusterWide
      type: boolean
    - jsonPath: .status.conditions[?(@.type=="Adopted")].status
      name: Adopted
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
        description: An S3 access key and its Secret.
        properties:
          apiVersion:
            type: string
          kind:
            type: string
          metadata:
            type: object
          spec:
            description: The desired state of an access key.
            properties:
              allBuckets:
                description: Permissions on every bucket of the cluster, including those without a GarageBucket.
                properties:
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
                type: object
                x-kubernetes-preserve-unknown-fields: true
              bucketPermissions:
                description: Permissions on single buckets.
                items:
                  description: Permissions on one bucket. Set exactly one of `bucketRef`, `bucketId` and `globalAlias`.
                  properties:
                    bucketId:
                      description: The ID of a bucket.
                      type: string
                    bucketRef:
                      description: A GarageBucket. Another namespace requires a GarageReferenceGrant there.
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
                    globalAlias:
                      description: The global alias of a bucket.
                      type: string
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
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                maxItems: 100
                type: array
              clusterRef:
                description: The GarageCluster that the key belongs to. It cannot be changed.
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
                description: What deleting the object does. `Delete` stops the key, and destroys it unless the object is applied again within seven days. `Retain` leaves the key in Garage, and its Secret.
                enum:
                - Delete
                - Retain
                type: string
              expiresAt:
                description: When Garage stops accepting the key. Nothing is rotated or deleted then. If unset, the key keeps the expiry that it has.
                format: date-time
                type: string
              importKey:
                description: Uses existing credentials instead of deriving them. It cannot be changed.
                properties:
                  accessKeyId:
                    description: The access key ID, if `secretRef` is unset.
                    type: string
                  accessKeyIdKey:
                    description: The Secret's entry with the access key ID. Defaults to `access-key-id`.
                    type: string
                  secretAccessKey:
                    description: The secret key, if `secretRef` is unset. Everyone who can read the GarageKey can read it.
                    type: string
                  secretAccessKeyKey:
                    description: The Secret's entry with the secret key. Defaults to `secret-access-key`.
                    type: string
                  secretRef:
                    description: A Secret in this namespace. A change takes effect only with `rotation`.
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
              name:
                description: The key's display name in Garage. Defaults to the object's name.
                type: string
              neverExpires:
                default: false
                description: Removes the key's expiry.
                type: boolean
              permissions:
                description: Permissions that belong to no bucket. If unset, they are left as they are.
                properties:
                  createBucket:
                    default: false
                    description: Allows creating buckets through S3.
                    type: boolean
                type: object
                x-kubernetes-preserve-unknown-fields: true
              renamedFrom:
                description: The GarageKey whose credentials this one takes over when that one is deleted. Another namespace must consent with `handOver` in a GarageReferenceGrant.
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
              rotation:
                description: Replaces the credentials, with an overlap during which both work.
                properties:
                  overlap:
                    description: How long the previous credentials keep working after the Secret has changed. Defaults to `24h`.
                    type: string
                  revision:
                    description: Raise this number to get new credentials. An imported key reads its source again.
                    format: int64
                    minimum: 1.0
                    type: integer
                required:
                - revision
                type: object
                x-kubernetes-preserve-unknown-fields: true
              secretTemplate:
                description: The name and the contents of the generated Secret.
                properties:
                  accessKeyIdKey:
                    default: access-key-id
                    description: The entry for the access key ID.
                    type: string
                  additionalData:
                    additionalProperties:
                      type: string
                    description: Additional entries with fixed values.
                    type: object
                  annotations:
                    additionalProperties:
                      type: string
                    description: Additional annotations.
                    type: object
                  bucketNameKey:
                    default: bucket
                    description: The entry for the bucket's name.
                    type: string
                  credentialsFileKey:
                    default: credentials
                    description: The entry for the AWS credentials file.
                    type: string
                  credentialsFileProfile:
                    default: default
                    description: The profile in the AWS credentials file.
                    type: string
                  endpointKey:
                    default: endpoint
                    description: The entry for the URL of the S3 API.
                    type: string
                  hostKey:
                    default: host
                    description: The entry for that URL without its scheme.
                    type: string
                  includeBucketName:
                    description: Includes the bucket's name, if the key names exactly one bucket by `bucketRef` or `globalAlias`.
                    type: boolean
                  includeCredentialsFile:
                    description: Includes an AWS credentials file.
                    type: boolean
                  includeEndpoint:
                    description: Includes the endpoint, the host and the scheme. Defaults to true.
                    type: boolean
                  includeRegion:
                    description: Includes the region. Defaults to true.
                    type: boolean
                  includeWebsiteUrl:
                    description: Includes the website's URL, if the key names exactly one bucket by `bucketRef`.
                    type: boolean
                  labels:
                    additionalProperties:
                      type: string
                    description: Additional labels.
                    type: object
                  name:
                    description: The Secret's name. Defaults to the GarageKey's name.
                    type: string
                  regionKey:
                    default: region
                    description: The entry for the region.
                    type: string
                  schemeKey:
                    default: scheme
                    description: The entry for that URL's scheme.
                    type: string
                  secretAccessKeyKey:
                    default: secret-access-key
                    description: The entry for the secret key.
                    type: string
                  type:
                    default: Opaque
                    description: The Secret's type.
                    type: string
                  websiteUrlKey:
                    description: The entry for the website's URL. Defaults to `website-url`.
                    type: string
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
            description: The observed state of an access key.
            properties:
              accessKeyId:
                description: The access key ID.
                type: string
              bucketCount:
                description: The number of those buckets, if the list is incomplete.
                format: int64
                type: integer
              buckets:
                description: The buckets that the key has permissions on, at most 200.
                items:
                  description: A bucket that the key has permissions on.
                  properties:
                    bucketId:
                      description: The bucket's ID.
                      type: string
                    globalAlias:
                      description: Its global alias.
                      type: string
                    localAlias:
                      description: Its local alias for this key.
                      type: string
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
                type: array
              clusterWide:
                description: Whether the operator manages this key's permissions on all buckets, because of `allBuckets`.
                type: boolean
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
                description: When the key was created.
                format: date-time
                type: string
              expiresAt:
                description: When the key expires.
                format: date-time
                type: string
              importChecked:
                description: Whether the operator has checked that the access key ID discloses no confidential entry of a Secret.
                type: boolean
              keyId:
                description: The same as `accessKeyId`.
                type: string
              managedBucketGrants:
                description: The IDs of the buckets on which the operator manages this key's permissions.
                items:
                  type: string
                type: array
              movedFrom:
                description: The GarageKey in another namespace that handed the key over.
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
              permissions:
                description: Permissions that belong to no bucket.
                properties:
                  createBucket:
                    description: Allows creating buckets through S3.
                    type: boolean
                type: object
                x-kubernetes-preserve-unknown-fields: true
              phase:
                description: "`Pending`, `Creating`, `Ready`, `Expired`, `Deleting` or `Failed`."
                type: string
              previousKeys:
                description: The keys that a rotation has replaced and that still work.
                items:
                  description: A key that a rotation has replaced.
                  properties:
                    accessKeyId:
                      description: Its access key ID.
                      type: string
                    replacedAt:
                      description: When the Secret got the next credentials. Unset while it still has these.
                      format: date-time
                      type: string
                  type: object
                  x-kubernetes-preserve-unknown-fields: true
                type: array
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
                description: The bucket that each entry of `bucketPermissions` stands for. The key keeps its access while the entry cannot be resolved.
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
              revision:
                description: The `rotation.revision` of the current key.
                format: int64
                type: integer
              revokedBuckets:
                description: The IDs of the last 200 buckets on which the key has lost its permissions. The operator reports it if they return undeclared.
                items:
                  type: string
                type: array
              secretRef:
                description: The generated Secret.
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
              unnamedBucketIds:
                description: The IDs of those that have no global alias, at most 1,001. S3 does not list them, so an off-site copy needs these.
                items:
                  type: string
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
