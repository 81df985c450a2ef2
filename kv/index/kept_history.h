// The records of history that is kept beyond compactions. docs/design/kv_layout.md has their bytes.
//
// A rule names a prefix and its limits; the log changes the rules. The compactor does not delete
// the old versions under such a prefix. It moves their changes from the revision index into the
// rule's queue instead, and deletes the versions when a change leaves the queue. So writes cost
// nothing extra, and to every other reader these keys look as if the compactor were late. Like its
// cursor, the queues differ a little between members. All types are plain values.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "kv/command/command.h"
#include "kv/engine/engine.h"
#include "kv/index/layout.h"
#include "kv/index/revision_times.h"

namespace keel::kv {

// The oldest state that can be read. Every later change is known.
struct HistoryStart {
  Revision revision;
  uint64_t time_ms = 0;  // 0: unknown
};

struct KeepRule {
  std::string prefix;
  uint64_t queue = 0;  // never used again, so a prefix that is kept anew gets a new one
  uint64_t for_ms = 0;
  uint64_t versions = 0;
  HistoryStart since;  // the compacted revision when the rule was made
};

struct KeepRules {
  [[nodiscard]] static Result<KeepRules> Load(Engine* engine, const EngineSnapshot* snapshot);
  // Returns the rule whose prefix the key has, or null.
  [[nodiscard]] const KeepRule* Find(std::string_view key) const;
  // Returns the rule whose prefix all these keys have, or null.
  [[nodiscard]] const KeepRule* FindCovering(const KeyRange& keys) const;

  uint64_t last_queue = 0;
  std::vector<KeepRule> rules;  // sorted by prefix; no prefix begins with another
};

// Applies the command. The engine must have all earlier commands.
[[nodiscard]] Result<KvError> ChangeKeepRules(const KeepHistoryOp& op, Revision compacted,
                                              Engine* engine, WriteBatch* batch);

// Lets no kept history begin before the revision. The engine must have all earlier commands.
Status RaiseKeepRules(Revision since, Engine* engine, WriteBatch* batch);

struct KeptQueue {
  HistoryStart removed;  // the newest revision that has left the queue
  Revision newest;       // the newest one that has entered it
  uint64_t revisions = 0;
  uint64_t size_bytes = 0;  // of its changes, and the versions that they have replaced
};
using KeptQueues = std::map<uint64_t, KeptQueue>;
[[nodiscard]] Result<KeptQueues> LoadKeptQueues(Engine* engine, const EngineSnapshot* snapshot);
void SaveKeptQueues(const KeptQueues& queues, WriteBatch* batch);
[[nodiscard]] HistoryStart StartOf(const KeepRule& rule, const KeptQueues& queues);

// Returns the revision up to which the compactor has deleted or queued everything that it may.
[[nodiscard]] Result<Revision> ReadCompactorCursor(Engine* engine, const EngineSnapshot* snapshot);

// A queue has a record with the origin of each revision, and then one for each of its changes.
struct KeptPlace {
  uint64_t queue = 0;
  Revision revision;
};
void PutKeptOrigin(KeptPlace place, const RevisionOrigin& origin, WriteBatch* batch);
void PutKeptChange(KeptPlace place, uint32_t sub, const RevisionRecord& change, WriteBatch* batch);

// Reads the records of a queue in their order. It borrows the iterator.
class KeptIterator {
 public:
  // A `sub` above 0 skips the origin of the first revision, and its earlier changes.
  KeptIterator(EngineIterator* iterator, KeptPlace from, uint32_t sub = 0);

  // Returns false at the end or after a failure, which status() returns.
  [[nodiscard]] bool Next();
  [[nodiscard]] Status status() const { return status_.ok() ? iterator_->status() : status_; }

  [[nodiscard]] Revision revision() const { return revision_; }
  // Whether the record is an origin. Otherwise it is a change.
  [[nodiscard]] bool is_origin() const { return is_origin_; }
  [[nodiscard]] const RevisionOrigin& origin() const { return origin_; }
  [[nodiscard]] uint32_t sub() const { return sub_; }
  [[nodiscard]] const RevisionRecord& change() const { return change_; }

 private:
  [[nodiscard]] bool Decode();

  EngineIterator* const iterator_;
  const std::string prefix_;
  bool has_begun_ = false;
  Status status_;
  Revision revision_;
  bool is_origin_ = false;
  RevisionOrigin origin_;
  uint32_t sub_ = 0;
  RevisionRecord change_;
};

}  // namespace keel::kv
