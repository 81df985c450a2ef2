// Completes a client's options from keelctl's environment variables (docs/reference/clients.md).
//
// Any thread may call this, while no other thread changes the environment.
#pragma once

#include "keel/options.h"

namespace keel {

// Returns `options` unchanged if they have endpoints. Otherwise the variables provide the
// endpoints, and also the TLS settings and the login unless `options` has them.
[[nodiscard]] Options FillFromEnvironment(Options options);

}  // namespace keel
