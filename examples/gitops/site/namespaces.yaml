# Deleting a namespace deletes its claims, so neither tool may prune that of the site.
apiVersion: v1
kind: Namespace
metadata:
  name: objects
  annotations:
    kustomize.toolkit.fluxcd.io/prune: disabled
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
---
apiVersion: v1
kind: Namespace
metadata:
  name: gallery
