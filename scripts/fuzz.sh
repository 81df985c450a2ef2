# Implements ./run fuzz. Sourced by ./run.

list_fuzz_targets() {
  local source
  for source in tests/fuzz/*.cc; do
    source="${source##*/}"
    say "  ${source%.cc}"
  done
}

help_fuzz() {
  cat <<'HELP'
Usage: ./run fuzz TARGET [--runs N]

Runs the fuzzer tests/fuzz/TARGET.cc with sanitizers. `./run fuzz` lists the targets.

  --runs N  Try N inputs (default 100000).
HELP
}

command_fuzz() {
  local target="" runs=100000
  while (($#)); do
    case "$1" in
      --runs) runs="$(value_of "$@")"; shift 2 ;;
      -*) die_usage "fuzz: unknown option '$1'" ;;
      *) [[ -z "${target}" ]] || die_usage "fuzz: give only one target"; target="$1"; shift ;;
    esac
  done
  require_number --runs "${runs}"
  if [[ ! -f "tests/fuzz/${target}.cc" ]]; then
    say "The fuzz targets are:" >&2
    list_fuzz_targets >&2
    exit 2
  fi
  build fuzz "fuzz_${target}"
  run_fuzzer "${target}" "${runs}"
}

# The fuzzer reads the fixed inputs in tests/fuzz/corpus first. It takes a new seed, and adds the inputs
# that reach new code to build/fuzz/corpus for the next run.
run_fuzzer() {
  local target="$1" runs="$2" code=0
  local corpus="build/fuzz/corpus/${target}" findings="build/fuzz/findings/${target}"
  local -a corpora=("${corpus}")
  mkdir -p "${corpus}" "${findings}"
  if [[ -d "tests/fuzz/corpus/${target}" ]]; then corpora+=("tests/fuzz/corpus/${target}"); fi
  # Entropic weights and counters are off, because they take more time than most inputs. The small
  # quarantine returns memory soon.
  ASAN_OPTIONS="${ASAN_OPTIONS:-quarantine_size_mb=4}" \
    "build/fuzz/bin/fuzz_${target}" -runs="${runs}" -timeout=10 -print_final_stats=1 \
    -entropic=0 -use_counters=0 \
    -artifact_prefix="${findings}/" "${corpora[@]}" || code=$?
  if ((code == 0)); then
    say "fuzz: runs=${runs} crashes=0"
    return
  fi
  say "replay: build/fuzz/bin/fuzz_${target} ${findings}/*"
  say "After the fix, move the input to tests/fuzz/corpus/${target}/, where the stage asan runs it."
  say "fuzz: runs=${runs} crashes=1"
  exit 1
}
