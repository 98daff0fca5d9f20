apiVersion: v2
name: garage-holdfast
description: A Kubernetes operator that makes it safe to replace the disks of a Garage S3 cluster
type: application
version: 0.2.0
appVersion: 0.2.0
# matchConditions of webhooks are stable since 1.30.
kubeVersion: ">=1.30.0-0"
keywords: [garage, s3, storage]
