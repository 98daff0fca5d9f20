# The site of examples/claims.yaml, which explains its fields. Set your own storageClassName and sizes.
apiVersion: garage.rajsingh.info/v1beta2
kind: GarageCluster
metadata:
  name: site-a
  namespace: objects
  labels:
    garage.rajsingh.info/deletion-protection: "true"
  annotations:
    kustomize.toolkit.fluxcd.io/prune: disabled
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
spec:
  image: dxflrs/garage:v2.5.0
  storage:
    replicas: 3
    metadata:
      size: 1Gi
      storageClassName: local
    data:
      size: 5Gi
      storageClassName: local
