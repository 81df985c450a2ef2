# Implements ./run soak, the checks that take too long for ./run test --full. Sourced by ./run.

help_soak() {
  cat <<'HELP'
Usage: ./run soak NAME

Runs one long check, of ten minutes to a few hours on two cores.

  seeds       New seeds for the simulators, the model of the store and the API's fuzzer.
  faults      The system tests that are marked soak: long faults, the libraries under load, and the
              long commands of the documentation. It needs root.
  fuzz        A million new inputs for each fuzzer.
  sanitizers  All unit tests under the address, undefined-behaviour and thread sanitizers.
  clang       The unit tests by the other compiler, and the same trace for the same seed.
  arm64       The unit tests of all formats under qemu.
  includes    Each file compiles alone, so it includes what it uses.

These commands are long checks too:
  ./run chaos --time 600 --nodes 5 --network packets --faults all
  ./run chaos --mutants
  ./run conformance --current
  ./run lint --all
HELP
}

command_soak() {
  (($# == 1)) && declare -F "soak_$1" >/dev/null || die_usage "soak: name one check, such as seeds${1:+, not '$*'}"
  "soak_$1"
}

# Each run takes other seeds. docs/design/testing.md says how a finding becomes a fixed case.
soak_seeds() {
  local seed=$((SRANDOM % 1000000000 + 1))
  build release keeld keelctl keel-sim keel-sim-node keel-crash kv_model_test
  ensure_packages conformance
  side_by_side "$(jobs)" \
    "build/bin/keel-sim-node --first-seed ${seed} --seeds 200" \
    "build/bin/keel-sim --first-seed ${seed} --seeds 5000" \
    "build/bin/keel-crash --first-seed ${seed} --workload wal" \
    "build/bin/keel-crash --first-seed ${seed} --workload kv" \
    "build/bin/kv_model_test --seed ${seed} --operations 1000000" \
    "/usr/bin/python3 -m pytest -m soak --seed ${seed} tests/system/{faults/api_fuzz,keelctl/hurried_operator}_test.py"
  say "seeds: first=${seed} violations=0"
}

# The pages run without the network and keep no files, so their programs and packages must exist before.
soak_faults() {
  require_root "./run soak faults"
  prepare_system_tests
  build release keeld-mutants keel-mutants
  run_pytest -n 0 --verbose --verbose -m soak --timeout 3600 --languages cpp,python,go,java
}

soak_fuzz() {
  local target
  local -a commands=()
  build fuzz
  for target in $(list_fuzz_targets); do commands+=("./run fuzz ${target} --runs 1000000"); done
  side_by_side "$(jobs)" "${commands[@]}"
  say "fuzz: runs=$((1000000 * ${#commands[@]})) crashes=0"
}

soak_sanitizers() {
  build asan-ubsan checks
  run_ctest asan-ubsan --label-regex '^(unit|sim)$'
  build tsan checks
  run_ctest tsan --label-regex '^unit$'
}

# These unit tests cover checksums, encryption, the log, the store, backups and the messages between members.
soak_arm64() {
  local -a tests=(base_test wal_test kv_test backup_test peer_test document_test)
  build arm64 "${tests[@]}"
  run_ctest arm64 --tests-regex "^($(IFS='|' && say "${tests[*]}"))\$"
}

soak_includes() { check_each_file_alone; }

soak_clang() {
  build clang
  run_ctest clang --label-regex '^(unit|sim)$'
  build release keel-sim
  local seed
  for seed in 1 2 3; do same_trace "${seed}"; done
  say "The same traces by both compilers."
}

# A seed must give the same trace with both compilers.
same_trace() {
  local by_gcc by_clang
  by_gcc="$(trace_of build/bin/keel-sim "$1")"
  by_clang="$(trace_of build/clang/bin/keel-sim "$1")"
  [[ "${by_gcc}" == "${by_clang}" ]] || die "seed $1: g++ gives ${by_gcc}, clang++ gives ${by_clang}"
}

trace_of() {
  "$1" --seed "$2" | grep --only-matching --max-count=1 'trace_hash=[0-9a-f]*' ||
    die "$1 --seed $2 prints no trace_hash="
}
