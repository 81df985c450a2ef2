# The reader of archives for libkeel's History (keel/archive.h).
keel_library(archive_history DEPS keel_client base_fs backup_s3 restore)

# The component `archive` adds it to an installed SDK, with the storage code that it needs. That
# code shares the messages and the Asio of this tree, so the library has its own copy of libkeel.
include(GNUInstallDirs)
set(parts archive_history restore encryption node backup backup_s3 raft wal kv base_crypto base_fs base_process peer_api
          keel_client releases net net_tls base errors api errors_api grpc_api)
list(TRANSFORM parts REPLACE "(.+)" "$<TARGET_OBJECTS:\\1>" OUTPUT_VARIABLE objects)
add_library(keel_archive STATIC ${objects})
set_target_properties(keel_archive PROPERTIES LINKER_LANGUAGE CXX)
install(TARGETS keel_archive ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR} COMPONENT archive)
install(FILES KeelArchive.cmake DESTINATION ${CMAKE_INSTALL_LIBDIR}/cmake/Keel COMPONENT archive)
