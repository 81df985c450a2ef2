// LevelDB's SSTables, and the MANIFEST that lists them.
//
// LevelDB appends every change of its SSTables to the MANIFEST, with their first and last keys, and
// shortens it only at a start. With long keys it would grow as fast as the SSTables are written. So
// this class writes the file for LevelDB, and replaces it by one record when most of it is out of
// date. It thereby knows the SSTables in use, and can verify them on the disk.
//
// The engine owns it. Any thread may use it.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/file_system.h"
#include "base/mutex.h"
#include "base/result.h"
#include "kv/engine/level_log.h"

namespace keel::kv {

// The next MANIFEST has this name until it is complete.
inline constexpr std::string_view kManifestDraftName = "MANIFEST.new";

// Returns DATA_LOSS with advice, for damage that only a new store repairs.
[[nodiscard]] Status StoreDamage(const std::string& description);
// Returns whether the failure comes from StoreDamage, and not, for example, from a failed write.
[[nodiscard]] bool IsStoreDamage(const Status& failure);

class SSTableFiles {
 public:
  struct Options {
    FileSystem* files = nullptr;
    std::string directory;
    // The MANIFEST stays below twice its needed size plus this many bytes.
    uint64_t manifest_slack_bytes = 0;
  };
  explicit SSTableFiles(Options options) : options_(std::move(options)) {}
  [[nodiscard]] FileSystem* files() const { return options_.files; }
  [[nodiscard]] const std::string& directory() const { return options_.directory; }

  // ---- the MANIFEST ----
  // Takes the empty file that LevelDB has created.
  void BeginManifest(std::string path, std::unique_ptr<AppendableFile> file);
  // Adds LevelDB's records, durably. A failure is final.
  Status AddEdits(const std::vector<std::string>& records);
  [[nodiscard]] uint64_t manifest_bytes() const { return manifest_bytes_.load(); }
  // Reads the MANIFEST from the disk, and writes it anew if it is damaged. Returns whether it was.
  [[nodiscard]] Result<bool> VerifyManifest();

  // ---- the SSTables ----
  struct SSTable {
    uint64_t number = 0;
    uint64_t size_bytes = 0;
  };
  // Returns the SSTable in use with the lowest number from `number` on.
  [[nodiscard]] std::optional<SSTable> FindFrom(uint64_t number) const;
  // Returns a number that is higher than those of all SSTables in use.
  [[nodiscard]] uint64_t EndNumber() const;
  struct Overlap {
    uint64_t deepest_level = 0;
    std::vector<std::string> first_keys;  // of those that begin within the range
    // The parts of the range that SSTables with Manifest::SSTable::is_moved cover.
    std::vector<std::pair<std::string, std::string>> moved;
  };
  // Describes the live SSTables that overlap a range, which includes its end. An empty end is none.
  [[nodiscard]] Overlap FindOverlap(std::string_view begin, std::string_view end) const;
  // Reads the SSTable from the disk. An SSTable that is no longer in use passes.
  Status Verify(const SSTable& sstable);

  // Records that the store is damaged, and returns StoreDamage(description). Peers have other
  // SSTables, so none can send a copy of one.
  Status NoteDamage(const std::string& description);
  Status NoteDamage(const Status& failure);
  // Returns the first result of NoteDamage, or OK.
  [[nodiscard]] Status damage() const;

 private:
  // After a failure the old file is still in use, or file_ is null until another call succeeds.
  Status RewriteManifest() KEEL_REQUIRES(file_mutex_);
  // A change needs both mutexes, so either is enough for a read. The analysis cannot express that.
  [[nodiscard]] const Manifest& manifest() const KEEL_REQUIRES(file_mutex_) KEEL_NO_LOCK_ANALYSIS {
    return manifest_;
  }

  const Options options_;
  Mutex file_mutex_;  // held while the MANIFEST is read or written
  std::string path_ KEEL_GUARDED_BY(file_mutex_);
  std::unique_ptr<AppendableFile> file_ KEEL_GUARDED_BY(file_mutex_);
  Status failure_ KEEL_GUARDED_BY(file_mutex_);
  std::atomic<uint64_t> manifest_bytes_ = 0;

  mutable Mutex mutex_;                        // taken after file_mutex_
  Manifest manifest_ KEEL_GUARDED_BY(mutex_);  // a change also needs file_mutex_
  Status damage_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::kv
