# Implements ./run test, which has three tiers. The first two are one build and one run of ctest.
# --full is a list of stages, each a process with its own log, time limit and line in the table at
# the end. Sourced by ./run.

# name | minutes that it may take on two cores, including its build from nothing | what it shows
# Stages that find the most errors per hour come first; very long stages come last, for runs without
# a budget.
readonly STAGES="\
release     | 25 | everything that ./run test runs
mutants     | 11 | the tests catch every known bug that is put back in, and the simulator covers every fault
asan-server | 15 | real members under the address and undefined-behaviour sanitizers
tsan-server | 15 | real members under the thread sanitizer
includes    | 20 | each file compiles alone, so it includes what it uses
asan-sim    |  4 | 500 seeds under the address and undefined-behaviour sanitizers
tsan-sim    |  4 | 500 seeds under the thread sanitizer
fuzz-coding |  2 | a million malformed inputs for the decoder
fuzz-raft   |  4 | a million malformed inputs for the core
crash       |  3 | a crash at every disk operation: 60,000 disk images of the log, and as many of the store
fuzz-http2  |  9 | a million malformed HTTP/2 streams
fuzz-values |  3 | a million malformed stored values
kubernetes  | 15 | Keel under kubeadm and kube-apiserver, and the Helm chart with the real controllers
packages    | 12 | the Debian packages install, upgrade under load and purge in a clean system; the image starts
docs        | 10 | the long commands of the documentation start: chaos, simulations, benchmarks, the shop
benchmarks  |  9 | the benchmarks of single parts run to their end, on a small store
current     | 40 | the conformance suites by the newest clients, and the tests of etcd and Kubernetes
fuzz-peer   |  4 | a million malformed streams between members
fuzz-grpc   |  9 | a million malformed gRPC calls
fuzz-http1  |  4 | a million malformed HTTP/1.1 requests
fuzz-json   |  5 | a million malformed requests to the JSON gateway
fuzz-jwt    |  5 | a million malformed JSON Web Tokens
sim-nodes   | 25 | two thousand seeds of whole nodes
asan-unit   | 35 | unit tests and scenarios under the address and undefined-behaviour sanitizers
tsan-unit   | 35 | unit tests and scenarios under the thread sanitizer
faults      | 40 | long faults of real processes: ten minutes of resets, a million missed writes, 200 outages
chaos       | 14 | no anomaly in ten minutes of every fault on five real processes
planted     | 32 | the chaos tool finds known bugs in real processes
clang       |  5 | the other compiler: tests, and the same trace for the same seed
lint        |  6 | format, house rules, clang-tidy over every file
fuzz-stream |  3 | a million malformed snapshot streams
fuzz-vote   |  4 | a million malformed vote files
fuzz-txn    | 12 | a million malformed commands
fuzz-log    | 20 | a million malformed logs
fuzz-tls    | 45 | a million damaged TLS handshakes"

help_test() {
  cat <<'HELP'
Usage: ./run test [--quick | --full] [--stage NAME]... [--budget-minutes N]

Builds everything, then runs the unit tests, scenarios, examples, house rules, simulations and the
tests of real members (docs/testing.md).

  --quick             Run only the unit tests, the house rules and a few seeds.
  --full              Also run the sanitizers, mutants, clang, the newest clients, fuzzers and lint,
                      stage by stage. Each stage writes its log to build/logs/STAGE.log.
  --stage NAME        Run only this stage; repeat the option for more. `--stage help` lists them.
  --budget-minutes N  Leave out the stages that do not fit into N minutes, and list them.
HELP
}

command_test() {
  local tier=default budget_minutes=0
  local -a only=()
  while (($#)); do
    case "$1" in
      --quick) tier=quick; shift ;;
      --full) tier=full; shift ;;
      --budget-minutes) budget_minutes="$(value_of "$@")"; require_number "$1" "$2"; shift 2 ;;
      --stage) tier=full; only+=("$(value_of "$@")"); shift 2 ;;
      --run-stage) "stage_$(value_of "$@" | tr - _)"; return ;;
      *) die_usage "test: unknown option '$1'" ;;
    esac
  done
  case "${tier}" in
    quick) test_preset release '^(unit|lint|quick)$' ;;
    default) stage_release ;;
    full) test_full "${budget_minutes}" "${only[@]}" ;;
  esac
}

# test_preset PRESET [LABELS]: builds everything, then runs the tests with one of the labels, or all
# tests that are not labelled slow. Ends with ctest's summary.
test_preset() {
  build "$1"
  if (($# == 1)); then ensure_packages conformance chaos shop docs; fi
  local -a selection=(--label-exclude '^slow$')
  if (($# > 1)); then selection+=(--label-regex "$2"); fi
  local code=0
  # Many tests wait for servers much of the time, so two more tests run than there are cores.
  python3 -B scripts/progress.py test "$(directory_of "$1")" --output-on-failure --no-tests=error \
    --parallel "$(($(jobs) + 2))" "${selection[@]}" || code=$?
  ((code == 0)) || tell_failures "$1"
  return "${code}"
}

# tell_failures PRESET: prints the last line of each failed test at the end of the run, because
# ctest prints it far above.
tell_failures() {
  local directory
  directory="$(directory_of "$1")"
  awk -F '[0-9]+/[0-9]+ Testing: ' '
    NR == FNR { sub(/^[0-9]+:/, ""); failed[$0] = 1; next }
    NF == 2 { name = $2; word = ""; next }
    /^<end of output>/ || /^Test time =/ { if (name in failed) print "failed: " name ": " word; name = ""; next }
    /[^ ]/ { word = $0 }' "${directory}/Testing/Temporary/"{LastTestsFailed,LastTest}.log
}

# -- The stages ----------------------------------------------------------------------------------

stage_release() { test_preset release; }
stage_asan_unit() { test_preset asan-ubsan '^(unit|scenario)$'; }
stage_tsan_unit() { test_preset tsan '^(unit|scenario)$'; }
stage_lint() { command_lint --all; }
stage_includes() { check_each_file_alone; }
stage_fuzz_raft() { command_fuzz raft_step --runs 1000000; }
stage_fuzz_coding() { command_fuzz base_coding --runs 1000000; }
stage_fuzz_values() { command_fuzz kv_value --runs 1000000; }
stage_fuzz_stream() { command_fuzz kv_snapshot --runs 1000000; }
stage_fuzz_peer() { command_fuzz peer_frames --runs 1000000; }
stage_fuzz_vote() { command_fuzz wal_vote --runs 1000000; }
stage_fuzz_txn() { command_fuzz kv_txn --runs 1000000; }
stage_fuzz_log() { command_fuzz wal_record --runs 1000000; }
stage_fuzz_http2() { command_fuzz net_http2 --runs 1000000; }
stage_fuzz_grpc() { command_fuzz net_grpc --runs 1000000; }
stage_fuzz_http1() { command_fuzz net_http1 --runs 1000000; }
stage_fuzz_tls() { command_fuzz net_tls --runs 1000000; }
stage_fuzz_json() { command_fuzz net_gateway --runs 1000000; }
stage_fuzz_jwt() { command_fuzz auth_jwt --runs 1000000; }
stage_benchmarks() { KEEL_BENCH_KEYS=20000 command_bench --parts; }
stage_current() { command_conformance --current; }
stage_crash() { (command_crash --workload wal) && command_crash --workload kv; }

# The pages run without the network and keep no files, so their programs and packages must exist before.
stage_docs() {
  build release all keeld-mutants keel-mutants
  ensure_packages conformance chaos shop peers
  /usr/bin/python3 -B tests/docs/pages_suite.py --slow
}

# Runs one process per core and prints the sum of both runs. The stage fails if a cell of the matrix
# is empty in either run.
stage_sim_nodes() {
  build release keel-sim-node
  mkdir -p build/logs
  local half code=0
  local -a running=()
  for half in 0 1; do
    build/bin/keel-sim-node --seeds 1000 --first-seed $((1000 * half + 1)) >"build/logs/sim-nodes.${half}.log" 2>&1 &
    running+=($!)
  done
  for half in 0 1; do
    wait "${running[half]}" || code=$?
    cat "build/logs/sim-nodes.${half}.log"
  done
  sum_of_sims build/logs/sim-nodes.{0,1}.log || code=$?
  return "${code}"
}

sum_of_sims() {
  awk '/^sim: / { for (i = 2; i <= NF; i++) { split($i, part, "="); sum[part[1]] += part[2] } }
    END { print "sim: seeds=" sum["seeds"] " simulated_s=" sum["simulated_s"] " speed=" sum["speed"] \
                " violations=" sum["violations"] " empty_cells=" sum["empty_cells"]
          exit sum["seeds"] == 0 || sum["violations"] + sum["empty_cells"] > 0 }' "$@"
}

stage_faults() {
  build release
  ensure_packages conformance shop
  ctest --preset release --label-regex '^slow$'
}

stage_packages() {
  command_image
  ensure_packages packaging-test
  /usr/bin/python3 -B tests/deploy/packages_test.py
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
  /usr/bin/python3 -B tests/kubernetes/kubeadm_suite.py --server build/bin/keeld
  /usr/bin/python3 -B tests/kubernetes/chart_suite.py --server build/bin/keeld
  /usr/bin/python3 -B tests/kubernetes/migration_suite.py --server build/bin/keeld
}

stage_planted() {
  build release keeld-mutants keel-jepsen
  build/bin/keel-jepsen --mutants
}
stage_asan_sim() { simulate asan-ubsan --seeds 500; }
stage_tsan_sim() { simulate tsan --seeds 500; }
stage_asan_server() { test_sanitized_server asan-ubsan api_test; }
stage_tsan_server() { test_sanitized_server tsan; }

# test_sanitized_server PRESET [UNIT_TEST]. A cluster survives the end of one member, so the suites
# also search the members' logs for reports.
test_sanitized_server() {
  local suites='faults_(races|api_fuzz)|keeld_(threads|values)|conformance_(python|auth|tls_auth)'
  build release keelctl
  build "$1" keeld "${@:2}"
  ensure_packages conformance
  ctest --preset "$1" --parallel "$(jobs)" --tests-regex "^(${suites}${2:+|$2})\$"
}

# Beside the hunts, whole nodes are simulated until every fault has met every phase.
stage_mutants() {
  local -a hunts=(keel-{kv,crash,archive,node}-mutants keel-mutants)
  # A hunt that hangs must fail, so it must not return 124, which means that the budget has ended.
  local -a limited=(timeout --foreground --preserve-status --verbose 20m)
  build release "${hunts[@]}" keel-scenarios-mutants keel-sim-node
  mkdir -p build/logs
  build/bin/keel-sim-node --cover >build/logs/mutants.sim.log 2>&1 &
  local simulation=$! code=0 hunt
  "${limited[@]}" build/bin/keel-scenarios-mutants --table tests/scenarios/mutants.txt || code=$?
  for hunt in "${hunts[@]}"; do "${limited[@]}" "build/bin/${hunt}" || code=$?; done
  wait "${simulation}" || code=$?
  cat build/logs/mutants.sim.log
  return "${code}"
}

stage_clang() {
  test_preset clang '^(unit|scenario|example)$'
  build release keel-sim
  local seed
  for seed in 1 2 3; do same_trace "${seed}"; done
  say "The same traces by both compilers."
}

simulate() {
  local preset="$1"
  shift
  build "${preset}" keel-sim
  "build/${preset}/bin/keel-sim" "$@"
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
  local budget_seconds=$((60 * $1)) failed=0 passed=0 name minutes about
  shift
  local -a table=()
  if [[ "${1:-}" == help ]]; then
    say "${STAGES}"
    return
  fi
  check_stage_names "$@"
  mkdir -p build/logs
  SECONDS=0
  while IFS='|' read -r name minutes about; do
    name="${name// /}"
    is_chosen "${name}" "$@" || continue
    if ((budget_seconds && SECONDS + 60 * minutes > budget_seconds)); then
      table+=("not run: out of time|${name}|0|${about}")
      say "-- ${name}: not run: out of time"
      continue
    fi
    run_stage "${name}" "${budget_seconds}"
    case "${STAGE_RESULT}" in
      passed) passed=$((passed + 1)) ;;
      failed) failed=$((failed + 1)) ;;
    esac
    table+=("${STAGE_RESULT}|${name}|${STAGE_SECONDS}|${STAGE_EVIDENCE}")
  done <<<"${STAGES}"
  print_table "${table[@]}"
  local unfinished=$((${#table[@]} - passed - failed))
  ((unfinished == 0)) || say "WARNING: ${unfinished} stages did not fit into the budget, and have checked nothing."
  say "stages: ${passed} passed, ${failed} failed"
  ((failed == 0))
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
    grep -q "^${chosen} *|" <<<"${STAGES}" || die_usage "unknown stage '${chosen}'"
  done
}

# run_stage NAME BUDGET_SECONDS: sets STAGE_RESULT, STAGE_SECONDS and STAGE_EVIDENCE. A stage that
# exceeds the budget is stopped and has the result "out of time". Only the first stage then counts
# as failed, because the run is useless without it.
run_stage() {
  local name="$1" limit=0 began=${SECONDS} code=0 log="build/logs/$1.log"
  local -a install_option=()
  if (($2)); then limit=$(($2 - SECONDS)); fi
  ((MAY_INSTALL)) || install_option=(--no-install)
  say "-- ${name}: running (log: ${log})"
  timeout --kill-after=10 "${limit}" "${KEEL_ROOT}/run" test "${install_option[@]}" \
    --run-stage "${name}" >"${log}" 2>&1 </dev/null || code=$?
  STAGE_SECONDS=$((SECONDS - began))
  STAGE_RESULT=passed
  STAGE_EVIDENCE="$(evidence_in "${log}" '^$')"
  if ((code != 0)); then
    STAGE_RESULT=failed
    STAGE_EVIDENCE="$(evidence_in "${log}" '^100%')$(sed -n 's/^failed: /; /p' "${log}" | tr -d '\n' | cut -c -600)"
    if ((code == 124 || code == 137)); then
      STAGE_EVIDENCE="stopped at the end of the budget"
      [[ "${name}" == release ]] || STAGE_RESULT="out of time"
    fi
    tail -n 100 "${log}"
  fi
  say "-- ${name}: ${STAGE_RESULT} in ${STAGE_SECONDS} s: ${STAGE_EVIDENCE}"
}

# Prints the line of a log that shows the stage's outcome: its own closing line or ctest's summary.
# If a stage failed without either, this is its last line.
evidence_in() {
  local line outcome='^[0-9]+% tests passed|^(sim|crash|mutants|fuzz|lint|conformance|chaos): '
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
