# Implements ./run sandbox. Sourced by ./run.

help_sandbox() {
  cat <<'HELP'
Usage: ./run sandbox COMMAND [FLAGS]

Runs a cluster for your own program, and breaks it on command (docs/guides/partitions.md).

  explore --check CMD -- PROG   Run PROG with each fault at each of its calls, and report its bugs.
  start [--nodes 5] [--detach]  Run a cluster at 127.0.0.1:2391 and the next ports, until Ctrl-C.
  cut leader                    Cut a member off from its peers: leader, follower, n1, n2, ...
  split n1,n2                   Separate these members from the others.
  bridge n1                     Split the other members into halves that both reach n1.
  delay 50ms                    Delay all data between the members.
  slow-disk 7s                  Delay each sync of the members.
  freeze | kill | restart n1    Suspend, kill or restart a process.
  heal                          End all faults, and wait until the cluster serves.
  random [--time 10m]           Inject and heal one random fault after another.
  status | leader | endpoints   Print the members and the faults, the leader, or the addresses.
  stop                          Stop the members and delete their data.
  --flags                       List all commands with their arguments and flags.

Exit codes: 0 success, 1 failure, 2 invalid command line, 3 no sandbox runs, 130 interrupted.
explore exits with 1 if a check fails, and with 2 if it cannot explore.
HELP
}

command_sandbox() {
  (($# > 0)) || die_usage "sandbox: name a command, such as start"
  # A fault must take effect at once, so only the commands that start members check the build.
  if [[ " $* " =~ \ (start|explore)\  || ! -x build/bin/keel-sandbox ]]; then
    build release keeld keel-sandbox >&2
  fi
  if [[ "$1" == explore ]]; then
    # The user's commands name files in the user's directory.
    cd -- "${CALLER_DIRECTORY}" || exit 2
    exec "${KEEL_ROOT}/build/bin/keel-sandbox" "$@"
  fi
  # The program prints its hints with this name.
  exec_program -a "./run sandbox" build/bin/keel-sandbox "$@"
}
