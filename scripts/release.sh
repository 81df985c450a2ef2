# Implements ./run package and ./run image (docs/packages.md). Sourced by ./run.

readonly RELEASE_DIRECTORY="build/packages"

command_package() {
  (($# == 0)) || die_usage "package takes no options"
  build release keeld keelctl keel
  ensure_packages packaging
  python3 -B scripts/packaging/debs.py "${RELEASE_DIRECTORY}"
}

command_image() {
  (($# == 0)) || die_usage "image takes no options"
  command_package
  ensure_package_lists busybox
  python3 -B scripts/packaging/image.py "${RELEASE_DIRECTORY}"
}
