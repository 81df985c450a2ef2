// Sends requests to one bucket, repeats them after failures that may pass, and explains the others.
//
// Every upload carries its SHA-256 and its MD5, so the server refuses damaged bytes. Only the
// server's error code gets into a message, because the rest of its reply may quote credentials.
// The calls block, and any number of threads may make them at once.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "server/backup/s3/credentials.h"
#include "server/backup/s3/http_client.h"

namespace keel::backup {

struct S3Request {
  std::string method = "GET";
  std::string key;  // empty: the bucket
  std::map<std::string, std::string> query;
  std::string range;  // such as "0-1023"; empty: the whole object
  std::string_view body;
  size_t reply_bytes_max = size_t{16} << 20;
  // Returns false for a reply that reports a success but is malformed. The request is then
  // repeated.
  std::function<bool(const HttpReply&)> is_valid;
  bool is_slow = false;     // the server may work for minutes before it answers
  bool is_listing = false;  // the server may think for a minute
  bool is_cleanup = false;  // it is sent once, even after an interruption
};

// Every upload needs this check, because a proxy may answer with 200 although nothing was stored.
[[nodiscard]] inline bool HasEtag(const HttpReply& reply) { return !reply.Header("etag").empty(); }

class S3Client {
 public:
  struct Options {
    FileSystem* files = nullptr;
    const Clock* clock = nullptr;
    GetVariable get_variable;
    std::function<bool()> must_stop;  // see HttpClient
    std::string bucket;
  };
  // Reads the settings, and sends nothing yet.
  [[nodiscard]] static Result<std::shared_ptr<S3Client>> Open(const Options& options);

  // Returns NOT_FOUND only for a missing object or upload, and UNAVAILABLE if all attempts have
  // failed. It never returns DATA_LOSS.
  [[nodiscard]] Result<HttpReply> Send(const S3Request& request);
  [[nodiscard]] std::string AddressOf(const std::string& key) const;

 private:
  S3Client(const Options& options, std::string ca_file);

  [[nodiscard]] HttpRequest Translate(const S3Request& request) const;
  [[nodiscard]] Status Explain(const S3Request& request, const HttpReply& reply,
                               const Credentials& credentials) const;
  [[nodiscard]] Result<HttpReply> SendOnce(const S3Request& request, HttpRequest http);

  const Options options_;
  std::string region_;
  std::string bucket_url_;
  HttpClient http_;
  CredentialCache credentials_;
};

}  // namespace keel::backup
