// The members of the cluster and their votes. A config takes effect as soon as its entry is in the
// log.
//
// For each member a Config says whether it votes in the incoming majority, in the outgoing one, or
// only learns. While the two majorities differ the config is *joint* and every decision needs both
// (Raft §6). Voters always change through a joint config; a change of learners, priorities or
// options takes one entry. The leader leaves a joint config automatically.
//
// Configs are immutable once built and are shared by pointer. Members are sorted by id, so that
// equal configs encode to equal bytes.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "raft/types.h"

namespace keel::raft {

struct Member {
  NodeId id;
  bool votes = false;           // votes in the incoming majority (the only one unless joint)
  bool votes_outgoing = false;  // votes in the outgoing majority of a joint config
  bool learns = false;          // a learner gets all entries, but does not vote
  bool promote_when_caught_up = false;
  // The voter with the highest priority leads if it can.
  uint32_t priority = 1;

  [[nodiscard]] bool IsVoter() const { return votes || votes_outgoing; }

  friend bool operator==(const Member&, const Member&) = default;
};

enum class ConfigOpKind : uint8_t {
  kAddLearner,           // every new member joins as a learner
  kPromote,              // makes a learner a voter now; refused while it lags
  kPromoteWhenCaughtUp,  // makes a learner a voter as soon as it has caught up
  kRemove,
  kSetPriority,
};
inline constexpr ConfigOpKind kLastConfigOpKind = ConfigOpKind::kSetPriority;

struct ConfigOp {
  ConfigOpKind kind = ConfigOpKind::kAddLearner;
  NodeId id;
  uint32_t priority = 1;  // kAddLearner, kSetPriority

  friend bool operator==(const ConfigOp&, const ConfigOp&) = default;
};

enum class ConfigRefusal : uint8_t {
  kNone,
  kNotLeader,
  kNotReady,       // the leader has not yet committed an entry of its own term
  kChangePending,  // another change is in the log and not yet committed, or still joint
  kTransferring,   // leadership is being transferred to another member
  kEmptyChange,    // no operation, or nothing would change
  kBadId,          // the id is 0
  kUnknownMember,
  kAlreadyMember,
  kIdUsedBefore,   // the id belonged to a removed member; ids are never reused
  kNotLearner,     // a promotion names a member that already votes
  kLearnerBehind,  // a promotion names a learner that has not caught up
  kNoVoterLeft,
  kTooManyMembers,     // kMembersMax
  kTooManyTombstones,  // kTombstonesMax
  kContextTooLarge,    // Options::config_context_bytes_max
  // The driver gives these reasons; it may refuse changes that the core would accept.
  kUnhealthy,
  kTooManyLearners,
  kAddressUsed,         // two members with one address could be mistaken for each other
  kVersionUnsupported,  // a member is down, or does not support the next cluster version
};
inline constexpr ConfigRefusal kLastConfigRefusal = ConfigRefusal::kVersionUnsupported;
[[nodiscard]] std::string_view ToString(ConfigRefusal refusal);

class Config {
 public:
  static constexpr size_t kMembersMax = 64;
  static constexpr size_t kTombstonesMax = 16384;

  Config() = default;  // has no members

  // Returns the first config of a static cluster.
  [[nodiscard]] static Config OfVoters(const std::vector<NodeId>& voters);
  // Takes members in any order. Tests and tools that read state use it.
  [[nodiscard]] static Config OfMembers(std::vector<Member> members);

  [[nodiscard]] const std::vector<Member>& members() const { return members_; }
  [[nodiscard]] const Member* Find(NodeId id) const;
  [[nodiscard]] bool IsVoter(NodeId id) const;
  [[nodiscard]] bool IsJoint() const { return joint_; }
  [[nodiscard]] bool WasRemoved(NodeId id) const;
  [[nodiscard]] const std::vector<NodeId>& tombstones() const { return tombstones_; }
  [[nodiscard]] size_t VoterCount() const;
  [[nodiscard]] bool HasVoterBesides(NodeId id) const {
    return VoterCount() > (IsVoter(id) ? 1U : 0U);
  }
  [[nodiscard]] bool IsEmpty() const { return members_.empty(); }
  // Returns whether changes can have produced this config: each member has exactly one role, no
  // tombstone is a member, a config with members has a voter, and a joint config has both
  // majorities.
  [[nodiscard]] bool IsConsistent() const;

  // Returns the config after all of `ops`, or the reason for a refusal. Requires that this config
  // is not joint. `caught_up` says whether a learner may be promoted.
  struct Change {
    ConfigRefusal refusal = ConfigRefusal::kNone;
    std::shared_ptr<const Config> config;
  };
  [[nodiscard]] Change Apply(const std::vector<ConfigOp>& ops,
                             const std::function<bool(NodeId)>& caught_up) const;

  // Returns the config that follows a joint one: only the incoming majority votes, and members that
  // leave get tombstones.
  [[nodiscard]] std::shared_ptr<const Config> LeaveJoint() const;

  // Returns the config in which `id` is the only member, and all others have tombstones.
  [[nodiscard]] Config WithOnlyVoter(NodeId id) const;

  // Encodes the config for its log entry, followed by the driver's own data in `context`.
  [[nodiscard]] std::string Encode(std::string_view context = {}) const;
  struct Decoded {
    std::shared_ptr<const Config> config;  // null: malformed
    std::string_view context;
  };
  [[nodiscard]] static Decoded Decode(std::string_view bytes);

  // Returns text for people, such as "1 2 3", "1 2 3 -> 2 3 4" or "1 2 3 learn 4f". Ids are in
  // hexadecimal.
  [[nodiscard]] std::string ToString() const;

  friend bool operator==(const Config&, const Config&) = default;

 private:
  friend class Inspector;

  [[nodiscard]] Member* FindMutable(NodeId id);
  [[nodiscard]] ConfigRefusal ApplyOne(const ConfigOp& op,
                                       const std::function<bool(NodeId)>& caught_up);
  [[nodiscard]] ConfigRefusal AddLearner(const ConfigOp& op);
  void AddTombstone(NodeId id);
  void Normalize();

  std::vector<Member> members_;     // sorted by id
  std::vector<NodeId> tombstones_;  // sorted
  bool joint_ = false;
};

}  // namespace keel::raft
