// Reads old revisions from the continuous archive, for libkeel's History.
//
// An archive has commands, not their effects. So a base is unpacked into a temporary directory, and
// the commands are applied to it as far as needed. Nothing is read before the first call. The calls
// block; one thread at a time may make them.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/fs/posix_file_system.h"
#include "client/history.h"
#include "net/system_clock.h"
#include "tools/restore/archive_follower.h"

namespace keel::ctl {

class ArchiveHistory final : public client::Archive {
 public:
  struct Options {
    std::string directory;  // keeld's --archive, or the archive of one cluster in it
    std::string key;        // empty if the archive is not encrypted
    std::string work_directory;
    // Returns the id of the cluster to which the archive must belong.
    std::function<Result<uint64_t>()> read_cluster_id;
    // Called regularly. If it returns an error, the call ends with it.
    std::function<Status()> on_progress = [] { return Status(); };
  };
  explicit ArchiveHistory(Options options) : options_(std::move(options)) {}

  [[nodiscard]] Result<Revision> FindRevision(uint64_t time_ms) override;
  [[nodiscard]] Result<std::vector<client::KeyValue>> Read(const client::KeyRange& range,
                                                           Revision at) override;
  [[nodiscard]] Result<client::Origin> VisitChanges(const client::HistoryRequest& request,
                                                    const Visitor& visit) override;

 private:
  [[nodiscard]] Status Open();
  // Makes the store contain every version from `oldest` on, and applies commands until `is_reached`
  // returns true.
  [[nodiscard]] Status Replay(Revision oldest, const std::function<bool()>& is_reached);
  [[nodiscard]] Status ReplayTo(Revision oldest, Revision newest);
  // Returns false if `visit` has ended the list.
  [[nodiscard]] Result<bool> VisitStore(const client::HistoryRequest& request,
                                        const Visitor& visit);

  const Options options_;
  PosixFileSystem files_;
  net::SystemClock clock_;
  backup::Catalogue catalogue_;
  std::optional<restore::ArchiveFollower> follower_;
};

}  // namespace keel::ctl
