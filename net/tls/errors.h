// Explains in plain words why a certificate or a connection was refused. Only .cc files of net/tls
// include this header.
#pragma once

#include <string>

#include "base/status.h"
#include "net/tls/openssl_ptr.h"

namespace keel::net::tls {

// Returns OpenSSL's text for the oldest error of this thread, or `otherwise`, and clears all
// errors.
[[nodiscard]] std::string TakeError(const std::string& otherwise);

// Returns "CN=a.example", or the whole subject if there is no common name.
[[nodiscard]] std::string SubjectOf(X509* certificate);

// Explains why the verification of a chain failed. `error` is an X509_V_ERR_* code.
[[nodiscard]] Status ExplainRefusal(X509_STORE_CTX* verification, int error, bool by_server);

// Explains why a connection failed. `error` is OpenSSL's first error.
[[nodiscard]] Status ExplainFailure(unsigned long error, bool at_server);

}  // namespace keel::net::tls
