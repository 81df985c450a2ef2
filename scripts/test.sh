# Implements ./run test, which has three tiers. The first two are one build and one run of ctest.
# --full is a list of stages, each a process with its own log, time limit and line in the table at
# the end. Sourced by ./run.

# name | minutes that it may take on two cores, after the stages above it | what it shows
# Stages that have found the most errors per hour come first. CI runs the first five, whose seeds and
# inputs are fixed.
readonly STAGES="\
release     |  25 | everything that ./run test runs
clients     |   6 | the libraries for C++, Python, Go and Java pass the same scenarios, which find their planted bugs
asan-server |  12 | real members under the address and undefined-behaviour sanitizers, and the annotations of mutexes
s3          |   4 | backups, disasters and faults with SeaweedFS, a real S3 server; it needs micromamba
mutants     |  10 | the tests catch every known bug that is put back in, and the simulator covers every fault
tsan-server |  15 | real members under the thread sanitizer
seeds       |  30 | new seeds for the simulators, the model of the store and the API's fuzzer
includes    |  20 | each file compiles alone, so it includes what it uses
kubernetes  |  15 | Keel under kubeadm and kube-apiserver, and the Helm chart with the real controllers
packages    |  15 | every file of ./run release installs and runs; the Debian packages also upgrade under load and purge
arm64       |  20 | under qemu, the tests of the formats pass, and a member agrees with members of this machine
docs        |  10 | the long commands of the documentation start: chaos, simulations, benchmarks, the shop
benchmarks  |   9 | the benchmarks of single parts run to their end, on a small store
current     |  40 | the conformance suites by the newest clients, and the tests of etcd and Kubernetes
faults      |  40 | long faults of real processes: ten minutes of resets, a million missed writes, 200 outages
chaos       |  14 | no anomaly in ten minutes of every fault on five real processes
client-load |   7 | no error and no anomaly in five minutes of all faults, with the libraries of all languages
planted     |  32 | the chaos tool finds known bugs in real processes
asan-unit   |  35 | unit tests, scenarios and a few seeds under the address and undefined-behaviour sanitizers
tsan-unit   |  35 | unit tests under the thread sanitizer
clang       |  25 | the other compiler: tests, and the same trace for the same seed
lint        |  60 | format, house rules, clang-tidy over every file
fuzz        |  75 | a million new inputs for each fuzzer"

help_test() {
  cat <<'HELP'
Usage: ./run test [--quick | --full] [--stage NAME]... [--budget-minutes N]

Builds everything, then runs the unit tests, scenarios, examples, house rules, simulations and the
tests of real members (docs/design/testing.md). It first says how long that will take.

  --quick             Run only the unit tests, the house rules and a few seeds.
  --full              Also run the sanitizers, mutants, new seeds, the newest clients, fuzzers and
                      lint, stage by stage. Each stage writes its log to build/logs/STAGE.log.
  --stage NAME        Run only this stage; repeat the option for more. `--stage help` lists them.
  --budget-minutes N  Leave out the stages that do not fit into N minutes, and list them. The
                      first stage always runs to its end.

Once everything is built, `ctest --preset release -N` lists the tests, and
`ctest --preset release -R NAME` runs one. `./run unit` builds and runs one program of unit tests.
HELP
}

command_test() {
  local tier=default is_quick=0 budget_minutes=0
  local -a only=()
  while (($#)); do
    case "$1" in
      --quick) is_quick=1; shift ;;
      --full) tier=full; shift ;;
      --budget-minutes) budget_minutes="$(value_of "$@")"; require_number "$1" "$2"; shift 2 ;;
      --stage) tier=full; only+=("$(value_of "$@")"); shift 2 ;;
      --run-stage) "stage_$(value_of "$@" | tr - _)"; return ;;
      *) die_usage "test: unknown option '$1'" ;;
    esac
  done
  if ((is_quick)); then
    [[ "${tier}" == default ]] || die_usage "test: --quick does not go with --full or --stage"
    tier=quick
  fi
  case "${tier}" in
    quick) test_preset release '^(unit|lint|quick)$' ;;
    default) stage_release ;;
    full) test_full "${budget_minutes}" "${only[@]}" ;;
  esac
}

# test_preset PRESET [LABELS]: builds everything, then runs the tests with one of the labels, or all
# tests that are not labelled slow. Ends with ctest's summary.
test_preset() {
  local -a selection=(--label-exclude '^slow$')
  if (($# > 1)); then selection+=(--label-regex "$2"); fi
  configure "$1"
  python3 -B scripts/progress.py estimate "$(directory_of "$1")" "$(jobs)" --parallel "$(tests_at_once)" "${selection[@]}"
  if (($# == 1)); then ensure_packages conformance chaos shop docs; fi
  build "$1"
  run_ctest "$1" --parallel "$(tests_at_once)" "${selection[@]}"
}

# Many tests wait for servers much of the time, so two more tests run than there are cores.
tests_at_once() { say $(($(jobs) + 2)); }

# run_ctest PRESET [ARGUMENT...]
run_ctest() {
  local code=0
  python3 -B scripts/progress.py test "$(directory_of "$1")" --output-on-failure --no-tests=error "${@:2}" || code=$?
  ((code == 0 || code == 130)) || tell_failures "$1"
  return "${code}"
}

# tell_failures PRESET: prints the last line of each failed test and the command that replays it, at
# the end of the run, because ctest prints the test's output far above.
tell_failures() {
  awk -F '[0-9]+/[0-9]+ Testing: ' -v preset="$1" '
    NR == FNR { sub(/^[0-9]+:/, ""); failed[$0] = 1; next }
    NF == 2 { name = $2; word = ""; next }
    /^<end of output>/ || /^Test time =/ {
      if (name in failed) printf "failed: %s: %s\nreplay: ctest --preset %s -R \047^%s$\047\n", name, word, preset, name
      name = ""; next
    }
    /[^ ]/ { word = $0 }' "$(directory_of "$1")/Testing/Temporary/"{LastTestsFailed,LastTest}.log
}

# side_by_side COUNT COMMAND...: runs COUNT of the commands at a time, and prints the output of each
# when it has ended. Each command is one argument. A command that takes new seeds prints its own replay.
side_by_side() {
  # shellcheck disable=SC2016
  printf '%s\0' "${@:2}" | xargs --null --max-args=1 --max-procs="$1" bash -c '
    output="$(eval "$0" 2>&1)" && printf "%s\n" "+ $0" "${output}" && exit
    printf "%s\n" "+ $0" "${output}" "failed: $0: ${output##*$'"'\\n'"'}"
    grep -q "^replay: " <<<"${output}" || echo "replay: $0"
    exit 1' || return 1
}

# -- The stages ----------------------------------------------------------------------------------

stage_release() { test_preset release; }
stage_asan_unit() { test_preset asan-ubsan '^(unit|scenario|quick)$'; }
stage_tsan_unit() { test_preset tsan '^unit$'; }
stage_lint() { command_lint --all; }
stage_includes() { check_each_file_alone; }
stage_benchmarks() { KEEL_BENCH_KEYS=20000 command_bench --parts; }
stage_current() { command_conformance --current; }

stage_fuzz() {
  local target
  local -a commands=()
  build fuzz
  for target in $(list_fuzz_targets); do commands+=("./run fuzz ${target} --runs 1000000"); done
  side_by_side "$(jobs)" "${commands[@]}"
  say "fuzz: runs=$((1000000 * ${#commands[@]})) crashes=0"
}

# The pages run without the network and keep no files, so their programs and packages must exist before.
stage_docs() {
  build release all keeld-mutants keel-mutants
  ensure_packages conformance chaos shop peers
  /usr/bin/python3 -B tests/system/docs/pages_test.py --slow
}

# Each run takes other seeds. docs/design/testing.md says how a finding becomes a fixed case.
stage_seeds() {
  local seed=$((SRANDOM % 1000000000 + 1))
  build release keeld keelctl keel-sim keel-sim-node keel-crash kv_model_test
  ensure_packages conformance
  side_by_side "$(jobs)" \
    "build/bin/keel-sim-node --first-seed ${seed} --seeds 200" \
    "build/bin/keel-sim --first-seed ${seed} --seeds 5000" \
    "build/bin/keel-crash --first-seed ${seed} --workload wal" \
    "build/bin/keel-crash --first-seed ${seed} --workload kv" \
    "build/bin/kv_model_test --seed ${seed} --operations 1000000" \
    "/usr/bin/python3 -B tests/system/faults/api_fuzz_test.py --slow --seed ${seed}"
  say "seeds: first=${seed} violations=0"
}

stage_faults() {
  build release
  ensure_packages conformance shop
  run_ctest release --label-regex '^slow$'
}

stage_packages() {
  ((EUID == 0)) || die "the stage packages needs root for its clean systems: run it with sudo"
  command_release
  ensure_packages packaging-test
  /usr/bin/python3 -B tests/system/release/release_test.py
  /usr/bin/python3 -B tests/system/release/packages_test.py
}

# These unit tests cover the formats: checksums, encryption, the log, the store, backups and the
# messages between members.
stage_arm64() {
  local -a tests=(base_test wal_test kv_test backup_test peer_test schema_test)
  build release keeld keelctl
  build arm64 keeld keelctl keel-sandbox "${tests[@]}"
  ensure_packages conformance
  run_ctest arm64 --parallel "$(jobs)" --tests-regex "^($(IFS='|' && say "${tests[*]}"))\$"
  /usr/bin/python3 -B tests/system/release/arm64_test.py
}

# The slow cases mostly wait, so they run beside the others.
stage_s3() {
  build release keeld keelctl
  ensure_packages conformance
  local suite="/usr/bin/python3 -B tests/system/s3/s3_suite.py --store seaweedfs"
  side_by_side 2 "${suite}" "${suite} --slow"
}

stage_clients() {
  build release keeld keelctl keel-sandbox keel-check client_driver{,_retry_without_session,_watch_resumes_late}
  ensure_packages conformance clients
  /usr/bin/python3 -B tests/system/clients/clients_test.py
  /usr/bin/python3 -B tests/system/clients/clients_test.py --slow
  /usr/bin/python3 -B tests/system/clients/go/go_test.py
}

stage_client_load() {
  build release keeld keel-sandbox keel-check client_driver
  ensure_packages conformance clients
  /usr/bin/python3 -B tests/system/clients/long_run.py
}

stage_chaos() {
  build release keeld keelctl keel-jepsen
  ensure_packages chaos
  build/bin/keel-jepsen --time 600 --nodes 5 --network packets --faults all --out build/chaos
}

stage_kubernetes() {
  ((EUID == 0)) || die "the stage kubernetes needs root for its namespaces: run it with sudo"
  build release keeld keelctl
  ensure_packages kubernetes
  /usr/bin/python3 -B tests/system/kubernetes/kubeadm_test.py --server build/bin/keeld
  /usr/bin/python3 -B tests/system/kubernetes/chart_test.py --server build/bin/keeld
  /usr/bin/python3 -B tests/system/kubernetes/migration_test.py --server build/bin/keeld
}

stage_planted() {
  build release keeld-mutants keel-jepsen
  build/bin/keel-jepsen --mutants
}

stage_asan_server() {
  test_sanitized_server asan-ubsan api_test fuzz_inputs
  check_mutex_annotations
}

stage_tsan_server() { test_sanitized_server tsan; }

# test_sanitized_server PRESET [TARGET...]: also runs the tests whose names begin with a target's. A
# cluster survives the end of one member, so the suites search the members' logs for reports.
test_sanitized_server() {
  local tests='faults_(races|api_fuzz)|keeld_(threads|values)|conformance_(python|auth|tls_auth)' target
  for target in "${@:2}"; do tests+="|${target}.*"; done
  build release keelctl
  build "$1" keeld "${@:2}"
  ensure_packages conformance
  run_ctest "$1" --parallel "$(jobs)" --tests-regex "^(${tests})\$"
}

# Only clang has the thread-safety analysis, and it has just compiled the server. Here it reads the SDK
# and the tools too, without generating code.
check_mutex_annotations() {
  build asan-ubsan generated_headers
  ninja -C build/asan-ubsan -t commands keelctl keel-jepsen keel-sandbox |
    grep -E -- ' -o (client|tools|jepsen)/[^ ]*\.o -c ' | grep -v '/assets\.cc$' |
    sed -E 's/^.*ccache //; s/ -MD .* -c / -fsyntax-only -Qunused-arguments /' |
    xargs --delimiter='\n' --max-args=1 --max-procs="$(jobs)" sh -c ||
    { say "failed: clang rejects a file of the SDK or the tools"; return 1; }
}

# Beside the hunts, whole nodes are simulated until every fault has met every phase. The longest
# programs come first.
stage_mutants() {
  local -a hunts=(keel-node-mutants keel-mutants keel-{crash,kv,archive}-mutants)
  build release "${hunts[@]}" keel-scenarios-mutants keel-sim-node
  local -a commands=("keel-sim-node --cover" "${hunts[@]}" "keel-scenarios-mutants --table tests/sim/scenarios/mutants.txt")
  side_by_side "$(tests_at_once)" "${commands[@]/#/timeout --foreground --verbose 25m build/bin/}" | add_up_mutants
}

# Passes each line on at once. Debian's awk would hold a failure back, and lose it if the stage is stopped.
add_up_mutants() {
  local line killed=0 survived=0
  while IFS= read -r line; do
    say "${line}"
    if [[ "${line}" =~ ^mutants:\ killed=([0-9]+)\ survived=([0-9]+) ]]; then
      killed=$((killed + BASH_REMATCH[1])) survived=$((survived + BASH_REMATCH[2]))
    fi
  done
  say "mutants: killed=${killed} survived=${survived}"
}

stage_clang() {
  test_preset clang '^(unit|scenario|example)$'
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

# -- Running the stages in order -------------------------------------------------------------------

test_full() {
  local budget_seconds=$((60 * $1)) failed=0 passed=0 name minutes about limit_seconds
  shift
  local -a table=() unfinished=()
  if [[ "${1:-}" == help ]]; then
    say "${STAGES}"
    return
  fi
  check_stage_names "$@"
  say "On two cores and with nothing built, this takes up to $(minutes_of_stages "$@") minutes."
  mkdir -p build/logs
  SECONDS=0
  while IFS='|' read -r name minutes about; do
    name="${name// /}"
    is_chosen "${name}" "$@" || continue
    # The first stage has no limit, because a run without it would check nothing.
    limit_seconds=0
    if ((budget_seconds && ${#table[@]})); then limit_seconds=$((budget_seconds - SECONDS)); fi
    if ((budget_seconds && ${#table[@]} && limit_seconds < 60 * minutes)); then
      STAGE_RESULT="not run: out of time" STAGE_SECONDS=0 STAGE_EVIDENCE="${about}"
    else
      run_stage "${name}" "${limit_seconds}"
    fi
    case "${STAGE_RESULT}" in
      passed) passed=$((passed + 1)) ;;
      failed) failed=$((failed + 1)) ;;
      *) unfinished+=("${name}") ;;
    esac
    table+=("${STAGE_RESULT}|${name}|${STAGE_SECONDS}|${STAGE_EVIDENCE}")
  done <<<"${STAGES}"
  print_table "${table[@]}"
  if ((${#unfinished[@]})); then
    say "WARNING: some stages did not fit into the budget. Run them with: ./run test ${unfinished[*]/#/--stage }"
  fi
  say "stages: ${passed} passed, ${failed} failed${unfinished:+, ${#unfinished[@]} skipped}"
  ((failed == 0))
}

# minutes_of_stages [CHOSEN...]
minutes_of_stages() {
  local name minutes sum=0
  while IFS='|' read -r name minutes _; do
    if is_chosen "${name// /}" "$@"; then sum=$((sum + minutes)); fi
  done <<<"${STAGES}"
  say "${sum}"
}

# is_chosen NAME [CHOSEN...]: succeeds if NAME was chosen, or if no stage was chosen.
is_chosen() {
  local name="$1" chosen
  shift
  (($#)) || return 0
  for chosen in "$@"; do [[ "${chosen}" != "${name}" ]] || return 0; done
  return 1
}

check_stage_names() {
  local chosen
  for chosen in "$@"; do
    [[ $'\n'"${STAGES}" == *$'\n'"${chosen// /_} "* ]] || die_usage "unknown stage '${chosen}'; --stage help lists them"
  done
}

# run_stage NAME LIMIT_SECONDS: sets STAGE_RESULT, STAGE_SECONDS and STAGE_EVIDENCE. A stage that
# exceeds a limit other than 0 is stopped, and has the result "out of time" unless a test has failed.
run_stage() {
  local name="$1" limit="$2" began=${SECONDS} code=0 log="build/logs/$1.log"
  local -a install_option=()
  ((MAY_INSTALL)) || install_option=(--no-install)
  say "-- ${name}: running (log: ${log})"
  : >"${log}"
  timeout --kill-after=10 "${limit}" env --default-signal "${KEEL_ROOT}/run" test "${install_option[@]}" \
    --run-stage "${name}" >"${log}" 2>&1 </dev/null &
  # timeout gives the stage a process group of its own, which Ctrl-C does not reach.
  local stage=$!
  trap 'kill "${stage}"; wait; exit 130' INT TERM HUP
  if [[ -t 1 ]]; then tail --pid="${stage}" --follow "${log}" | grep --line-buffered -E '^(building|testing): ' & fi
  wait "${stage}" || code=$?
  wait
  trap - INT TERM HUP
  STAGE_SECONDS=$((SECONDS - began))
  STAGE_RESULT=passed
  STAGE_EVIDENCE="$(evidence_in "${log}" '^$')"
  if ((code != 0)); then
    STAGE_RESULT=failed
    STAGE_EVIDENCE="$(evidence_in "${log}" '^100%')$(sed -n 's/^failed: /; /p' "${log}" | tr -d '\n' | cut -c -600)"
    if ((limit && STAGE_SECONDS >= limit)) && ! grep -Eq '^failed: |Test +#.*\*\*\*' "${log}"; then
      STAGE_RESULT="out of time" STAGE_EVIDENCE="stopped at the end of the budget"
    fi
    tail -n 100 "${log}"
    grep '^replay: ' "${log}" || say "replay: ./run test --stage ${name}"
  fi
  say "-- ${name}: ${STAGE_RESULT} in ${STAGE_SECONDS} s: ${STAGE_EVIDENCE}"
}

# Prints the line of a log that shows the stage's outcome: its own closing line or ctest's summary.
# If a stage failed without either, this is its last line.
evidence_in() {
  local line outcome='^[0-9]+% tests passed|^(seeds|mutants|fuzz|lint|conformance|chaos): '
  line="$(grep -E "${outcome}" "$1" | grep -v "$2" | tail -n 1)" || true
  [[ -n "${line}" ]] || line="$(grep -v '^ *$' "$1" | tail -n 1)" || true
  say "${line}"
}

print_table() {
  local row result name seconds evidence
  say ""
  printf '%-12s %-22s %7s  %s\n' stage result seconds evidence
  for row in "$@"; do
    IFS='|' read -r result name seconds evidence <<<"${row}"
    printf '%-12s %-22s %7s  %s\n' "${name}" "${result}" "${seconds}" "${evidence# }"
  done
}
