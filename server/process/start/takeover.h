// Converts the data directory of a single, stopped etcd into that of a member, in place.
//
// At every moment, etcd and keeld either start with all writes, or refuse to start there.
// docs/design/takeover.md has the steps and the reasons. The calls block the main thread.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/clock.h"
#include "base/file_system.h"
#include "kv/store/store.h"
#include "server/config/config.h"

namespace keel::server {

class Takeover {
 public:
  Takeover(const Config& config, FileSystem* disk);

  // Returns whether the directory is still etcd's.
  [[nodiscard]] bool FindsEtcd() const;
  // Returns whether a crash has interrupted a takeover after its commit.
  [[nodiscard]] bool IsUnfinished() const;

  // These two require FindsEtcd(). Check() changes nothing, and finds the obstacles that show
  // without a conversion.
  [[nodiscard]] Status Check() const;
  struct RunOptions {
    const Clock* clock = nullptr;
    std::string encryption_key = {};  // the master key; empty: none
    std::function<bool()> must_stop = [] { return false; };
  };
  // If it fails before the commit, it leaves the directory as it was. CANCELLED after `must_stop`.
  [[nodiscard]] Status Run(const RunOptions& options);

  // For a directory that has a member of Keel. Fails if the user may have gone back to etcd in a
  // subfolder, so that the member is out of date.
  [[nodiscard]] Status CheckNotGivenBack() const;

  // Requires IsUnfinished().
  [[nodiscard]] Status Finish();

 private:
  [[nodiscard]] std::string PathOf(const std::string& name) const;
  [[nodiscard]] bool Has(const std::string& name) const;
  [[nodiscard]] Status Refuse(const Status& why) const;
  // Returns the lock of etcd's database.
  [[nodiscard]] Result<std::unique_ptr<FileLock>> LockAndCheck() const;
  [[nodiscard]] Status CheckIsOnlyCopy() const;
  // `store` is null until it is complete.
  [[nodiscard]] Status CheckSpace(kv::Store* store) const;
  [[nodiscard]] Status Build(const RunOptions& options);
  [[nodiscard]] Status Commit();
  [[nodiscard]] Status Discard();
  [[nodiscard]] Status MoveMemberIn();

  const Config& config_;
  FileSystem* const disk_;
};

}  // namespace keel::server
