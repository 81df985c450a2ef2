#include "server/backup/s3/http_client.h"

#include <curl/curl.h>

#include <algorithm>
#include <chrono>
#include <memory>
#include <utility>

#include "base/bytes.h"
#include "base/check.h"
#include "base/numbers.h"
#include "base/text.h"

namespace keel::backup {

namespace {

constexpr size_t kHeadersMax = 200;
// A peer that trickles bytes more slowly than this for a minute is as good as dead.
constexpr long kBytesPerSecondMin = 1'000;
constexpr long kSlowTimeS = 60;

struct Transfer {
  const HttpClient* client = nullptr;
  const HttpRequest* request = nullptr;
  HttpReply reply;
  curl_off_t moved_bytes = 0;
  std::chrono::steady_clock::time_point moved_at = std::chrono::steady_clock::now();
  bool has_stalled = false;
};

size_t OnBody(char* bytes, size_t /*one*/, size_t size, void* context) {
  auto* const transfer = static_cast<Transfer*>(context);
  if (transfer->reply.body.size() + size > transfer->request->reply_bytes_max) return 0;
  if (transfer->reply.body.empty()) {
    const auto length = ParseNumber<size_t>(transfer->reply.Header("content-length"));
    transfer->reply.body.reserve(std::min(length.value_or(0), transfer->request->reply_bytes_max));
  }
  transfer->reply.body.append(bytes, size);
  return size;
}

size_t OnHeader(char* bytes, size_t /*one*/, size_t size, void* context) {
  auto& headers = static_cast<Transfer*>(context)->reply.headers;
  const std::string_view line(bytes, size);
  const size_t colon = line.find(':');
  if (colon != std::string_view::npos && headers.size() < kHeadersMax) {
    headers[LowerCase(line.substr(0, colon))] = Trim(line.substr(colon + 1));
  }
  return size;
}

// libcurl's own limit on the speed averages over five seconds, and so notices a stall late.
int OnProgress(void* context, curl_off_t /*total*/, curl_off_t received, curl_off_t /*total*/,
               curl_off_t sent) {
  auto* const transfer = static_cast<Transfer*>(context);
  const auto now = std::chrono::steady_clock::now();
  if (std::exchange(transfer->moved_bytes, received + sent) != received + sent) {
    transfer->moved_at = now;
  }
  transfer->has_stalled =
      now - transfer->moved_at > std::chrono::seconds(transfer->request->stall_s);
  return transfer->has_stalled ||
         (transfer->request->is_cancellable && transfer->client->MustStop());
}

void SetOptions(CURL* handle, Transfer* transfer) {
  const HttpRequest& request = *transfer->request;
  curl_easy_setopt(handle, CURLOPT_URL, request.url.c_str());
  curl_easy_setopt(handle, CURLOPT_PROTOCOLS_STR, "http,https");
  // Parallel transfers need a connection each.
  curl_easy_setopt(handle, CURLOPT_HTTP_VERSION, long{CURL_HTTP_VERSION_1_1});
  curl_easy_setopt(handle, CURLOPT_PATH_AS_IS, 1L);
  curl_easy_setopt(handle, CURLOPT_NOSIGNAL, 1L);
  curl_easy_setopt(handle, CURLOPT_USERAGENT, "keel");
  curl_easy_setopt(handle, CURLOPT_LOW_SPEED_LIMIT, kBytesPerSecondMin);
  curl_easy_setopt(handle, CURLOPT_LOW_SPEED_TIME, std::max(kSlowTimeS, request.stall_s));
  // A stop must not wait for a name server.
  curl_easy_setopt(handle, CURLOPT_QUICK_EXIT, 1L);
  if (request.bypasses_proxy) curl_easy_setopt(handle, CURLOPT_NOPROXY, "*");
  curl_easy_setopt(handle, CURLOPT_CUSTOMREQUEST, request.method.c_str());
  if (request.method == "PUT" || request.method == "POST") {
    curl_easy_setopt(handle, CURLOPT_POSTFIELDSIZE_LARGE,
                     static_cast<curl_off_t>(request.body.size()));
    curl_easy_setopt(handle, CURLOPT_POSTFIELDS, request.body.empty() ? "" : request.body.data());
  }
  if (!request.key_id.empty()) {
    curl_easy_setopt(handle, CURLOPT_AWS_SIGV4, ("aws:amz:" + request.region + ":s3").c_str());
    curl_easy_setopt(handle, CURLOPT_USERNAME, request.key_id.c_str());
    curl_easy_setopt(handle, CURLOPT_PASSWORD, request.secret.c_str());
  }
  curl_easy_setopt(handle, CURLOPT_WRITEFUNCTION, OnBody);
  curl_easy_setopt(handle, CURLOPT_WRITEDATA, transfer);
  curl_easy_setopt(handle, CURLOPT_HEADERFUNCTION, OnHeader);
  curl_easy_setopt(handle, CURLOPT_HEADERDATA, transfer);
  curl_easy_setopt(handle, CURLOPT_XFERINFOFUNCTION, OnProgress);
  curl_easy_setopt(handle, CURLOPT_XFERINFODATA, transfer);
  curl_easy_setopt(handle, CURLOPT_NOPROGRESS, 0L);
}

Status ExplainFailure(CURLcode code, const Transfer& transfer) {
  const std::string& url = transfer.request->url;
  const std::string server = url.substr(0, url.find('/', url.find("//") + 2));
  if (transfer.has_stalled) {
    return Unavailable(server + " did not answer for " + std::to_string(transfer.request->stall_s) +
                       " s");
  }
  switch (code) {
    case CURLE_ABORTED_BY_CALLBACK:
      return Cancelled("interrupted");
    case CURLE_PEER_FAILED_VERIFICATION:
      return FailedPrecondition("the certificate of " + server +
                                " is not trusted, or is for another name: set AWS_CA_BUNDLE to the "
                                "file with its CA, or correct AWS_ENDPOINT_URL");
    case CURLE_SSL_CACERT_BADFILE:
      return FailedPrecondition(
          "the CA certificates cannot be read: correct AWS_CA_BUNDLE, or install ca-certificates");
    case CURLE_URL_MALFORMAT:
    case CURLE_UNSUPPORTED_PROTOCOL:
      return FailedPrecondition(server + " is not an HTTP server: correct the endpoint");
    case CURLE_WRITE_ERROR:
      return Unavailable(server + " has sent a reply that is too long");
    default:
      return Unavailable(server + ": " + curl_easy_strerror(code));
  }
}

}  // namespace

std::string EscapeForUrl(std::string_view text) {
  std::string escaped;
  for (const char c : text) {
    const bool is_plain = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
                          (c >= '0' && c <= '9') || c == '-' || c == '.' || c == '_' || c == '~';
    escaped += is_plain ? std::string(1, c) : "%" + UpperCase(Hex({&c, 1}));
  }
  return escaped;
}

std::string HttpReply::Header(const std::string& name) const {
  const auto found = headers.find(name);
  return found == headers.end() ? "" : found->second;
}

HttpClient::HttpClient(Options options) : options_(std::move(options)) {
  static const CURLcode kStarted = curl_global_init(CURL_GLOBAL_DEFAULT);
  KEEL_CHECK(kStarted == CURLE_OK) << "libcurl cannot start";
}

HttpClient::~HttpClient() { std::ranges::for_each(idle_handles_, curl_easy_cleanup); }

void* HttpClient::TakeHandle() {
  const MutexLock lock(&mutex_);
  if (idle_handles_.empty()) return curl_easy_init();
  void* const handle = idle_handles_.back();
  idle_handles_.pop_back();
  return handle;
}

Result<HttpReply> HttpClient::Send(const HttpRequest& request) {
  if (request.is_cancellable && MustStop()) return Cancelled("interrupted");
  CURL* const handle = TakeHandle();
  if (handle == nullptr) return ResourceExhausted("libcurl has no memory");
  Transfer transfer{.client = this, .request = &request};
  SetOptions(handle, &transfer);
  if (!options_.ca_file.empty()) curl_easy_setopt(handle, CURLOPT_CAINFO, options_.ca_file.c_str());
  curl_slist* headers = nullptr;
  for (const std::string& line : request.headers)
    headers = curl_slist_append(headers, line.c_str());
  curl_easy_setopt(handle, CURLOPT_HTTPHEADER, headers);
  const CURLcode code = curl_easy_perform(handle);
  curl_easy_getinfo(handle, CURLINFO_RESPONSE_CODE, &transfer.reply.status);
  curl_easy_reset(handle);  // it keeps its connection
  curl_slist_free_all(headers);
  {
    const MutexLock lock(&mutex_);
    idle_handles_.push_back(handle);
  }
  if (code != CURLE_OK) return ExplainFailure(code, transfer);
  const time_t date_s = curl_getdate(transfer.reply.Header("date").c_str(), nullptr);
  transfer.reply.date_ms = date_s > 0 ? static_cast<uint64_t>(date_s) * 1'000 : 0;
  return std::move(transfer.reply);
}

}  // namespace keel::backup
