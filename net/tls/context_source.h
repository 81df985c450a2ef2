// Provides the current TLS context, and creates a new one when a file changes. New certificates,
// keys, CAs and revocation lists take effect at the next connection, without a restart; existing
// connections continue.
//
// Each call of Current checks the files, which takes a few microseconds, and reads them only after
// a change. While the new files are invalid, for example because a certificate was replaced before
// its key, the old context stays in use. Any thread; no lock is held during I/O.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <vector>

#include "base/mutex.h"
#include "base/result.h"
#include "net/tls/context.h"

namespace keel::net::tls {

class ContextSource {
 public:
  // Called once per change of the files, with OK or with the reason why the old context stays.
  using OnChange = std::function<void(const Status&, const Context&)>;

  // Fails if a file is invalid. `on_change` may be empty; any thread that calls Current may call
  // it.
  [[nodiscard]] static Result<std::unique_ptr<ContextSource>> Open(const Options& options,
                                                                   OnChange on_change);

  // Creates a source whose context uses no files and never changes.
  explicit ContextSource(std::shared_ptr<const Context> context);

  // Returns the context for the current files, or for the last valid ones. It renews a certificate
  // that this side has issued, so even a process that was frozen never shows an expired one.
  [[nodiscard]] std::shared_ptr<const Context> Current();

 private:
  // The metadata by which the source detects that a file has changed.
  struct FileState {
    uint64_t inode = 0;
    int64_t size_bytes = -1;  // -1: the file does not exist
    int64_t modified_ns = 0;
    int64_t changed_ns = 0;
    friend bool operator==(const FileState&, const FileState&) = default;
  };
  using FileStates = std::vector<FileState>;

  ContextSource(const Options& options, OnChange on_change);
  [[nodiscard]] std::shared_ptr<const Context> FollowFiles();
  [[nodiscard]] FileStates Look() const;
  // Returns whether a file could change again without a different state, because the clock of the
  // file system is coarse.
  [[nodiscard]] static bool IsRecent(const FileStates& states);
  void Use(FileStates states, std::shared_ptr<const Context> context);

  const Options options_;
  const OnChange on_change_;
  Mutex mutex_;
  std::shared_ptr<const Context> context_ KEEL_GUARDED_BY(mutex_);
  FileStates states_ KEEL_GUARDED_BY(mutex_);  // when the files were last read
  // The last reported reason; empty if the files are valid.
  std::string refused_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::net::tls
