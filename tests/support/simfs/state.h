// The state that a SimulatedFileSystem shares with its open files. Only for files in
// tests/support/simfs.
//
// The mutex guards all members.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>

#include "base/status.h"
#include "tests/support/simfs/disk.h"
#include "tests/support/simfs/simulated_file_system.h"

namespace keel::simfs {

struct SimulatedFileSystem::State {
  // Guards all members below. Never held while the hook runs.
  mutable std::mutex mutex;
  Disk disk;
  OperationHook hook;
  std::function<void(const Operation&)> prefetch_hook;
  uint64_t capacity_bytes = 0;
  std::optional<uint64_t> other_bytes;  // see SetOtherBytes
  Scarcity scarcity;
  uint64_t generation = 1;  // increases with each crash
  std::set<std::string> locks;

  // Calls the hook and returns the fault that it asks for.
  [[nodiscard]] Fault Announce(const Operation& operation) const {
    OperationHook called;
    {
      const std::lock_guard lock(mutex);
      called = hook;
    }
    return called ? called(operation) : Fault{};
  }

  // The caller of the next two functions must hold the mutex.
  [[nodiscard]] uint64_t AvailableBytes();
  // Returns an error if the files may not grow by this many bytes.
  [[nodiscard]] Status CheckRoom(uint64_t more_bytes, const std::string& path);
};

// An open file of any mode. The three interfaces of base/file_system.h wrap this class.
class SimulatedFile {
 public:
  using State = SimulatedFileSystem::State;

  SimulatedFile(std::shared_ptr<State> state, NodeRef node, std::string path);

  [[nodiscard]] Result<size_t> ReadAt(uint64_t offset, std::span<char> buffer) const;
  void Prefetch(uint64_t offset, size_t size_bytes) const;
  [[nodiscard]] Result<uint64_t> SizeBytes() const;
  Status WriteAt(uint64_t offset, std::string bytes);
  Status Append(std::string bytes);
  Status Preallocate(uint64_t size_bytes);
  Status Truncate(uint64_t size_bytes);
  Status Sync();
  Status Close();
  // Keeps only one copy of the file's bytes in memory if all of them are durable.
  void ShareBytes();

 private:
  // Writes with the given fault. Requires the mutex.
  Status WriteFaulty(uint64_t offset, std::string bytes, const Fault& fault);
  // Returns an error if a crash or Close has invalidated the file. Requires the mutex.
  [[nodiscard]] Status CheckAlive() const;

  std::shared_ptr<State> state_;
  NodeRef node_;
  std::shared_ptr<char> open_token_ = node_->open_token;
  std::string path_;
  uint64_t generation_;
  bool closed_ = false;
};

}  // namespace keel::simfs
