# Runs the blocks of one page for pages_test.py, in namespaces that end with this script.
# Usage: bash steps.sh FOLDER, in the root of the tree. FOLDER has the blocks, and `steps`, which calls the functions below.
set -eo pipefail

# The blocks of a page share this shell, so its own names begin with page_.
readonly page_folder=/run/page
page_place="the start"
page_output=/dev/null

# Afterwards the page can write anywhere, and listen on any address of 10.0.0.0/16, without a trace on this machine.
page_enter() {
  local directory layer number=0 root="${PWD}"
  mount -t tmpfs keel-page /run
  cp -r "$1" "${page_folder}"
  for directory in /etc /srv /tmp /usr /var "${root}"; do
    [[ ! "${directory}" =~ ^/(etc|srv|tmp|usr|var)/ ]] || continue
    layer="/run/layers/$((++number))"
    mkdir -p "${layer}"/{upper,work}
    chmod --reference="${directory}" "${layer}/upper"
    mount -t overlay keel-page -o "lowerdir=${directory},upperdir=${layer}/upper,workdir=${layer}/work" "${directory}"
  done
  cd "${root}"
  export HOME=/run/home
  mkdir "${HOME}"
  echo "127.0.0.1 localhost ${HOSTNAME}" >/etc/hosts
  ip link set lo up
  ip address add 10.0.0.254/16 dev lo
}

page_begin() {
  page_place="$1"
  page_output="$(mktemp -p "${page_folder}")"
}

page_fail() {
  echo "$*" >>"${page_output}"
  exit 1
}

page_matches() { grep -qzP -- "(?m)$1" "${page_output}"; }
page_shows() { page_matches "$1" || page_fail "the output does not match $1"; }

# Each of the following functions gets the number of a block.
page_run() { source "${page_folder}/$1" >>"${page_output}" 2>&1; }

# Starts the block in a process group of its own.
page_start() {
  set -m
  page_run "$1" &
  page_job=$!
  set +m
}

page_fails() {
  page_start "$1"
  if wait "${page_job}"; then page_fail "the block succeeded, but must fail"; fi
  page_shows "$2"
}

# page_background BLOCK REGEX [BLOCK_TO_REPEAT]
page_background() {
  page_start "$1"
  until page_matches "$2"; do
    if ! kill -0 "${page_job}" 2>/dev/null; then
      wait "${page_job}"
      page_shows "$2"
    fi
    if [[ -n "$3" ]]; then source "${page_folder}/$3" >>"${page_output}.meanwhile" 2>&1; fi
    sleep 0.05
  done
}

# The command must succeed, or print the expression and then end after Ctrl-C.
page_interrupt() {
  page_start "$1"
  while kill -0 "${page_job}" 2>/dev/null && ! page_matches "$2"; do sleep 0.05; done
  if kill -INT -- "-${page_job}" 2>/dev/null; then
    wait "${page_job}" || true
    while kill -0 -- "-${page_job}" 2>/dev/null; do sleep 0.05; done
  else
    wait "${page_job}"
  fi
}

page_report() {
  local code=$?
  ((code == 0)) || echo "${page_place} failed with exit code ${code}: $(cat "${page_output}"* | tail -n 25)" >&"${page_log}"
}

exec {page_log}>&1
trap page_report EXIT
trap 'page_fail "it did not end in time"' TERM
page_enter "$1"
source "${page_folder}/steps"
