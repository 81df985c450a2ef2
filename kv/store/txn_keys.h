// The keys as an operation of a command sees them: those of the engine, the earlier commands of the
// batch, and the puts and deletes that the command has planned so far.
//
// A command plans all its changes before it makes the first one, so that it can still be refused
// when it has read too much. Reads of the newest state use revision(), at which the planned changes
// would happen. Reads of other revisions require an empty batch. The object belongs to the apply
// role and lives for one command. For a preview, it plans on top of a view instead.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "kv/auth/key_set.h"
#include "kv/command/command.h"
#include "kv/index/key_source.h"
#include "kv/read/read_view.h"
#include "kv/store/pending_writes.h"

namespace keel::kv {

class TxnKeys final : public KeySource {
 public:
  // Cursors end early once skipped_bytes() exceeds `budget_bytes`, unless that is 0. Without
  // `pending`, the stored keys are those of `view` at the state's revision.
  TxnKeys(PendingWrites* pending, const StoreState& state, uint64_t budget_bytes = 0,
          const ReadView* view = nullptr)
      : pending_(pending), view_(view), next_(state.revision.Next()), budget_bytes_(budget_bytes) {}

  // Replaces earlier changes of the key. `op` must outlive this object, and must have its final
  // value, lease and deadline.
  void PlanPut(const PutOp* op);
  void ForgetPut(std::string_view key) { puts_.erase(key); }
  // Returns the parts of the range that no earlier delete has taken.
  [[nodiscard]] std::vector<KeyRange> PlanDelete(const KeyRange& keys);
  // These four are about the planned changes.
  [[nodiscard]] bool IsDeleted(std::string_view key) const {
    return !deleted_.empty() && deleted_.Covers({.begin = std::string(key)}) &&
           !revived_.contains(key);
  }
  // Returns the last put of the key, even if a delete has followed it; or null.
  [[nodiscard]] const PutOp* FindPut(std::string_view key) const {
    const auto found = puts_.find(key);
    return found == puts_.end() ? nullptr : found->second;
  }
  [[nodiscard]] bool Changes(std::string_view key) const {
    return puts_.contains(key) || IsDeleted(key);
  }
  [[nodiscard]] bool ChangesAnyOf(const KeyRange& keys) const {
    const auto put = puts_.lower_bound(keys.begin);
    return (put != puts_.end() && keys.Contains(put->first)) || deleted_.Overlaps(keys);
  }
  // Returns the newest version before the planned changes.
  [[nodiscard]] Result<std::optional<KeyMetadata>> FindStored(std::string_view key) const;
  // Returns the cost of the keys that cursors have skipped although they exist: those that this
  // command deletes, and those that are newer than the revision that was read.
  [[nodiscard]] uint64_t skipped_bytes() const { return skipped_bytes_; }
  // Returns the number of cursors so far.
  [[nodiscard]] uint64_t cursors() const { return cursors_; }

  [[nodiscard]] Revision revision() const override { return next_; }
  // The caller checks the revisions of a command before it reads.
  [[nodiscard]] KvError CheckRevision(Revision /*at*/) const override { return KvError::kNone; }
  [[nodiscard]] Result<std::optional<KeyValue>> Get(
      std::string_view key, Revision at, bool with_value = true,
      ReadEffort effort = ReadEffort::kWait) const override;
  [[nodiscard]] std::unique_ptr<KeyCursor> Walk(const KeyRange& keys, Revision at,
                                                Direction direction,
                                                bool fill_cache) const override;
  [[nodiscard]] Result<std::string> ValueAt(std::string_view key, Revision mod) const override;
  [[nodiscard]] Result<CountedKeys> Count(const KeyRange& keys, Revision at) const override;

 private:
  class Cursor;

  // Adds the keys from before the planned changes.
  Status CountStored(const KeyRange& keys, CountedKeys* all) const;
  // A value that alone exceeds the budget is charged, but not read.
  [[nodiscard]] bool MayRead(uint64_t value_bytes) const;
  // Returns the version that a planned put will write.
  [[nodiscard]] Result<KeyValueView> VersionOf(const PutOp& op) const;

  PendingWrites* const pending_;
  const ReadView* const view_;
  const Revision next_;
  const uint64_t budget_bytes_;
  std::map<std::string_view, const PutOp*> puts_;
  KeySet deleted_;
  std::set<std::string_view> revived_;  // the deleted keys that were put again
  mutable uint64_t skipped_bytes_ = 0;
  mutable uint64_t cursors_ = 0;
  // FindStored keeps its results from the view. Each count of a preview asks again for all changed
  // keys, at a price that does not pay for a search of the engine.
  mutable std::map<std::string, std::optional<KeyMetadata>, std::less<>> found_;
  mutable size_t found_bytes_ = 0;
};

}  // namespace keel::kv
