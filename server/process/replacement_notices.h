// Ends old clusters through the archive, for which they need no way to their successor
// (docs/design/cluster_setup.md).
//
// The leader of a restored cluster with its own CA leaves a signed notice in the folder of each
// cluster that it has replaced, and looks for such a notice in its own folder. The work blocks
// `executor`, which must be stopped before this object is destroyed.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/clock.h"
#include "base/executor.h"
#include "net/tls/issue.h"
#include "server/backup/store/object_store.h"
#include "server/node/node.h"
#include "server/node/replacement.h"

namespace keel::server {

// The notice says that `proof.successor` has replaced the cluster `old_id`.
[[nodiscard]] Result<std::string> SignNotice(uint64_t old_id, const node::ReplacementProof& proof,
                                             const net::tls::KeyPair& member_key);
struct SignedNotice {
  node::ReplacementProof proof;
  std::vector<net::tls::Voucher> signers;  // the key that has signed it, and its vouchers
};
// Returns nothing unless the notice is intact and for `old_id`. The caller must check the signers.
[[nodiscard]] std::optional<SignedNotice> ParseNotice(uint64_t old_id, std::string_view text);

class ReplacementNotices {
 public:
  struct Environment {
    const Clock* clock = nullptr;
    Executor* executor = nullptr;
    const node::Node* node = nullptr;
    backup::ObjectStore* place = nullptr;  // the address of the archive
    net::tls::KeyPair member_key;
    std::string client_urls;  // of this member, separated by commas
    std::function<void(const node::ReplacementProof&)> on_replaced;
  };
  explicit ReplacementNotices(Environment environment) : environment_(std::move(environment)) {}

  void Start();

 private:
  void Poll();
  [[nodiscard]] Result<std::optional<SignedNotice>> ReadNoticeFor(uint64_t cluster_id) const;
  Status LeaveNotices(const node::Membership& members) const;

  const Environment environment_;
  Term polled_term_;
  uint64_t next_poll_ms_ = 0;
  bool has_left_notices_ = false;
};

}  // namespace keel::server
