// version: prints the versions of keelctl and of the API.

#include "api/version.h"
#include "tools/keelctl/cli/command.h"

namespace keel::ctl {
namespace {

ExitCode RunVersion(CommandContext& context) {
  const std::string api(kEtcdVersion.substr(0, kEtcdVersion.rfind('.')));
  context.Out("keelctl version: " KEEL_VERSION "\nAPI version: " + api + "\n");
  return ExitCode::kSuccess;
}

const Registration kVersionCommand(heading::kAbout, 10,
                                   {{"version", "", "Prints the versions of keelctl and of the API",
                                     RunVersion}});

}  // namespace
}  // namespace keel::ctl
