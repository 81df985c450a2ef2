// Deletes records that no reader can request any more, in small steps while the store is in use.
//
// The log decides up to which revision the store is compacted, at once and on every member (Store).
// The compactor then frees the space on this member's disk when the thread pool has time. It reads
// the revision index, in which each record names the version that it replaced, so it needs no seeks
// and little memory. The last batch of each step records the progress, so a crash repeats at
// most one step. The current revision is stored separately and does not depend on the deleted
// records (etcd 17780).
//
// LevelDB passes any number of tombstones in one step of an iterator, even beyond the end of a
// reader's range. So the compactor replaces a random few versions by a deletion instead, which no
// reader can see. Such a stop ends the step. Each stop takes a random one of a fixed number of
// slots, and the stop that had the slot is deleted: LevelDB has most likely dropped its neighbours
// by then, and otherwise the engine purges them (level_purge.h).
//
// Changes under a kept prefix wait in a queue before their versions are deleted (kept_history.h). A
// key's versions must go from the oldest on, or a deleted key would come back. So the queue of a
// rule that has ended is emptied before anything else.
//
// At the compacted revision and above it, the compactor keeps each key's version that a reader can
// see there, and the events of every revision. One thread at a time uses it; other threads may
// write to the engine meanwhile.
#pragma once

#include <map>
#include <string>
#include <utility>

#include "base/result.h"
#include "kv/engine/engine.h"
#include "kv/index/kept_history.h"
#include "kv/index/layout.h"

namespace keel::kv {

class Compactor {
 public:
  // The lowest pace while the store is in use: about 40,000 records per second, in steps too short
  // to delay a waiting write noticeably.
  static constexpr size_t kStepRecords = 100;
  static constexpr uint64_t kPauseUs = 2'000;

  struct Stops {
    uint64_t one_in = 128;
    uint64_t slots = 4'096;
    uint64_t secret = 0;  // a client that knew it could choose keys that never become stops
  };
  explicit Compactor(Engine* engine) : Compactor(engine, Stops()) {}
  Compactor(Engine* engine, const Stops& stops) : engine_(engine), stops_(stops) {}

  // Reads at most `records_max` records of the index towards `target`, a view's compacted revision.
  // Returns true when nothing is left to do.
  [[nodiscard]] Result<bool> Step(Revision target, size_t records_max);

 private:
  // The writes of one step.
  struct Work {
    WriteBatch batch;
    std::map<uint64_t, std::string> stops;  // their keys, by slot
    KeptQueues queues;
    size_t records_max = 0;
    size_t records = 0;
  };

  // Returns the new cursor.
  [[nodiscard]] Result<Revision> WalkIndex(Revision cursor, Revision target, const KeepRules& rules,
                                           Work* work) const;
  // Removes the oldest revisions that the rule no longer covers; without a rule, all of them.
  Status TrimQueue(uint64_t id, const KeepRule* rule, Work* work) const;
  // Deletes the version that the change has replaced, and the change itself if it is a deletion.
  void DeleteVersionsOf(Revision at, const RevisionRecord& change, bool keeps_deletion,
                        Work* work) const;
  void DeleteVersion(const std::string& key, Work* work) const;
  Status Write(Work* work) const;

  Engine* const engine_;
  const Stops stops_;
};

}  // namespace keel::kv
