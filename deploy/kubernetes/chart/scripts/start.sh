#!/bin/sh
# Starts the member of a pod: first makes sure that the cluster knows it, then becomes keeld.
# The arguments are flags of keeld. The StatefulSet sets POD, RELEASE, DOMAIN, RESTORE_FILE, RECOVER and RECOVER_FLAGS.
set -eu
trap 'exit 0' TERM

data=/var/lib/keel/data
peer_url="https://$POD.$DOMAIN:2380"
# This file outlives the container, but not the pod.
started=/run/keel/started
set -- --name="$POD" --data-dir="$data" --initial-cluster-token="$DOMAIN" \
  --advertise-client-urls="https://$POD.$DOMAIN:2379" --initial-advertise-peer-urls="$peer_url" "$@"

# keeld creates its log and its store only after it has become a member. A restore creates them too.
has_data() { [ -d "$data/wal" ] || [ -e "$data/kv/ACTIVE" ]; }

# The old data that a recovery has set aside stays.
remove_data() {
  for old in "$data"/before-*; do
    [ ! -e "$old" ] || { mkdir -p "$data.removed" && mv "$old" "$data.removed"; } || exit 1
  done
  rm -rf "$data" || exit 1
}

# The number of replicas is in a file, because a change of the pod's template would restart all pods.
read_replicas() {
  replicas=$(cat /etc/keel/scripts/replicas)
  endpoints='' initial_cluster=''
  for ordinal in $(seq 0 $((replicas - 1))); do
    name="$RELEASE-$ordinal"
    endpoints="${endpoints:+$endpoints,}https://$name.$DOMAIN:2379"
    initial_cluster="${initial_cluster:+$initial_cluster,}$name=https://$name.$DOMAIN:2380"
  done
}

# The new member starts as a learner, and the leader promotes it when it has caught up.
# $1 is the line of the member list with this pod's URL, if there is one.
add_member() {
  case "$1" in
    *", unstarted, "*) return 0 ;;
    ?*)
      echo "$POD has lost its data: replacing the member ${1%%,*}"
      keelctl --endpoints="$endpoints" member remove "${1%%,*}" || return 1
      ;;
  esac
  keelctl --endpoints="$endpoints" member add "$POD" --peer-urls="$peer_url" >/dev/null
}

is_wanted() {
  [ "${POD##*-}" -ge "$replicas" ] || return 0
  echo "$POD is not one of the release's $replicas replicas: scale with helm upgrade --set replicas=N"
  return 1
}

# Old volumes that come back must not form the lost cluster again.
may_use_data() {
  [ "$role" = lost ] && has_data || return 0
  echo "$POD has data of the lost cluster, and waits for the new one of ${RECOVER%/*}; if nothing is lost, clear the value recover"
  return 1
}

# Makes this pod the only member of a new cluster. The arguments are those of keeld, which name the keys.
replace_cluster() {
  for flag do
    shift
    case "$flag" in
      --archive-key-file=*) set -- "$@" "--key-file=${flag#*=}" ;;
      --encryption-key-file=* | --encryption-key-command=*) set -- "$@" "$flag" ;;
    esac
  done
  keelctl restore --replace ${RECOVER_FLAGS:-} "$@" --name="$POD" --data-dir="$data" \
    --initial-cluster="$POD=$peer_url" --initial-cluster-token="$DOMAIN"
}

# RECOVER is POD/ID, and concerns only the volumes of the cluster with that id. Sets `role` for those.
recover() {
  role=none
  [ -n "${RECOVER:-}" ] || rm -f "$data".refused*
  [ -n "${RECOVER:-}" ] && has_data || return 0
  cluster=$(keeld --check "$@" | sed -n 's/.* belongs to cluster //p')
  [ -n "$cluster" ] || exit 1
  refused="$data.refused-$cluster${RECOVER_FLAGS:-}"
  if [ "$cluster" != "${RECOVER#*/}" ]; then
    echo "recover=$RECOVER has no effect, because $POD belongs to the cluster $cluster"
  elif [ "$POD" != "${RECOVER%/*}" ]; then
    role=lost
  elif [ -e "$refused" ] || ! replace_cluster "$@"; then
    # Otherwise each restart would try again, until the other members happen to be out of reach.
    touch "$refused"
    echo "the recovery was refused: clear the value recover, and delete the pod $POD; you can set it again later"
  fi
}

# Sets `state` to the value for --initial-cluster-state. Fails if the caller should try again.
choose_state() {
  state=existing
  has_data || is_wanted || return 1
  if ! members=$(keelctl --endpoints="$endpoints" member list); then
    # No majority answers. This cannot create a second cluster: keeld starts a new cluster only after
    # all of its members have reported that they are empty. Only then does it use --restore-from.
    has_data || state=new
    may_use_data
    return
  fi
  member=$(echo "$members" | grep -F ", $peer_url,") || true
  if has_data; then
    [ -z "$member" ] || { may_use_data; return; }
    # A scale-down removes the member before it deletes the pod, which must not join again meanwhile.
    if [ -e "$started" ]; then
      echo "$POD was removed from the cluster: to let it join again, delete the pod"
      exit 1
    fi
    is_wanted || return 1
    echo "$POD has the data of a removed member: moving it to $data.removed"
    rm -rf "$data.removed" && mv "$data" "$data.removed" || exit 1
  fi
  # An interrupted first start leaves an id behind that the cluster does not know.
  remove_data
  add_member "$member"
}

# The new cluster takes its archive from the chart's values, like a drill, and not from the snapshot.
# The arguments are those of keeld, which name the key for encryption at rest.
restore() {
  for flag do
    shift
    case "$flag" in --encryption-key-file=* | --encryption-key-command=*) set -- "$@" "$flag" ;; esac
  done
  remove_data
  rm -rf "$data.restoring"
  keelctl restore "$RESTORE_FILE" --drill --skip-ids=1000000 ${BACKUP_KEY_FILE:+"--key-file=$BACKUP_KEY_FILE"} "$@" \
    --name="$POD" --data-dir="$data.restoring" --initial-cluster="$POD=$peer_url" \
    --initial-cluster-token="$DOMAIN"
  mv "$data.restoring" "$data"
}

# A crash has interrupted a recovery between the old and the new files, so the volume is not empty.
if [ -e "$data/next/exchange" ] && [ ! -e "$data/VERSION" ]; then replace_cluster "$@"; fi
# Further pods would each restore a cluster of their own.
if [ -n "${RESTORE_FILE:-}" ] && [ "$POD" = "$RELEASE-0" ] && ! has_data; then restore "$@"; fi
recover "$@"
until read_replicas && choose_state; do sleep 1; done
touch "$started"
exec keeld --initial-cluster="$initial_cluster" --initial-cluster-state="$state" "$@"
