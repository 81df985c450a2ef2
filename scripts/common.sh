# Functions that all commands share: printing, exiting and building. Sourced by ./run.

say() { printf '%s\n' "$*"; }

die() {
  say "run: $*" >&2
  exit 1
}

HELP_COMMAND="./run help"

die_usage() {
  say "run: $*" >&2
  say "See ${HELP_COMMAND}." >&2
  exit 2
}

# Prints the value of the option in $1, for a `case` over the command line.
value_of() {
  (($# >= 2)) || die_usage "$1 needs a value"
  say "$2"
}

# Fails unless $2, the value of option $1, is a whole number.
require_number() {
  [[ "$2" =~ ^[0-9]+$ ]] || die_usage "$1 needs a number, not '$2'"
}

# exec_program PROGRAM [ARGUMENT...]: replaces ./run by the program. ./run answers --help itself, so
# --flags asks for the program's help.
exec_program() { exec "${@/#--flags/--help}"; }

jobs() { nproc; }

# Prints how many compilers may run at once. One takes up to 2 GiB, and laptops and containers often have
# less than that for each core.
compilers_at_once() {
  local bytes limit count
  bytes=$((1024 * $(awk '/^MemTotal:/ { print $2 }' /proc/meminfo)))
  for limit in $(cat /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes 2>/dev/null); do
    if [[ "${limit}" != max ]] && ((limit < bytes)); then bytes="${limit}"; fi
  done
  count=$((bytes / 1900000000))
  say "${CMAKE_BUILD_PARALLEL_LEVEL:-$((count < 1 ? 1 : count < $(jobs) ? count : $(jobs)))}"
}

require_root() {
  ((EUID == 0)) || die "$1 needs root, because its tests make network namespaces and mounts: run it with sudo"
}

# ccache and Go keep their caches in the home directory, and some machines that only run tests set none.
if [[ -z "${HOME:-}" ]]; then
  unset HOME
  export HOME=~
  [[ -w "${HOME}" ]] || HOME="${KEEL_ROOT}/build"
fi

# build PRESET [TARGET...]: configures the preset if needed, then builds the given targets or all of
# them.
build() {
  local preset="$1"
  shift
  configure "${preset}" "$@"
  if [[ "${preset}" == fuzz ]] && (($# == 0)); then set -- fuzzers; fi
  python3 -B scripts/progress.py "$(directory_of "${preset}")" -j "$(compilers_at_once)" "$@"
}

directory_of() { [[ "$1" == release ]] && say build || say "build/$1"; }

# configure PRESET [TARGET...]: installs the packages that the targets need. The tests join a build only
# when one of them is needed. Ninja itself configures again when a CMake file changes.
configure() {
  local preset="$1" directory testing=OFF target
  local -a sets=(build)
  shift
  for target in "${@:-all}"; do
    [[ "${target}" =~ ^(keeld|keelctl|keel-sandbox|keel|shop)$ ]] || testing=ON sets=(build test-build)
  done
  case "${preset}" in
    release | debug | tsan) ensure_packages "${sets[@]}" ;;
    asan-ubsan | clang | fuzz | lint) ensure_packages "${sets[@]}" clang ;;
    arm64) ensure_packages "${sets[@]}" arm64; unpack_arm64_libraries ;;
    *) die_usage "unknown preset '${preset}'" ;;
  esac
  directory="$(directory_of "${preset}")"
  if [[ ! -f "${directory}/build.ninja" ]] || ! grep -Eqx "BUILD_TESTING:BOOL=(ON|${testing})" "${directory}/CMakeCache.txt"; then
    cmake --preset "${preset}" -DBUILD_TESTING="${testing}" --log-level=WARNING >&2
  fi
}
