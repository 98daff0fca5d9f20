# A nightly, encrypted copy of every bucket of a site to another place: see docs/src/off-site-copies.md.
#
# Fill in the Secret. If your names differ, replace these throughout the file: the site (site-a), its namespace (objects), and the
# namespace and Lease of the operator (garage-holdfast).
apiVersion: v1
kind: Secret
metadata:
  name: off-site-copy
  namespace: objects
stringData:
  # Keep this text outside the site too. Without it, nobody can read the copy.
  rclone.conf: |
    # Any remote of rclone.
    [destination]
    type = s3
    provider = Other
    endpoint = CHANGE-ME-URL
    region = CHANGE-ME-REGION
    access_key_id = CHANGE-ME-KEY-ID
    secret_access_key = CHANGE-ME-SECRET-KEY
    no_check_bucket = true

    # The directory of the copy. For no encryption, set the type to alias and remove the password.
    [copy]
    type = crypt
    remote = destination:CHANGE-ME-BUCKET/site-a
    # The output of: openssl rand -hex 32 | rclone obscure -
    password = CHANGE-ME-PASSWORD
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: off-site-copy
  namespace: objects
spec:
  schedule: "0 3 * * *"
  concurrencyPolicy: Forbid
  failedJobsHistoryLimit: 3
  jobTemplate:
    spec:
      # 23 hours. The next run continues an unfinished copy.
      activeDeadlineSeconds: 82800
      backoffLimit: 2
      # Exit code 3 needs an administrator, so it is not retried.
      podFailurePolicy:
        rules:
          - action: FailJob
            onExitCodes: {containerName: rclone, operator: In, values: [3]}
      template:
        metadata:
          labels:
            app.kubernetes.io/name: off-site-copy
        spec:
          containers:
            - name: rclone
              image: docker.io/rclone/rclone:1.73.3
              command: [sh, /scripts/run.sh]
              workingDir: /tmp
              # You can add rclone's own variables, such as RCLONE_BWLIMIT, but no filters.
              env:
                # The share of a bucket's copy that one run may delete or overwrite.
                - {name: MAX_PERCENT, value: "20"}
                # Other limits for small or busy buckets, such as "logs=60 state=100".
                - {name: MAX_PERCENT_BY_BUCKET, value: ""}
                # How long the deleted and overwritten versions are kept.
                - {name: KEEP_DAYS, value: "30"}
                # How many keys of each bucket are downloaded from both sides and compared.
                - {name: SAMPLE_SIZE, value: "10"}
                # How many keys that rclone cannot copy a bucket may have.
                - {name: MAX_SKIPPED, value: "0"}
                # Buckets that are not copied, such as "cache drill".
                - {name: SKIP_BUCKETS, value: ""}
                # Three quarters of the memory limit below. A run needs about 1.5 KiB for each key of the largest directory.
                - {name: GOMEMLIMIT, value: 768MiB}
                # With "false", it copies even if metadata may be lost. A GarageCluster with connectTo needs that.
                - {name: CHECK_SITE, value: "true"}
                - {name: SITE, value: site-a}
                - {name: OPERATOR_NAMESPACE, value: garage-holdfast}
                - {name: OPERATOR_LEASE, value: garage-holdfast}
                - name: NAMESPACE
                  valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
              resources:
                requests: {cpu: 100m, memory: 256Mi}
                limits: {memory: 1Gi}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
              volumeMounts:
                - {name: scripts, mountPath: /scripts}
                - {name: secrets, mountPath: /secrets}
                - {name: config, mountPath: /config}
                - {name: lists, mountPath: /tmp}
          volumes:
            - {name: scripts, configMap: {name: off-site-copy}}
            - name: secrets
              projected:
                sources:
                  - secret: {name: off-site-copy}
                  - secret: {name: off-site-copy-source}
            - {name: config, emptyDir: {medium: Memory}}
            - {name: lists, emptyDir: {}}
          restartPolicy: Never
          terminationGracePeriodSeconds: 1
          serviceAccountName: off-site-copy
          # A Service named rclone would set variables that rclone reads.
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            # Remove these two lines if your cluster assigns a user, as OpenShift does.
            runAsUser: 1009
            runAsGroup: 1009
            seccompProfile:
              type: RuntimeDefault
          # concurrencyPolicy ignores a Job that you create. These rules keep a second Pod pending until the first has ended.
          nodeSelector:
            kubernetes.io/os: linux
          affinity:
            podAntiAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: kubernetes.io/os
                  labelSelector:
                    matchLabels:
                      app.kubernetes.io/name: off-site-copy
---
apiVersion: garage.rajsingh.info/v1beta1
kind: GarageKey
metadata:
  name: off-site-copy-source
  namespace: objects
spec:
  clusterRef:
    name: site-a
  allBuckets:
    read: true
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: off-site-copy
  namespace: objects
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: off-site-copy
  namespace: objects
rules:
  - {apiGroups: [garage.rajsingh.info], resources: [garageclusters], resourceNames: [site-a], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: off-site-copy
  namespace: objects
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: off-site-copy}
subjects:
  - {kind: ServiceAccount, name: off-site-copy, namespace: objects}
---
# The Lease shows whether an operator maintains the status. This Role and its binding must stay in the operator's namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: off-site-copy-objects
  namespace: garage-holdfast
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [garage-holdfast], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: off-site-copy-objects
  namespace: garage-holdfast
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: off-site-copy-objects}
subjects:
  - {kind: ServiceAccount, name: off-site-copy, namespace: objects}
---
# The scripts have no settings, and need only rclone and BusyBox.
apiVersion: v1
kind: ConfigMap
metadata:
  name: off-site-copy
  namespace: objects
  annotations:
    kustomize.toolkit.fluxcd.io/substitute: disabled
data:
  run.sh: |
    # One run: checks the setup, copies each bucket, and prunes.
    . /scripts/common.sh
    . /scripts/settings.sh
    sh /scripts/site.sh

    # With a wrong password, the copy would look empty, and a second one would begin beside it.
    unreadable="Check the destination, its credentials and the password in rclone.conf. The password of a copy cannot change."
    list copy: >top || fail "The remote copy: cannot be read. $unreadable"
    if grep -qx site top; then
      owner=$(rclone cat copy:site) || fail "The file copy:site cannot be read. $unreadable"
      [ "$owner" = "$NAMESPACE/$SITE" ] || refuse "The copy belongs to $owner, not to $NAMESPACE/$SITE." \
        "Choose another directory in rclone.conf. If the site was renamed, run: echo $NAMESPACE/$SITE | rclone rcat copy:site"
    elif [ -s top ]; then
      refuse "The remote copy: contains '$(head -n 1 top)', but no readable copy." \
        "Restore the earlier type and password in rclone.conf, or choose an empty directory."
    else
      echo "The destination is empty, so a new copy begins."
      echo "$NAMESPACE/$SITE" >owner
      rclone copyto --metadata=false owner copy:site ||
        fail "The remote copy: cannot be written. Check that the bucket in rclone.conf exists, and that the key may write to it."
    fi

    check_key="Check the site and the GarageKey off-site-copy-source."
    rclone lsf --dirs-only --dir-slash=false source: >buckets || fail "The buckets of $SITE cannot be listed. $check_key"
    [ -s buckets ] || refuse "$SITE lists no bucket, so there is nothing to copy. $check_key"
    directories copy:current | sort -u - buckets >all-buckets
    RUN=$(date -u +%Y%m%dT%H%M%SZ)
    export RUN
    failed='' ending=refuse
    while IFS= read -r bucket <&3; do
      case " $SKIP_BUCKETS " in *" $bucket "*) echo "$bucket: not copied, because SKIP_BUCKETS names it."; continue ;; esac
      sh /scripts/bucket.sh "$bucket" || { [ $? = 3 ] || ending=fail; failed="$failed $bucket"; }
    done 3<all-buckets
    [ -z "$failed" ] || $ending "Run $RUN failed for:$failed. See the messages above. Nothing was pruned."

    sh /scripts/prune.sh
    echo "Run $RUN succeeded."

  bucket.sh: |
    # Plans, copies, records and checks one bucket. Keys are passed only in files, in which rclone encodes line breaks.
    . /scripts/common.sh
    bucket=$1
    from=source:$bucket to=copy:current/$bucket kept=copy:kept/$RUN/$bucket
    has_vanished() { ! grep -qxF -e "$bucket" buckets; }
    if has_vanished; then from=/tmp/empty; mkdir -p "$from"; fi
    # Prints TIME;SIZE;KEY. A directory has the size -1, and the time 0 if it is an empty object.
    inventory() { rclone lsf -R --format tsp --use-server-modtime --time-format unixnano --default-time 1970-01-01 "$from"; }

    inventory >before
    rclone sync "$from" "$to" --dry-run --retries 1 --combined compared 2>plan.log ||
      { match ERROR plan.log | tail; fail "$bucket: it cannot be compared with its copy. Fix the error above."; }
    # rclone cannot restore a key with an empty segment, a segment of dots (listed in full width), or its escape character.
    match -vE '(^. |/)(．|．．)?(/|$)|‛‛' compared >plan
    sed -n 's/^[-*] //p' plan >replaced
    sed -n 's/^[-*+] //p' plan >changes
    replaced=$(wc -l <replaced) existing=$(match -c '^[-*=] ' plan) limit=$MAX_PERCENT
    for entry in $MAX_PERCENT_BY_BUCKET; do
      case $entry in "$bucket="*) limit=$(echo "$entry" | cut -d= -f2) ;; esac
    done
    if [ "$replaced" -gt 0 ]; then
      next="Its copy is unchanged. Restore the bucket, or, if this is intended, run once with ACCEPT=$bucket."
      case " $ACCEPT " in
        *" $bucket "*) echo "$bucket: ACCEPT lifts the limit for this run." ;;
        *)
          ! has_vanished || refuse "$bucket: the copy has this bucket, but $SITE no longer lists it. $next"
          [ $((100 * replaced)) -le $((limit * existing)) ] ||
            refuse "$bucket: $replaced of $existing keys would be deleted or overwritten, which is more than $limit%. $next" ;;
      esac
      # Hours may have passed since the run began.
      sh /scripts/site.sh
      # Unlike --backup-dir, this leaves no gap in "current" if the run is stopped.
      rclone copy "$to" "$kept" --files-from-raw replaced
      keys "$kept" | missing_from replaced >unsaved
      [ ! -s unsaved ] || fail "$bucket: '$(head -n 1 unsaved)' did not arrive in $kept, so nothing was replaced. Check the destination."
    fi
    # Only the planned keys change, whatever happens to the source meanwhile.
    [ ! -s changes ] || rclone sync "$from" "$to" --files-from-raw changes --no-update-modtime ||
      fail "$bucket: its copy is incomplete. Fix the error above; the next run continues."
    keys "$to" >copied
    has_vanished || rclone copyto --metadata=false copied "copy:runs/$RUN/$bucket"
    echo "$bucket: $(match -c '^+ ' plan) new, $replaced deleted or overwritten, $(wc -l <copied) in the copy."

    # Keys that differed are checked again, so that another sample cannot hide them.
    list copy:damaged >damaged-buckets
    : >recheck
    if grep -qxF -e "$bucket" damaged-buckets; then rclone cat "copy:damaged/$bucket" >recheck; fi
    shuf -n "$SAMPLE_SIZE" copied | sort -u - recheck >sample
    : >checked
    rclone check "$from" "$to" --download --files-from-raw sample --combined checked 2>check.log || match ERROR check.log
    # A key that a client has written or deleted during the run is neither skipped nor damaged.
    inventory | sort - before | uniq -d | match -v '^[0-9]*;-1;' | cut -d';' -f3- >stable
    sed -n 's/^= //p' checked | missing_from sample | sort - stable | uniq -d >damaged

    sed -n 's/^0;-1;//p' before >markers
    missing_from stable <copied >skipped
    report() { awk -v prefix="$bucket: $1" 'NR <= 100 { print prefix ": " $0 } END { if (NR > 100) print prefix ", and " NR - 100 " more" }' "$2"; }
    report "skipped directory marker" markers
    report skipped skipped
    report damaged damaged
    if [ -s damaged ]; then
      rclone copyto --metadata=false damaged "copy:damaged/$bucket"
      refuse "$bucket: $(wc -l <damaged) of $(wc -l <sample) sampled keys differ from their copy or cannot be read." \
        "Run again. If they stay damaged and the site has the right content, delete them from $to."
    fi
    [ ! -s recheck ] || rclone deletefile "copy:damaged/$bucket"
    [ "$(wc -l <skipped)" -le "$MAX_SKIPPED" ] ||
      refuse "$bucket: rclone cannot copy $(wc -l <skipped) of its keys, and MAX_SKIPPED is $MAX_SKIPPED. Rename them, or raise that limit."

  prune.sh: |
    # Removes what is older than KEEP_DAYS. The lists go first, so that every run that is still listed can be restored.
    . /scripts/common.sh
    oldest=$(date -u -d "@$(($(date +%s) - KEEP_DAYS * 86400))" +%Y%m%dT%H%M%SZ)
    expired() { match -xE "[0-9]{8}T[0-9]{6}Z$1" | awk -F/ -v oldest="$oldest" '$1 < oldest'; }
    list -R --max-depth 2 --dirs-only copy:kept | expired '/[^/]+/' | sed 's|$|kept|' >old
    keys copy:runs | expired '/[^/]+' | sed 's|$|/list|' >>old
    # The last old list of a bucket stays, unless it needs versions that expire now. After a long gap, it is the only earlier state.
    sort old | awk -F/ '{ if (last[$2] != "") print last[$2]; last[$2] = $3 == "list" ? $1 "/" $2 : "" }' >old-lists
    if [ -s old-lists ]; then
      rclone delete copy:runs --files-from-raw old-lists
      rclone rmdirs copy:runs --leave-root
    fi
    directories copy:kept | expired '' >old-runs
    while read -r old <&3; do
      rclone delete "copy:kept/$old"
      rclone rmdirs "copy:kept/$old"
      echo "Pruned kept/$old."
    done 3<old-runs

  site.sh: |
    # Succeeds only if a running operator reports no doubt about the site's metadata.
    . /scripts/common.sh
    [ "$CHECK_SITE" = true ] || { echo "CHECK_SITE is false, so lost metadata would go unnoticed."; exit 0; }

    # rclone verifies the certificate. The empty environment keeps its variables from disabling that, or from logging the token.
    get() {
      env -i PATH="$PATH" account=/var/run/secrets/kubernetes.io/serviceaccount sh -ec '
        RCLONE_HEADER="Authorization: Bearer $(cat $account/token)" rclone copyurl --header "Accept: application/yaml" \
          --config /dev/null --retries 1 --ca-cert $account/ca.crt --stdout "https://kubernetes.default.svc/apis/$0"' "$1"
    }
    lease_time() { sed -n "s/^  $1: \"\(.*\)T\(.*\)\..*/\1 \2/p" lease; }

    # The leader must renew its Lease, and must have had 30 seconds to observe the site. Only its own clock is used.
    lease=$OPERATOR_NAMESPACE/$OPERATOR_LEASE last='' attempts=0
    while :; do
      get "coordination.k8s.io/v1/namespaces/$OPERATOR_NAMESPACE/leases/$OPERATOR_LEASE" >lease ||
        fail "The Lease $lease cannot be read, so the status of $SITE may be stale. Check OPERATOR_NAMESPACE, OPERATOR_LEASE and the Role there."
      acquired=$(lease_time acquireTime) renewed=$(lease_time renewTime)
      if [ -n "$last" ] && [ -n "$acquired" ] && [ -n "$renewed" ] && [ "$renewed" != "$last" ]; then
        [ $(($(date -u -d "$renewed" +%s) - $(date -u -d "$acquired" +%s))) -lt 30 ] || break
      fi
      last=$renewed attempts=$((attempts + 1))
      [ "$attempts" -lt 30 ] || fail "No operator keeps the Lease $lease, so the status of $SITE may be stale. Start the operator."
      sleep 2
    done

    get "garage.rajsingh.info/v1beta2/namespaces/$NAMESPACE/garageclusters/$SITE" >cluster ||
      fail "The GarageCluster $NAMESPACE/$SITE cannot be read, so its state is unknown. Check SITE and the Role off-site-copy."
    doubt=$(awk -f /scripts/doubt.awk cluster)
    [ -z "$doubt" ] || fail "$SITE may not list all its keys: $doubt. For the next step, run: kubectl holdfast status -n $NAMESPACE $SITE"

  doubt.awk: |
    # Reads a GarageCluster as YAML with sorted keys, and prints why its listings cannot be trusted.
    /^[a-z]/ { top = $1 }
    /^  [a-z]/ { field = top $1; value[field] = $2 }
    field == "status:conditions:" {
      if (sub(/^  - /, "    ")) split("", condition)
      if (/^    [a-z]/) condition[$1] = $2
      if (/^    type: FullyReplicated$/) { reason = condition["reason:"]; generation = condition["observedGeneration:"] }
      if (/^    type: (AnotherController|StatusPruned)$/ && condition["status:"] ~ /True/) stale = $2
      if (/^    reason: ReconcileFailed$/) stale = $2
    }
    field == "status:redundancy:" && $1 == "suspectedLoss:" { lost = 1 }
    field == "status:runningConfig:" && /^    - (degraded|dangerous)$/ { mode = $2 }
    field == "status:runningConfig:" && /^    replicationFactor: 1$/ { complete = 1 }
    field == "status:disruption:" && /^    phase: CaughtUp$/ { complete = 1 }
    END {
      observed = "^(Verified|VerifiedLocal|NotVerified|Verifying|Partial|Stalled|BlockErrors|PreconditionsNotMet|WaitingForOtherSite)$"
      if (lost || reason == "MetadataMayBeLost") print "its metadata may be lost"
      else if (reason == "") print "it has no condition FullyReplicated"
      else if (reason !~ observed) print "FullyReplicated has the reason " reason
      else if (stale) print "its status is stale because of " stale
      else if (generation == "" || generation != value["metadata:generation:"]) print "its status is older than its spec"
      else if (mode && !complete && reason !~ /^Verified/) print "its consistency mode is " mode ", and its members are neither caught up nor verified"
    }

  settings.sh: |
    # Validates the settings, and configures rclone.
    setting() { # setting NAME PATTERN DESCRIPTION
      awk 'BEGIN { exit !(ARGV[1] in ENVIRON) }' "$1" || refuse "$1 is not set. Set it to $3."
      value=$(awk 'BEGIN { print ENVIRON[ARGV[1]] }' "$1")
      echo "$value" | tr '\n' ' ' | grep -qxE "($2) " || refuse "$1 is '$value', which is not valid. Set it to $3."
    }
    percent='(100|[1-9]?[0-9])' name='[a-z0-9][a-z0-9.-]*'
    ACCEPT=$(set +u; echo "$ACCEPT")
    export ACCEPT
    setting ACCEPT "($name *)*" "names of buckets, separated by spaces"
    setting SKIP_BUCKETS "($name *)*" "nothing, or to names of buckets, separated by spaces"
    setting MAX_PERCENT "$percent" "a whole number from 0 to 100"
    setting MAX_PERCENT_BY_BUCKET "($name=$percent( +$name=$percent)*)?" "nothing, or to a list such as 'logs=60 state=100'"
    setting KEEP_DAYS '[1-9][0-9]{0,3}' "a whole number from 1 to 9999"
    setting SAMPLE_SIZE '[1-9][0-9]{0,8}' "a whole number above 0"
    setting MAX_SKIPPED '[0-9]{1,9}' "a whole number"
    setting CHECK_SITE 'true|false' "true or false"
    for variable in SITE NAMESPACE OPERATOR_NAMESPACE OPERATOR_LEASE; do setting "$variable" "$name" "a Kubernetes name"; done

    fix="Correct rclone.conf in the Secret off-site-copy."
    unfilled=$(sed -n 's/^ *\([a-z0-9_]*\) *=.*CHANGE[-]ME.*/\1/p' /secrets/rclone.conf | xargs)
    [ -z "$unfilled" ] || refuse "These options still have a placeholder: $unfilled. $fix"
    # Credentials go into a file, because a verbose rclone logs its variables.
    export RCLONE_CONFIG=/config/rclone.conf
    cat /secrets/rclone.conf - >"$RCLONE_CONFIG" <<END

    [source]
    type = s3
    provider = Other
    list_url_encode = true
    endpoint = $(cat /secrets/endpoint)
    region = $(cat /secrets/region)
    access_key_id = $(cat /secrets/access-key-id)
    secret_access_key = $(cat /secrets/secret-access-key)
    END
    # The error would quote the line, which may be a secret.
    rclone listremotes >remotes 2>/dev/null || refuse "A line is not a [section], an option = value, or a comment. $fix"
    # Without its colon, a remote is a directory that disappears with the Pod.
    target=$(awk '/^ *\[/ { is_copy = /\[copy\]/ } is_copy && sub(/^ *remote *= */, "") { sub(/\r/, ""); print }' "$RCLONE_CONFIG")
    case $target in
      /tmp* | /config* | source:*) false ;;
      /* | *:*) true ;;
      *) false ;;
    esac || refuse "The remote of [copy] is '$target', which is not a destination such as destination:BUCKET/DIRECTORY. $fix"
    export RCLONE_METADATA=true RCLONE_NO_UNICODE_NORMALIZATION=true RCLONE_CRYPT_STRICT_NAMES=true RCLONE_CACHE_DIR=/tmp/cache
    # In a larger directory, rclone sorts on disk, and then takes unchanged objects for changed ones.
    export RCLONE_LIST_CUTOFF=1000000000

  common.sh: |
    set -euf -o pipefail
    export LC_ALL=C
    # rclone has an exit code 3 too, but only a refusal may end with it.
    trap '[ $? = 0 ] || exit 1' EXIT
    fail() { printf 'FAILED: %s\n' "$*" >&2; exit 1; }
    refuse() { trap - EXIT; printf 'ACTION NEEDED: %s\n' "$*" >&2; exit 3; }
    # Like grep, but finding nothing is no error.
    match() { grep "$@" || [ $? = 1 ]; }
    # Prints the lines of a file that the input lacks.
    missing_from() { sed p | sort - "$1" | uniq -u; }
    # A directory that does not exist is empty.
    list() { rclone lsf "$@" 2>list.log || [ $? = 3 ] || { cat list.log >&2; return 1; }; }
    directories() { list --dirs-only --dir-slash=false "$1"; }
    keys() { list -R --files-only "$1"; }
