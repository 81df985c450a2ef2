// Iterates over the keys of a range in order, and stops at the version of each key that is visible
// at one revision. It reads values only when the caller asks for them. They are scattered over the
// disk, so after one that was not cached, it prefetches those of the next keys all at once.
//
// The newest version comes first, so newer versions than the visible one are skipped: a few by
// stepping, many by one seek. One thread at a time uses it. The view must outlive it.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "kv/engine/engine.h"
#include "kv/engine/value_files.h"
#include "kv/mvcc/layout.h"
#include "kv/mvcc/types.h"

namespace keel::kv {

class ReadView;

class VersionIterator {
 public:
  VersionIterator(const ReadView& view, const KeyRange& keys, Revision at, bool fill_cache = true);
  // Reads the newest versions in the engine.
  VersionIterator(Engine* engine, const Layout& layout, const KeyRange& keys);

  VersionIterator(const VersionIterator&) = delete;
  VersionIterator& operator=(const VersionIterator&) = delete;

  // Moves to the next live key. Returns false at the end or after a failure, which status()
  // returns.
  [[nodiscard]] bool Next();
  // Reads the further keys without adding them to the engine's cache. Requires a view and a key.
  void StopFillingCache();
  [[nodiscard]] std::string_view key() const { return key_; }
  [[nodiscard]] Revision mod() const { return mod_; }
  [[nodiscard]] const DataRecord& record() const { return record_; }
  [[nodiscard]] std::string_view record_key() const { return iterator_->key(); }
  // Reads the value. The result is valid until the next call of any function that is not const.
  [[nodiscard]] Result<std::string_view> value();
  [[nodiscard]] Result<KeyValue> ToKeyValue(bool with_value);
  [[nodiscard]] Status status() const { return failure_.ok() ? iterator_->status() : failure_; }

 private:
  struct Bounds {
    std::string begin;
    std::string end;
  };
  VersionIterator(const ReadView& view, Bounds records, Revision at, bool fill_cache);

  [[nodiscard]] bool Fail();
  // Makes the kernel start to read the values of the next keys.
  void PrefetchValues();

  const ReadView* const view_ = nullptr;
  std::unique_ptr<EngineIterator> iterator_;
  ValueReader values_;
  const Revision at_;
  const Bounds records_;
  std::string prefix_;  // of the records of key_; empty before the first key
  std::string_view key_;
  std::string key_buffer_;
  bool is_at_key_ = false;  // the last Next has returned true
  Revision mod_;
  DataRecord record_;
  Status failure_;
  size_t prefetch_keys_ = 1;  // grows with each prefetch, so that a short read wastes little
  size_t prefetched_ = 0;     // number of keys that the last prefetch is still ahead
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

// Returns DATA_LOSS for a record that cannot be decoded although LevelDB found its checksum
// correct.
[[nodiscard]] Status UndecodableRecord(std::string_view engine_key);

}  // namespace keel::kv
