// The cluster that a standby follows: a running etcd or Keel. The image and the users come from its
// snapshot, because the API returns neither old versions nor the hashes of passwords. Later changes
// come from a watch.
//
// The calls block; one thread at a time may make them. After UNAVAILABLE they may be repeated.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "api/etcdserverpb/kv.pb.h"
#include "base/fs/posix_file_system.h"
#include "keel/watch.h"
#include "net/io/system_clock.h"
#include "server/etcd_import/store_image.h"
#include "server/storage/encryption/encrypted_files.h"
#include "tools/keelctl/calls/calls.h"
#include "tools/keelctl/output/terminal.h"

namespace keel::ctl {

class Source {
 public:
  // It keeps temporary files in `work_directory`, which the caller must create.
  Source(Calls* calls, Terminal* terminal, const std::string& work_directory)
      : calls_(*calls), terminal_(terminal), work_directory_(work_directory) {}

  [[nodiscard]] Result<uint64_t> ReadId();
  // Requires ReadId().
  [[nodiscard]] bool is_etcd() const { return is_etcd_; }

  struct Image {
    std::shared_ptr<const backup::EtcdDatabase> contents;
    // True if an interrupted load had the same versions, provided it has the same compacted
    // revision.
    bool is_repeatable = false;
  };
  // `resumes` says that the standby has a part of an earlier image.
  [[nodiscard]] Result<Image> ReadImage(bool resumes);
  // Encrypts all further downloads with a key that exists only in memory.
  Status EncryptDownloads();
  // Also removes those of an earlier run that was killed, because they hold the source's secrets.
  void RemoveDownloads();

  // Returns an error if the source shows that it has another history than the standby up to that
  // revision. A cluster that is created anew or restored may have the id of the earlier one.
  Status CheckHistory(Calls& standby, Revision at);

  // `revision` includes all writes that the source has acknowledged before `time_ms`.
  struct Head {
    Revision revision;
    uint64_t time_ms = 0;
  };
  [[nodiscard]] Result<Head> ReadHead();
  // Returns an update with only `changes` and `through`. It waits a moment if there are no changes,
  // and returns OUT_OF_RANGE if they are compacted. After UNAVAILABLE, call CheckHistory again.
  // `next` is the first revision that the standby lacks.
  [[nodiscard]] Result<kv::SourceUpdate> ReadChanges(Revision next);

  [[nodiscard]] Result<std::vector<kv::LeaseId>> ListLeases();
  // Returns the granted seconds of each lease, or 0 if it has ended.
  [[nodiscard]] Result<std::vector<uint64_t>> ReadTtls(const std::vector<kv::LeaseId>& ids);

  struct AuthVersion {
    Revision revision;
    bool is_enabled = false;
    friend bool operator==(const AuthVersion&, const AuthVersion&) = default;
  };
  // Returns nothing if the source cannot tell, as etcd 3.4.
  [[nodiscard]] Result<std::optional<AuthVersion>> ReadAuthVersion();
  [[nodiscard]] Result<kv::CopiedAuth> ReadAuth();
  [[nodiscard]] Calls& calls() const { return calls_; }
  void SetEndpoints(const std::vector<std::string>& endpoints) {
    watcher_.reset();
    calls_.SetEndpoints(endpoints);
  }

 private:
  [[nodiscard]] std::string UsersPath() const;
  [[nodiscard]] std::string ImagePath() const;
  Result<etcdserverpb::ResponseHeader> ReadHeader(const Limits& limits);
  Result<std::shared_ptr<const backup::EtcdDatabase>> OpenSnapshot(const std::string& path,
                                                                   bool downloads);

  Calls& calls_;
  Terminal* const terminal_;
  const std::string work_directory_;
  uint64_t id_ = 0;
  bool is_etcd_ = false;
  PosixFileSystem disk_;
  encryption::EncryptedFiles files_{&disk_};
  bool encrypts_ = false;
  net::SystemClock clock_;
  std::optional<keel::Watcher> watcher_;
  Revision watched_;  // the last revision that the watcher has returned
};

}  // namespace keel::ctl
