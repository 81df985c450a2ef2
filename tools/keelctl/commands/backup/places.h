// Opens the places of backups that a command line names: paths, addresses of S3, pipes, and "-" for
// standard input and output. Ctrl-C interrupts all of them. The calls block the main thread.
#pragma once

#include <functional>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/fs/posix_file_system.h"
#include "server/backup/archive/find.h"
#include "server/backup/store/object_store.h"
#include "server/storage/encryption/encrypted_files.h"
#include "tools/keelctl/cli/command.h"

namespace keel::ctl {

inline constexpr Flag kClusterIdFlag = {
    "cluster-id", 0, FlagKind::kText, "",
    "the cluster's id (hexadecimal), if several clusters have archives at this address"};
inline constexpr Flag kTimelineFlag = {
    "timeline", 0, FlagKind::kText, "",
    "if the archive has forked into two histories: the newest timeline of the one that you mean"};

// With this value of --timeline, a restore takes the history of the member's disk.
inline constexpr char kDiskTimeline[] = "disk";

// Chooses one history of the archive at the address, with the help of --cluster-id and --timeline.
// `all` gets every history there; it may be null.
[[nodiscard]] Result<backup::Head> ChooseHeadAt(const CommandContext& context,
                                                const std::string& address,
                                                const backup::Keys& keys,
                                                std::vector<backup::Head>* all = nullptr);

// Returns a directory for large temporary files.
[[nodiscard]] std::string TemporaryDirectory();

// Returns whether the address is standard input or output, or a pipe or a device.
[[nodiscard]] bool IsStream(const std::string& address);
// It checks that the place can be written, so that a mistake shows before a long transfer.
[[nodiscard]] Result<std::unique_ptr<backup::ObjectWriter>> CreateSnapshotFile(
    const std::string& address);

// The machine's files, among which the snapshot at `address` can be read wherever it is. Readers
// need the end of a snapshot first, so a stream is copied to a temporary file without a name. So is
// a file of etcd in S3, which is read in random order. The key of that file exists only in memory.
class SnapshotFiles final : public PosixFileSystem {
 public:
  SnapshotFiles(std::string address, Terminal* terminal)
      : address_(std::move(address)), terminal_(terminal) {}
  ~SnapshotFiles() override;

  Result<std::unique_ptr<ReadableFile>> OpenReadable(const std::string& path,
                                                     AccessPattern pattern) override;

 private:
  [[nodiscard]] Result<std::unique_ptr<ReadableFile>> OpenSnapshot(AccessPattern pattern);
  [[nodiscard]] Status Copy(const std::function<Result<size_t>(uint64_t, std::span<char>)>& read);
  [[nodiscard]] Status CopyStream();
  [[nodiscard]] std::string CopyPath() const;

  const std::string address_;
  Terminal* const terminal_;
  int copy_ = -1;
  PosixFileSystem disk_;
  encryption::EncryptedFiles encrypted_{&disk_};
  Status failure_;  // a stream cannot be read again
};

}  // namespace keel::ctl
