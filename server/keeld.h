// The main function of keeld, which runs one member of a cluster. It is in a library, so that
// main.cc contains almost no code.
#pragma once

#include "server/node/members/cluster_version.h"

namespace keel::server {

// Exit codes: 0 after a requested stop, 1 if the member could not start or continue, 2 for invalid
// flags.
[[nodiscard]] int Main(int count, char** arguments, const node::ProgramVersion& program_version);

}  // namespace keel::server
