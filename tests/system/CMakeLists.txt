# The programs that the tests in these folders start.
add_subdirectory(sdk)
add_subdirectory(clients)

keel_program(keel-archive-probe SOURCES backup/archive_probe.cc DEPS restore backup kv net base_fs)
keel_program(format-bytes SOURCES formats/format_bytes.cc DEPS peer node backup kv raft)

keel_program(keeld-next SOURCES keeld/next_version.cc DEPS net server_api node kv raft keeld_parts)
keel_link_allocator(keeld-next)
target_link_options(keeld-next PRIVATE LINKER:--wrap=_ZN4keel2kv13EncodeCommandB5cxx11ERKNS0_7CommandE)
