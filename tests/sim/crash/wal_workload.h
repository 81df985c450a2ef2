// A workload for the log and the vote file of a member: appends, truncations, seals, compactions,
// resets, reused segments, votes, restarts, crashes, and full or failing disks.
//
// The workload keeps a list of the logs and votes that a crash may leave: the acknowledged one, and
// each step of the operation in progress. A recovery must return one of them. One thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/prng.h"
#include "tests/sim/crash/workload.h"
#include "tests/unit/wal/log_contents.h"
#include "wal/log.h"
#include "wal/vote_file.h"

namespace keel::crash {

struct WalWorkloadOptions {
  uint64_t seed = 1;
  int steps = 60;
  // If set, the disk loses or misplaces one of the last writes. The enumerator cannot use this
  // option, because after a crash a lost write looks like one that never happened.
  bool ends_with_a_lie = false;
  // Adds crashes, failed syncs and full disks to the work, besides the crashes of the enumerator.
  bool has_faults = true;
  // If set, the log uses this file system, which lies on top of the simulated disk.
  FileSystem* log_files = nullptr;
};

class WalWorkload final : public Workload {
 public:
  explicit WalWorkload(const WalWorkloadOptions& options);
  ~WalWorkload() override;

  std::string Run(simfs::SimulatedFileSystem* files) override;
  simfs::Fault OnOperation(const simfs::Operation& operation) override;
  std::string Check(const simfs::Image& image, uint64_t seed) override;
  [[nodiscard]] uint64_t Expectation() const override { return expectation_; }

 private:
  enum class DiskFault { kFair, kFailingSync, kFullDisk, kLostWrite, kMisplacedWrite };

  std::string Step();
  std::string Start();
  std::string StopAndStart();
  std::string CrashAndStart();
  std::string AppendSome();
  // Tries a few writes of any kind, which may fail. Any step may follow, also a crash.
  std::string WriteToFullDisk();
  std::string AppendWithFailingSync();
  std::string CompactSome();
  std::string ResetForward();
  std::string ResetBackward();
  std::string SaveVote();
  // The disk reports success, but loses or misplaces a write, and the log continues and is sealed.
  // The next start must find everything or report damage. It must never return an entry that was
  // not written.
  std::string EndWithALie();
  std::string CheckLie();
  std::string PrepareSome();
  // Compares the state of the running log, and a random range of its entries, with the model.
  std::string CompareLive();

  // ---- the model ----
  [[nodiscard]] const wal::LogContents& acked() const { return allowed_logs_.front(); }
  [[nodiscard]] std::vector<wal::StoredEntry> RandomBatch();
  // Adds contents that a crash may leave from now on.
  void Allow(std::vector<wal::LogContents> logs);
  // From now on only this content is allowed.
  void Acknowledge(wal::LogContents log);
  void AcknowledgeVote(const wal::VoteRecord& record);

  WalWorkloadOptions options_;
  Prng prng_;
  simfs::SimulatedFileSystem* files_ = nullptr;
  std::unique_ptr<wal::VoteFile> votes_;
  std::unique_ptr<wal::Log> log_;
  DiskFault disk_fault_ = DiskFault::kFair;
  bool disk_fault_hit_ = false;

  std::vector<wal::LogContents> allowed_logs_;  // the first one is the acknowledged content
  std::vector<wal::VoteRecord> allowed_votes_;  // the first one is the acknowledged vote
  bool has_votes_ = false;
  std::vector<wal::StoredEntry> written_;  // all entries that were ever passed to the log
  uint64_t expectation_ = 0;
};

}  // namespace keel::crash
