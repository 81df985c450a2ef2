// Finds credentials for S3 where AWS's tools find them, and renews them.
//
// The first source that is configured is used: the variables with a key, a web identity token, the
// profile's key, its credential_process, the endpoint of a container, and the metadata service of
// the machine. Unlike AWS's tools, Keel asks the metadata service only if it is told to.
//
// No error message contains a credential. The calls block, and any thread may make them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "base/clock.h"
#include "base/mutex.h"
#include "server/backup/s3/aws_settings.h"
#include "server/backup/s3/http_client.h"

namespace keel::backup {

struct Credentials {
  std::string key_id;
  std::string secret;
  std::string token;
  uint64_t expires_ms = 0;  // since 1970; 0: never
  std::string source;       // for error messages
};

class CredentialCache {
 public:
  struct Options {
    FileSystem* files = nullptr;
    const Clock* clock = nullptr;
    GetVariable get_variable;
    HttpClient* http = nullptr;
  };
  explicit CredentialCache(Options options) : options_(std::move(options)) {}

  // If a renewal fails, this returns the old credentials until they expire.
  [[nodiscard]] Result<Credentials> Get();
  // Makes the next Get() ask the source again, because the server has refused the credentials.
  void Invalidate();

 private:
  const Options options_;
  Mutex mutex_;  // held during a renewal, so that parallel requests share it
  std::optional<Credentials> current_ KEEL_GUARDED_BY(mutex_);
  uint64_t renew_at_ms_ KEEL_GUARDED_BY(mutex_) = 0;  // on the monotonic clock
};

}  // namespace keel::backup
