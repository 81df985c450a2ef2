// Iterates over the keys of a range in order, and stops at the version of each key that is visible
// at one revision. It reads values only when the caller asks for them. They are scattered over the
// disk, so after one that was not cached, it asks the kernel for those of the next keys all at
// once.
//
// The newest version comes first, so newer versions than the visible one are skipped: a few by
// stepping, many by one seek. It jumps over the dead ranges that it knows, and reports new ones.
// One thread at a time uses it. The view must outlive it.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "kv/command/types.h"
#include "kv/engine/engine.h"
#include "kv/engine/value_files.h"
#include "kv/index/dead_ranges.h"
#include "kv/index/key_source.h"
#include "kv/index/layout.h"

namespace keel::kv {

class ReadView;

class VersionIterator final : public KeyCursor {
 public:
  VersionIterator(const ReadView& view, const KeyRange& keys, Revision at, bool fill_cache = true);
  // Reads the engine as it is now. This iterator also stops at keys that do not exist at `at`.
  // Their record() is a deletion, and mod() is the revision of their newest version. It may leave
  // out those that were deleted at or before `compacted`.
  struct Newest {
    Engine* engine = nullptr;
    DeadRanges* dead_ranges = nullptr;
    Revision revision;  // the engine has all changes up to here
    Revision compacted;
  };
  VersionIterator(const Newest& store, const KeyRange& keys, Revision at);

  [[nodiscard]] bool Next() override;
  [[nodiscard]] Status status() const override {
    return failure_.ok() ? iterator_->status() : failure_;
  }
  void StopFillingCache() override;
  [[nodiscard]] Result<std::string_view> value() override;
  [[nodiscard]] std::string_view record_key() const { return iterator_->key(); }

 private:
  struct Bounds {
    std::string begin;
    std::string end;
  };
  VersionIterator(const ReadView& view, Bounds records, Revision at, bool fill_cache);

  [[nodiscard]] bool Fail();
  [[nodiscard]] bool ShowHidden(Revision newest);
  // Returns true if the current key is in a dead range, and the iterator has moved behind that.
  [[nodiscard]] bool JumpIfDead();
  // Makes the kernel start to read the values of the next keys.
  void ReadAhead();

  const ReadView* const view_ = nullptr;
  std::unique_ptr<EngineIterator> iterator_;
  ValueReader values_;
  const Revision at_;
  const Bounds records_;
  DeadRun dead_run_;
  std::string prefix_;  // of the records of key_; empty before the first key
  std::string key_buffer_;
  const bool shows_hidden_ = false;
  bool is_at_key_ = false;  // iterator_ is at the record of the current key
  Status failure_;
  size_t read_ahead_keys_ = 1;  // grows with each ReadAhead, so that a short read wastes little
  size_t keys_ahead_ = 0;       // number of keys that the last ReadAhead is still ahead
};

// Moves forward to the newest version at or before `at` of the key whose records begin with
// `prefix`. If there is none, it returns nothing and leaves the iterator after the key's records.
[[nodiscard]] std::optional<Revision> SeekVersion(EngineIterator* iterator, std::string_view prefix,
                                                  Revision at);

// Returns the value of the record at `record_key`, wherever it is.
[[nodiscard]] Result<std::string_view> ReadValue(ValueReader* values, std::string_view record_key,
                                                 const DataRecord& record);
// Returns a version without its value.
[[nodiscard]] KeyValue MetadataOf(std::string_view key, const KeyMetadata& head);
// The same, but reuses the memory of `kv`.
void SetMetadata(std::string_view key, const KeyMetadata& head, KeyValue* kv);

}  // namespace keel::kv
