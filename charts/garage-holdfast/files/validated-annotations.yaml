# Generated from crds/src/requests/table.rs. Do not edit.
- garage.rajsingh.info/verify-redundancy
- garage.rajsingh.info/node-local-out-of-service
- garage.rajsingh.info/node-local-out-of-service-acknowledge-unverified
- garage.rajsingh.info/node-local-replace-identity
- garage.rajsingh.info/restart-at
- garage.rajsingh.info/v1beta2-node-local-pools
- garage.rajsingh.info/v1beta2-gateway-tier
- garage.rajsingh.info/v1beta2-only
- garage.rajsingh.info/holdfast-carried
