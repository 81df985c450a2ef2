// An open file descriptor and the system calls on it.
//
// A call that a signal interrupted is repeated, and a partial read or write continues until it is
// complete. Failures are Statuses that name the call and the path. One file object owns the
// descriptor; many threads may read at once, but only one may write at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "base/result.h"
#include "base/status.h"

namespace keel {

class PosixFile {
 public:
  struct OpenOptions {
    int flags = 0;    // Open adds O_CLOEXEC
    int mode = 0600;  // only the owner may read users' data
  };
  static Result<PosixFile> Open(const std::string& path, const OpenOptions& options);

  PosixFile(PosixFile&& other) noexcept;
  PosixFile& operator=(PosixFile&& other) noexcept;
  ~PosixFile();

  [[nodiscard]] int descriptor() const { return descriptor_; }
  [[nodiscard]] const std::string& path() const { return path_; }

  [[nodiscard]] Result<size_t> ReadAt(uint64_t offset, std::span<char> buffer) const;
  [[nodiscard]] Result<size_t> ReadCachedAt(uint64_t offset, std::span<char> buffer) const;
  Status WriteAt(uint64_t offset, std::span<const std::string_view> pieces);
  // Bypasses the page cache where the file system allows it.
  Status WriteZeros(uint64_t offset, uint64_t size_bytes);
  // Writes at the descriptor's own position, which is the end of a file opened with O_APPEND.
  Status Append(std::string_view bytes);
  [[nodiscard]] Result<uint64_t> SizeBytes() const;
  Status Preallocate(uint64_t size_bytes);
  Status Truncate(uint64_t size_bytes);
  // Syncs the data, and the metadata needed to read it back.
  Status SyncData();
  // Syncs the data and all metadata; directories need this.
  Status SyncAll();
  Status Close();

  // Returns the Status for a failure of `call` on this file, from errno.
  [[nodiscard]] Status Failure(std::string_view call) const;

 private:
  PosixFile(int descriptor, std::string path) : descriptor_(descriptor), path_(std::move(path)) {}

  // Writes zeros to the range [from, to).
  Status PutZeros(uint64_t from, uint64_t to);

  int descriptor_ = -1;
  std::string path_;
};

}  // namespace keel
