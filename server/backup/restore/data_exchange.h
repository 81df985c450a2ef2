// Replaces the member in a data directory, and keeps its files.
//
// The new member is built in DIRECTORY/next. The directory may be a mount point, so the old
// member's entries are moved one by one, to DIRECTORY/before-TIME. The move of the old VERSION
// commits the exchange. keeld refuses to start from then until the new VERSION is in place, and
// after a crash Finish() makes the remaining moves. All changes are made as `owner`, the user of
// keeld. The calls block; one thread at a time may make them.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/fs/posix_file_system.h"
#include "base/result.h"

namespace keel::restore {

// Returns whether the directory has the files of a member, even if some are lost.
[[nodiscard]] bool HoldsMember(const std::string& directory);

// Returns the paths that an exchange would set aside. The operator deletes those later, so this
// fails if the directory also has files of the operator's own, or entries that cannot be moved. It
// changes nothing, so call it before the member is stopped.
[[nodiscard]] Result<std::vector<std::string>> ListFilesOfMember(const std::string& directory,
                                                                 const FileOwner& owner);

// Removes what a killed restore has left in a directory without a member. No restore may run.
Status RemoveKilledRestore(const std::string& directory, const FileOwner& owner);

// Returns the present time for the name of a folder.
[[nodiscard]] std::string NameOfNow(const Clock& clock);

class DataExchange {
 public:
  // Locks the directory against keeld, and removes what an earlier exchange has left.
  [[nodiscard]] static Result<std::unique_ptr<DataExchange>> Begin(const std::string& directory,
                                                                   const FileOwner& owner);
  // Finishes an exchange that was committed before a crash, if there is one.
  static Status Finish(const std::string& directory, const FileOwner& owner);
  ~DataExchange();
  DataExchange(const DataExchange&) = delete;
  DataExchange& operator=(const DataExchange&) = delete;

  [[nodiscard]] std::string next() const { return directory_ + "/next"; }
  // Returns the folder of the old files. If next() was not made, no member remains.
  [[nodiscard]] Result<std::string> Commit(const Clock& clock);

 private:
  DataExchange(std::string directory, const FileOwner& owner)
      : directory_(std::move(directory)), owner_(owner) {
    files_.ActAs(owner);
  }

  [[nodiscard]] std::string PlanPath() const { return next() + "/" + kPlanName; }
  [[nodiscard]] bool IsCommitted();
  Status MakeMoves();

  static constexpr char kPlanName[] = "exchange";

  PosixFileSystem files_;
  const std::string directory_;
  const FileOwner owner_;
  std::unique_ptr<FileLock> lock_;
};

}  // namespace keel::restore
