// Writes a store's log to an archive, and remembers the state after each entry, so that tests can
// check restores. One thread.
#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "backup/archive/base_writer.h"
#include "backup/archive/merger.h"
#include "backup/archive/position_record.h"
#include "backup/archive/retention.h"
#include "backup/archive/segment.h"
#include "backup/archive/verify.h"
#include "backup/store/directory_store.h"
#include "base/check.h"
#include "raft/types.h"
#include "server/node/messages/envelope.h"
#include "tests/support/kv/store_world.h"

namespace keel::backup {

class ArchiveWorld {
 public:
  static constexpr uint64_t kCluster = 77;

  struct Moment {
    Index index;
    uint64_t time_ms = 0;
    Revision revision;
    std::map<std::string, std::string> keys;
  };

  ArchiveWorld(FileSystem* files, const std::string& directory, std::string key = {})
      : store_({.files = files, .directory = directory}), key_(std::move(key)) {
    KEEL_CHECK(store_.Prepare().ok());
  }

  // Applies a command with the leader's time stamp. The entry is archived by the next Seal.
  void Apply(kv::Operation operation, uint64_t stamped_ms) {
    const std::string command = kv::EncodeCommand({.operation = std::move(operation)});
    world_.now_ms = stamped_ms;
    world_.ApplyBytes(command);
    const node::Envelope envelope{.id = {.proposer = NodeId(3), .boot = raft::BootId(1)},
                                  .stamped_ms = stamped_ms + world_.ahead_ms,
                                  .monotonic_ms = stamped_ms,
                                  .command = command};
    const std::string payload(node::EncodeEnvelopes({&envelope, 1}).front().view());
    const kv::StoreState& state = world_.store().state();
    pending_.push_back({.term = world_.term, .time_ms = state.clock.time_ms, .payload = payload});
    Note();
  }
  void Put(const std::string& key, const std::string& value, uint64_t stamped_ms) {
    Apply(kv::PutOp{.key = key, .value = value}, stamped_ms);
  }

  // Writes the current state as a base. If `begins_chain` is true, the next segment begins a new
  // chain there, and earlier entries that are not sealed form a gap.
  BasePosition WriteBase(bool begins_chain) {
    const kv::StoreState& state = world_.store().state();
    const BasePosition place{state.applied, state.applied_term, state.revision,
                             state.clock.time_ms};
    BaseWriter writer({.store = &store_,
                       .view = world_.store().view(),
                       .place = place,
                       .cluster_id = kCluster,
                       .stamp = stamp(),
                       .key = key_});
    while (true) {
      const auto done = writer.Step();
      KEEL_CHECK(done.ok()) << done.status();
      if (*done) break;
    }
    if (begins_chain) {
      pending_.clear();
      at_ = BeginChain(kCluster,
                       {.index = place.index, .term = place.term, .time_ms = place.time_ms});
      begins_chain_ = true;
    }
    return place;
  }
  // Writes a segment with all entries since the last one, and returns its name.
  std::string Seal() {
    const SegmentDraft draft{.cluster_id = kCluster,
                             .previous = at_,
                             .begins_chain = std::exchange(begins_chain_, false),
                             .revision = world_.store().state().revision,
                             .entries = std::exchange(pending_, {})};
    for (const ArchivedEntry& entry : draft.entries) Advance(entry, &at_);
    if (merger.has_value()) {
      for (const SegmentDraft& merged : merger->Add(draft, at_)) Store(merged, stamp());
    }
    return Store(draft, stamp());
  }
  std::string Store(const SegmentDraft& draft, const Stamp& stamp) {
    const auto sealed = SealSegment(draft, key_);
    KEEL_CHECK(sealed.ok()) << sealed.status();
    const std::string name = SegmentName({draft.previous.index.Next(), sealed->last.index}, stamp);
    KEEL_CHECK(store_.Put(name, sealed->bytes).ok());
    return name;
  }
  void PutTip(uint64_t whole_until_ms) {
    const auto view = world_.store().view();
    const Tip tip{.cluster_id = kCluster,
                  .at = at_,
                  .whole_until_ms = whole_until_ms,
                  .times = {view->applied(), view->revision(), view->clock(), view->time_jumps()}};
    KEEL_CHECK(store_.Put(TipName(at_.index, {world_.term, whole_until_ms}), EncodeTip(tip)).ok());
  }
  void NoteGap() {
    const GapNote note{.cluster_id = kCluster, .behind = at_, .noted_ms = 1};
    KEEL_CHECK(store_.Put(GapName(at_.index, stamp()), EncodeGapNote(note)).ok());
  }
  void Remove(const std::string& name) { KEEL_CHECK(store_.Remove({&name, 1}).ok()); }

  [[nodiscard]] Result<ArchiveReport> Verify() {
    return VerifyArchive({.store = &store_, .key = key_});
  }
  [[nodiscard]] Catalogue Listed() { return Catalogue::Of(store_.List().value()); }
  [[nodiscard]] PrunePlan PlanToPrune(PruneOptions options) {
    options.store = &store_;
    return PlanPrune(options, Listed()).value();
  }
  // The writer's clock shows the time of the log.
  [[nodiscard]] Stamp stamp() { return {world_.term, world_.store().state().clock.time_ms}; }
  [[nodiscard]] DirectoryStore& store() { return store_; }
  [[nodiscard]] const ArchivePosition& at() const { return at_; }
  [[nodiscard]] kv::StoreWorld& world() { return world_; }
  // Ordered by index.
  [[nodiscard]] const std::vector<Moment>& moments() const { return moments_; }
  // Returns the last state that the log had reached by that time; null if there is none.
  [[nodiscard]] const Moment* At(uint64_t time_ms) const {
    const Moment* found = nullptr;
    for (const Moment& moment : moments_) {
      if (moment.time_ms <= time_ms) found = &moment;
    }
    return found;
  }
  [[nodiscard]] const Moment* At(Revision revision) const {
    const Moment* found = nullptr;
    for (const Moment& moment : moments_) {
      if (moment.revision <= revision) found = &moment;
    }
    return found;
  }

  std::optional<SegmentMerger> merger;  // if it is set, Seal also stores merged segments

 private:
  void Note() {
    const kv::StoreState& state = world_.store().state();
    Moment moment{
        .index = state.applied, .time_ms = state.clock.time_ms, .revision = state.revision};
    const auto all = world_.store().view()->Range({.keys = kv::PrefixRange("")});
    KEEL_CHECK(all.ok()) << all.status();
    for (const kv::KeyValue& one : all->kvs) moment.keys[one.key] = one.value;
    moments_.push_back(std::move(moment));
  }

  DirectoryStore store_;
  const std::string key_;
  kv::StoreWorld world_;
  std::vector<ArchivedEntry> pending_;
  ArchivePosition at_;
  bool begins_chain_ = false;
  std::vector<Moment> moments_;
};

}  // namespace keel::backup
