foreach(folder base simfs support raft wal kv auth net schema backup node peer api archive keeld console client shop deploy docs conformance migration faults crash tools scenarios sim nodesim jepsen lint bench fuzz)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()

# The simulators spend most of their time in the code that they test.
foreach(target nodesim node_support kv_support raft_support sim simfs crash)
  keel_optimise(${target} $<$<CXX_COMPILER_ID:GNU>:-fno-inline-functions>)
endforeach()

# The speed of these matters little.
foreach(target api_support net_support net_test_server raft_scenarios client_load keel-archive-probe
               keel-kv-mutants keel-mutants keel-node-mutants keel-scenarios
               keel-scenarios-mutants keel-crash keel-crash-mutants keel-sim-node wal-sample raft_readme_example)
  if(TARGET ${target})
    keel_optimise(${target} -Og)
  endif()
endforeach()
