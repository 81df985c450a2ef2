# Implements ./run package and ./run image (docs/guides/packages.md). Sourced by ./run.

readonly RELEASE_DIRECTORY="build/packages"

help_package() {
  cat <<'HELP'
Usage: ./run package

Makes the Debian packages keel-server, keel-client, keel-sandbox and libkeel-dev, and their SBOM, in
build/packages/ (docs/guides/packages.md).
HELP
}

command_package() {
  (($# == 0)) || die_usage "package takes no options"
  build release keeld keelctl keel-sandbox keel
  ensure_packages packaging
  python3 -B scripts/packaging/debs.py "${RELEASE_DIRECTORY}"
}

help_image() {
  cat <<'HELP'
Usage: ./run image

Makes the Debian packages, and from them a container image and its SBOM, in build/packages/
(docs/guides/packages.md). It does not need Docker.
HELP
}

command_image() {
  (($# == 0)) || die_usage "image takes no options"
  command_package
  ensure_package_lists busybox
  python3 -B scripts/packaging/image.py "${RELEASE_DIRECTORY}"
}
