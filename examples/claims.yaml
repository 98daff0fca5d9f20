# A site with three members on PersistentVolumeClaims, each on its own Node.
#
# Before you apply it, create the namespace: see docs/src/start.md.
apiVersion: garage.rajsingh.info/v1beta2
kind: GarageCluster
metadata:
  name: site-a
  namespace: objects
spec:
  image: dxflrs/garage:v2.5.0
  replication:
    factor: 3
  storage:
    replicas: 3
    # You can raise a size later, but you cannot lower it. Another class needs new claims for every member.
    # The metadata volume needs space for the database and three snapshots of it.
    metadata:
      size: 1Gi
      storageClassName: local
    data:
      size: 5Gi
      storageClassName: local
    # These settings meet the Pod Security level restricted.
    securityContext:
      runAsNonRoot: true
      # Garage's image has no user. Remove these three lines if your cluster assigns one, as OpenShift does.
      runAsUser: 65532
      runAsGroup: 65532
      fsGroup: 65532
      # Otherwise, each start would change the group of every block file.
      fsGroupChangePolicy: OnRootMismatch
    containerSecurityContext:
      allowPrivilegeEscalation: false
      capabilities:
        drop: [ALL]
      seccompProfile:
        type: RuntimeDefault
    # Two members on one Node would fail together.
    affinity:
      podAntiAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
          - topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels:
                garage.rajsingh.info/cluster: site-a
                garage.rajsingh.info/tier: storage
