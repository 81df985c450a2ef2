# Implements ./run up and ./run down: a cluster of a few members on this machine, in the background.
# Each member has a directory under build/cluster with data/, log and pid. A cluster with TLS also
# has a directory certificates/. Sourced by ./run.

readonly CLUSTER_DIRECTORY="${KEEL_CLUSTER_DIRECTORY:-build/cluster}"
readonly CERTIFICATES="${CLUSTER_DIRECTORY}/certificates"
readonly UP_PATIENCE_SECONDS=30
readonly DOWN_PATIENCE_SECONDS=30

# Prints the client port of member N, counted from 1; its peer port is the next one. The first
# member has port 2379, the others 22379, 32379 and so on. If KEEL_CLUSTER_PORT is set, the members
# use consecutive ports from there on, two for each.
client_port_of() {
  if [[ -n "${KEEL_CLUSTER_PORT:-}" ]]; then
    say $((KEEL_CLUSTER_PORT + 2 * ($1 - 1)))
  else
    say $((($1 == 1 ? 0 : 10000 * $1) + 2379))
  fi
}
peer_port_of() { say $(($(client_port_of "$1") + 1)); }

has_tls() { [[ -d "${CERTIFICATES}" ]]; }
scheme() { if has_tls; then say https; else say http; fi; }
url_of() { say "$(scheme)://127.0.0.1:$1"; }

member_directory() { say "${CLUSTER_DIRECTORY}/n$1"; }

help_up() {
  cat <<'HELP'
Usage: ./run up [--nodes N] [--tls]

Builds keeld and starts a cluster on this machine in the background. While the cluster serves, it
builds keelctl and keel-sandbox, and then prints how to use the cluster. Members that already run
are not restarted.

  --nodes N  Start N members, 1 to 5 (default 3).
  --tls      Make certificates, and encrypt and authenticate all connections.

If port 2379 is taken, set KEEL_CLUSTER_PORT=4000, for example: each member then takes two ports
from that one on.
HELP
}

command_up() {
  local nodes tls=0
  # An existing cluster keeps its size.
  nodes="$(cat "${CLUSTER_DIRECTORY}/nodes" 2>/dev/null || say 3)"
  while (($#)); do
    case "$1" in
      --nodes=*) set -- --nodes "${1#*=}" "${@:2}" ;;
      --nodes) nodes="$(value_of "$@")"; require_number "$1" "$2"; shift 2 ;;
      --tls) tls=1; shift ;;
      *) die_usage "up: unknown option '$1'" ;;
    esac
  done
  ((nodes >= 1 && nodes <= 5)) || die_usage "up: --nodes is between 1 and 5, not ${nodes}"
  check_cluster_size "${nodes}"
  use_cluster_port
  [[ -n "${KEEL_CLUSTER_PROGRAM:-}" ]] || build release keeld >&2
  if ((tls)); then make_certificates; fi
  mkdir -p "${CLUSTER_DIRECTORY}"
  local number
  for ((number = 1; number <= nodes; ++number)); do
    [[ -n "$(pid_of_member "${number}")" ]] || check_ports_free "${number}"
  done
  say "${nodes}" >"${CLUSTER_DIRECTORY}/nodes"
  say "${KEEL_CLUSTER_PORT:-}" >"${CLUSTER_DIRECTORY}/port"
  for ((number = 1; number <= nodes; ++number)); do
    [[ -n "$(pid_of_member "${number}")" ]] || start_member "${number}" "${nodes}"
  done
  wait_until_healthy "${nodes}"
  if [[ -z "${KEEL_CLUSTER_PROGRAM:-}" ]]; then
    say "The cluster serves, and its console is at $(url_of "$(client_port_of 1)")/console." >&2
    say "Building keelctl and keel-sandbox. If you interrupt this, the cluster keeps running." >&2
    build release keelctl keel-sandbox >&2
  fi
  print_cluster "${nodes}"
}

# A cluster keeps its scheme, because the members have stored one another's URLs.
make_certificates() {
  if has_tls; then return; fi
  if [[ -f "${CLUSTER_DIRECTORY}/nodes" ]]; then
    die "there is a cluster without TLS here: ./run down --wipe first (docs/reference/security.md changes a cluster that runs)"
  fi
  [[ -n "${KEEL_CLUSTER_KEELCTL:-}" ]] || build release keelctl >&2
  "${KEEL_CLUSTER_KEELCTL:-build/bin/keelctl}" cert --dir "${CERTIFICATES}" >/dev/null
}

# Prints the flags of keeld for TLS, one a line.
tls_flags() {
  has_tls || return 0
  say "--cert-file=${CERTIFICATES}/server.pem"
  say "--key-file=${CERTIFICATES}/server.key"
  say "--trusted-ca-file=${CERTIFICATES}/ca.pem"
  say "--client-cert-auth"
  say "--peer-cert-file=${CERTIFICATES}/peer.pem"
  say "--peer-key-file=${CERTIFICATES}/peer.key"
  say "--peer-trusted-ca-file=${CERTIFICATES}/peer-ca.pem"
  say "--peer-client-cert-auth"
}

# A cluster keeps its size, because each data directory knows the other members.
check_cluster_size() {
  local made=""
  if [[ -f "${CLUSTER_DIRECTORY}/nodes" ]]; then made="$(<"${CLUSTER_DIRECTORY}/nodes")"; fi
  if [[ -n "${made}" && "${made}" != "$1" ]]; then
    die "there is a cluster of ${made} here: ./run up --nodes ${made}, or ./run down --wipe first"
  fi
}

# A cluster also keeps its ports, because the members have stored one another's addresses. The file
# `port` contains the KEEL_CLUSTER_PORT that the cluster was created with, or an empty line.
use_cluster_port() {
  local made wanted="${KEEL_CLUSTER_PORT:-}"
  [[ -f "${CLUSTER_DIRECTORY}/port" ]] || return 0
  made="$(<"${CLUSTER_DIRECTORY}/port")"
  if [[ -n "${wanted}" && "${made}" != "${wanted}" ]]; then
    die "the cluster in ${CLUSTER_DIRECTORY} was made with ${made:+KEEL_CLUSTER_PORT=}${made:-the default ports} and" \
      "cannot move to port ${wanted}: unset KEEL_CLUSTER_PORT to start it, or delete it and its data with ./run down --wipe"
  fi
  KEEL_CLUSTER_PORT="${made}"
}

initial_cluster() {
  local number list=""
  for ((number = 1; number <= $1; ++number)); do
    list+="${list:+,}n${number}=$(url_of "$(peer_port_of "${number}")")"
  done
  say "${list}"
}

# Prints the pid of member $1 if the process that was started here is still running.
pid_of_member() {
  local directory pid
  directory="$(member_directory "$1")"
  [[ -f "${directory}/pid" ]] || return 0
  pid="$(<"${directory}/pid")"
  [[ "${pid}" =~ ^[0-9]+$ ]] || return 0
  # Another process may have received the same pid since.
  if grep -qsxzF -e "${KEEL_ROOT}/${directory}/data" -e "${directory}/data" "/proc/${pid}/cmdline"; then
    say "${pid}"
  fi
}

port_is_taken() { (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }

# Prints the process that listens on port $1, if this user may see it.
owner_of_port() {
  local owner=""
  if command -v ss >/dev/null; then
    owner="$(ss -Hltnp "sport = :$1" 2>/dev/null | grep -o 'users:.*' | head -n 1)" || true
  fi
  say "${owner:-a process that this user may not see}"
}

check_ports_free() {
  local port taken=0
  for port in "$(client_port_of "$1")" "$(peer_port_of "$1")"; do
    if port_is_taken "${port}"; then
      say "run: port ${port} is taken by $(owner_of_port "${port}")" >&2
      taken=1
    fi
  done
  ((!taken)) || die "member n$1 needs that port: stop that process (with ./run down, if it is an older cluster of Keel)"
}

start_member() {
  local number="$1" nodes="$2" directory client peer tls
  directory="$(member_directory "${number}")"
  client="$(url_of "$(client_port_of "${number}")")"
  peer="$(url_of "$(peer_port_of "${number}")")"
  mapfile -t tls < <(tls_flags)
  mkdir -p "${directory}"
  setsid "${KEEL_CLUSTER_PROGRAM:-build/bin/keeld}" --name "n${number}" --data-dir "${directory}/data" \
    --listen-client-urls "${client}" --advertise-client-urls "${client}" \
    --listen-peer-urls "${peer}" --initial-advertise-peer-urls "${peer}" \
    --initial-cluster "$(initial_cluster "${nodes}")" --initial-cluster-token keel-run-up "${tls[@]}" \
    </dev/null >>"${directory}/log" 2>&1 &
  say "$!" >"${directory}/pid"
}

# Prints the response to GET http://127.0.0.1:$1$2, or https://, within two seconds. It uses only
# bash and openssl, because curl may be missing.
http_get() {
  if has_tls; then
    printf 'GET %s HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n' "$2" |
      timeout 2 openssl s_client -quiet -connect "127.0.0.1:$1" -CAfile "${CERTIFICATES}/ca.pem" \
        -cert "${CERTIFICATES}/client.pem" -key "${CERTIFICATES}/client.key" 2>/dev/null || true
    return
  fi
  timeout 2 bash -c 'exec 3<>"/dev/tcp/127.0.0.1/$0" &&
    printf "GET %s HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n" "$1" >&3 &&
    cat <&3' "$1" "$2" 2>/dev/null || true
}

is_healthy() { [[ "$(http_get "$(client_port_of "$1")" /health)" == *'"health":"true"'* ]]; }

leads() {
  http_get "$(client_port_of "$1")" /metrics | grep -q '^etcd_server_is_leader 1'
}

wait_until_healthy() {
  local nodes="$1" number deadline=$((SECONDS + UP_PATIENCE_SECONDS))
  for ((number = 1; number <= nodes; ++number)); do
    until is_healthy "${number}"; do
      # pid_of_member would miss a process that has not executed keeld yet.
      if ! kill -0 "$(<"$(member_directory "${number}")/pid")" 2>/dev/null; then
        tail -n 3 "$(member_directory "${number}")/log" >&2
        die "member n${number} has ended; its log: $(member_directory "${number}")/log"
      fi
      ((SECONDS < deadline)) ||
        die "member n${number} is not healthy after ${UP_PATIENCE_SECONDS} s; its log: $(member_directory "${number}")/log"
      sleep 0.1
    done
  done
}

print_cluster() {
  local nodes="$1" number role endpoints="" tls_variables="" tls_options="" curl_options=""
  printf '%-5s %-24s %8s %-24s %s\n' name 'client URL' pid data role
  for ((number = 1; number <= nodes; ++number)); do
    role=follower
    if leads "${number}"; then role=leader; fi
    endpoints+="${endpoints:+,}127.0.0.1:$(client_port_of "${number}")"
    printf '%-5s %-24s %8s %-24s %s\n' "n${number}" "$(url_of "$(client_port_of "${number}")")" \
      "$(pid_of_member "${number}")" "$(member_directory "${number}")/data" "${role}"
  done
  if has_tls; then
    tls_variables="
  export KEELCTL_CACERT=${CERTIFICATES}/ca.pem KEELCTL_CERT=${CERTIFICATES}/client.pem KEELCTL_KEY=${CERTIFICATES}/client.key"
    tls_options=" --cacert=${CERTIFICATES}/ca.pem --cert=${CERTIFICATES}/client.pem --key=${CERTIFICATES}/client.key"
    curl_options=" --cacert ${CERTIFICATES}/ca.pem --cert ${CERTIFICATES}/client.pem --key ${CERTIFICATES}/client.key"
  fi
  cat <<NEXT

In a browser${tls_options:+ that has a client certificate (docs/guides/console.md)}:
  $(url_of "$(client_port_of 1)")/console
With Keel's command line:
  export PATH=$(printf %q "${KEEL_ROOT}/build/bin"):"\$PATH"
  export KEELCTL_ENDPOINTS=${endpoints}${tls_variables}
  keelctl status
  keelctl put greeting hello
  keelctl get greeting
With etcd's own client (apt-get install etcd-client):
  etcdctl --endpoints=${endpoints}${tls_options} put greeting hello
  etcdctl --endpoints=${endpoints}${tls_options} get greeting
Without a client (apt-get install curl):
  curl${curl_options} $(url_of "$(client_port_of 1)")/health
The logs are ${CLUSTER_DIRECTORY}/n*/log. ./run down stops the cluster; ./run down --wipe also deletes its data.
NEXT
}

help_down() {
  cat <<'HELP'
Usage: ./run down [--wipe]

Stops the cluster that ./run up has started.

  --wipe  Also delete its data.
HELP
}

command_down() {
  local wipe=0 number pid found=0
  while (($#)); do
    case "$1" in
      --wipe) wipe=1; shift ;;
      *) die_usage "down: unknown option '$1'" ;;
    esac
  done
  for number in 1 2 3 4 5; do
    pid="$(pid_of_member "${number}")"
    [[ -n "${pid}" ]] || continue
    found=1
    kill -TERM "${pid}" 2>/dev/null || true
  done
  for number in 1 2 3 4 5; do stop_member "${number}"; done
  ((found)) || say "Nothing to stop: no cluster of ./run up is running."
  if ((wipe)); then
    rm -rf "${CLUSTER_DIRECTORY}"
    say "Removed ${CLUSTER_DIRECTORY}."
  fi
}

# Waits until member $1 has stopped, and kills it after DOWN_PATIENCE_SECONDS.
stop_member() {
  local number="$1" pid deadline=$((SECONDS + DOWN_PATIENCE_SECONDS))
  pid="$(pid_of_member "${number}")"
  while [[ -n "${pid}" ]] && ((SECONDS < deadline)); do
    sleep 0.1
    pid="$(pid_of_member "${number}")"
  done
  if [[ -n "${pid}" ]]; then
    say "n${number} did not stop in ${DOWN_PATIENCE_SECONDS} s, so it is killed" >&2
    kill -KILL "${pid}" 2>/dev/null || true
  fi
  if [[ -f "$(member_directory "${number}")/pid" ]]; then
    rm -f "$(member_directory "${number}")/pid"
    say "n${number} is down."
  fi
}
