// Reads a whole store from the disk, step by step, to find damage in data that no client reads.
//
// A pass verifies the MANIFEST, then each SSTable, and then each value to which a record points. It
// leaves out the files that were created after its start, so it ends however fast the store grows.
// A damaged value is queued for its repair, as after any read (value_files.h). A damaged SSTable
// cannot be repaired, so the scrubber stops there. No snapshot is held between two steps.
//
// Values are verified in windows (bulk_reader.h). The first window takes one step, so that even a
// short run makes progress. While the values are scattered, the next ones grow and take many steps.
//
// The position is saved in the store's directory, so a pass continues after a restart. The saved
// position never passes damage that is not repaired, so the next start finds that at once.
//
// The scrubber has no clock; its owner sets the pace. One thread at a time uses it. All calls
// block.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/result.h"
#include "kv/engine/engine.h"
#include "kv/read/bulk_reader.h"

namespace keel::kv {

// Returns DATA_LOSS with advice if the scrubber or another reader has found damage that is not
// repaired yet. Any thread may call it; it does not block.
[[nodiscard]] Status FindKnownDamage(Engine* engine);

class Scrubber {
 public:
  struct Progress {
    // The bytes of the step, plus a charge for each record, each read, and the gaps in a read.
    uint64_t cost_bytes = 0;
    uint64_t verified_bytes = 0;
    uint64_t damaged_values = 0;
    bool has_repaired_manifest = false;
    bool has_ended_pass = false;
  };
  // Verifies one SSTable, or values for about half a MiB of cost. The engine must have SSTables; it
  // may be another one than at the last call. After an error, a later call tries again.
  [[nodiscard]] Result<Progress> Step(Engine* engine);
  // Saves the position, without a sync. If it is lost, the next start begins a new pass.
  Status Save(Engine* engine);
  // Returns the bytes that the running pass has verified, also before a restart.
  [[nodiscard]] uint64_t pass_bytes() const { return position_.verified_bytes; }

 private:
  struct Position {
    uint64_t next_sstable = 0;
    uint64_t end_sstable = 0;  // 0: no pass is running
    uint64_t end_value_file = 0;
    uint64_t verified_bytes = 0;
    std::string next_key;

    [[nodiscard]] std::string Encode() const;
    [[nodiscard]] static Position Decode(std::string_view bytes);
  };

  // The records from position_.next_key on whose values are being verified.
  struct Window {
    BulkReader records;
    std::string end_key;  // empty if no data record follows
    bool is_filled = false;
    uint64_t worst_cost_bytes = 0;  // the cost if each value needs a read of its own
    uint64_t reads = 0;
    uint64_t value_bytes = 0;
  };

  // Loads the position if the engine is new.
  void Attach(Engine* engine);
  Status Continue(Engine* engine, Progress* progress);
  Status VerifyValues(Engine* engine, Progress* progress);
  [[nodiscard]] bool IsStepOver(const Progress& progress) const;
  Status FillWindow(Engine* engine, Progress* progress);
  // Finds out whether a value that the window could not verify is damaged.
  Status VerifyAgain(Engine* engine, const BulkReader::Record& record, Progress* progress);

  std::string path_;  // of the saved position
  Position position_;
  std::optional<Window> window_;
  uint64_t window_steps_ = 1;  // a window ends when it may take this many steps
  bool is_at_damaged_sstable_ = false;
  std::string to_save_;
  std::string saved_;
};

}  // namespace keel::kv
