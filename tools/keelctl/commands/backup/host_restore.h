// The part of `restore` that sets up this host as the first member of the new cluster, as `cluster
// init` does. The call blocks the main thread.
#pragma once

#include "tools/keelctl/cli/command.h"

namespace keel::ctl {

Status RestoreOnHost(const CommandContext& context);
// The same with --dry-run, which changes no file, and so needs neither systemd nor keeld.
Status ShowPlanForHost(const CommandContext& context);

}  // namespace keel::ctl
