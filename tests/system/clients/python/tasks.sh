#!/bin/bash
# The tasks of the Python client, as tests/system/clients/README.md describes them.
# They use Debian's Python with its protobuf, unless KEEL_PYTHON names another one.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
library=$(cd "$here/../../../../client/python" && pwd)
task=$1 out=$2
shift 2
python=${KEEL_PYTHON:-/usr/bin/python3}
export PYTHONPYCACHEPREFIX=$out/pycache

# Installs packages into the environment $out/$1, which is made on first use.
install() {
  local environment=$out/$1
  shift
  [[ -x $environment/bin/pip ]] || "$python" -m venv "$environment"
  "$environment/bin/pip" install --quiet --disable-pip-version-check "$@"
}

case $task in
  build)
    PYTHONPATH=$library "$python" -c 'import keel'
    ;;
  driver)
    PYTHONPATH=$library exec "$python" -X faulthandler "$here/driver.py" "$@"
    ;;
  build-examples) ;;
  example)
    PYTHONPATH=$library exec "$python" "$1"
    ;;
  build-app)
    "$python" -c 'import flask'
    ;;
  app)
    PYTHONPATH=$library exec "$python" "$here/app.py"
    ;;
  check)
    "$python" "$library/generate.py" --check
    "$python" -m pytest --quiet "$library/tests" "$@"
    ;;
  lint)
    install newest --upgrade "$library" grpcio protobuf mypy 'ruff==0.17.8' gevent gunicorn opentelemetry-sdk pydantic pytest
    tools=$out/newest/bin
    for command in "format --check" check; do
      "$tools/ruff" $command --quiet --no-cache --config "$library/pyproject.toml" \
        --exclude '_proto.py*' "$library" "$here"
    done
    "$tools/mypy" --strict --cache-dir "$out/mypy" "$library/keel"
    # These use the installed library, with the newest protobuf. The tests start their members with grpcio.
    "$tools/python" -m pytest --quiet --override-ini pythonpath=../.. \
      "$library"/tests/{test_*,with_*,under_gunicorn}.py
    ;;
  *)
    echo "unknown task $task: want build, driver, build-examples, example, build-app, app, check or lint" >&2
    exit 2
    ;;
esac
