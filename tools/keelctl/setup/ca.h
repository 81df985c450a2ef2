// The CA of a cluster, its sealed form in backups, the recovery key, and the text of a join token.
// docs/design/cluster_setup.md has the threat model. Any thread may call these functions.
#pragma once

#include <string>
#include <string_view>

#include "api/keel/setup.pb.h"
#include "base/result.h"
#include "net/tls/issue.h"

namespace keel::ctl {

[[nodiscard]] Result<api::Ca> MakeCa();
// Makes a key with a voucher of its own.
[[nodiscard]] Result<net::tls::KeyPair> MakeMemberKey();
// Makes a certificate of the user root. It counts as long as the member with this key is listed.
[[nodiscard]] Result<net::tls::KeyPair> MakeOperatorCertificate(const api::Ca& ca,
                                                                const std::string& member_key);

// The seal gets a new signer. Whoever trusts `sponsor`, if there is one, trusts that signer too.
[[nodiscard]] Result<api::SealedCa> SealCa(const api::Ca& ca, const std::string& recovery_key,
                                           const net::tls::KeyPair* sponsor = nullptr);
// `stored` is a SealedCa, or empty.
[[nodiscard]] Result<api::SealedCa::Contents> UnsealCa(const std::string& stored,
                                                       const std::string& recovery_key);

// Returns what `stored` says, or an empty message.
[[nodiscard]] api::SealedCa ParseSealedCa(const std::string& stored);

[[nodiscard]] Result<std::string> ReadRecoveryKey(const std::string& path);
// Writes a random key, and returns it.
[[nodiscard]] Result<std::string> CreateRecoveryKey(const std::string& path);
// Returns a value that shows the possession of the key to keeld, and opens nothing.
[[nodiscard]] std::string ProveRecoveryKey(const std::string& recovery_key);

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
