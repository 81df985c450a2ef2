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

# ccache needs a home directory, and some machines that only run tests have none.
if [[ -z "${HOME:-}" ]]; then
  export CCACHE_DIR="${CCACHE_DIR:-${KEEL_ROOT}/build/ccache}"
fi

# build PRESET [TARGET...]: configures the preset if needed, then builds the given targets or all of
# them.
build() {
  local preset="$1"
  shift
  configure "${preset}"
  if [[ "${preset}" == fuzz ]] && (($# == 0)); then set -- fuzzers; fi
  python3 -B scripts/progress.py build "$(directory_of "${preset}")" -j "$(jobs)" "$@"
}

directory_of() { [[ "$1" == release ]] && say build || say "build/$1"; }

# configure PRESET: installs the preset's packages. Ninja configures again when a CMake file changes,
# so only the first configuration is done here.
configure() {
  case "$1" in
    release | debug | tsan) ensure_packages build ;;
    asan-ubsan | clang | fuzz | lint) ensure_packages build clang ;;
    arm64) ensure_packages build arm64; unpack_arm64_libraries ;;
    *) die_usage "unknown preset '$1'" ;;
  esac
  [[ -f "$(directory_of "$1")/build.ninja" ]] || cmake --preset "$1" --log-level=WARNING >&2
}
