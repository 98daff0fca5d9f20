# A gateway in front of a Garage that runs outside of Kubernetes.
#
# Before you apply it, create the Secret cellar: see docs/src/gateways.md.
apiVersion: garage.rajsingh.info/v1beta2
kind: GarageCluster
metadata:
  name: door
  namespace: objects
spec:
  image: dxflrs/garage:v2.5.0
  # The zone of a storage node always works.
  zone: cellar
  # These three values must be those of the storage nodes.
  replication:
    factor: 3
    consistencyMode: consistent
  s3Api:
    region: garage
  # The token of the gateway's own Admin API.
  admin:
    adminTokenSecretRef: {name: cellar, key: admin-token}
  connectTo:
    # The Admin API of one storage node.
    adminApiEndpoint: http://cellar.example.net:3903
    adminTokenSecretRef: {name: cellar, key: admin-token}
    rpcSecretRef: {name: cellar, key: rpc-secret}
  # The storage nodes dial the gateway at the address of this load balancer.
  publicEndpoint:
    type: LoadBalancer
  gateway:
    replicas: 1
    metadata:
      size: 1Gi
      storageClassName: local
    # These settings meet the Pod Security level restricted.
    securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532}
    containerSecurityContext:
      allowPrivilegeEscalation: false
      capabilities: {drop: [ALL]}
      seccompProfile: {type: RuntimeDefault}
