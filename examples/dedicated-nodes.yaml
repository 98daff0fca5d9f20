# A site on tainted storage Nodes with two data disks each. It takes a metadata snapshot
# every six hours, and reads each member's zone from a Node label.
#
# It needs the same preparation as site.yaml, with the Secret site-b-admin.
apiVersion: garage.rajsingh.info/v1beta2
kind: GarageCluster
metadata:
  name: site-b
  namespace: objects
spec:
  image: dxflrs/garage:v2.5.0
  replication:
    factor: 3
  zoneFrom:
    nodeLabel: topology.kubernetes.io/zone
  admin:
    adminTokenSecretRef:
      name: site-b-admin
      key: admin-token
  storage:
    replicas: 0
    metadataAutoSnapshotInterval: 6h
    nodeLocalPools:
      - name: bulk
        selector:
          matchLabels:
            storage: bulk
        # The sum of the data disks.
        capacity: 14000Gi
        metadata:
          hostPath: /srv/garage/bulk/meta
        dataPaths:
          - path: /data/a
            hostPath: /srv/garage/bulk/a
            capacity: 7000Gi
          - path: /data/b
            hostPath: /srv/garage/bulk/b
            capacity: 7000Gi
        podTemplate:
          tolerations:
            - key: dedicated
              value: storage
              effect: NoSchedule
          # Before you add a limit, see docs/src/resources.md.
          resources:
            requests:
              cpu: 250m
              memory: 1Gi
