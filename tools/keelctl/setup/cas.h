// The CAs of a cluster, their sealed form in backups, and the text of a join token.
// docs/design/cluster_setup.md has the threat model. Any thread may call these functions.
#pragma once

#include <string>
#include <string_view>

#include "api/keel/setup.pb.h"
#include "base/result.h"
#include "net/tls/issue.h"

namespace keel::ctl {

[[nodiscard]] Result<api::Cas> MakeCas();
// Makes a certificate of the user root. It lasts as long as the CA, beside whose key it stays.
[[nodiscard]] Result<net::tls::KeyPair> MakeOperatorCertificate(const api::Cas& cas);

[[nodiscard]] Result<api::SealedCas> SealCas(const api::Cas& cas, const std::string& recovery_key);
[[nodiscard]] Result<api::Cas> UnsealCas(const api::SealedCas& sealed,
                                         const std::string& recovery_key);

// The hash lets the host recognise the cluster, and the secret lets the cluster admit the host.
struct JoinToken {
  std::string ca_hash;  // both are hexadecimal
  std::string secret;

  [[nodiscard]] static JoinToken Of(const api::CreateTokenResponse& created);
  // An error never quotes the text.
  [[nodiscard]] static Result<JoinToken> Parse(std::string_view text);
  [[nodiscard]] std::string ToString() const;
  [[nodiscard]] bool IsFor(std::string_view ca) const;
};

}  // namespace keel::ctl
