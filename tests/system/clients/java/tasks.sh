#!/usr/bin/env bash
# Builds and runs the Java library for the suite. ../README.md describes the tasks.
# The task `format` applies the formatter.
set -euo pipefail

HERE="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"
ROOT="$(cd "${HERE}/../../../.." && pwd)"
readonly HERE ROOT LIBRARY="${ROOT}/client/java" STARTER="${ROOT}/client/spring" TASK="$1" OUT="$2"
readonly DEPENDENCY_PLUGIN=org.apache.maven.plugins:maven-dependency-plugin:3.8.1
readonly FORMATTER=com.google.googlejavaformat:google-java-format:1.28.0:jar:all-deps
# Programs that run for seconds are faster without the optimising compiler.
readonly QUICK_JVM=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC)
shift 2

# Tasks may run side by side, but two runs of Maven must not write to the same folder.
maven() { MAVEN_OPTS="${MAVEN_OPTS:-} ${QUICK_JVM[*]}" flock "${OUT}" mvn --batch-mode --quiet "$@" >&2; }
maven_library() { maven --file "${LIBRARY}/pom.xml" "-Dkeel.output=${OUT}/library" "$@"; }
# Runs Maven for the library and the starter. Usage: maven_reactor FOLDER ARGUMENT...
maven_reactor() {
  maven --file "${HERE}/reactor.xml" "-Dkeel.output=$1/library" "-Dkeel.spring.output=$1/starter" "${@:2}"
}
maven_starter() { maven_reactor "${OUT}" --projects :keel-spring-boot-starter --also-make "$@"; }
class_path() { echo "${OUT}/classes:$(cat "${OUT}/library.classpath")"; }

# Runs a command unless it has succeeded for the same files. Usage: if_changed NAME COMMAND PATH...
if_changed() {
  local stamp="${OUT}/$1.stamp" command="$2" hash
  shift 2
  hash="$(find "$@" -type f -print0 | sort -z | xargs -0 cat | sha256sum)"
  [[ -f "${stamp}" && "$(cat "${stamp}")" == "${hash}" ]] && return
  rm -f "${stamp}"
  "${command}"
  echo "${hash}" >"${stamp}"
}

# Programs use a copy of the classes, because `check` and `lint` may compile them again at any time.
build_library() {
  maven_library compile "${DEPENDENCY_PLUGIN}:build-classpath" "-Dmdep.outputFile=${OUT}/library.classpath"
  rm -rf "${OUT}/classes"
  cp -r "${OUT}/library/classes" "${OUT}/classes"
}

build_driver() {
  javac -Xlint:all -Werror -cp "$(class_path)" -d "${OUT}/driver" "${HERE}"/driver/*.java
}

# It has its own copy of the library and the starter, for the same reason. The last module writes the class path.
build_app() {
  maven_reactor "${OUT}/app" "-Dkeel.app.output=${OUT}/app/shop" --projects :keel-spring-app --also-make \
    compile "${DEPENDENCY_PLUGIN}:build-classpath" -DincludeScope=runtime "-Dmdep.outputFile=${OUT}/app.classpath"
}

format() {
  maven "${DEPENDENCY_PLUGIN}:copy" "-Dartifact=${FORMATTER}" "-DoutputDirectory=${OUT}/formatter" \
    --file "${LIBRARY}/pom.xml"
  find "${LIBRARY}/src" "${STARTER}/src" "${HERE}" "${ROOT}/tests/bench" -name '*.java' -print0 |
    xargs -0 java "${QUICK_JVM[@]}" -jar "${OUT}"/formatter/*.jar "$@"
}

case "${TASK}" in
  build)
    if_changed library build_library "${HERE}/tasks.sh" "${ROOT}/api" "${LIBRARY}/pom.xml" "${LIBRARY}/src/main"
    if_changed driver build_driver "${HERE}/driver" "${OUT}/library.stamp"
    ;;
  driver)
    exec java "${QUICK_JVM[@]}" -cp "${OUT}/driver:$(class_path)" Driver "$@"
    ;;
  build-examples)
    javac "${QUICK_JVM[@]/#/-J}" -Xlint:all -Werror -cp "$(class_path)" "${OUT}"/examples/*.java
    ;;
  example)
    exec java "${QUICK_JVM[@]}" -cp "${OUT}/examples:$(class_path)" "$(basename "$1" .java)"
    ;;
  build-app)
    if_changed app build_app "${OUT}/library.stamp" "${STARTER}/pom.xml" "${STARTER}/src/main" "${HERE}/app"
    ;;
  app)
    exec java "${QUICK_JVM[@]}" -cp "${OUT}/app/shop/classes:$(cat "${OUT}/app.classpath")" shop.ShopApplication
    ;;
  check)
    # The build generates the messages from api/, so no generated code can be stale.
    # The classes *IT need a server, so `mvn install` leaves them out.
    maven_starter test '-Dtest=*Test,*IT' "-DargLine=${QUICK_JVM[*]}"
    ;;
  lint)
    format --dry-run --set-exit-if-changed
    # `mvn install` does the same, and then copies the jar to the user's repository.
    maven_starter -DskipTests -Dmaven.compiler.failOnWarning package
    maven_library javadoc:javadoc
    ;;
  format)
    format --replace
    ;;
  *)
    echo "unknown task ${TASK}: want build, driver, build-examples, example, build-app, app, check, lint or format" >&2
    exit 2
    ;;
esac
