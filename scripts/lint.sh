# Implements ./run format and ./run lint. Sourced by ./run.

# Lists every C++ file of the tree, committed or not.
cpp_files() {
  find . \( -path ./build -o -path ./.git \) -prune -o \
    -type f \( -name '*.h' -o -name '*.cc' \) -print | sed 's|^\./||' | LC_ALL=C sort
}

# Lists the C++ sources that differ from the last commit.
changed_sources() {
  {
    git -c safe.directory="${KEEL_ROOT}" diff --name-only --diff-filter=d HEAD
    git -c safe.directory="${KEEL_ROOT}" ls-files --others --exclude-standard
  } | grep '\.cc$' | LC_ALL=C sort -u || true
}

help_format() {
  cat <<'HELP'
Usage: ./run format [--check]

Formats all C++ files in place.

  --check  Change nothing, and list the files that are not formatted.
HELP
}

command_format() {
  ensure_packages format
  case "${1:-}" in
    '') cpp_files | xargs clang-format-19 -i ;;
    --check) check_format ;;
    *) die_usage "format: unknown option '$1'" ;;
  esac
}

check_format() {
  if ! cpp_files | xargs --max-args=100 --max-procs="$(jobs)" clang-format-19 --dry-run --Werror; then
    say "Some files are not formatted: run ./run format."
    return 1
  fi
}

help_lint() {
  cat <<'HELP'
Usage: ./run lint [--all]

Checks the format and the house rules, and runs clang-tidy on the files that differ from the last
commit.

  --all  Run clang-tidy on every file. Its analyzer then follows calls only into small functions.
HELP
}

command_lint() {
  local check_tidy failed=0
  case "${1:-}" in
    '') check_tidy=tidy_changed_files ;;
    --all) check_tidy=tidy_all_files ;;
    *) die_usage "lint: unknown option '$1'" ;;
  esac
  ensure_packages build clang format lint
  check_format || failed=1
  python3 -B -m tests.lint.house_rules || failed=1
  "${check_tidy}" || failed=1
  if ((failed)); then
    say "lint: failed"
    exit 1
  fi
  say "lint: ok"
}

# prepare_to_read PRESET: brings the compile commands and the generated headers up to date.
prepare_to_read() {
  configure "$1"
  ninja -C "$(directory_of "$1")" -j "$(jobs)" generated_headers
}

# Compiles each file alone. The other builds read many files as one, so a file may rely on an
# include of another file.
check_each_file_alone() {
  prepare_to_read lint
  python3 -B -m tests.lint.compile_alone build/lint/compile_commands.json --jobs "$(jobs)"
}

tidy_all_files() {
  prepare_to_read clang
  python3 -B -m tests.lint.tidy_all build/clang/compile_commands.json --jobs "$(jobs)"
}

# Runs clang-tidy with the compile commands of a configuration that is never built.
tidy_changed_files() {
  local sources compiled source
  sources="$(changed_sources)"
  [[ -n "${sources}" ]] || return 0
  prepare_to_read lint
  compiled="$(grep '"file":' build/lint/compile_commands.json)"
  for source in ${sources}; do
    # Files that this build does not compile, such as fuzzers, are checked by the build that
    # compiles them.
    if grep -qF "/${source}\"" <<<"${compiled}"; then say "${source}"; fi
  done | xargs --no-run-if-empty --max-args=1 --max-procs="$(jobs)" \
    clang-tidy -p build/lint --quiet 2> >(grep -v 'warnings generated' >&2)
}
