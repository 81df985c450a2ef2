# Implements ./run release and ./run version. Sourced by ./run.

readonly RELEASE_PARTS="debs tarball image arm64 chart python java"

help_release() {
  cat <<'HELP'
Usage: ./run release [ADDRESS] [PART...]

Makes the files that users download, with their SBOMs and SHA256SUMS, in build/release/. It first
empties that folder. It publishes nothing, and needs neither root nor Docker. The parts are:

  debs     the Debian packages keel-server, keel-client, keel-sandbox and libkeel-dev
  tarball  the programs with their libraries, for other Linux systems, and the same as a wheel
  image    the container image
  arm64    the tarball and the image for arm64, by a cross compiler
  chart    the Helm chart
  python   the wheel of the Python library
  java     the jars and POMs of the Java library and the Spring Boot starter

Without a PART it makes all of them. The parts tarball and arm64 need Debian 12.

ADDRESS is the web page of the repository, as https://HOST/PATH. The path of the Go module, the
name of the image and the links in the packages come from it. The first run writes it into the tree
and stops, so that you can commit that. The next run makes the files, and prints how to publish
them. Without ADDRESS, the files are for local use.
HELP
}

# The libraries of a later system need a later glibc than the tarball promises.
can_make_tarball() { grep -qx VERSION_CODENAME=bookworm /etc/os-release; }

command_release() {
  local part parts="" address=""
  for part in "$@"; do
    if [[ "${part}" == *[./:]* ]]; then
      [[ -z "${address}" ]] || die_usage "release takes only one address, but got '${address}' and '${part}'"
      address="${part}"
      continue
    fi
    [[ " ${RELEASE_PARTS} " == *" ${part} "* ]] || die_usage "release: unknown part '${part}': want ${RELEASE_PARTS// /, }"
    parts+=" ${part}"
  done
  parts="${parts:-${RELEASE_PARTS}}"
  if [[ "${parts}" =~ tarball|arm64 ]] && ! can_make_tarball; then
    die "the tarballs need the libraries of Debian 12, so make a whole release there, for example in a container." \
      "This system can make the other parts: ./run release debs image chart python java"
  fi
  python3 -B -m scripts.packaging.version >/dev/null
  if [[ -n "${address}" ]]; then python3 -B -m scripts.packaging.address write "${address}"; fi
  if [[ "${parts}" =~ debs|tarball|arm64 ]]; then ensure_packages packaging; fi
  if [[ "${parts}" == *debs* ]]; then build release keeld keelctl keel-sandbox keel; fi
  if [[ "${parts}" =~ tarball|image ]]; then build release keeld keelctl keel-sandbox; fi
  if [[ "${parts}" == *arm64* ]]; then
    build "$([[ "$(uname -m)" == aarch64 ]] && say release || say arm64)" keeld keelctl keel-sandbox
  fi
  if [[ "${parts}" =~ tarball|image|arm64 ]]; then ensure_package_lists busybox; fi
  if [[ "${parts}" == *python* ]]; then ensure_packages wheel; fi
  if [[ "${parts}" == *java* ]]; then ensure_packages java; fi
  rm -rf build/release
  # shellcheck disable=SC2086
  python3 -B -m scripts.packaging.release build/release ${parts}
  if [[ -n "${address}" ]]; then
    python3 -B -m scripts.packaging.address steps "${address}"
  else
    say "These files are for local use. To publish a release, run ./run release ADDRESS."
  fi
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
  python3 -B -m scripts.packaging.version "$@"
}
