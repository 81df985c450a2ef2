// keeld as its next version would be: it supports one more cluster version, and has a command that
// needs it. The tests of upgrades run it beside the real one.
//
// The new command is a put below "next/". Like every new command, it carries its version in its
// first byte. So a leader refuses it in an older cluster, and the real keeld cannot apply it.
#include <string>
#include <variant>

#include "kv/command/command.h"
#include "server/keeld.h"

namespace keel::next_version {

constexpr uint32_t kVersion = node::kClusterVersionMax + 1;

// The linker sends the server's calls of kv::EncodeCommand to EncodeWithVersion (--wrap in
// CMakeLists.txt), so that the server needs no branch for this test.
std::string EncodeAsBefore(const kv::Command& command) asm(
    "__real__ZN4keel2kv13EncodeCommandB5cxx11ERKNS0_7CommandE");
std::string EncodeWithVersion(const kv::Command& command) asm(
    "__wrap__ZN4keel2kv13EncodeCommandB5cxx11ERKNS0_7CommandE");

std::string EncodeWithVersion(const kv::Command& command) {
  const auto* put = std::get_if<kv::PutOp>(&command.operation);
  if (put == nullptr || !put->key.starts_with("next/")) return EncodeAsBefore(command);
  kv::Command newer = command;
  newer.version = kVersion;
  return EncodeAsBefore(newer);
}

}  // namespace keel::next_version

int main(int count, char** arguments) {
  return keel::server::Main(count, arguments,
                            {.name = "99.0.0", .version_max = keel::next_version::kVersion});
}
