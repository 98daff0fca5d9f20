# shellcheck shell=bash disable=SC2034 # sourced by the scripts that use these
# Where tests/cluster/programs puts what it downloads.
# shellcheck source=tests/versions.bash
source "${BASH_SOURCE[0]%/*}/../versions.bash"
kubernetes=${HOLDFAST_KUBERNETES:-$oldest_supported_kubernetes}
assets="${XDG_CACHE_HOME:-$HOME/.cache}/garage-holdfast/assets"
conda=$assets/conda-cluster-$kubernetes
rclone=$assets/conda-rclone-$conda_rclone
restic=$assets/conda-restic-$conda_restic
runtime=$assets/container-runtime
