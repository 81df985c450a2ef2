// Iterates over the keys of a range in either order, and stops at the version of each key that is
// visible at one revision. It reads values only when the caller asks for them. They are scattered
// over the disk, so after one that was not cached, it asks the kernel for those of the next keys
// all at once.
//
// Other versions than the visible one are skipped: a few by stepping, many by one seek. It jumps
// over dead ranges. One thread at a time uses it. The view must outlive it.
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
  VersionIterator(const ReadView& view, const KeyRange& keys, Revision at, bool fill_cache = true,
                  Direction direction = Direction::kForward);
  // Reads the engine as it is now. This iterator also stops at the keys that exist now, but not at
  // `at`. Their record() is a deletion.
  struct Newest {
    Engine* engine = nullptr;
    const DeadRanges* dead_ranges = nullptr;
  };
  VersionIterator(const Newest& store, const KeyRange& keys, Revision at, Direction direction);

  [[nodiscard]] bool Next() override;
  [[nodiscard]] Status status() const override {
    return failure_.ok() ? iterator_->status() : failure_;
  }
  void StopFillingCache() override;
  [[nodiscard]] Result<std::string_view> value() override;
  [[nodiscard]] std::string_view record_key() const {
    return position_ == Position::kBehindKey ? copied_key_ : iterator_->key();
  }
  // Estimates the records of deleted keys that the iterator has stepped over.
  [[nodiscard]] uint64_t dead_records() const { return dead_records_ + iterator_->hidden(); }

 private:
  // Where the engine's iterator is, relative to the records of the current key.
  enum class Position : uint8_t {
    kUnknown,
    kAtKey,
    kBehindKey,  // at the first record that follows them in the direction of reading
    kEnded,
  };

  VersionIterator(const ReadView& view, RecordRange records, Revision at, bool fill_cache,
                  Direction direction);

  // These two move to the next key, even if it is deleted. They return false at the end.
  [[nodiscard]] bool StepForward();
  [[nodiscard]] bool StepBackward();
  // Makes the key of the iterator's record the current one.
  [[nodiscard]] bool EnterKey();
  // These three find the visible version of the current key. They return false after a failure.
  [[nodiscard]] bool ReadFromNewest();
  [[nodiscard]] bool ReadFromOldest();
  [[nodiscard]] bool SeekAndRead();
  [[nodiscard]] bool Fail(std::string_view record_key);
  // Makes the kernel start to read the values of the next keys.
  void ReadAhead();

  const ReadView* const view_ = nullptr;
  std::unique_ptr<EngineIterator> iterator_;
  ValueReader values_;
  const Revision at_;
  const Direction direction_;
  const RecordRange records_;
  DeadRanges::Reader jumps_;
  // The prefix of the records of key_; at first, the bound at which reading begins.
  std::string prefix_ = direction_ == Direction::kForward ? records_.after : records_.before;
  std::string key_buffer_;
  Position position_ = Position::kUnknown;
  bool is_newer_ = false;  // the current key exists in a version after `at_`; only without a view
  // The visible record, if the iterator has had to pass it.
  std::string copied_key_;
  std::string copied_record_;
  Status failure_;
  uint64_t dead_records_ = 0;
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
