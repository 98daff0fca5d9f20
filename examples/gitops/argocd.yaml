# Copy the directory site into the directory garage of your repository, and set repoURL. Add argocd-health.yaml first.
# See docs/src/gitops.md.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  # Do not use the name of the GarageCluster.
  name: object-storage
  namespace: argocd
spec:
  project: default
  source:
    repoURL: https://git.example/infrastructure.git
    targetRevision: main
    path: garage/site
  destination:
    server: https://kubernetes.default.svc
  syncPolicy:
    automated: {prune: true, selfHeal: true}
