// Opens the store at an address, which is a path or s3://BUCKET/PREFIX.
//
// Opening reads AWS's settings, and sends no request. Any thread may call these functions.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "server/backup/store/object_store.h"

namespace keel::backup {

// Returns whether the address is meant as a URL, even as a misspelled one, and not as a path.
[[nodiscard]] bool IsUrl(std::string_view address);
// Ignores slashes at their ends.
[[nodiscard]] inline bool IsSameAddress(std::string_view a, std::string_view b) {
  return a.substr(0, a.find_last_not_of('/') + 1) == b.substr(0, b.find_last_not_of('/') + 1);
}
// Returns INVALID_ARGUMENT unless the address is a path or a valid address of S3.
[[nodiscard]] Status CheckAddress(std::string_view address);
// Refuses an archive inside the data directory: it would be lost with the data, and a restore does
// not run while the directory has files that are not the member's.
[[nodiscard]] Status CheckArchiveIsOutside(const std::string& address, const std::string& data_dir);

// These must outlive the store.
struct StoreEnvironment {
  FileSystem* files = nullptr;
  const Clock* clock = nullptr;
  // If it returns true, requests to S3 end with CANCELLED. Any thread may call it. May be null.
  std::function<bool()> must_stop;
};
[[nodiscard]] Result<std::unique_ptr<ObjectStore>> OpenStore(const std::string& address,
                                                             const StoreEnvironment& environment);

// Opens the folder of one object.
struct ObjectPlace {
  std::unique_ptr<ObjectStore> store;
  std::string name;
};
[[nodiscard]] Result<ObjectPlace> OpenPlaceOf(const std::string& address,
                                              const StoreEnvironment& environment);

}  // namespace keel::backup
