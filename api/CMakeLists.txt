# The public API and the format of messages between members, in Protobuf. protoc turns
# api/etcdserverpb/kv.proto into "api/etcdserverpb/kv.pb.h".
find_package(Protobuf REQUIRED)

# keel_protos(NAME [ROOT DIR] PROTOS ... [DEPS ...]): generates and compiles C++ from .proto files.
# The names of files in Protobuf, and so in gRPC reflection, are relative to ROOT: gRPC's upstream
# files are relative to api/, our own to the root of the tree. Includes are always relative to the
# root. Generated code is compiled without warnings, and its headers count as system headers.
function(keel_protos name)
  cmake_parse_arguments(PARSE_ARGV 1 arg "" "ROOT" "PROTOS;DEPS")
  set(sources)
  set(headers)
  set(root ${PROJECT_SOURCE_DIR})
  set(out_root ${PROJECT_BINARY_DIR}/generated)
  set(prefix api/)
  if(arg_ROOT)
    set(root ${arg_ROOT})
    set(out_root ${PROJECT_BINARY_DIR}/generated/api)
    set(prefix "")
  endif()
  foreach(proto ${arg_PROTOS})
    string(REGEX REPLACE "\\.proto$" "" stem ${proto})
    set(out ${PROJECT_BINARY_DIR}/generated/api/${stem})
    add_custom_command(
      OUTPUT ${out}.pb.cc ${out}.pb.h
      COMMAND ${CMAKE_COMMAND} -E make_directory ${out_root}
      COMMAND protobuf::protoc --proto_path=${root} --cpp_out=${out_root}
              ${prefix}${proto}
      WORKING_DIRECTORY ${PROJECT_SOURCE_DIR}
      DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${proto} protobuf::protoc
      COMMENT "Generating C++ from api/${proto}"
      VERBATIM)
    list(APPEND sources ${out}.pb.cc ${out}.pb.h)
    list(APPEND headers ${out}.pb.h)
  endforeach()
  add_library(${name} STATIC ${sources})
  target_compile_options(${name} PRIVATE -w)
  if(KEEL_UNITY)
    # protoc gives two static variables the same names in every file.
    set_target_properties(${name} PROPERTIES UNITY_BUILD ON UNITY_BUILD_BATCH_SIZE ${KEEL_UNITY}
      UNITY_BUILD_UNIQUE_ID KEEL_FILE_ID UNITY_BUILD_CODE_BEFORE_INCLUDE "
#include <google/protobuf/generated_message_reflection.h>
#include <boost/preprocessor/cat.hpp>
#define schemas BOOST_PP_CAT(schemas_, KEEL_FILE_ID)
#define file_default_instances BOOST_PP_CAT(instances_, KEEL_FILE_ID)")
  endif()
  target_include_directories(${name} SYSTEM PUBLIC
    ${PROJECT_BINARY_DIR}/generated ${PROJECT_BINARY_DIR}/generated/api)
  target_link_libraries(${name} PUBLIC ${arg_DEPS} protobuf::libprotobuf)
  keel_use_pch(${name})
  add_custom_target(${name}_headers DEPENDS ${headers})
  add_dependencies(${name} ${name}_headers)
  # Messages have no mutants, so the mutant builds use the same library.
  add_library(${name}_mutants ALIAS ${name})
endfunction()

keel_protos(peer_api PROTOS keel/peer.proto)
keel_protos(errors_api PROTOS keel/errors.proto)
keel_protos(batch_api PROTOS keel/batch.proto)
keel_protos(otlp_api PROTOS keel/otlp.proto)

# etcd's services. Headers of one file include those of others, so all are generated together.
keel_protos(grpc_api ROOT ${CMAKE_CURRENT_SOURCE_DIR} PROTOS
  grpc/health/v1/health.proto
  grpc/reflection/v1/reflection.proto
  grpc/reflection/v1alpha/reflection.proto)
keel_protos(api DEPS grpc_api errors_api PROTOS
  authpb/auth.proto
  etcdserverpb/auth.proto
  etcdserverpb/cluster.proto
  etcdserverpb/files.proto
  etcdserverpb/header.proto
  etcdserverpb/kv.proto
  etcdserverpb/lease.proto
  etcdserverpb/maintenance.proto
  etcdserverpb/watch.proto
  keel/admin.proto
  keel/console.proto
  keel/history.proto
  keel/http.proto
  keel/kv.proto
  keel/metrics.proto
  keel/releases.proto
  keel/session.proto
  keel/setup.proto
  keel/standby.proto
  keel/tables.proto
  mvccpb/kv.proto
  v3electionpb/v3election.proto
  v3lockpb/v3lock.proto)

# This target is for tools that read the code without building it.
add_custom_target(generated_headers
  DEPENDS batch_api_headers errors_api_headers peer_api_headers otlp_api_headers grpc_api_headers api_headers)

add_subdirectory(errors)
add_subdirectory(releases)
