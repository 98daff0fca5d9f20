# The Kustomization garage-rolled-out of flux.yaml only checks the site, and applies nothing.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: []
