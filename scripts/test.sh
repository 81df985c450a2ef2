# Implements ./run test and ./run pytest. ctest runs the tests in C++, and pytest those in Python.
# --full is a list of stages, each a process with its own log and its line in the table at the end.
# Sourced by ./run.

# name | estimated minutes on two slow cores, after the stages above it | what it shows
readonly STAGES="\
basic      | 22 | everything that ./run test runs
lint       |  1 | the format, the house rules, and the workflow for GitHub Actions
system     | 35 | real members with etcd's clients, the libraries, faults, attacks, the shop and the docs
asan       | 10 | real members under the address and undefined-behaviour sanitizers
mutants    | 13 | the tests find every known bug that is put back in
search     | 10 | every state of small clusters of Raft cores keeps the rules of safety
tsan       | 10 | real members under the thread sanitizer
slow       | 60 | the larger cases of the system tests, and backups in a real S3 server
release    | 40 | the files of ./run release and the Dockerfile work, and so do upgrades from the last version
kubernetes | 15 | Keel as the store of a real Kubernetes node, and the Helm chart on that node"

# These tests show the four main jobs on real members: running a cluster, storing data through the SDK,
# taking and restoring backups, and cutting the cluster apart. They need no root, and download nothing.
readonly BASIC_TESTS=(
  tests/system/keeld/cluster_test.py
  tests/system/clients/{orders,abilities,values,lost_replies}_test.py
  tests/system/backup/{drill,pages}_test.py
  tests/system/chaos/{sandbox,short_runs}_test.py
)
readonly BASIC_PROGRAMS=(keeld keelctl keel-sandbox keel-jepsen keel-chaos client_driver)

help_test() {
  cat <<'HELP'
Usage: ./run test [--full | --stage NAME...]

Builds and runs the unit tests and short simulations. Then it tests the four main jobs on real
members: running a cluster, storing data, backups, and partitions (docs/design/testing.md).

  --full        Run all stages: also the system tests, sanitizers, mutants, packages and Kubernetes.
                It needs root and micromamba. Each stage writes its log to build/logs/STAGE.log.
  --stage NAME  Run only this stage; repeat the option for more. `--stage help` lists them.

`./run unit` and `./run pytest` run single tests, and `./run soak` the long ones.
HELP
}

command_test() {
  local -a stages=()
  local is_full=0
  while (($#)); do
    case "$1" in
      --full) is_full=1; shift ;;
      --stage) stages+=("$(value_of "$@")"); shift 2 ;;
      --run-stage) "stage_$(value_of "$@")"; return ;;
      *) die_usage "test: unknown option '$1'" ;;
    esac
  done
  if ((is_full)); then
    ((${#stages[@]} == 0)) || die_usage "test: give either --full or --stage"
    mapfile -t stages < <(cut -d ' ' -f 1 <<<"${STAGES}")
  fi
  case "${#stages[@]} ${stages[*]}" in
    "0 ") stage_basic ;;
    "1 help") say "stage      | minutes on two cores | what it shows"$'\n'"${STAGES}" ;;
    *) run_stages "${stages[@]}" ;;
  esac
}

help_pytest() {
  cat <<'HELP'
Usage: ./run pytest [PATH...] [FLAGS]

Builds and installs everything that the system tests need, and runs pytest. For example:

  ./run pytest tests/system/backup -k survivor

  -k TEXT              Run the tests whose names contain this text.
  -m slow              Run the tests that are marked slow (or soak) instead of the others.
  -n N                 Run N tests at a time.
  --collect-only -q    List the tests.
  --program NAME=PATH  Use another program, such as keeld=build/tsan/bin/keeld.
  --flags              List all flags.

Paths are relative to the root of the repository. `/usr/bin/python3 -m pytest` runs the tests too,
but builds and installs nothing. Some tests need root, and say so.
HELP
}

command_pytest() {
  if [[ " $* " == *" --flags "* ]]; then ensure_packages pytest; else prepare_system_tests >&2; fi
  exec_program /usr/bin/python3 -m pytest "$@"
}

prepare_system_tests() {
  ensure_packages build test-build conformance clients chaos shop postgres docs
  build release
}

# run_ctest PRESET [ARGUMENT...]
run_ctest() {
  ctest --preset "$1" --parallel "$(jobs)" --no-label-summary "${@:2}" && return
  sed -n "s/^[0-9]*:\(.*\)/replay: ctest --preset $1 -R '^\1\$'/p" "$(directory_of "$1")/Testing/Temporary/LastTestsFailed.log"
  return 1
}

# Many tests wait for servers much of the time, so more of them run at once than there are cores. Only
# Debian's own Python finds Debian's packages.
run_pytest() { /usr/bin/python3 -m pytest --quiet -n $(($(jobs) < 7 ? $(jobs) + 3 : 10)) "$@"; }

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

stage_basic() {
  local failed=0
  say "On two cores, the first run after ./run up takes 10 to 20 minutes, and later ones about 3."
  ensure_packages build test-build pytest
  build release checks "${BASIC_PROGRAMS[@]}"
  run_ctest release --label-regex '^(unit|sim)$' || failed=1
  run_pytest "${BASIC_TESTS[@]}" || failed=1
  ((failed == 0)) || die "some tests have failed: the lines above that begin with 'replay:' run them again"
  say "All tests have passed."
}

stage_lint() {
  ensure_packages format conformance
  check_format
  go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.1 .github/workflows/*.yml
  run_pytest -n "$(jobs)" tests/lint
}

stage_system() {
  local failed=0
  prepare_system_tests
  run_pytest --languages cpp,python,go,java --ignore=tests/lint "${BASIC_TESTS[@]/#/--ignore=}" || failed=1
  run_ctest release --label-regex '^cover$' || failed=1
  return "${failed}"
}

stage_asan() {
  build asan-ubsan keeld api_test fuzz_inputs
  check_mutex_annotations
  run_ctest asan-ubsan --tests-regex '^(api_test|fuzz_inputs_.*)$'
  ASAN_OPTIONS=detect_stack_use_after_return=1 UBSAN_OPTIONS=print_stacktrace=1 test_sanitized_server asan-ubsan
}

# ThreadSanitizer does not see how uninstrumented libraries synchronise. It would report the memcmp in
# LevelDB's skip list, and glibc's copy of the time zone's name, which it replaces unless TZ is set.
stage_tsan() {
  build tsan keeld
  TSAN_OPTIONS=halt_on_error=1:second_deadlock_stack=1:intercept_memcmp=0 TZ=UTC test_sanitized_server tsan
}

# A cluster survives the end of one member, so the tests search the members' logs for reports.
test_sanitized_server() {
  build release keelctl
  ensure_packages conformance
  run_pytest -n "$(jobs)" --program "keeld=build/$1/bin/keeld" -m 'not soak' \
    tests/system/{faults/{races,api_fuzz},keeld/{threads,values},conformance/{python,auth,tls_auth}}_test.py
}

# Only clang has the thread-safety analysis, and it has just compiled the server. Here it reads the SDK
# and the tools too, without generating code.
check_mutex_annotations() {
  build asan-ubsan generated_headers keel_pch_tools
  ninja -C build/asan-ubsan -t commands keelctl keel-jepsen keel-sandbox |
    grep -E -- ' -o (client|tools|jepsen)/[^ ]*\.o -c ' | grep -v '/assets\.cc$' |
    sed -E 's/^.*ccache //; s/ -MD .* -c / -fsyntax-only -Qunused-arguments /' |
    xargs --delimiter='\n' --max-args=1 --max-procs="$(jobs)" sh -c ||
    { say "failed: clang rejects a file of the SDK or the tools"; return 1; }
}

# Beside the hunts, whole nodes are simulated until every fault has met every phase. The longest
# programs come first.
stage_mutants() {
  local -a hunts=(keel-node-mutants keel-mutants keel-{crash,kv,archive,search}-mutants)
  build release "${hunts[@]}" keel-scenarios-mutants keel-sim-node
  local -a commands=("keel-sim-node --cover" "${hunts[@]}" "keel-scenarios-mutants --table tests/sim/scenarios/mutants.txt")
  side_by_side "$(($(jobs) + 1))" "${commands[@]/#/timeout --foreground --verbose 45m build/bin/}" | add_up_mutants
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

stage_search() {
  build release keel-search
  build/bin/keel-search
}

stage_slow() {
  local failed=0
  ensure_packages packaging-test
  prepare_system_tests
  build release client_driver_{retry_without_session,watch_resumes_late}
  run_ctest release --label-regex '^slow$' || failed=1
  run_pytest -m slow --languages cpp,python,go,java --ignore=tests/system/s3 || failed=1
  run_pytest -m 'not soak' --store seaweedfs tests/system/s3 || failed=1
  run_pytest -m 'not soak' --store minio tests/system/s3 || failed=1
  return "${failed}"
}

stage_release() {
  command_release
  ensure_packages conformance clients packaging-test
  run_pytest -n 0 tests/system/release
}

stage_kubernetes() {
  build release keeld keelctl
  ensure_packages conformance kubernetes postgres
  run_pytest -n 0 tests/system/kubernetes
}

# -- Running the stages in order -------------------------------------------------------------------

# Runs every stage, even after one has failed. It succeeds only if all have passed.
run_stages() {
  local name row minutes=0 failed=0 began result table=""
  for name in "$@"; do
    row="$(awk -v name="${name}" '$1 == name { print $3 }' <<<"${STAGES}")"
    [[ -n "${row}" ]] || die_usage "unknown stage '${name}'; --stage help lists them"
    minutes=$((minutes + row))
    if [[ "${name}" =~ system|slow|release|kubernetes ]]; then require_root "the stage ${name}"; fi
    if [[ "${name}" == release ]] && ! can_make_tarball; then
      die "the stage release needs Debian 12, on which releases are made: choose the other stages with --stage"
    fi
    if [[ "${name}" =~ slow|release|kubernetes ]] && ! command -v micromamba >/dev/null; then
      die "the stage ${name} takes programs from conda-forge: install micromamba, and put it on the PATH"
    fi
  done
  say "On two cores, this takes about ${minutes} min."
  mkdir -p build/logs
  # After a run with sudo, the owner of the clone must still be able to build and to clean.
  if [[ "${SUDO_UID:-0}" != 0 ]]; then trap 'chown -R --from=root --reference=. .' EXIT; fi
  for name in "$@"; do
    say "-- ${name}: running (log: build/logs/${name}.log)"
    began=${SECONDS} result=passed
    run_stage "${name}" "build/logs/${name}.log" || result=failed failed=$((failed + 1))
    printf -v row '%-10s %s in %4d s  %s' "${name}" "${result}" $((SECONDS - began)) "$(evidence_in "build/logs/${name}.log")"
    say "-- ${row}"
    table+=$'\n'"${row}"
  done
  say "${table}"
  say "stages: $(($# - failed)) passed, ${failed} failed"
  ((failed == 0))
}

# run_stage NAME LOG: fails if the stage fails or hangs, or if the compiler or CMake has printed a warning.
run_stage() {
  local name="$1" log="$2" code=0
  local -a install_option=()
  ((MAY_INSTALL)) || install_option=(--no-install)
  : >"${log}"
  timeout --verbose --kill-after=10 2h env --default-signal "${KEEL_ROOT}/run" test "${install_option[@]}" \
    --run-stage "${name}" >"${log}" 2>&1 </dev/null &
  # timeout gives the stage a process group of its own, which Ctrl-C does not reach.
  local stage=$!
  trap 'kill -INT "${stage}"; wait; exit 130' INT TERM HUP
  if [[ -t 1 ]]; then tail --pid="${stage}" --follow "${log}" | grep --line-buffered -E '^building: |%\]$' & fi
  wait "${stage}" || code=$?
  wait
  trap - INT TERM HUP
  if ((code != 0)); then
    tail -n 150 "${log}"
    grep '^replay: ' "${log}" || say "replay: ./run test --stage ${name}"
    return 1
  fi
  ! grep -E -A 5 'warning: .*\[-W|^CMake.* Warning' "${log}"
}

# Prints the summaries of ctest, pytest and the mutants in a log, as one line.
evidence_in() {
  { grep -E '^[0-9]+% tests passed|^[0-9]+ (passed|failed|errors?)\b.* in [0-9]' "$1"; grep '^mutants: ' "$1" | tail -n 1; } |
    paste -sd ';' | sed 's/;/; /g'
}
