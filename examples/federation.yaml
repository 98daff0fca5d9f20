# One of three sites of a federation: see docs/src/federation.md. The other two differ in spec.zone, and are Followers.
#
# Before you apply it, create the namespace and the Secrets store-admin and store-rpc, with the same values on every site.
apiVersion: garage.rajsingh.info/v1beta2
kind: GarageCluster
metadata:
  name: store
  namespace: objects
spec:
  image: dxflrs/garage:v2.5.0
  zone: east
  layoutManagement:
    siteRole: Writer
  replication:
    factor: 3
  admin:
    adminTokenSecretRef:
      name: store-admin
      key: admin-token
  network:
    rpcSecretRef:
      name: store-rpc
      key: rpc-secret
  # The same list on every site. A site skips the entry with its own zone.
  remoteClusters:
    - name: east
      zone: east
      connection:
        adminApiEndpoint: http://garage.east.example:3903
    - name: south
      zone: south
      connection:
        adminApiEndpoint: http://garage.south.example:3903
    - name: west
      zone: west
      connection:
        adminApiEndpoint: http://garage.west.example:3903
  # An address for each member. Remove this if the Pods of all sites reach each other directly.
  publicEndpoint:
    type: LoadBalancer
    loadBalancer:
      perNode: true
  storage:
    replicas: 1
    metadata:
      size: 1Gi
      storageClassName: local
    data:
      size: 5Gi
      storageClassName: local
---
# The adminApiEndpoint of this site. Keep its address on a private network.
apiVersion: v1
kind: Service
metadata:
  name: store-federation
  namespace: objects
spec:
  type: LoadBalancer
  publishNotReadyAddresses: true
  selector:
    garage.rajsingh.info/cluster: store
    garage.rajsingh.info/tier: storage
  ports:
    - name: admin
      port: 3903
