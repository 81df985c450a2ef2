#include "tools/keelctl/setup/ca.h"

#include <vector>

#include "base/bytes.h"
#include "base/crypto/crypt.h"
#include "base/fs/read_file.h"
#include "base/text.h"
#include "tools/keelctl/text/file.h"

namespace keel::ctl {
namespace {

constexpr char kJoinTokenPrefix[] = "keel1";

// The hash covers the whole file, so that a false cluster cannot append a CA of its own.
std::string HashOfCa(std::string_view ca) { return keel::Hex(Sha256Of(ca)); }

std::string HashOfSigner(const api::SealedCa::Contents& contents) {
  const auto chain = net::tls::ReadVouchers(contents.signer().certificate());
  return chain.empty() ? "" : chain.front().key_hash;
}

}  // namespace

// The random name tells the CAs of different clusters apart in a list of trusted ones.
Result<api::Ca> MakeCa() {
  KEEL_ASSIGN_OR_RETURN(const std::string random, RandomBytes(4));
  KEEL_ASSIGN_OR_RETURN(const net::tls::KeyPair pair,
                        net::tls::IssueCertificate({.common_name = "Keel CA " + keel::Hex(random),
                                                    .is_ca = true,
                                                    .valid_s = net::tls::kForeverS,
                                                    .backdated_s = net::tls::kWrongClockS}));
  api::Ca ca;
  ca.set_certificate(pair.certificate);
  ca.set_key(pair.key);
  return ca;
}

Result<net::tls::KeyPair> MakeMemberKey() {
  return net::tls::IssueCertificate({.common_name = "founder", .valid_s = net::tls::kForeverS});
}

Result<net::tls::KeyPair> MakeOperatorCertificate(const api::Ca& ca,
                                                  const std::string& member_key) {
  const net::tls::KeyPair signer{.certificate = ca.certificate(), .key = ca.key()};
  return net::tls::IssueCertificate({.common_name = "root",
                                     .valid_s = net::tls::kForeverS,
                                     .backdated_s = net::tls::kWrongClockS,
                                     .key = member_key},
                                    &signer);
}

Result<api::SealedCa> SealCa(const api::Ca& ca, const std::string& recovery_key,
                             const net::tls::KeyPair* sponsor) {
  api::SealedCa::Contents contents;
  *contents.mutable_ca() = ca;
  api::Ca& signer = *contents.mutable_signer();
  KEEL_ASSIGN_OR_RETURN(signer, MakeCa());
  if (sponsor != nullptr) {
    KEEL_ASSIGN_OR_RETURN(*signer.mutable_certificate(),
                          net::tls::Vouch(*sponsor, "signer", signer.key()));
  }
  api::SealedCa sealed;
  sealed.set_fingerprint(Sha256Of(ca.SerializeAsString()));
  sealed.set_signer_hash(HashOfSigner(contents));
  sealed.set_proof_hash(Sha256Of(ProveRecoveryKey(recovery_key)));
  KEEL_ASSIGN_OR_RETURN(*sealed.mutable_salt(), RandomBytes(kSaltBytes));
  Cipher cipher({.key = recovery_key, .salt = sealed.salt()});
  sealed.set_encrypted(cipher.Seal({.bytes = contents.SerializeAsString()}));
  return sealed;
}

Result<api::SealedCa::Contents> UnsealCa(const std::string& stored,
                                         const std::string& recovery_key) {
  api::SealedCa sealed;
  if (!sealed.ParseFromString(stored) || sealed.salt().size() != kSaltBytes) {
    return FailedPrecondition("this backup contains no CA: leave out --recovery-key");
  }
  Cipher cipher({.key = recovery_key, .salt = sealed.salt()});
  const Result<std::string> plain = cipher.Open({.bytes = sealed.encrypted()});
  api::SealedCa::Contents contents;
  // The two hashes are outside the encrypted part, where root could have changed them.
  if (plain.ok() && contents.ParseFromString(*plain) &&
      sealed.signer_hash() == HashOfSigner(contents) &&
      sealed.fingerprint() == Sha256Of(contents.ca().SerializeAsString())) {
    return contents;
  }
  return FailedPrecondition(
      "this is not the recovery key of the backup: give the right one, or leave out --recovery-key "
      "to restore the data under a new CA");
}

api::SealedCa ParseSealedCa(const std::string& stored) {
  api::SealedCa sealed;
  return sealed.ParseFromString(stored) ? sealed : api::SealedCa();
}

Result<std::string> ReadRecoveryKey(const std::string& path) {
  KEEL_ASSIGN_OR_RETURN(const std::string text, ReadFile(path));
  const std::string_view line = Trim(text);
  // Half of the digits must not pass for the 32 bytes of another key.
  if (auto key = ParseKey(line); key.has_value() && line.size() > kKeyBytes) return *std::move(key);
  return InvalidArgument(path + " is not a recovery key: want one line of 64 hexadecimal digits");
}

Result<std::string> CreateRecoveryKey(const std::string& path) {
  KEEL_ASSIGN_OR_RETURN(std::string key, RandomBytes(kKeyBytes));
  KEEL_RETURN_IF_ERROR(WriteFile(path, keel::Hex(key) + "\n"));
  KEEL_RETURN_IF_ERROR(SyncDirectoryOf(path));
  return key;
}

std::string ProveRecoveryKey(const std::string& recovery_key) {
  return Hkdf(recovery_key, "keel recovery proof");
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
