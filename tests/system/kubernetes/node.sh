#!/bin/bash
# Usage: node.sh boot NAME ADDRESS
# Runs a machine on which kubeadm can make a node: containerd and a kubelet, in namespaces of their own. The script
# prints the pid of the node's first process, and runs until its input is closed. So the node ends with the test, even
# if that is killed. The node's files are in memory, its network leads nowhere, and it changes no setting of the host.
set -euo pipefail

readonly NAME=$2 ADDRESS=$3
readonly CGROUPS=/sys/fs/cgroup

has_cgroups_v2() { [[ -e $CGROUPS/cgroup.controllers ]]; }

# Prints the name of each hierarchy of cgroups v1, and the cgroup of this process in it.
list_cgroups() { sed -nE 's/^[0-9]+:([^:]+):/\1 /p' /proc/self/cgroup; }

# Step 1: the node gets cgroups below those of the caller.
boot() {
  local next=(unshare --cgroup --mount --net --uts --ipc "$0" isolate "$NAME" "$ADDRESS")
  if has_cgroups_v2; then exec systemd-run --quiet --scope --collect --property=Delegate=yes "${next[@]}"; fi
  groups=()
  trap 'for group in "${groups[@]}"; do find "$group" -type d -delete; done' EXIT
  trap : HUP INT TERM  # the cgroups can be deleted only after the node has ended
  while read -r hierarchy path; do
    group=$CGROUPS/${hierarchy#name=}$path/keel-test-node-$$
    mkdir "$group"
    groups+=("$group")
    # On a busy host, the whole node would otherwise get only as much CPU time as one process.
    if [[ -e $group/cpu.shares ]]; then echo 4096 >"$group/cpu.shares"; fi
    if [[ $hierarchy == cpuset ]]; then
      for file in cpuset.cpus cpuset.mems; do cat "$group/../$file" >"$group/$file"; done
    fi
  done < <(list_cgroups)
  (
    for group in "${groups[@]}"; do echo 0 >"$group/cgroup.procs"; done
    exec "${next[@]}"
  )
}

# Step 2: the node sees only its own cgroups and network devices.
isolate() {
  local type=tmpfs
  if has_cgroups_v2; then type=cgroup2; fi
  umount --lazy /sys
  mount -t sysfs -o ro sysfs /sys
  mount -t "$type" cgroups "$CGROUPS"
  if has_cgroups_v2; then
    # A cgroup can pass its controllers on only while it has no processes itself.
    mkdir "$CGROUPS/init"
    echo 0 >"$CGROUPS/init/cgroup.procs"
    sed -E 's/\w+/+&/g' "$CGROUPS/cgroup.controllers" >"$CGROUPS/cgroup.subtree_control"
  else
    list_cgroups | while read -r hierarchy _; do
      mount --mkdir -t cgroup -o "$hierarchy" cgroup "$CGROUPS/${hierarchy#name=}"
    done
  fi
  exec unshare --pid --fork --kill-child "$0" serve "$NAME" "$ADDRESS"
}

mount_files() {
  mount -t proc proc /proc
  mount -t tmpfs -o mode=755 node /run
  for folder in /etc /opt /usr /var; do
    mkdir -p "/run/upper$folder" "/run/overlay$folder"
    mount -t overlay -o "lowerdir=$folder,upperdir=/run/upper$folder,workdir=/run/overlay$folder" node "$folder"
  done
  # These hide the host's own Kubernetes, if it has one.
  for folder in /etc/{cni/net.d,kubernetes} /var/lib/{cni,containerd,etcd,kubelet} /var/log; do
    mount --mkdir -t tmpfs -o mode=755 node "$folder"
  done
  for folder in /proc/sys/{fs,kernel,vm}; do mount -o bind,ro "$folder" "$folder"; done
  # The kubelet insists on writing these settings, so it gets copies.
  for setting in /proc/sys/{vm/overcommit_memory,kernel/panic,kernel/panic_on_oops}; do
    cat "$setting" >"/run/${setting##*/}"
    mount --bind "/run/${setting##*/}" "$setting"
  done
  mount --make-rshared /
}

# The device is a bridge, so that other nodes can be plugged in.
configure_network() {
  hostname "$NAME"
  ip link set lo up
  ip link add eth0 up address "02:00:00:00:00:${ADDRESS##*.}" type bridge
  ip address add "$ADDRESS/24" dev eth0
  ip route add default via "${ADDRESS%.*}.254"
  rm -f /etc/hosts /etc/resolv.conf
  printf '127.0.0.1 localhost\n%s %s\n' "$ADDRESS" "$NAME" >/etc/hosts
  echo "nameserver $ADDRESS" >/etc/resolv.conf
  cat >/etc/cni/net.d/pods.conf <<END
{"cniVersion": "1.0.0", "name": "pods", "type": "bridge", "isDefaultGateway": true, "hairpinMode": true,
 "ipam": {"type": "host-local", "subnet": "10.${ADDRESS##*.}.0.0/16"}}
END
}

run_containerd() {
  cat >/run/containerd.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "test/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
disable_hugetlb_controller = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "$(dirname "$(command -v host-local)")"
END
  containerd --config=/run/containerd.toml
}

await_file() { until [[ -s $1 ]]; do sleep 0.5; done; }

# This does the work of the kubelet's unit in systemd.
run_kubelet() {
  await_file /var/lib/kubelet/config.yaml
  until kubelet --config=/var/lib/kubelet/config.yaml --kubeconfig=/etc/kubernetes/kubelet.conf \
    --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf; do sleep 1; done
}

# Step 3: this is the node's first process. When it exits, the kernel kills all others.
serve() {
  read -r pid _ </proc/self/stat  # this is still the host's /proc
  mount_files
  configure_network
  run_containerd &>/var/log/containerd.log &
  run_kubelet &>/var/log/kubelet.log &
  echo "$pid"
  cat >/dev/null
}

"$1"
