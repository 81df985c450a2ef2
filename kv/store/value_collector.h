// The garbage collector of the value files. It also repairs damaged values.
//
// A round has two passes over the data records. The first adds up the bytes that point into each
// closed file; every version counts until the compactor has deleted it. The second copies the
// values out of the files with the most garbage, in the order of their keys, and writes the new
// pointers. After a sync those files are retired. Nothing of a round is stored, so a crash only
// repeats work.
//
// The collector and the Compactor must run on the same thread. Each step reads the records anew, so
// that it never writes one that the compactor has deleted. Any thread may call IsDue.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <string>

#include "kv/engine/value_files.h"
#include "kv/index/layout.h"

namespace keel::kv {

class ValueCollector {
 public:
  explicit ValueCollector(Engine* engine);

  // Returns whether a round is worth its cost: if a quarter of the records or of the bytes may have
  // become garbage since the last one. The threshold for records falls with each call, so that an
  // idle member collects too. While a file is damaged, rounds also repeat the requests for copies.
  [[nodiscard]] bool IsDue();
  // An ordinary round leaves at most as much garbage as there are live values. A thorough one
  // leaves almost none. Ends a round that is running.
  enum class Effort : uint8_t { kOrdinary, kThorough };
  Status Begin(Effort effort);
  [[nodiscard]] bool is_running() const { return pass_ != Pass::kNone; }
  // Reads at most this many records, and copies about a MiB at most. A full disk ends the round,
  // and is no error.
  Status Step(size_t records_max);
  // Returns whether the last round left garbage because it may copy only so much, and the files
  // that it has freed are deleted now.
  [[nodiscard]] bool wants_another_round() const {
    return has_more_garbage_ && !values_->has_retired();
  }

  // Replaces a damaged value by a copy from a peer. Returns false if the version is gone or intact,
  // or if the copy is not the value that was stored.
  [[nodiscard]] Result<bool> Repair(std::string_view key, Revision mod, std::string_view value);

 private:
  enum class Pass : uint8_t { kNone, kMeasure, kMove };
  struct File {
    ValueFiles::Usage usage;
    uint64_t live_bytes = 0;
    bool has_unread_values = false;
  };

  // Measure and Move return true when they have read the last data record.
  [[nodiscard]] Result<bool> Measure(size_t records_max);
  [[nodiscard]] Result<bool> Move(size_t records_max);
  // Keeps only the files that this round frees. Returns the bytes that must be copied.
  [[nodiscard]] uint64_t ChooseFiles();
  [[nodiscard]] Status Continue(size_t records_max);
  Status Finish();

  Engine* const engine_;
  ValueFiles* const values_;  // null if the engine has none
  ValueWriter writer_;
  Pass pass_ = Pass::kNone;
  bool has_skipped_files_ = false;
  Effort effort_ = Effort::kOrdinary;
  std::map<uint64_t, File> files_;
  std::string next_key_;
  uint64_t measured_records_ = 0;
  std::atomic<bool> has_more_garbage_ = false;
  EngineSnapshotPtr stale_snapshot_;  // only for a mutant

  std::atomic<uint64_t> records_ = 0;  // at the last round
  std::atomic<uint64_t> calls_ = 0;    // of IsDue since then
};

}  // namespace keel::kv
