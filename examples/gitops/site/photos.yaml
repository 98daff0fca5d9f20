# A bucket, and a key whose Secret an application can use with envFrom.
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageBucket
metadata:
  name: photos
  namespace: objects
  labels:
    garage.rajsingh.info/deletion-protection: "true"
spec:
  clusterRef:
    name: site-a
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageKey
metadata:
  name: photos-app
  namespace: objects
  labels:
    garage.rajsingh.info/deletion-protection: "true"
spec:
  clusterRef:
    name: site-a
  bucketPermissions:
    - bucketRef:
        name: photos
      read: true
      write: true
  secretTemplate:
    accessKeyIdKey: AWS_ACCESS_KEY_ID
    secretAccessKeyKey: AWS_SECRET_ACCESS_KEY
    endpointKey: AWS_ENDPOINT_URL
    regionKey: AWS_REGION
