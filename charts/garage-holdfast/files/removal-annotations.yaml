# Generated from crds/src/operations/requests/table.rs. Do not edit.
- garage.rajsingh.info/drain
- garage.rajsingh.info/acknowledge-lost-source
