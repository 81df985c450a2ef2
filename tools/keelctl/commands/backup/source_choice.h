// Decides whether a cluster may be replaced, and from which source (docs/design/recovery.md).
//
// The rule is that of an election (Raft §5.4.1): the newer log is the one whose last entry has the
// higher term, and only with equal terms the longer one. A long log of an old term belongs to a
// deposed leader, and ends with writes that have failed. Pure functions; any thread may call them.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "base/result.h"
#include "raft/log.h"
#include "server/backup/archive/catalogue.h"
#include "server/node/members/membership.h"

namespace keel::ctl {

struct ListedMember {
  NodeId id;
  std::string name;
  std::string url;  // for clients; empty if the member has never started
  bool votes = false;
};

[[nodiscard]] std::vector<ListedMember> ListMembers(const node::ConfigAndMembers& cluster);

// Something that has the state of a cluster.
struct RestoreSource {
  // Among equal logs, an earlier kind is preferred.
  enum class Kind : uint8_t { kThisHost, kSnapshot, kArchive, kOtherHost };
  Kind kind = Kind::kThisHost;
  std::string name;  // of the member, or the address of the backup
  uint64_t cluster_id = 0;
  NodeId id = {};  // of the member
  raft::Position last = {};
  Revision revision = {};  // a member's log may go beyond it
  std::vector<ListedMember> members = {};
  std::set<uint64_t> replaces = {};  // the clusters whose place its own has taken
  std::string problem = {};          // why it cannot be restored; empty if it can

  bool is_running = false;
  bool can_commit = false;
  bool is_fenced = false;
  bool has_archive = false;

  // Only an archive and a stopped member have a catalogue, and only the member has a log.
  backup::Catalogue catalogue = {};
  raft::Log log = {};

  [[nodiscard]] bool is_backup() const { return kind == Kind::kSnapshot || kind == Kind::kArchive; }
  // Returns words for a sentence, such as "the disk of this host".
  [[nodiscard]] std::string Describe() const;
};

// Returns the cluster of another source that has replaced this one's, or 0.
[[nodiscard]] uint64_t FindSuccessor(const RestoreSource& source,
                                     std::span<const RestoreSource> sources);

// The operator's flags.
struct RestoreWishes {
  std::optional<uint64_t> cluster_id = {};
  bool goes_back = false;  // to a chosen moment of the first backup
  enum class AtFork : uint8_t { kRefuse, kTakeDisk, kTakeArchive };
  AtFork at_fork = AtFork::kRefuse;
  bool is_forced = false;
};

// Fails if the members that answer can take writes, or soon could.
Status CheckHasNoMajority(std::span<const RestoreSource> sources, const RestoreWishes& wishes);

// Returns the best source, which may be on another host. Returns ABORTED at a fork within one
// cluster, and FAILED_PRECONDITION for any other reason to choose none.
[[nodiscard]] Result<const RestoreSource*> ChooseSource(std::span<const RestoreSource> sources,
                                                        const RestoreWishes& wishes);

// Returns the voters in the source's list that have not answered, and are not this host.
[[nodiscard]] std::vector<ListedMember> FindSilentVoters(const RestoreSource& source,
                                                         std::span<const RestoreSource> sources);

// Returns whether every majority includes an intact voter among the sources. The best one then has
// all acknowledged writes.
[[nodiscard]] bool CoversEveryMajority(const RestoreSource& chosen,
                                       std::span<const RestoreSource> sources);

}  // namespace keel::ctl
