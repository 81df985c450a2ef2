// Sends HTTP requests with libcurl, which also signs them for AWS.
//
// Connections are kept for later requests. Each call blocks, and any number of threads may call at
// once. Error messages contain neither headers nor bodies, which may hold secrets.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/mutex.h"
#include "base/result.h"

namespace keel::backup {

// Escapes every byte except letters, digits and "-._~", as AWS's signatures require.
[[nodiscard]] std::string EscapeForUrl(std::string_view text);

struct HttpRequest {
  std::string method = "GET";
  std::string url;
  std::vector<std::string> headers;  // each is "Name: value"
  std::string_view body;
  size_t reply_bytes_max = size_t{16} << 20;
  // The request fails if connecting takes this long, or if nothing is sent or received for so long.
  long stall_s = 5;
  bool bypasses_proxy = false;
  bool is_cancellable = true;

  // If these are set, the request gets a signature for S3 (version 4). libcurl 7.88 signs the query
  // as it is, so the URL must have its parameters escaped, sorted and followed by "=".
  std::string region;
  std::string key_id;
  std::string secret;
};

struct HttpReply {
  long status = 0;
  std::map<std::string, std::string> headers;  // by their names in lower case
  std::string body;
  uint64_t date_ms = 0;  // from the header Date; 0: none

  [[nodiscard]] bool is_success() const { return status >= 200 && status < 300; }
  [[nodiscard]] std::string Header(const std::string& name) const;
};

class HttpClient {
 public:
  struct Options {
    std::string ca_file;  // empty: the system's certificates
    // If it returns true, requests end with CANCELLED within a second. Any thread may call it.
    std::function<bool()> must_stop;
  };
  explicit HttpClient(Options options);
  ~HttpClient();
  HttpClient(const HttpClient&) = delete;
  HttpClient& operator=(const HttpClient&) = delete;

  // Any complete reply is a success. Returns UNAVAILABLE for failures that may pass, and
  // FAILED_PRECONDITION for those of the configuration.
  [[nodiscard]] Result<HttpReply> Send(const HttpRequest& request);
  [[nodiscard]] bool MustStop() const { return options_.must_stop && options_.must_stop(); }

 private:
  [[nodiscard]] void* TakeHandle();

  const Options options_;
  Mutex mutex_;
  std::vector<void*> idle_handles_ KEEL_GUARDED_BY(mutex_);
};

}  // namespace keel::backup
