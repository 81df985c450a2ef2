#!/bin/sh
# Usage: remove_members.sh REPLICAS
# Removes the members whose pods a StatefulSet with this many replicas does not have, one at a time.
set -eu
trap 'exit 1' TERM

# A member that never started has no name, so the ordinal comes from the peer URL, https://RELEASE-ORDINAL.DOMAIN.
find_surplus_member() {
  awk -F ', ' -v replicas="$1" '{
    ordinal = $4; sub(/\..*/, "", ordinal); sub(/.*-/, "", ordinal)
    if (ordinal + 0 >= replicas) { print $1; exit }
  }'
}

while true; do
  if members=$(keelctl member list); then
    id=$(echo "$members" | find_surplus_member "$1")
    [ -n "$id" ] || exit 0
    keelctl member remove "$id" && continue
  fi
  sleep 1
done
