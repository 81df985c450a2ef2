#include "tools/keelctl/setup/cas.h"

#include <vector>

#include "base/bytes.h"
#include "base/crypto/crypt.h"
#include "base/text.h"

namespace keel::ctl {
namespace {

// Clients hold a copy of the CA, so it cannot renew itself, and must not expire.
constexpr int64_t kClusterCaValidS = int64_t{100} * 365 * 86'400;
constexpr char kJoinTokenPrefix[] = "keel1";

// The random name tells the CAs of different clusters apart in a list of trusted ones.
Result<net::tls::KeyPair> MakeClusterCa(const std::string& name) {
  KEEL_ASSIGN_OR_RETURN(const std::string random, RandomBytes(4));
  return net::tls::IssueCertificate({.common_name = name + " " + keel::Hex(random),
                                     .is_ca = true,
                                     .valid_s = kClusterCaValidS,
                                     .backdated_s = net::tls::kWrongClockS});
}

// The hash covers the whole file, so that a false cluster cannot append a CA of its own.
std::string HashOfCa(std::string_view ca) { return keel::Hex(Sha256Of(ca)); }

}  // namespace

Result<api::Cas> MakeCas() {
  KEEL_ASSIGN_OR_RETURN(const net::tls::KeyPair clients, MakeClusterCa("Keel CA"));
  KEEL_ASSIGN_OR_RETURN(const net::tls::KeyPair peers, MakeClusterCa("Keel peer CA"));
  api::Cas cas;
  cas.set_ca(clients.certificate);
  cas.set_ca_key(clients.key);
  cas.set_peer_ca(peers.certificate);
  cas.set_peer_ca_key(peers.key);
  return cas;
}

Result<net::tls::KeyPair> MakeOperatorCertificate(const api::Cas& cas) {
  const net::tls::KeyPair ca{.certificate = cas.ca(), .key = cas.ca_key()};
  return net::tls::IssueCertificate(
      {.common_name = "root", .valid_s = kClusterCaValidS, .backdated_s = net::tls::kWrongClockS},
      &ca);
}

Result<api::SealedCas> SealCas(const api::Cas& cas, const std::string& recovery_key) {
  const std::string plain = cas.SerializeAsString();
  api::SealedCas sealed;
  sealed.set_fingerprint(Sha256Of(plain));
  KEEL_ASSIGN_OR_RETURN(*sealed.mutable_salt(), RandomBytes(kSaltBytes));
  Cipher cipher({.key = recovery_key, .salt = sealed.salt()});
  sealed.set_encrypted(cipher.Seal({.bytes = plain}));
  return sealed;
}

Result<api::Cas> UnsealCas(const api::SealedCas& sealed, const std::string& recovery_key) {
  if (sealed.salt().size() != kSaltBytes) {
    return FailedPrecondition("this backup contains no CAs: leave out --recovery-key");
  }
  Cipher cipher({.key = recovery_key, .salt = sealed.salt()});
  const Result<std::string> plain = cipher.Open({.bytes = sealed.encrypted()});
  api::Cas cas;
  if (plain.ok() && cas.ParseFromString(*plain)) return cas;
  return FailedPrecondition(
      "this is not the recovery key of the backup: give the right one, or leave out --recovery-key "
      "to restore the data under new CAs");
}

JoinToken JoinToken::Of(const api::CreateTokenResponse& created) {
  return {.ca_hash = HashOfCa(created.ca()), .secret = created.secret()};
}

Result<JoinToken> JoinToken::Parse(std::string_view text) {
  const std::vector<std::string> parts = Split(Trim(text), '_');
  if (parts.size() != 3 || parts[0] != kJoinTokenPrefix || parts[1].size() != 2 * kSumBytes ||
      parts[2].empty() ||
      (parts[1] + parts[2]).find_first_not_of("0123456789abcdef") != std::string::npos) {
    return InvalidArgument(
        "this is not a whole join token: copy all of keel1_..., as `keelctl token create` prints "
        "it");
  }
  return JoinToken{.ca_hash = parts[1], .secret = parts[2]};
}

std::string JoinToken::ToString() const { return Join({kJoinTokenPrefix, ca_hash, secret}, "_"); }

bool JoinToken::IsFor(std::string_view ca) const { return HashOfCa(ca) == ca_hash; }

}  // namespace keel::ctl
