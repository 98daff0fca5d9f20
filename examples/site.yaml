# A site with three members, one on each Node that has the label storage=fast.
#
# Before you apply it, mount the disks, create their marker files, and create the namespace: see docs/src/pools.md.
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
    # The default, 3, would add three members on PersistentVolumeClaims.
    replicas: 0
    nodeLocalPools:
      - name: fast
        selector:
          matchLabels:
            storage: fast
        # The size that `df -BG` shows for the data disk, or slightly less.
        capacity: 2000Gi
        metadata:
          hostPath: /srv/garage/fast/meta
        data:
          hostPath: /srv/garage/fast/data
