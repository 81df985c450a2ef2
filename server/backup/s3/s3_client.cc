#include "server/backup/s3/s3_client.h"

#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <pugixml.hpp>
#include <thread>
#include <utility>

#include "base/bytes.h"
#include "base/crypto/crypt.h"
#include "base/text.h"
#include "base/timestamp.h"

namespace keel::backup {

namespace {

// The pauses double from 50 ms up to 2 s. So a server that refuses all connections is given up
// after about 10 s, and a silent one after about a minute.
constexpr int kAttemptsMax = 10;
constexpr uint64_t kFirstPauseMs = 50;
constexpr uint64_t kPauseMsMax = 2'000;
constexpr uint64_t kRetryTimeMsMax = 45'000;
// A refusal is repeated too: the credentials may have expired, or a message was damaged.
constexpr int kRefusalsMax = 3;
constexpr long kStallS = 5;
constexpr long kSlowStallS = 300;
// A busy server may think for long about a listing.
constexpr long kListingStallS = 60;
constexpr long kCleanupStallS = 2;
constexpr size_t kSocketBufferBytes = size_t{6} << 20;
constexpr size_t kSlowBytesPerS = 40'000;
// Servers allow a difference of 5 to 15 minutes.
constexpr uint64_t kClockSkewMsMin = 300'000;

std::string Md5(std::string_view bytes) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> sum{};
  unsigned size = 0;
  EVP_Digest(bytes.data(), bytes.size(), sum.data(), &size, EVP_md5(), nullptr);
  return {sum.begin(), sum.begin() + size};
}

// Returns a short word from a server's reply, or nothing if the text is not one.
std::string WordOf(std::string_view text) {
  const bool is_word =
      text.size() <= 40 &&
      LowerCase(text).find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-.") == text.npos;
  return std::string(is_word ? text : "");
}

bool IsOneOf(std::string_view code, std::initializer_list<std::string_view> codes) {
  return std::ranges::find(codes, code) != codes.end();
}

bool MayPass(long status, std::string_view code) {
  return (status >= 500 && status != 501) || status == 408 || status == 429 ||
         IsOneOf(code, {"BadDigest", "InvalidDigest", "XAmzContentSHA256Mismatch", "IncompleteBody",
                        "RequestTimeout", "OperationAborted", "SlowDown"});
}

}  // namespace

S3Client::S3Client(const Options& options, std::string ca_file)
    : options_(options),
      http_({.ca_file = std::move(ca_file), .must_stop = options.must_stop}),
      credentials_({.files = options.files,
                    .clock = options.clock,
                    .get_variable = options.get_variable,
                    .http = &http_}) {}

Result<std::shared_ptr<S3Client>> S3Client::Open(const Options& options) {
  KEEL_ASSIGN_OR_RETURN(const AwsSettings settings,
                        AwsSettings::Load(options.files, options.get_variable));
  KEEL_ASSIGN_OR_RETURN(std::string url, settings.Endpoint("s3"));
  std::string style = settings.VariableOrValue("AWS_S3_ADDRESSING_STYLE", "s3.addressing_style");
  if (style.empty() || style == "auto") {
    // These clouds want the bucket in the host name, but their certificates allow no dot in it.
    const bool is_cloud = settings.CustomEndpoint("s3").empty() || url.ends_with(".aliyuncs.com") ||
                          url.ends_with(".myqcloud.com");
    style = is_cloud && options.bucket.find('.') == std::string::npos ? "virtual" : "path";
  }
  if (style == "virtual") {
    url.insert(url.find("//") + 2, options.bucket + ".");
  } else if (style == "path") {
    url += "/" + options.bucket;
  } else {
    return FailedPrecondition("invalid addressing style \"" + style +
                              "\": set AWS_S3_ADDRESSING_STYLE to path or virtual");
  }
  std::shared_ptr<S3Client> client(
      new S3Client(options, settings.VariableOrValue("AWS_CA_BUNDLE", "ca_bundle")));
  client->region_ = settings.Region();
  client->bucket_url_ = std::move(url);
  return client;
}

std::string S3Client::AddressOf(const std::string& key) const {
  return "s3://" + options_.bucket + (key.empty() ? "" : "/" + key);
}

HttpRequest S3Client::Translate(const S3Request& request) const {
  HttpRequest http{.method = request.method,
                   .url = bucket_url_,
                   .body = request.body,
                   .reply_bytes_max = request.reply_bytes_max,
                   .is_cancellable = !request.is_cleanup,
                   .region = region_};
  for (const std::string& part : Split(request.key, '/')) http.url += "/" + EscapeForUrl(part);
  char separator = '?';
  for (const auto& [name, value] : request.query) {
    http.url += std::exchange(separator, '&') + name + "=" + EscapeForUrl(value);
  }
  Sha256 sum;
  sum.Add(request.body);
  http.headers.push_back("x-amz-content-sha256: " + Hex(sum.Finish()));
  if (request.method == "PUT" || request.method == "POST") {
    http.headers.emplace_back("Content-Type: application/octet-stream");
    // Buckets with object lock require this header, and so does a delete of many objects.
    http.headers.push_back("Content-MD5: " + EncodePaddedBase64(Md5(request.body)));
  }
  if (!request.range.empty()) http.headers.push_back("Range: bytes=" + request.range);
  return http;
}

Status S3Client::Explain(const S3Request& request, const HttpReply& reply,
                         const Credentials& credentials) const {
  pugi::xml_document document;
  document.load_buffer(reply.body.data(), reply.body.size());
  const std::string code = WordOf(document.child("Error").child_value("Code"));
  const std::string said = " (HTTP " + std::to_string(reply.status) +
                           (code.empty() ? "" : " " + code) + " from " + bucket_url_ + ")";
  if (MayPass(reply.status, code)) return Unavailable("the server has failed" + said);
  if (reply.status == 501) return Unimplemented("the server does not support the request" + said);
  if (code == "NoSuchBucket") {
    return FailedPrecondition("the bucket " + options_.bucket + " does not exist" + said +
                              ": create it, or correct its name");
  }
  if (IsOneOf(code, {"NoSuchKey", "NoSuchUpload"})) return NotFound("it does not exist" + said);
  const uint64_t now_ms = options_.clock->WallMs();
  const bool is_skewed =
      reply.date_ms != 0 && reply.status == 403 &&
      std::max(now_ms, reply.date_ms) - std::min(now_ms, reply.date_ms) >= kClockSkewMsMin;
  if (code == "RequestTimeTooSkewed" || is_skewed) {
    const std::string other =
        reply.date_ms == 0 ? "" : ", but the server's shows " + FormatTimestamp(reply.date_ms);
    return FailedPrecondition("the clock of this machine shows " + FormatTimestamp(now_ms) + other +
                              said + ": set the clock, best with a time service");
  }
  std::string region = WordOf(document.child("Error").child_value("Region"));
  if (region.empty()) region = WordOf(reply.Header("x-amz-bucket-region"));
  if (region == region_) region.clear();
  if (!region.empty() || IsOneOf(code, {"AuthorizationHeaderMalformed", "PermanentRedirect",
                                        "InvalidRegion", "IllegalLocationConstraintException"})) {
    return FailedPrecondition("the bucket is not in the region " + region_ + said +
                              ": set AWS_REGION to " + (region.empty() ? "its region" : region));
  }
  if (IsOneOf(code, {"ExpiredToken", "TokenRefreshRequired", "InvalidToken"})) {
    return Unauthenticated("the credentials have expired or their token is wrong" + said +
                           ": renew " + credentials.source);
  }
  if (IsOneOf(code, {"InvalidAccessKeyId", "SignatureDoesNotMatch"})) {
    const char* const part = code == "InvalidAccessKeyId" ? "access key id" : "secret access key";
    return Unauthenticated(std::string("the ") + part + " is wrong" + said + ": check " +
                           credentials.source);
  }
  if (reply.status == 401 || reply.status == 403) {
    return PermissionDenied("access is denied for " + request.method + said +
                            ": check the name of the bucket, and that " + credentials.source +
                            " may list, read, write and delete there");
  }
  return FailedPrecondition("the request " + request.method + " was refused" + said +
                            ": check that AWS_ENDPOINT_URL is the address of an S3 service, and "
                            "AWS_S3_ADDRESSING_STYLE");
}

Result<HttpReply> S3Client::SendOnce(const S3Request& request, HttpRequest http) {
  KEEL_ASSIGN_OR_RETURN(const Credentials credentials, credentials_.Get());
  http.key_id = credentials.key_id;
  http.secret = credentials.secret;
  if (!credentials.token.empty()) {
    http.headers.push_back("x-amz-security-token: " + credentials.token);
  }
  KEEL_ASSIGN_OR_RETURN(HttpReply reply, http_.Send(http));
  // This is the answer to a range of an empty object.
  if (reply.status == 416 && request.range.starts_with("0-")) return HttpReply{.status = 200};
  if (!reply.is_success()) return Explain(request, reply, credentials);
  if (!request.is_valid || request.is_valid(reply)) return reply;
  return Unavailable("the reply of " + bucket_url_ + " is not one of S3");
}

Result<HttpReply> S3Client::Send(const S3Request& request) {
  HttpRequest http = Translate(request);
  const uint64_t began_ms = options_.clock->MonotonicMs();
  int refusals = 0;
  uint64_t pause_ms = kFirstPauseMs;
  for (int attempt = 1;; ++attempt, pause_ms = std::min(2 * pause_ms, kPauseMsMax)) {
    // A slow server gets more time with each attempt.
    http.stall_s = request.is_cleanup                  ? kCleanupStallS
                   : request.is_slow                   ? kSlowStallS
                   : request.is_listing && attempt > 1 ? kListingStallS
                                                       : kStallS * std::min(attempt, 4);
    // The kernel takes some megabytes at once, and a slow link then sends them without any sign.
    if (attempt > 1) {
      http.stall_s +=
          static_cast<long>(std::min(request.body.size(), kSocketBufferBytes) / kSlowBytesPerS);
    }
    Result<HttpReply> reply = SendOnce(request, http);
    const Code code = reply.status().code();
    if (reply.ok() || code == Code::kCancelled) return reply;
    const bool is_denied = code == Code::kUnauthenticated || code == Code::kPermissionDenied;
    if (is_denied) credentials_.Invalidate();
    const bool is_refused = is_denied || code == Code::kFailedPrecondition;
    const bool may_pass = is_refused ? ++refusals < kRefusalsMax : code == Code::kUnavailable;
    const bool is_late = attempt > (request.is_listing ? 1 : 2) &&
                         options_.clock->MonotonicMs() > began_ms + kRetryTimeMsMax;
    if (!may_pass || is_late || attempt == kAttemptsMax || request.is_cleanup) {
      const std::string advice =
          code == Code::kUnavailable ? "; check the network and AWS_ENDPOINT_URL" : "";
      return Status(code,
                    AddressOf(request.key) + ": " + std::string(reply.status().message()) + advice);
    }
    for (uint64_t slept_ms = 0; slept_ms < pause_ms && !http_.MustStop();
         slept_ms += kFirstPauseMs) {
      std::this_thread::sleep_for(std::chrono::milliseconds(kFirstPauseMs));
    }
  }
}

}  // namespace keel::backup
