# keel-jepsen injects faults into clusters and checks what their clients saw. history/ reads
# histories, checker/ checks them, report/ draws an HTML page, and keel_check/ is the program for
# both. cluster/ starts servers, network/ connects them, and shim/ controls their disks and clocks.
# workload/ contains the clients, nemesis/ the faults, and chaos/ keel-jepsen.
# sandbox/ is the program keel-sandbox, with which users break a cluster under their own programs,
# and sandbox/explore/ tries each fault at each call of such a program.
# porcupine/ is a program in Go, which CMake does not build.
foreach(folder history checker report keel_check shim network cluster workload nemesis
               chaos sandbox)
  add_subdirectory(${folder})
endforeach()
