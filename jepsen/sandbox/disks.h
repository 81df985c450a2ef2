// Makes the disks of a sandbox's members slow, through the library slow_sync.cc.
//
// The library is compiled into keel-sandbox, and the members load it from this process's memory. So
// no package needs a further file, and no directory needs to allow programs. The disks must outlive
// the cluster. Use them on the main thread only.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "jepsen/sandbox/slow_sync.h"

namespace keel::jepsen {

class Disks {
 public:
  static Result<std::unique_ptr<Disks>> Make(size_t nodes);
  Disks(const Disks&) = delete;
  Disks& operator=(const Disks&) = delete;
  ~Disks();

  // Returns the environment variables with which a member loads the library.
  [[nodiscard]] std::vector<std::string> EnvironmentOf(size_t node) const;
  // Every member syncs when it starts. But it also starts if it cannot load the library.
  [[nodiscard]] bool CanDelay(size_t node) const { return controls_[node]->has_seen_sync; }
  [[nodiscard]] uint64_t DelayUsOf(size_t node) const { return controls_[node]->delay_us; }
  void SetDelayUs(size_t node, uint64_t delay_us) { controls_[node]->delay_us = delay_us; }

 private:
  Disks() = default;
  Result<int> AddMemoryFile(std::string_view content);

  std::string descriptors_path_;  // where other processes find the files
  std::vector<int> files_;        // the library, and then the control of each member
  std::vector<SlowSyncControl*> controls_;
};

// Returns the bytes of the library. The build generates this function.
[[nodiscard]] std::string_view EmbeddedSlowSyncLibrary();

}  // namespace keel::jepsen
