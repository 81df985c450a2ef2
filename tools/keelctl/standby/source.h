// The cluster that a standby follows: a running etcd or Keel, or the archive of a Keel cluster.
//
// The calls block; one thread at a time may make them. After UNAVAILABLE they may be repeated.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "backup/store/object_store.h"
#include "tools/keelctl/calls/calls.h"
#include "tools/keelctl/output/terminal.h"
#include "tools/restore/store_image.h"

namespace keel::ctl {

class Source {
 public:
  Source() = default;
  Source(const Source&) = delete;
  Source& operator=(const Source&) = delete;
  virtual ~Source() = default;

  [[nodiscard]] virtual Result<uint64_t> ReadId() = 0;

  struct Image {
    restore::StoreImage contents;
    // True if an interrupted load had the same versions, provided it has the same compacted
    // revision.
    bool is_repeatable = false;
  };
  // `resumes` says that the standby has a part of an earlier image.
  [[nodiscard]] virtual Result<Image> ReadImage(bool resumes) = 0;
  // Also removes those of an earlier run that was killed, because they hold the source's secrets.
  virtual void RemoveDownloads() {}

  // Returns an error if the source shows that it has another history than the standby up to that
  // revision. A cluster that is created anew or restored may have the id of the earlier one.
  virtual Status CheckHistory(Calls& /*standby*/, Revision /*at*/) { return {}; }

  // `revision` includes all writes that the source has acknowledged before `time_ms`.
  struct Head {
    Revision revision;
    uint64_t time_ms = 0;
    bool is_partial = false;  // the source goes further once these changes have been read
  };
  // In these two, `next` is the first revision that the standby lacks.
  [[nodiscard]] virtual Result<Head> ReadHead(Revision next) = 0;
  // Returns an update with only `changes` and `through`. It waits a moment if there are no changes,
  // and returns OUT_OF_RANGE if they are compacted. After UNAVAILABLE, call CheckHistory again.
  [[nodiscard]] virtual Result<kv::SourceUpdate> ReadChanges(Revision next) = 0;

  [[nodiscard]] virtual Result<std::vector<kv::LeaseId>> ListLeases() = 0;
  // Returns the granted seconds of each lease, or 0 if it has ended.
  [[nodiscard]] virtual Result<std::vector<uint64_t>> ReadTtls(
      const std::vector<kv::LeaseId>& ids) = 0;

  struct AuthVersion {
    Revision revision;
    bool is_enabled = false;
    friend bool operator==(const AuthVersion&, const AuthVersion&) = default;
  };
  // Returns nothing if the source cannot tell, as etcd 3.4.
  [[nodiscard]] virtual Result<std::optional<AuthVersion>> ReadAuthVersion() = 0;
  [[nodiscard]] virtual Result<kv::CopiedAuth> ReadAuth() = 0;
};

// A source keeps temporary files in `work_directory`, which the caller must create.
[[nodiscard]] std::unique_ptr<Source> MakeLiveSource(Calls* calls, Terminal* terminal,
                                                     const std::string& work_directory);
struct ArchiveSourceOptions {
  std::unique_ptr<backup::ObjectStore> archive;
  std::string key;
  std::string work_directory;
};
[[nodiscard]] std::unique_ptr<Source> MakeArchiveSource(ArchiveSourceOptions options);

}  // namespace keel::ctl
