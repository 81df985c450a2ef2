# The shop (docs/tutorial/shop.md). Each service is a folder and a program: user/ becomes shop-user.
find_package(nlohmann_json 3.11 REQUIRED)
find_package(OpenSSL REQUIRED)
find_library(KEEL_GFLAGS gflags REQUIRED)
find_library(KEEL_CRYPT crypt REQUIRED)

# Optimising would triple the time of the build. In a unity build g++ 12 wrongly warns of coroutines that
# use private types.
add_compile_options(-O0 $<$<CXX_COMPILER_ID:GNU>:-Wno-subobject-linkage> ${KEEL_COROUTINE_OPTIONS})
# The seven programs would each spend most of their time on these headers.
set(KEEL_PCH_NAME keel_pch_shop)
set(KEEL_PCH_HEADERS <boost/asio/awaitable.hpp> <boost/asio/io_context.hpp> <boost/asio/steady_timer.hpp>
                     <boost/asio/use_awaitable.hpp> <nlohmann/json.hpp>)

file(GLOB sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS common/*.cc)
keel_library(shop_common SOURCES ${sources} DEPS keel_client
             LINKS nlohmann_json::nlohmann_json OpenSSL::Crypto ${KEEL_GFLAGS} ${KEEL_CRYPT})
set_source_files_properties(common/http.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)  # Beast takes as long as the rest

add_custom_target(shop)
foreach(service user order payment article bank agent operator)
  file(GLOB sources RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} CONFIGURE_DEPENDS ${service}/*.cc)
  keel_program(shop-${service} SOURCES ${sources} DEPS keel_client shop_common)
  add_dependencies(shop shop-${service})
endforeach()
