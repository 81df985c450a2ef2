# Object storage. Only programs that open addresses need libcurl.
find_package(CURL REQUIRED)
find_library(KEEL_PUGIXML pugixml REQUIRED)
keel_library(backup_s3 DEPS base base_process document backup LINKS CURL::libcurl ${KEEL_PUGIXML} MUTANTS)
