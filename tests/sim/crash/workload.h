// The interface of a workload for the crash enumeration: work on a simulated disk that knows at
// every moment which data must survive a crash.
//
// Run does the work. Before every operation that changes the disk, the enumerator takes an image
// for every way of losing data, and calls Check for each image. So Check runs in the middle of Run
// and must not change the disk or any state that Run uses. The seed decides everything. One thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "tests/support/simfs/image.h"
#include "tests/support/simfs/simulated_file_system.h"

namespace keel::crash {

class Workload {
 public:
  Workload() = default;
  Workload(const Workload&) = delete;
  Workload& operator=(const Workload&) = delete;
  virtual ~Workload() = default;

  // Returns what went wrong without a crash, or "".
  virtual std::string Run(simfs::SimulatedFileSystem* files) = 0;
  // Returns a fault that the workload wants for this operation. Called after the images were taken.
  virtual simfs::Fault OnOperation(const simfs::Operation& operation);
  // Opens the image, checks its contents and continues to work with it. Returns what is wrong, or
  // "". `seed` is for random choices.
  virtual std::string Check(const simfs::Image& image, uint64_t seed) = 0;
  // Returns a number that changes whenever Check might give a different result for the same image.
  [[nodiscard]] virtual uint64_t Expectation() const = 0;
};

inline simfs::Fault Workload::OnOperation(const simfs::Operation&) { return {}; }

// A kind of workload and its name on the command line.
struct WorkloadKind {
  std::string name;
  std::function<std::unique_ptr<Workload>(uint64_t seed)> make;
};

}  // namespace keel::crash
