# A key in the namespace "gallery" that reads the bucket of photos.yaml.
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageReferenceGrant
metadata:
  name: gallery
  namespace: objects
spec:
  from:
    - kind: GarageKey
      namespace: gallery
  to:
    - kind: GarageCluster
      name: site-a
    - kind: GarageBucket
      name: photos
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageKey
metadata:
  name: photos-reader
  namespace: gallery
  labels:
    garage.rajsingh.info/deletion-protection: "true"
spec:
  clusterRef:
    name: site-a
    namespace: objects
  bucketPermissions:
    - bucketRef:
        name: photos
        namespace: objects
      read: true
