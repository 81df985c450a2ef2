// Creates keys, certificates, CAs and revocation lists, for --auto-tls, trials and tests. Keys are
// P-256. Any thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/result.h"

namespace keel::net::tls {

// A certificate and its private key, as PEM.
struct KeyPair {
  std::string certificate;
  std::string key;
};

struct IssueOptions {
  std::string common_name;
  // DNS names, which may begin with "*.", and IP addresses.
  std::vector<std::string> hosts;
  // The certificate may sign others.
  bool is_ca = false;
  // Counted from now; a certificate with a negative value has already expired.
  int64_t valid_s = int64_t{365} * 86'400;
};

// Signs with the key of `ca`, or with the new key if `ca` is null. Fails with INVALID_ARGUMENT if a
// host is invalid.
[[nodiscard]] Result<KeyPair> IssueCertificate(const IssueOptions& options,
                                               const KeyPair* ca = nullptr);
// Returns a list, in PEM, that revokes `certificates`, which `ca` has signed.
[[nodiscard]] Result<std::string> RevokeCertificates(const KeyPair& ca,
                                                     const std::vector<std::string>& certificates);
// Returns the common name of the first certificate in `pem`, or "" if there is none.
[[nodiscard]] std::string ReadCommonName(const std::string& pem);

}  // namespace keel::net::tls
