# shellcheck shell=bash
# Decides when each cluster suite of `make ci` starts. tests/run.sh sources it.

# The suites mostly wait, so several run at once. These places are always filled.
places=${HOLDFAST_CLUSTERS:-2}
# The others are filled one at a time, each after the processors were less busy than `busy_percent` for `calm_seconds`. A slow machine
# therefore runs fewer suites at once than a fast one.
most_places=${HOLDFAST_MAX_CLUSTERS:-$places} busy_percent=70 calm_seconds=20
# `federation_turns` runs three operators. `admission` keeps more than one core busy, and allows no failed request.
declare -A needs=([federation_turns]=2 [admission]=2)

# Prints the ticks for which the processors have been busy, and all ticks. Work with a low priority gives way, and counts as idle.
ticks() {
  local user nice system idle iowait irq softirq steal busy
  read -r _ user nice system idle iowait irq softirq steal _ </proc/stat
  busy=$((user + system + irq + softirq + steal))
  echo "$busy $((busy + nice + idle + iowait))"
}

# Prints every Nth name, beginning with the Kth.
shard() { # shard K/N NAME...
  if ! [[ $1 =~ ^([1-9][0-9]*)/([1-9][0-9]*)$ ]] || ((BASH_REMATCH[1] > BASH_REMATCH[2] || BASH_REMATCH[2] >= $#)); then
    echo "SHARD is $1. It must be K/N, with K at most N, and N at most the number of suites, which is $(($# - 1))." >&2
    return 1
  fi
  printf '%s\n' "${@:2}" | sed -n "${BASH_REMATCH[1]}~${BASH_REMATCH[2]}p"
}

# Runs `COMMAND NAME` for each name, in this order as places become free, and fails if one of them does.
schedule() { # schedule COMMAND NAME...
  local command=$1 at name job limit used=0 ended=0 seconds=0 busy all busy_before all_before
  local -a queue=("${@:2}")
  local -A running=() taken=()
  while [ "${#queue[@]}" -gt 0 ] || [ "${#running[@]}" -gt 0 ]; do
    limit=$places
    if [ "$seconds" -ge "$calm_seconds" ]; then
      read -r busy all < <(ticks)
      # The load of `admission` comes late.
      if ((100 * (busy - busy_before) < busy_percent * (all - all_before))) && [[ ${running[*]} != *admission* ]]; then
        limit=$most_places
      fi
      seconds=0
    fi
    for at in "${!queue[@]}"; do
      name=${queue[at]}
      taken[$name]=$((${needs[$name]:-1} < places ? ${needs[$name]:-1} : places))
      # Only one runs on real kubelets at a time, because the Nodes of each are in a cgroup that weighs more than all other suites together.
      if [[ $name == kubelet* && ${running[*]} == *kubelet* ]]; then continue; fi
      ((used + taken[$name] <= limit)) || break
      "$command" "$name" &
      running[$!]=$name used=$((used + taken[$name])) limit=$places seconds=0
      unset "queue[at]"
    done
    [ "$seconds" != 0 ] || read -r busy_before all_before < <(ticks)
    sleep 1
    seconds=$((seconds + 1))
    for job in "${!running[@]}"; do
      if kill -0 "$job" 2>/dev/null; then continue; fi
      wait "$job" || ended=1
      used=$((used - taken[${running[$job]}]))
      unset "running[$job]"
    done
  done
  return "$ended"
}
