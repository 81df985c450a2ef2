// Copies a source into a standby, and keeps it up to date.
//
// The standby records how far it has come, so a new Copier continues where an earlier one stopped,
// and two that run at once do no harm. Once both sides have answered, the copier waits for members
// that restart. The calls block until they are done, fail for good, or the user interrupts them.
#pragma once

#include <chrono>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "api/keel/standby.pb.h"
#include "tools/keelctl/standby/source.h"

namespace keel::ctl {

[[nodiscard]] Result<api::StandbyResponse> ReadStandby(Calls& calls);
// Returns an error unless the cluster is new, or a standby of that source.
[[nodiscard]] Status CheckTarget(const api::StandbyResponse& target, uint64_t source_id);

class Copier {
 public:
  struct Options {
    CallsOptions target;
    std::string source_user;
    std::string source_password;
    // If this is not empty, the copier follows the members of the source, and saves them there.
    std::string login_directory = {};
    bool drops_encryption = false;
  };
  Copier(Source* source, Options options, Terminal* terminal);

  enum class Round : uint8_t {
    kCatchUp,  // ends as soon as the standby has everything that the source had at its beginning
    kFinal,    // the same, and also copies users whose changes the source does not announce
    kFollow,   // like kCatchUp, and then copies changes as they happen, for a second
  };
  // The first round loads the standby if that is necessary. Returns ALREADY_EXISTS if somebody has
  // promoted the standby since an earlier round.
  Status Copy(Round round);
  // Makes the next round read the time of every lease, because an id may have been used again.
  void ForgetLeases();

  [[nodiscard]] Revision revision() const { return revision_; }
  [[nodiscard]] size_t leases() const { return ttls_.size(); }
  [[nodiscard]] Calls& target() { return *target_; }

 private:
  [[nodiscard]] Result<api::StandbyResponse> Connect();
  [[nodiscard]] bool IsPromoted(const Result<api::StandbyResponse>& standby) const;
  Status Resume();
  Status CheckEncryption(const api::StandbyResponse& standby);
  Status Load(const api::StandbyResponse& standby);
  Status TryRound(Round round);
  Status CopyChanges(const Source::Head& head);
  void CopyRules();
  void FollowMembers();
  Status CopyLeases(kv::SourceUpdate* update);
  // Adds those of the leases to the update that the standby may not have yet.
  Status AddNewLeases(std::vector<kv::LeaseId> ids, kv::SourceUpdate* update);
  [[nodiscard]] bool KnowsTtl(kv::LeaseId id) const;
  Status Send(kv::SourceUpdate update);

  Source& source_;
  Terminal& terminal_;
  const Options options_;
  std::unique_ptr<Calls> target_;
  std::string rules_failure_;  // the last one that was shown
  bool has_begun_ = false;     // both sides have answered
  uint64_t standby_id_ = 0;    // the target's id, once it has been a standby
  // The members below are valid only after Resume, and until a failure.
  bool is_resumed_ = false;
  uint64_t source_id_ = 0;
  size_t part_bytes_max_ = 0;
  Revision revision_;
  Source::AuthVersion auth_;
  std::map<kv::LeaseId, uint64_t> ttls_;  // of the leases that were sent
  std::chrono::steady_clock::time_point ttls_since_;
  bool may_have_old_leases_ = true;
};

}  // namespace keel::ctl
