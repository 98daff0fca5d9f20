# shellcheck shell=bash disable=SC2034 # sourced by the scripts that use these
# The versions of the programs that tests and demos run. tests/src/bed/assets.rs repeats those that the suites name.

# Compiled for `make soak`.
kube_version=1.37.2
helm_version=4.3.1
newest_garage=2.5.0
oldest_garage=2.0.0
prometheus_version=3.13.5 # of the module in tests/prometheus, which calls it v0.313.5
cert_manager_version=1.21.3 # of the module in tests/cert-manager
# Compiled for `make ci` too.
flux_version=0.87.0 # of fluxcd/pkg/ssa in the module in tests/flux

# The suite on real kubelets runs the oldest release that the chart accepts.
oldest_supported_kubernetes=1.30.3
# `make ci` takes the Prometheus of the distribution. This is Debian 12's.
oldest_prometheus=2.42.0

# From conda-forge, for the demos, `make test` and `make ci`.
conda_kubernetes=1.34.3
conda_etcd=3.4.16
conda_helm=4.2.0
conda_garage=2.2.0
conda_go=1.27
conda_rclone=1.73.3 # of the default image of an off-site copy
conda_restic=0.18.1
