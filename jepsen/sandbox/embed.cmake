# Writes the file LIBRARY to the C++ file OUTPUT, which defines EmbeddedSlowSyncLibrary() of disks.h.
file(READ ${LIBRARY} digits HEX)
file(SIZE ${LIBRARY} size)
string(REGEX REPLACE "(..)" "\\\\x\\1" bytes "${digits}")
file(WRITE ${OUTPUT} "#include <string_view>
namespace keel::jepsen {
std::string_view EmbeddedSlowSyncLibrary() { return {\"${bytes}\", ${size}}; }
}
")
