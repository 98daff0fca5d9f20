# A site with three members on PersistentVolumeClaims, each on its own Node. See docs/src/start.md.
apiVersion: garage.rajsingh.info/v1beta2
kind: GarageCluster
metadata:
  name: site-a
  namespace: objects
spec:
  image: dxflrs/garage:v2.5.0
  storage:
    # You can raise a size later. A smaller one, or another class, needs new claims for every member.
    metadata:
      size: 1Gi
      storageClassName: local
    data:
      size: 5Gi
      storageClassName: local
