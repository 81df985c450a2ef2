// The changes of one apply batch that are not yet in the engine. Reads see these changes, and the
// engine gets them in one write, unless a command deletes very many keys.
//
// Every change of a key goes through Put and Delete, which write its records, keep its event and
// update the byte counts. If a read of the engine fails, the batch is lost and the store becomes
// unusable, so the apply role stops. A change allocates nothing: its event points into the log
// entry and into an arena. The object belongs to the apply role.
#pragma once

#include <algorithm>
#include <cstddef>
#include <map>
#include <memory>
#include <memory_resource>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "base/result.h"
#include "kv/command/command.h"
#include "kv/command/types.h"
#include "kv/engine/engine.h"
#include "kv/engine/value_files.h"
#include "kv/index/key_cache.h"
#include "kv/index/key_source.h"
#include "kv/index/layout.h"
#include "kv/index/revision_index.h"
#include "kv/index/revision_times.h"
#include "kv/index/state.h"
#include "kv/store/deadlines.h"
#include "kv/store/key_map.h"
#include "kv/store/operation_counts.h"
#include "kv/table/tables.h"

namespace keel::kv {

class PendingWrites {
 public:
  struct Parts {
    Engine* engine = nullptr;
    KeyCache* key_cache = nullptr;
    KeyMap* key_map = nullptr;
    StoreState* state = nullptr;
    const Tables* tables = nullptr;
    OperationCounts* counts = nullptr;  // may be null
    size_t step_changes_max = 0;
  };
  explicit PendingWrites(const Parts& parts) : parts_(parts), values_(parts.engine) {}

  // ---- reads: they see the newest state, including this batch ----
  [[nodiscard]] Result<std::optional<KeyMetadata>> FindHead(std::string_view key) {
    return FindHead(key, HashOf(key));
  }
  // Returns the value of a version that exists.
  [[nodiscard]] Result<std::string> ValueAt(std::string_view key, Revision mod);

  // ---- for reads of ranges: the engine's keys, and the changes that it lacks ----
  [[nodiscard]] const KeyMap& key_map() const { return *parts_.key_map; }
  // The changes of this batch before the current command. They are valid until the next change.
  [[nodiscard]] std::span<const EventView> earlier_events() const {
    return events().first(events_.size() - std::min<size_t>(sub_, events_.size()));
  }
  // Returns the position of the last of those changes for each key.
  using EventsByKey = std::map<std::string_view, size_t>;
  [[nodiscard]] const EventsByKey& SortEarlierEvents();

  // ---- changes: all changes of a command have one revision ----
  struct Source {
    std::string_view command;  // encoded; valid until Clear
    LogPlace place;            // of `command`; valid while it is applied, like `sender`
    const Origin* sender = nullptr;
  };
  void BeginCommand(const Source& source) {
    source_ = source;
    passed_keys_ = 0;
  }
  // Must be called for the keys of ranges and leases that the command reads, skips or deletes.
  void CountPassedKeys(uint64_t count);
  // The revision begins with the first change, and EndCommand makes it current.
  Status Put(const PutOp& op);
  // Returns false if the key does not exist. A row takes its index entries along.
  [[nodiscard]] Result<bool> Delete(std::string_view key);
  // Saves the search for a key that existed before this command, and has not changed since.
  Status Delete(KeyCursor* cursor);
  // For a standby: the next revision follows `last`, which is not below the current one.
  void SkipTo(Revision last);
  // For a standby: writes a version of the source, even if its earlier versions are compacted.
  Status Copy(const KeyValue& version);
  [[nodiscard]] bool changed() const { return sub_ != 0; }
  // Returns the revision that reads of the current command see.
  [[nodiscard]] Revision revision() const {
    return changed() ? parts_.state->revision.Next() : parts_.state->revision;
  }
  void EndCommand();
  // Ends a command that has changed nothing with a revision, which has a time but no events.
  void EndWithEmptyRevision();

  // Callers use the batch for records other than those of keys.
  [[nodiscard]] WriteBatch& batch() { return other_records_; }
  [[nodiscard]] Deadlines& deadlines() { return deadlines_; }
  // Returns the effects of the current command in canonical bytes, for the chain hash.
  [[nodiscard]] std::string& effects() { return effects_; }

  // A command that deletes many keys calls WriteStep when the step is full. That writes the changes
  // of keys so far and frees their memory, so it invalidates earlier_events(). They take effect
  // only with the next Write; a start before that undoes them (unfinished_command.h).
  [[nodiscard]] bool is_step_full() const {
    // A key is copied several times on its way into LevelDB.
    return events_.size() >= parts_.step_changes_max || kept_bytes_ > kArenaBytesMax / 8;
  }
  Status WriteStep();

  // Writes everything to the engine. Only events() and summary() may be called between this and
  // Clear, which starts an empty batch.
  Status Write();
  void Clear();
  // The changes of this batch, in order. They are valid until Clear.
  [[nodiscard]] std::span<const EventView> events() const { return events_; }
  // If the batch was written in steps, this replaces events().
  [[nodiscard]] const std::optional<EventSummary>& summary() const { return summary_; }
  [[nodiscard]] bool empty() const { return batch_.empty() && other_records_.empty(); }
  // Returns whether the batch should be written before the next command. Each range looks at all
  // its changes, and a small command can copy large keys and values into it.
  [[nodiscard]] bool is_full() const {
    return events_.size() > 4'096 || kept_bytes_ > kArenaBytesMax || summary_.has_value();
  }
  // See ValueWriter::CloseFiles. Requires that no key has changed since the last Write.
  void CloseValueFiles() { values_.CloseFiles(); }

 private:
  static constexpr size_t kArenaStartBytes = size_t{128} << 10;
  static constexpr size_t kArenaBytesMax = size_t{16} << 20;

  struct Written {
    size_t event_at = 0;  // position of the key's last change
    size_t head_at = 0;   // position in heads_, unless that change is a deletion
  };
  struct FirstHalf {
    size_t operator()(const Bits128& key_hash) const noexcept { return key_hash[0]; }
  };
  // The operator of std::array calls memcmp, whose wide loads wait for the stores of a new hash.
  struct BothHalves {
    bool operator()(const Bits128& a, const Bits128& b) const {
      return a[0] == b[0] && a[1] == b[1];
    }
  };
  // Allocated from an arena, because a batch makes many small allocations and frees them together.
  using WrittenMap = std::pmr::unordered_map<Bits128, Written, FirstHalf, BothHalves>;

  [[nodiscard]] Bits128 HashOf(std::string_view key) const { return parts_.key_cache->HashOf(key); }
  [[nodiscard]] Result<std::optional<KeyMetadata>> FindHead(std::string_view key,
                                                            const Bits128& key_hash);
  [[nodiscard]] EngineIterator& iterator();
  [[nodiscard]] Result<std::optional<KeyMetadata>> SeekHead(std::string_view key,
                                                            const Bits128& key_hash);
  // `kv.mod` is ignored. `value_offset` is as in PutOp.
  Status PutVersion(KeyValueView kv, size_t value_offset, const Bits128& key_hash,
                    const std::optional<KeyMetadata>& old);
  Status WriteRecords(Index applied);
  void ClearWritten();
  void ClearEvents();
  Status DeleteEntriesOf(const Table& table, const KeyValueView& row);
  void DeleteVersion(std::string_view key, const KeyMetadata& old);
  void PutDeletion(std::string_view key, Revision previous);
  void Record(const Bits128& key_hash, const std::optional<KeyMetadata>& head,
              const EventView& event);
  // Returns a copy that is valid until Clear.
  [[nodiscard]] std::string_view Keep(std::string_view bytes);
  // Writes the two records of a change: the key's data and the entry in the revision index.
  void PutRecords(std::string_view key, const DataRecord& data, const RevisionRecord& revision);

  const Parts parts_;
  WriteBatch batch_;  // the records of keys
  WriteBatch other_records_;
  std::optional<EventSummary> summary_;
  Deadlines deadlines_{{.engine = parts_.engine, .batch = &batch_, .state = parts_.state}};
  ValueWriter values_;
  ChangePacker changes_;
  RevisionTimes times_;
  uint64_t changed_bytes_ = 0;  // by the current command
  Source source_;
  // This memory is enough for most batches.
  std::unique_ptr<std::byte[]> arena_start_ =
      std::make_unique_for_overwrite<std::byte[]>(kArenaStartBytes);
  std::pmr::monotonic_buffer_resource arena_{arena_start_.get(), kArenaStartBytes / 2};
  std::pmr::monotonic_buffer_resource written_arena_{arena_start_.get() + kArenaStartBytes / 2,
                                                     kArenaStartBytes / 2};
  std::optional<WrittenMap> written_{&written_arena_};
  std::vector<KeyMetadata> heads_;
  std::vector<EventView> events_;
  EventsByKey by_key_;  // the first `sorted_events_` of them; only commands with ranges need it
  size_t sorted_events_ = 0;
  std::unique_ptr<EngineIterator> iterator_;
  int iterator_uses_ = 0;
  size_t kept_bytes_ = 0;     // the keys and values in the arena
  uint64_t passed_keys_ = 0;  // by the current command, since its last step was counted
  uint32_t sub_ = 0;
  std::string effects_;
  std::string key_bytes_;  // these two buffers are kept to reuse their memory
  std::string value_bytes_;
};

}  // namespace keel::kv
