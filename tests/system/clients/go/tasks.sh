#!/bin/bash
# The tasks of the Go library; tests/system/clients/README.md describes them.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
library=$(cd "$here/../../../../client/go" && pwd)
benchmark=$here/../../../bench/shop
gallery=$here/../../../../examples/bugs
task=$1
out=$2
shift 2

# The library must also work with this API module, which another generator has made.
NEWEST_API=go.etcd.io/etcd/api/v3@v3.7.5

export GOWORK=off GOFLAGS="${GOFLAGS:-} -buildvcs=false"

readme_block() {
  sed -n "/^\`\`\`$1\$/,/^\`\`\`\$/ { /^\`\`\`/!p }" "$library/README.md"
}

# Follows the README in a new module, and builds its program with the oldest and the newest API module.
try_installation() {
  rm -rf "$out/app"
  mkdir "$out/app"
  cd "$out/app"
  go mod init shop
  readme_block sh | KEEL="$library/../.." bash -e
  readme_block go > main.go
  go build .
  go get "$NEWEST_API"
  go mod tidy
  go vet . keel/client
}

case $task in
  build)
    go -C "$here" build -o "$out/driver" ./driver
    ;;
  driver)
    exec "$out/driver" "$@"
    ;;
  build-examples)
    cd "$out/examples"
    cp "$here"/go.{mod,sum} .
    go mod edit -replace "keel/client=$library"
    go build -o bin/ ./...
    ;;
  example)
    exec "$out/examples/bin/$(basename "$(dirname "$1")")"
    ;;
  build-app)
    go -C "$here" build -o "$out/service" ./app
    ;;
  app)
    exec "$out/service"
    ;;
  build-checks)
    go -C "$here" build -o "$out/" ./fleet ./grpcnaming
    ;;
  check)
    go -C "$library" run generate.go -check
    go -C "$library" test -race -count=1 ./...
    ;;
  lint)
    unformatted=$(gofmt -l "$library" "$here" "$benchmark" "$gallery")
    if [[ -n $unformatted ]]; then
      echo "run gofmt -w on these files: $unformatted" >&2
      exit 1
    fi
    for module in "$library" "$here" "$benchmark" "$gallery"; do
      go -C "$module" mod tidy -diff
      go -C "$module" vet ./...
    done
    try_installation
    ;;
  *)
    echo "unknown task $task: want build, driver, build-examples, example, build-app, app, build-checks, check or lint" >&2
    exit 2
    ;;
esac
