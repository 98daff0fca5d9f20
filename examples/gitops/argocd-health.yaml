# Health checks for Argo CD, which otherwise ignores the health of these kinds. Merge them into its ConfigMap:
#
#   kubectl -n argocd patch configmap argocd-cm --patch-file argocd-health.yaml
#
# With Argo CD's Helm chart, put the entries of data under configs.cm instead.
apiVersion: v1
kind: ConfigMap
metadata:
  name: argocd-cm
data:
  # A site is healthy while it serves clients, also while one member is stopped. With the annotation "health-check: rolled-out", it is
  # healthy only once every member and gateway runs the spec of the commit.
  resource.customizations.health.garage.rajsingh.info_GarageCluster: |
    local conditions = {}
    for _, c in ipairs((obj.status or {}).conditions or {}) do
      conditions[c.type] = c
    end
    -- While the replication factor is raised, the members have a quorum but are closed to clients.
    local phase = ((obj.status or {}).factorChange or {}).phase or "Completed"
    local waits = ({Restarting = true, Applying = true, Syncing = true, Copying = true})[phase]
    local wanted, status = {"QuorumAtRisk"}, "False"
    if obj.spec.connectTo then
      wanted, status = {"Ready"}, "True"
    elseif (obj.metadata.annotations or {})["health-check"] == "rolled-out" then
      wanted, status = {"Ready", "StorageRolloutReady", conditions.GatewaysReady and "GatewaysReady"}, "True"
      waits = phase ~= "Completed" and phase ~= "RolledBack"
    end
    if waits then
      return {status = "Progressing", message = "the replication factor is being raised: " .. phase}
    end
    for _, name in ipairs(wanted) do
      local c = conditions[name]
      if c == nil or c.observedGeneration ~= obj.metadata.generation then
        local ready = conditions.Ready or {}
        return {status = "Progressing", message = ready.status == "False" and ready.message or "waiting for the operator"}
      elseif c.status ~= status then
        return {status = c.status == "True" and "Degraded" or "Progressing", message = c.message}
      end
    end
    return {status = "Healthy", message = conditions[wanted[1]].message}
  # A failure can end within the same sync, such as when a grant arrives after its key. So it counts as Progressing.
  resource.customizations.health.garage.rajsingh.info_GarageBucket: &ready |
    for _, c in ipairs((obj.status or {}).conditions or {}) do
      if c.type == "Ready" and c.observedGeneration == obj.metadata.generation then
        return {status = c.status == "True" and "Healthy" or "Progressing", message = c.message}
      end
    end
    return {status = "Progressing", message = "waiting for the operator"}
  resource.customizations.health.garage.rajsingh.info_GarageKey: *ready
  resource.customizations.health.garage.rajsingh.info_GarageReferenceGrant: *ready
  # Remove this entry if a hand-written member that is stopped must not make its Application Progressing.
  resource.customizations.health.garage.rajsingh.info_GarageNode: *ready
