# A handle for a Garage that runs elsewhere. Buckets and keys name it in their clusterRef.
apiVersion: garage.rajsingh.info/v1beta2
kind: GarageCluster
metadata:
  name: nas
  namespace: objects
spec:
  connectTo:
    adminApiEndpoint: https://nas.example:3903
    # An entry ca.crt in this Secret adds trusted CAs.
    adminTokenSecretRef:
      name: nas-admin
      key: admin-token
    # Keys are derived from it. It does not have to be Garage's own RPC secret.
    rpcSecretRef:
      name: nas-admin
      key: rpc-secret
  s3Api:
    # The endpoint and the region in generated Secrets.
    publicEndpoint: https://s3.nas.example
    region: garage
