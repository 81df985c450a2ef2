# Each script `explore` begins with this file. It takes the first argument as $version, enters the script's
# folder, and finds the programs and libraries of the source tree. docs/guides/common_bugs.md lists the bugs.
set -eu
case ${1:-} in
  buggy | fixed) version=$1 && shift ;;
  *) echo "usage: $0 buggy|fixed [FLAGS OF keel-sandbox explore]" >&2 && exit 2 ;;
esac
cd "$(dirname "$0")"
root=$(cd ../../.. && pwd)
out=$root/build/bugs
export PATH="$root/build/bin:$root/examples/bugs:$out:$PATH" PYTHONPATH="$root/client/python"

# Builds the folder's Go program, which gets the folder's name.
build_go() { GOWORK=off go build -buildvcs=false -o "$out/" . || exit 2; }

# Builds the folder's Java program, and the library in the place where its tests keep it.
build_java() {
  library=$root/build/clients/java
  mkdir -p "$library/out"
  flock "$library/build.lock" bash "$root/tests/system/clients/java/tasks.sh" build "$library/out" || exit 2
  export CLASSPATH="$out/classes:$library/out/classes:$(cat "$library/out/library.classpath")"
  javac -d "$out/classes" ./*.java || exit 2
}
