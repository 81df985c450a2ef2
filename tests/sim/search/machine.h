// One member as a value that can be copied and compared: a real core, its disk, and its driver.
//
// The driver applies entries, reads old entries and makes snapshots at once. Only writes wait, for
// the action CompleteWrite. The clock stands still. The machine checks the rules that concern one
// member, and reports facts for the others (fact.h). One thread.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "tests/sim/search/action.h"
#include "tests/sim/search/fact.h"
#include "tests/support/raft/node.h"

namespace keel::raft::search {

struct Effects {
  std::vector<Message> sent;
  std::vector<Fact> facts;
  std::string violation;  // the first rule that was broken
};

class Machine {
 public:
  // Continues a member of a test cluster. It must be up, and have no work or read that waits,
  // except for writes. `effects` gets the facts that its state shows.
  Machine(const Node& node, Instant now, Effects* effects);

  [[nodiscard]] Effects Perform(const Action& action);
  // Returns equal bytes for two machines only if they behave alike from now on.
  [[nodiscard]] std::string Fingerprint() const;

  [[nodiscard]] const Raft& core() const { return *core_; }
  [[nodiscard]] const Disk& disk() const { return disk_; }

 private:
  // ---- actions ----
  void Handle(const Event& event);
  void Handle(Timer timer);
  void Handle(CompleteWrite);
  void Handle(const Restart& restart);
  void Handle(const StartRead& read);

  // ---- the driver ----
  void Step(const Event& event);
  void HandleOutput(Output& out);
  void Delay(PersistId after, const std::vector<Message>& messages);
  void Send(const Message& message);
  [[nodiscard]] bool WorkOnce();
  void Apply(const Entry& entry);

  // ---- the rules ----
  void RecordSupport(const Message& message);
  void CheckElected();
  void CheckCommitted(Index commit_before, const Config& config);
  void CheckDisk();
  void CheckVoteSent(Term term, NodeId candidate);
  void CheckAcknowledgementSent(Term term, Index match);
  void ReportLog();
  void ReportCommitted(Index after);
  void Require(bool holds, std::string_view otherwise);

  Instant now_;
  std::optional<Raft> core_;  // never empty; a core cannot be assigned
  Disk disk_;
  SnapshotMeta state_;  // the state machine has applied the entries up to here, durably
  std::map<PersistId, std::map<std::string, Message>> delayed_;  // a set for each write
  std::vector<Entry> to_apply_;
  std::vector<EntriesWanted> entries_wanted_;
  std::vector<SnapshotWanted> snapshots_wanted_;

  // The rules keep their own records, because those of the core are what they check.
  std::set<NodeId> voters_;               // of a candidate: the votes that have arrived
  std::map<NodeId, Index> acknowledged_;  // of a leader: the acknowledgements that have arrived
  uint64_t read_count_ = 0;               // in this boot
  std::map<uint64_t, Index> must_see_;    // of the open reads, by their sequence

  uint64_t forwarded_read_count_ = 0;  // that it has taken as a leader
  Effects effects_;                    // of the current action
};

}  // namespace keel::raft::search
