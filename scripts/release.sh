# Implements ./run release and ./run version. Sourced by ./run.

readonly RELEASE_PARTS="debs tarball image chart python java"

help_release() {
  cat <<'HELP'
Usage: ./run release [PART...]

Makes the files that users download, with their SBOMs and SHA256SUMS, in build/release/. It first
empties that folder. It publishes nothing, and needs neither root nor Docker. The parts are:

  debs     the Debian packages keel-server, keel-client, keel-sandbox and libkeel-dev
  tarball  the programs with their libraries, for other Linux systems; made from the Debian packages
  image    the container image; also made from the Debian packages
  chart    the Helm chart
  python   the wheel of the Python library
  java     the jars and POMs of the Java library and the Spring Boot starter

Without a PART it makes all of them.
HELP
}

command_release() {
  local part parts="${*:-${RELEASE_PARTS}}"
  for part in "$@"; do
    [[ " ${RELEASE_PARTS} " == *" ${part} "* ]] || die_usage "release: unknown part '${part}': want ${RELEASE_PARTS// /, }"
  done
  python3 -B scripts/packaging/version.py >/dev/null
  if [[ "${parts}" =~ debs|tarball|image ]]; then
    build release keeld keelctl keel-sandbox keel
    ensure_packages packaging
    ensure_package_lists busybox
  fi
  if [[ "${parts}" == *python* ]]; then ensure_packages wheel; fi
  if [[ "${parts}" == *java* ]]; then ensure_packages java; fi
  rm -rf build/release
  # shellcheck disable=SC2086
  python3 -B scripts/packaging/release.py build/release ${parts}
}

help_version() {
  cat <<'HELP'
Usage: ./run version [NEW]

Prints Keel's version, which CMakeLists.txt defines. It fails if a file that repeats the version,
such as a POM, the Helm chart or a page, has another one.

With NEW, such as 1.2.3, it writes that version into all of these files.
HELP
}

command_version() {
  (($# <= 1)) || die_usage "version takes at most one argument"
  [[ $# == 0 || "$1" =~ ^[0-9]+\.[0-9]+\.[0-9]+$ ]] || die_usage "version: invalid version '$1': want three numbers, such as 1.2.3"
  python3 -B scripts/packaging/version.py "$@"
}
