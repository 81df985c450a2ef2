#include "server/process/replacement_notices.h"

#include <algorithm>

#include "api/keel/setup.pb.h"
#include "base/bytes.h"
#include "base/crypto/crypt.h"
#include "base/numbers.h"
#include "base/text.h"
#include "server/backup/archive/find.h"
#include "server/log/log.h"
#include "server/peer/certificate_rules.h"

namespace keel::server {
namespace {

// The other users of the archive pass over names that begin with a dot.
constexpr char kNoticeName[] = ".replaced";
constexpr size_t kNoticeBytesMax = size_t{64} << 10;
constexpr uint64_t kLeadershipPollUs = 100'000;
constexpr uint64_t kNoticePollMs = 30'000;

// A notice is one line, and then a certificate with this name, followed by its vouchers.
std::string NameOfClaim(uint64_t old_id, std::string_view line) {
  return Hex(Sha256Of(HexNumber(old_id) + " is replaced by " + std::string(line)));
}

bool IsTrustedBy(const node::Node& node, const std::vector<net::tls::Voucher>& signers) {
  const node::NodeStatus status = node.status();
  api::SealedCa sealed;
  (void)sealed.ParseFromString(node.view()->auth().setup().sealed_ca);
  return peers::IsVouchedFor(signers, sealed.signer_hash(), *status.membership, *status.config);
}

// --force-new-cluster may have run on a copy of a disk, while the old cluster lives.
bool WasRestored(const node::Node& node) {
  const auto catalogue = backup::DecodeCatalogue(node.view()->archive()->catalogue());
  if (!catalogue.ok() || catalogue->ancestors.empty()) return false;
  // A restore leaves the id open for the archiver. A forced cluster begins with the old one's.
  const bool is_own = catalogue->cluster_id == 0 || catalogue->cluster_id == node.cluster_id();
  return is_own && catalogue->ancestors.back().restored_ms != 0;
}

}  // namespace

Result<std::string> SignNotice(uint64_t old_id, const node::ReplacementProof& proof,
                               const net::tls::KeyPair& member_key) {
  std::string line = proof.successor_urls + " " + std::to_string(proof.successor);
  for (const uint64_t ancestor : proof.ancestors) line += " " + std::to_string(ancestor);
  KEEL_ASSIGN_OR_RETURN(const std::string vouchers,
                        net::tls::Vouch(member_key, NameOfClaim(old_id, line), member_key.key));
  return line + "\n" + vouchers;
}

std::optional<SignedNotice> ParseNotice(uint64_t old_id, std::string_view text) {
  const std::string_view line = text.substr(0, text.find('\n'));
  const std::vector<std::string> words = Split(line, ' ');
  const auto chain = net::tls::ReadVouchers(text.substr(line.size()));
  if (words.size() < 2 || chain.size() < 2 || chain.front().name != NameOfClaim(old_id, line))
    return std::nullopt;
  // Anybody can put a member's key into the first certificate, so only its signers count.
  SignedNotice notice{.proof = {.successor = ParseNumber<uint64_t>(words[1]).value_or(0)},
                      .signers = {chain.begin() + 1, chain.end()}};
  if (notice.proof.successor == 0) return std::nullopt;
  notice.proof.successor_urls = words[0];
  for (size_t i = 2; i < words.size(); ++i)
    notice.proof.ancestors.insert(ParseNumber<uint64_t>(words[i]).value_or(0));
  return notice;
}

void ReplacementNotices::Start() {
  environment_.executor->Post([this] { Poll(); });
}

// Old hosts that boot again elect a leader first, so a new leader looks at once.
void ReplacementNotices::Poll() {
  environment_.executor->PostAfter(kLeadershipPollUs, [this] { Poll(); });
  const node::Node* const node = environment_.node;
  const node::NodeStatus status = node->status();
  const uint64_t now_ms = environment_.clock->MonotonicMs();
  if (status.role != raft::Role::kLeader || node->view()->fence() != kv::Fence::kNone ||
      (status.term == polled_term_ && now_ms < next_poll_ms_)) {
    return;
  }
  polled_term_ = status.term;
  next_poll_ms_ = now_ms + kNoticePollMs;
  // The archiver reports an archive that is out of reach, and the next poll tries again.
  std::optional<SignedNotice> own = ReadNoticeFor(status.cluster_id).value_or(std::nullopt);
  if (own.has_value() && IsTrustedBy(*node, own->signers)) {
    own->proof.still_holds = [node, signers = own->signers] { return IsTrustedBy(*node, signers); };
    environment_.on_replaced(own->proof);
  }
  if (!has_left_notices_ && WasRestored(*node))
    has_left_notices_ = LeaveNotices(*status.membership).ok();
}

Result<std::optional<SignedNotice>> ReplacementNotices::ReadNoticeFor(uint64_t cluster_id) const {
  const auto file = backup::FolderOfCluster(*environment_.place, cluster_id)->Open(kNoticeName);
  if (file.status().code() == Code::kNotFound) return std::optional<SignedNotice>();
  KEEL_RETURN_IF_ERROR(file.status());
  std::string text(kNoticeBytesMax, '\0');
  KEEL_ASSIGN_OR_RETURN(const size_t size, (*file)->ReadAt(0, text));
  return ParseNotice(cluster_id, std::string_view(text).substr(0, size));
}

// The first notice stays, because the vouchers of later members are further from the old cluster.
Status ReplacementNotices::LeaveNotices(const node::Membership& members) const {
  if (members.replaced().empty()) return {};
  const node::ReplacementProof own{.successor = environment_.node->cluster_id(),
                                   .ancestors = members.ancestors(),
                                   .successor_urls = environment_.client_urls};
  KEEL_ASSIGN_OR_RETURN(const std::vector<std::string> folders, environment_.place->ListNames());
  for (const uint64_t old_id : members.replaced()) {
    if (std::ranges::count(folders, HexNumber(old_id)) == 0) continue;
    KEEL_ASSIGN_OR_RETURN(const auto present, ReadNoticeFor(old_id));
    if (present.has_value() && present->proof.successor == own.successor) continue;
    KEEL_ASSIGN_OR_RETURN(const std::string notice,
                          SignNotice(old_id, own, environment_.member_key));
    KEEL_RETURN_IF_ERROR(
        backup::FolderOfCluster(*environment_.place, old_id)->Put(kNoticeName, notice));
    KEEL_LOG(kInfo, "replacement_noted").Id("previous", old_id);
  }
  return {};
}

}  // namespace keel::server
