# Lists the Debian packages that each kind of work needs, and installs them. docs/reference/dependencies.md
# has the reasons for those of the build. Sourced by ./run.
#
# A|B names a package that differs between releases of Debian: the first one that apt offers is installed.

readonly PACKAGES_BUILD="g++ cmake ninja-build ccache mold python3
  libxxhash-dev libleveldb-dev libcrypt-dev libssl-dev openssl libnghttp2-dev zlib1g-dev libzstd-dev libjemalloc-dev
  libboost1.83-dev|libboost1.88-dev|libboost1.81-dev libprotobuf-dev protobuf-compiler libgoogle-glog-dev libgflags-dev
  prometheus-cpp-dev nlohmann-json3-dev libcurl4-openssl-dev libpugixml-dev
  libyaml-dev libtomlplusplus-dev libpq-dev libjs-codemirror"
# The tests in C++, and the reports of keel-jepsen.
readonly PACKAGES_TEST_BUILD="libgtest-dev libgmock-dev libjs-d3"
# The Python tests of ./run test.
readonly PACKAGES_PYTEST="python3-pytest python3-pytest-xdist python3-pytest-timeout python3-grpcio python3-protobuf
  etcd-client"
# Debian's clients of etcd, for the conformance tests, and doxygen, which generates the SDK's
# reference. jsonnet evaluates etcd's mixin, and pip fetches OpenTelemetry's messages and a light
# S3 server. botocore checks Keel's signatures, and the guide on backups uses awscli and rclone.
# nodejs and npm may also come from elsewhere.
readonly PACKAGES_CONFORMANCE="nghttp2-client pkg-config golang-go golang-etcd-server-dev curl doxygen jsonnet python3-pip
  python3-botocore python3-etcd3 python3-yaml systemd systemd-container dbus strace awscli rclone"
# The newest Python clients are installed in their own virtual environment. The tests of etcd
# and Kubernetes run in network namespaces.
readonly PACKAGES_CURRENT="python3-venv iproute2"
# The tests of the client libraries. A JDK and Maven may also come from elsewhere.
readonly PACKAGES_CLIENTS="python3-venv python3-flask uwsgi-plugin-python3 python3-gunicorn python3-gevent"
readonly PACKAGES_PATRONI="postgresql"
# Programs whose packages would start a server are not installed, but unpacked into this directory.
readonly TOOLS_DIRECTORY="build/tools"
# A browser, which tests the report pages of a chaos run, and the tools that create its network
# namespaces.
readonly PACKAGES_CHAOS="chromium-headless-shell iproute2 nftables"
# The network of a Kubernetes node. tests/system/kubernetes/programs.py fetches Kubernetes itself.
readonly PACKAGES_KUBERNETES="iproute2 nftables socat"
readonly PACKAGES_DOCS="mkdocs-material doxygen protobuf-compiler libprotobuf-dev python3-protobuf"
readonly PACKAGES_PACKAGING="build-essential debhelper patchelf"
readonly PACKAGES_WHEEL="flit"
# A cross compiler, and an emulator for its programs.
readonly PACKAGES_ARM64="g++-aarch64-linux-gnu qemu-user"
# These tools test Keel's Debian packages in a clean system, read its image, and install its wheel.
readonly PACKAGES_PACKAGING_TEST="debootstrap systemd-container skopeo python3-venv dnsmasq-base iproute2
  buildah podman crun netavark aardvark-dns iptables"
readonly PACKAGES_CLANG="clang lld libclang-rt-dev"
# Versions of clang-format differ in their results. Debian 12 and 13 both have this one.
readonly PACKAGES_FORMAT="clang-format-19"
readonly PACKAGES_LINT="clang-tidy"

MAY_INSTALL=1
REMAINING=()

# Removes --no-install from a command line and puts the other arguments into REMAINING.
take_install_option() {
  local argument
  for argument in "$@"; do
    if [[ "${argument}" == --no-install ]]; then
      MAY_INSTALL=0
    else
      REMAINING+=("${argument}")
    fi
  done
}

packages_of() {
  case "$1" in
    build) say "${PACKAGES_BUILD}" ;;
    test-build) say "${PACKAGES_TEST_BUILD}" ;;
    pytest) say "${PACKAGES_PYTEST}" ;;
    conformance)
      say "${PACKAGES_PYTEST} ${PACKAGES_CONFORMANCE}"
      command -v npm >/dev/null || say "nodejs npm"
      ;;
    current) say "${PACKAGES_CURRENT}" ;;
    clients) say "${PACKAGES_CLIENTS}"; packages_of java ;;
    java)
      command -v javac >/dev/null || say "default-jdk-headless"
      command -v mvn >/dev/null || say "maven"
      ;;
    go) say "golang-go" ;;
    patroni) say "${PACKAGES_PATRONI}" ;;
    chaos) say "${PACKAGES_CHAOS}" ;;
    shop) ;;  # its programs are only unpacked
    postgres) say "tzdata" ;;  # the server and psql are only unpacked
    kubernetes) say "${PACKAGES_KUBERNETES}" ;;
    docs) say "${PACKAGES_DOCS}" ;;
    packaging) say "${PACKAGES_PACKAGING}" ;;
    wheel) say "${PACKAGES_WHEEL}" ;;
    packaging-test) say "${PACKAGES_PACKAGING_TEST}" ;;
    arm64) say "${PACKAGES_ARM64}" ;;
    clang) say "${PACKAGES_CLANG}" ;;
    format) say "${PACKAGES_FORMAT}" ;;
    lint) say "${PACKAGES_LINT}" ;;
    *) die "unknown set of packages '$1'" ;;
  esac
}

# refuse_system REASON: ends with the other ways to run Keel.
refuse_system() {
  die "$1. ./run needs Debian 12 or later, or Ubuntu 24.04 or later. On other systems:
  - Start three members with Docker or Podman: docker compose up --build
  - Or, on Linux, install what docs/reference/dependencies.md lists, and add --no-install to this command."
}

# Succeeds if this system has apt, and its release is not known to be too old.
has_our_packages() {
  command -v apt-get >/dev/null && command -v dpkg-query >/dev/null || return 1
  # Debian 12 came with apt 2.6. Unlike the system's name, this also covers its derivatives.
  dpkg --compare-versions "$(dpkg-query --show --showformat='${Version}' apt)" ge 2.6
}

is_installed() {
  # shellcheck disable=SC2086
  grep -qx installed <<<"$(dpkg-query --show --showformat='${db:Status-Status}\n' ${1//|/ } 2>/dev/null)"
}

# choose_packages PACKAGE...: prints one name for each. If apt offers none of A|B, this is B.
choose_packages() {
  local package name
  for package in "$@"; do
    for name in ${package//|/ }; do
      if [[ "${name}" == "${package}" || -n "$(apt-cache madison "${name}" 2>/dev/null)" ]]; then break; fi
    done
    say "${name}"
  done
}

install_missing() {
  local package
  local -a missing=()
  for package in $(printf '%s\n' "$@" | sort -u); do
    is_installed "${package}" || missing+=("${package}")
  done
  ((${#missing[@]} == 0)) || install_packages "${missing[@]}"
}

# ensure_packages SET...: installs the missing packages of the sets, or prints how to install them.
ensure_packages() {
  if ! has_our_packages; then
    ((!MAY_INSTALL)) || refuse_system "this system does not offer the packages that Keel needs"
    return
  fi
  local set packages=""
  for set in "$@"; do packages+=" $(packages_of "${set}")"; done
  # shellcheck disable=SC2086
  install_missing ${packages}
  if [[ " $* " == *" conformance "* ]]; then
    unpack prometheus usr/bin/promtool
    unpack etcd-server usr/bin/etcd
  fi
  if [[ " $* " == *" shop "* ]]; then
    unpack prometheus usr/bin/prometheus
    unpack haproxy usr/sbin/haproxy
    unpack nginx usr/sbin/nginx
  fi
  if [[ " $* " == *" postgres "* ]]; then unpack_postgres; fi
}

# The names of PostgreSQL's packages and folders contain its version, which differs between releases of Debian.
unpack_postgres() {
  local top version
  for top in "" "${TOOLS_DIRECTORY}"; do
    if compgen -G "${top}/usr/lib/postgresql/*/bin/initdb" >/dev/null; then return; fi
  done
  ((!MAY_INSTALL)) || ensure_package_lists postgresql
  version="$(LC_ALL=C apt-cache depends postgresql 2>/dev/null | sed -n 's/^ *Depends: postgresql-\([0-9]*\)$/\1/p')" || true
  [[ -n "${version}" ]] || die "PostgreSQL is missing: run apt-get update, or install the package postgresql"
  # The server comes last, so that an interrupted run is repeated.
  unpack "postgresql-client-${version}" "usr/lib/postgresql/${version}/bin/psql"
  unpack "postgresql-${version}" "usr/lib/postgresql/${version}/bin/initdb"
}

# ensure_package_lists PACKAGE: fetches apt's lists of packages, unless apt knows the package.
ensure_package_lists() {
  local -a as_root=()
  ((EUID == 0)) || as_root=(sudo)
  apt-cache show "$1" >/dev/null 2>&1 || "${as_root[@]}" apt-get update </dev/null >&2
}

# unpack PACKAGE FILE: unpacks a Debian package into build/tools, unless its file exists. It installs
# the shared libraries that the package depends on.
unpack() {
  if [[ -e "/$2" || -e "${TOOLS_DIRECTORY}/$2" ]]; then return; fi
  if ((!MAY_INSTALL)); then
    say "run: ${2##*/} is missing: run without --no-install, or install the package $1" >&2
    exit 1
  fi
  ensure_package_lists "$1"
  # shellcheck disable=SC2046
  install_missing $(LC_ALL=C apt-cache depends "$1" | awk '$1 == "Depends:" && $2 ~ /^lib/ && $2 !~ /^libjs/ { print $2 }')
  say "+ apt-get download $1 (unpacked into ${TOOLS_DIRECTORY}, not installed)" >&2
  mkdir -p "${TOOLS_DIRECTORY}"
  (
    cd "${TOOLS_DIRECTORY}"
    rm -f "$1"_*.deb
    apt-get -o APT::Sandbox::User="$(id -un)" download "$1" </dev/null >&2
    dpkg-deb --extract "$1"_*.deb .
    rm -f "$1"_*.deb
  )
}

# Unpacks the arm64 variant of each library of the build, for scripts/cmake/keel_arm64.cmake.
unpack_arm64_libraries() {
  local package
  local -a libraries=(libstdc++6)
  ensure_package_lists busybox
  # shellcheck disable=SC2086
  for package in $(choose_packages ${PACKAGES_BUILD} ${PACKAGES_TEST_BUILD}); do
    if [[ "${package}" == lib* || "${package}" == *-dev ]]; then libraries+=("${package}"); fi
  done
  python3 -B -m scripts.packaging.sysroot build/arm64-sysroot "${libraries[@]}" >&2
}

install_packages() {
  local -a as_root=()
  ((EUID == 0)) || as_root=(sudo)
  local -a update=("${as_root[@]}" apt-get update)
  local -a install=("${as_root[@]}" env DEBIAN_FRONTEND=noninteractive
    apt-get install --yes --no-install-recommends -o DPkg::Lock::Timeout=300)
  local names
  names="$(choose_packages "$@" | xargs)"
  if ((!MAY_INSTALL)); then
    say "run: missing packages: ${names}" >&2
    say "run: install them with: ${as_root[*]:+sudo }apt-get install --no-install-recommends ${names}" >&2
    exit 1
  fi
  if ((EUID != 0)) && ! command -v sudo >/dev/null; then
    die "packages are missing and sudo is not installed: run as root: apt-get install ${names}"
  fi
  say "+ ${update[*]}" >&2
  # One broken source of other software must not stop the installation.
  "${update[@]}" </dev/null >&2 || say "run: apt-get update has failed; trying the lists that apt has" >&2
  # A fresh machine knows only now what apt offers.
  mapfile -t -O "${#install[@]}" install < <(choose_packages "$@")
  say "+ ${install[*]}" >&2
  "${install[@]}" </dev/null >&2 ||
    die "apt could not install these packages. Correct the error above and try again (Ubuntu needs its" \
      "component universe), or use Docker instead: docker compose up --build"
}
