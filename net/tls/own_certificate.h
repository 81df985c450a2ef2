// Finds out whether others would accept the certificate that this side shows. Any thread.
#pragma once

#include "base/status.h"
#include "net/tls/context.h"

namespace keel::net::tls {

// Fails if the certificate of `context` is not valid now. If the other side `trusts_same_cas`, one
// of the context's trusted CAs must have signed it too.
[[nodiscard]] Status CheckOwnCertificate(const Context& context, bool trusts_same_cas);

}  // namespace keel::net::tls
