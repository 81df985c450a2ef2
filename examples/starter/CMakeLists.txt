cmake_minimum_required(VERSION 3.25)
project(starter LANGUAGES CXX)

# Builds the SDK from a clone of Keel if you name one, and otherwise uses an installed SDK.
if(KEEL_SOURCE)
  include(FetchContent)
  FetchContent_Declare(keel SOURCE_DIR ${KEEL_SOURCE})
  FetchContent_MakeAvailable(keel)
else()
  find_package(Keel 0.1 REQUIRED)
endif()
find_package(GTest REQUIRED)

add_executable(shop main.cc)
target_link_libraries(shop PRIVATE Keel::keel)
add_executable(shop_test shop_test.cc)
target_link_libraries(shop_test PRIVATE Keel::keel GTest::gtest_main)
