# A web service on Drogon, with libkeel from the source tree KEEL_SOURCE. drogon_test.py builds it.
cmake_minimum_required(VERSION 3.25)
project(orders LANGUAGES CXX)
add_compile_options(-g1 -fsanitize=address)
add_link_options(-fsanitize=address)
add_subdirectory(${KEEL_SOURCE} keel)
# Drogon's own CMake package needs the headers of four databases.
find_library(DROGON drogon REQUIRED)
find_library(TRANTOR trantor REQUIRED)
find_package(jsoncpp REQUIRED)

add_executable(orders orders.cc)
target_compile_options(orders PRIVATE -Wall -Wextra -Werror)
target_link_libraries(orders PRIVATE Keel::keel ${DROGON} ${TRANTOR} JsonCpp::JsonCpp)
