# Copy the directories site and rolled-out into the directory garage of your repository, and this file to where Flux reads its
# Kustomizations. It needs Flux 2.5 or newer. See docs/src/gitops.md.
#
# This one is ready while the site serves clients, also while one member is stopped. Applications name it in dependsOn.
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: garage
  namespace: flux-system
spec:
  sourceRef: {kind: GitRepository, name: flux-system}
  path: ./garage/site
  # The Kustomization that installs the operator.
  dependsOn:
    - name: garage-holdfast
  interval: 10m
  retryInterval: 1m
  # Flux takes the next commit, such as a revert, only after its health check has ended.
  timeout: 2m
  prune: true
  wait: true
  healthCheckExprs:
    - apiVersion: garage.rajsingh.info/v1beta2
      kind: GarageCluster
      # While the replication factor is raised, the members have a quorum but are closed to clients.
      inProgress: >-
        has(status.factorChange) && status.factorChange.phase in ['Restarting', 'Applying', 'Syncing', 'Copying']
      # A handle and edge gateways have no quorum of their own.
      current: >-
        status.conditions.exists(c, has(c.observedGeneration) && c.observedGeneration == metadata.generation && (has(spec.connectTo)
          ? c.type == 'Ready' && c.status == 'True'
          : c.type == 'QuorumAtRisk' && c.status == 'False'))
    # A hand-written member that is stopped must not block the applications either.
    - apiVersion: garage.rajsingh.info/v1beta1
      kind: GarageNode
      current: "true"
---
# This one is ready once every member and gateway runs the spec of the commit. Wait for it before you promote a change to the next site.
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata:
  name: garage-rolled-out
  namespace: flux-system
spec:
  sourceRef: {kind: GitRepository, name: flux-system}
  path: ./garage/rolled-out
  dependsOn:
    - name: garage
  interval: 10m
  retryInterval: 1m
  timeout: 2m
  prune: false
  healthChecks:
    - {apiVersion: garage.rajsingh.info/v1beta2, kind: GarageCluster, namespace: objects, name: site-a}
  healthCheckExprs:
    - apiVersion: garage.rajsingh.info/v1beta2
      kind: GarageCluster
      inProgress: >-
        has(status.factorChange) && !(status.factorChange.phase in ['Completed', 'RolledBack'])
      current: >-
        status.conditions.exists(c, c.type == 'StorageRolloutReady') &&
        status.conditions.filter(c, c.type in ['Ready', 'StorageRolloutReady', 'GatewaysReady'])
          .all(c, c.status == 'True' && c.observedGeneration == metadata.generation)
