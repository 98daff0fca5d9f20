# README.md lists all values. values.schema.json validates them and rejects unknown ones.

image:
  # Nothing can be pulled from this default, which is the name in the archive of `make image`. Set it to the repository that you
  # pushed that image to.
  repository: registry.invalid/garage-holdfast
  # Defaults to the chart's appVersion.
  tag: ""
  # Pins the image, as sha256:HEX. It takes precedence over the tag, so change it with every upgrade.
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Every replica serves the webhooks. Only the leader reconciles.
replicas: 2

# A PodDisruptionBudget for the operator. There is none by default, because it would block the drain of the only Node that the
# operator can run on. Not created with one replica.
podDisruptionBudget:
  # If null, the budget is created if minAvailable is set.
  enabled: null
  # A number or a percentage; 1 if null. It must be less than all replicas, or it would block every drain.
  minAvailable: null

# If empty, the replicas are spread over Nodes (kubernetes.io/hostname) where possible.
topologySpreadConstraints: []

crds:
  # Install the garage.rajsingh.info CRDs. Uninstalling keeps the CRDs and their objects.
  # Set to false if another operator owns them.
  install: true

# A value that is null here takes the value of the same name in pools, below.
members:
  # Run the members, in node-local pools and on claims. Defaults to true. Set to false if another operator runs them.
  manage: null
  # Garage image tag for new sites whose spec sets no image. Defaults to the newest version that this release was
  # tested with. Existing sites keep their version.
  garageTag: null
  # Run the operator's image as an init container in each new Garage Pod. It checks the disks before Garage starts,
  # and keeps a member that was down from deleting data that was written in the meantime. The disk watcher runs that
  # image too. Defaults to true. Set to false if the storage Nodes cannot pull it.
  postponeLifecycle: null
  # Let the operator create Pods: the next Pod of each member as a dry run, so that it stops no member whose Pod would be
  # refused, those that check new disks, and those that make a drain wait for a pool. Set to false if a policy lets only
  # Kubernetes' controllers create Pods; a disk replacement or a rebuild then needs the plugin running.
  # This value is not in pools.
  dryRunPods: true

# What the operator may do to cluster-wide objects during a disk replacement or a rebuild. Without these, such a step
# waits for an administrator, or for the plugin, which uses its user's credentials.
diskReplacement:
  # Patch any PersistentVolume: to set its reclaim policy to Retain, to give it back after a cancellation, and to copy it.
  patchVolumes: false
  # Taint the Node of a member as out of service, once a user who can edit the GarageCluster confirms that it is off.
  taintNodes: false

# The older name of members. If a value is set in both, members takes precedence.
pools:
  manage: true
  garageTag: ""
  postponeLifecycle: true

buckets:
  # Reconcile GarageBuckets, GarageKeys, GarageReferenceGrants and handles: true or false. Defaults to members.manage.
  manage: null

watch:
  # Namespaces to reconcile and to validate requests in. Empty means all. Conversion is always cluster-wide.
  namespaces: []

webhooks:
  # What the API server does when no replica responds: Fail rejects the change, Ignore stores it.
  # The operator validates each request again before it acts.
  failurePolicy: Fail

deletionProtection:
  # Install the ValidatingAdmissionPolicies that protect the members' claims, their namespace, and objects with the
  # label garage.rajsingh.info/deletion-protection.
  enabled: true

certs:
  # Who manages the webhook certificates: self-signed (the operator) or cert-manager.
  source: self-signed
  certManager:
    # {name, kind, group} of the issuer; requires source: cert-manager. Its CA must outlive the certificates that it
    # issues, so do not use a selfSigned issuer. If empty, the chart creates a CA.
    issuerRef: {}

log:
  # off, error, warn, info, debug, trace, or a filter such as "info,holdfast_reconciler=debug".
  level: info
  # json or text.
  format: json

tracing:
  # Base URL of an OTLP/HTTP collector, such as http://collector.monitoring:4318. Empty disables tracing.
  otlpEndpoint: ""

# Additional environment variables for the operator container. For example:
# [{name: OTEL_EXPORTER_OTLP_HEADERS, valueFrom: {secretKeyRef: {name: collector, key: headers}}}]
extraEnv: []

# Limits incoming traffic to the webhook and metrics ports. The webhook port stays open to all sources, because the
# chart does not know the API server's address. Egress is not restricted.
networkPolicy:
  enabled: false
  # Peers that may scrape the metrics, in the format of a NetworkPolicy's `from`. Empty means all.
  metricsFrom: []

metrics:
  # podMonitor, serviceMonitor and prometheusRule require the Prometheus Operator's CRDs.
  podMonitor:
    enabled: false
    labels: {}
    interval: 30s
  serviceMonitor:
    enabled: false
    labels: {}
    interval: 30s
  prometheusRule:
    enabled: false
    labels: {}
    # Alert when the last proof is older than this many days. 0 disables the alert.
    notVerifiedDays: 30
    # Alert when this share of a member's disk is used. 0 disables the alert.
    diskUsedPercent: 80
    # Alert when a disk will be full within this many days. 0 disables the alert.
    diskFullDays: 14
    # Alert when this share of a bucket's quota is used. 0 disables the alert.
    quotaUsedPercent: 90
    # The address of your copy of the manual, and the extension of its pages (.html for a built book). With an address, each alert
    # gets a runbook_url.
    runbookBaseUrl: ""
    runbookExtension: .md
    # Labels added to every alert.
    additionalLabels: {}
  # A ConfigMap with two dashboards, which Grafana's sidecar discovers by its labels.
  dashboard:
    enabled: false
    labels:
      grafana_dashboard: "1"
    annotations: {}

# `helm test` runs a Pod that checks the CRDs and sends dry-run requests to the webhooks.
tests:
  # Must contain kubectl and a shell.
  image: docker.io/alpine/kubectl:1.34.2

# The DNS domain of the Kubernetes cluster. If empty, the operator detects it.
clusterDomain: ""

# ClusterRoles that you can bind to users. They grant nothing until you do.
userRoles:
  enabled: false
  # Let everyone with the role admin or edit manage the buckets and keys of their namespace. In the namespace of a
  # site, that reaches every bucket of the site.
  aggregateBuckets: false

# Added to the security context of the chart's Pods, which run as non-root with the default seccomp profile. The
# user is that of the image, 65532, unless the cluster assigns one.
podSecurityContext: {}

serviceAccount:
  annotations: {}

# Resources of the operator container.
resources:
  requests:
    cpu: 20m
    memory: 64Mi
  limits:
    # Holds the 9,000 buckets and keys that a Garage can have, and a long conversion beside them.
    memory: 512Mi

# Metadata and scheduling of the operator's Pods.
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
