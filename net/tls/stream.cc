#include "net/tls/stream.h"

#include <openssl/err.h>

#include <algorithm>
#include <array>
#include <ctime>
#include <utility>

#include "base/check.h"
#include "net/tls/errors.h"
#include "net/tls/openssl_ptr.h"

namespace keel::net::tls {

namespace {

using Kind = ByteStream::Outcome::Kind;

constexpr size_t kRecordBytesMax = SSL3_RT_MAX_PLAIN_LENGTH;

// ERR_clear_error costs 2,000 instructions even if there is no error.
void ClearErrors() {
  if (ERR_peek_error() != 0) ERR_clear_error();
}

// Returns the first `bytes` of the spans as one string, because a TLS record per small span would
// cost more than the copy. The result is valid until the next call on this thread.
std::string_view Join(std::span<const std::string_view> spans, size_t bytes) {
  if (spans.front().size() >= bytes) return spans.front().substr(0, bytes);
  thread_local std::array<char, kRecordBytesMax> joined;
  size_t size = 0;
  for (const std::string_view span : spans) {
    size += span.copy(joined.data() + size, bytes - size);
    if (size == bytes) break;
  }
  return {joined.data(), size};
}

size_t SizeOf(std::span<const std::string_view> spans) {
  size_t size = 0;
  for (const std::string_view span : spans) size += span.size();
  return size;
}

// Removes the first `bytes`.
std::span<std::string_view> Skip(std::span<std::string_view> spans, size_t bytes) {
  while (!spans.empty() && bytes >= spans.front().size()) {
    bytes -= spans.front().size();
    spans = spans.subspan(1);
  }
  if (!spans.empty()) spans.front().remove_prefix(bytes);
  return spans;
}

}  // namespace

// The BIO through which OpenSSL uses the lower stream.
struct Stream::Io {
  static int Read(BIO* bio, char* into, int size) {
    auto* const self = static_cast<Stream*>(BIO_get_data(bio));
    BIO_clear_retry_flags(bio);
    if (size <= 0) return 0;
    Outcome outcome{.kind = Kind::kWouldBlock};
    if (!self->inner_is_empty_) {
      outcome = self->inner_->Read({into, static_cast<size_t>(size)});
      self->inner_is_empty_ = outcome.bytes < static_cast<size_t>(size);
    }
    if (outcome.kind == Kind::kDone) return static_cast<int>(outcome.bytes);
    if (outcome.kind == Kind::kWouldBlock) BIO_set_retry_read(bio);
    if (outcome.kind == Kind::kClosed) self->inner_closed_ = outcome.reason;
    return -1;
  }
  static int Write(BIO* bio, const char* from, int size) {
    auto* const self = static_cast<Stream*>(BIO_get_data(bio));
    BIO_clear_retry_flags(bio);
    if (size <= 0) return 0;
    const std::string_view bytes(from, static_cast<size_t>(size));
    const Outcome outcome = self->inner_->Write({&bytes, 1});
    if (outcome.kind == Kind::kDone) return static_cast<int>(outcome.bytes);
    if (outcome.kind == Kind::kWouldBlock) BIO_set_retry_write(bio);
    if (outcome.kind == Kind::kClosed) self->inner_closed_ = outcome.reason;
    return -1;
  }
  static long Control(BIO*, int command, long, void*) { return command == BIO_CTRL_FLUSH ? 1 : 0; }

  static BIO_METHOD* Make() {
    BIO_METHOD* const method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "keel");
    BIO_meth_set_read(method, Read);
    BIO_meth_set_write(method, Write);
    BIO_meth_set_ctrl(method, Control);
    return method;
  }
};

Stream::Stream(Executor* executor, std::unique_ptr<ByteStream> inner,
               std::shared_ptr<const Context> context)
    : executor_(executor),
      context_(std::move(context)),
      peer_(inner->peer()),
      inner_(std::move(inner)),
      ssl_(SSL_new(context_->get())) {
  KEEL_CHECK(ssl_ != nullptr) << "SSL_new: " << TakeError("no memory");
  static BIO_METHOD* const method = Io::Make();  // never freed
  BIO* const bio = BIO_new(method);
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  SSL_set_bio(ssl_, bio, bio);
  SSL_set_app_data(ssl_, this);
  SSL_set_accept_state(ssl_);
  const Options& options = context_->options();
  int mode = options.trusted_ca_file.empty() ? SSL_VERIFY_NONE : SSL_VERIFY_PEER;
  if (options.requires_certificate) mode = SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT;
  SSL_set_verify(ssl_, mode, nullptr);
  inner_->SetOwner(this);
}

Stream::Stream(Executor* executor, std::unique_ptr<ByteStream> inner,
               std::shared_ptr<const Context> context, ClientEnd client)
    : Stream(executor, std::move(inner), std::move(context)) {
  on_session_ = std::move(client.on_session);
  const std::string& host = client.host;
  SSL_set_connect_state(ssl_);
  const bool is_address = IsAddress(host);
  if (!host.empty() && !is_address) {
    // The macro SSL_set_tlsext_host_name contains an old-style cast.
    std::string name = host;
    SSL_ctrl(ssl_, SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name, name.data());
  }
  if (client.session != nullptr) SSL_set_session(ssl_, client.session);
  const bool verifies = context_->options().verifies_server;
  SSL_set_verify(ssl_, verifies ? SSL_VERIFY_PEER : SSL_VERIFY_NONE, nullptr);
  X509_VERIFY_PARAM* const rules = SSL_get0_param(ssl_);
  X509_VERIFY_PARAM_set_hostflags(
      rules, X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS | X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
  const int is_set = is_address ? X509_VERIFY_PARAM_set1_ip_asc(rules, host.c_str())
                                : X509_VERIFY_PARAM_set1_host(rules, host.data(), host.size());
  // Without a valid host name, OpenSSL would accept a certificate for any host.
  if (verifies && (host.empty() || is_set != 1)) {
    failure_ = InvalidArgument("no valid host name to compare with the server's certificate");
  }
}

Stream::~Stream() {
  Stream::Close();
  SSL_free(ssl_);
}

Stream* Stream::Of(const ssl_st* ssl) { return static_cast<Stream*>(SSL_get_app_data(ssl)); }

int Stream::OnNewSession(ssl_st* ssl, ssl_session_st* session) {
  const OnSession& take = Of(ssl)->on_session_;
  if (!take) return 0;
  take(session);
  return 1;
}

// ---- the handshake ----

ByteStream::Outcome Stream::Handshake() {
  if (!failure_.ok()) return Closed();
  inner_is_empty_ = false;
  ClearErrors();
  const int result = SSL_do_handshake(ssl_);
  if (result != 1) return Explain(result, &read_lacks_);
  if (X509* const shown = SSL_get0_peer_certificate(ssl_);
      shown != nullptr && SSL_get_verify_mode(ssl_) != SSL_VERIFY_NONE) {
    certificate_ = std::make_unique<PeerCertificate>(shown);
  }
  failure_ = CheckExpiry();
  if (!failure_.ok()) return Closed();
  is_open_ = true;
  read_lacks_ = Event::kReadable;
  has_more_ = SSL_has_pending(ssl_) == 1;
  return {};
}

// OpenSSL does not verify the certificate of a resumed session again.
Status Stream::CheckExpiry() const {
  if (certificate_ == nullptr || !is_resumed()) return {};
  if (certificate_->expires_s() >= std::time(nullptr)) return {};
  return Unavailable("the certificate of a resumed session (CN=" + certificate_->common_name() +
                     ") has expired");
}

bool Stream::is_resumed() const { return SSL_session_reused(ssl_) == 1; }

// Each handshake chooses it anew, so a resumed session does not inherit it.
std::string_view Stream::protocol() const {
  const unsigned char* name = nullptr;
  unsigned int size = 0;
  SSL_get0_alpn_selected(ssl_, &name, &size);
  return {reinterpret_cast<const char*>(name), size};
}

std::unique_ptr<ByteStream> Stream::TakeInner() {
  owner_ = nullptr;
  if (inner_ != nullptr) inner_->SetOwner(nullptr);
  return std::move(inner_);
}

ByteStream::Outcome Stream::Explain(int result, Event* lacks) {
  switch (SSL_get_error(ssl_, result)) {
    case SSL_ERROR_WANT_READ:
      *lacks = Event::kReadable;
      return {.kind = Kind::kWouldBlock};
    case SSL_ERROR_WANT_WRITE:
      *lacks = Event::kWritable;
      return {.kind = Kind::kWouldBlock};
    case SSL_ERROR_ZERO_RETURN:
      failure_ = Unavailable("closed by the peer");
      is_orderly_end_ = true;
      break;
    default:
      if (!refusal_.ok()) {
        failure_ = refusal_;
      } else if (const unsigned long error = ERR_peek_error(); error != 0) {
        failure_ = ExplainFailure(error, SSL_is_server(ssl_) == 1);
      } else {
        failure_ = inner_closed_.ok() ? Unavailable("unknown reason") : inner_closed_;
        if (!is_open_) failure_ = failure_.WithContext("the TLS handshake did not finish");
        // Neither side has refused the other: the client has only gone away.
        if (!is_open_ && SSL_is_server(ssl_) == 1)
          failure_ = Cancelled(std::string(failure_.message()));
      }
  }
  ClearErrors();
  return Closed();
}

ByteStream::Outcome Stream::Closed() const {
  return {.kind = Kind::kClosed, .reason = failure_, .is_orderly_end = is_orderly_end_};
}

// ---- reading and writing ----

ByteStream::Outcome Stream::Read(std::span<char> into) {
  if (!failure_.ok()) return Closed();
  inner_is_empty_ = false;
  size_t total = 0;
  while (total < into.size()) {
    size_t bytes = 0;
    ClearErrors();
    const int result = SSL_read_ex(ssl_, into.data() + total, into.size() - total, &bytes);
    if (result == 1) {
      total += bytes;
      if (!inner_is_empty_ || SSL_has_pending(ssl_) == 1) continue;
      // Another SSL_read_ex would allocate a buffer only to find no data.
      has_more_ = false;
      read_lacks_ = Event::kReadable;
      return {.bytes = total};
    }
    Outcome outcome = Explain(result, &read_lacks_);
    // Return the data first, and the failure at the next call.
    has_more_ = outcome.kind == Kind::kClosed;
    return total == 0 ? std::move(outcome) : Outcome{.bytes = total};
  }
  has_more_ = true;
  return {.bytes = total};
}

ByteStream::Outcome Stream::Peek(std::span<char> into) {
  if (!failure_.ok()) return Closed();
  inner_is_empty_ = false;
  size_t bytes = 0;
  ClearErrors();
  const int result = SSL_peek_ex(ssl_, into.data(), into.size(), &bytes);
  return result == 1 ? Outcome{.bytes = bytes} : Explain(result, &read_lacks_);
}

ByteStream::Outcome Stream::Write(std::span<const std::string_view> spans) {
  if (!failure_.ok()) return Closed();
  std::array<std::string_view, kSpansMax> pieces;
  const size_t count = std::min(spans.size(), kSpansMax);
  std::copy_n(spans.begin(), count, pieces.begin());
  std::span<std::string_view> rest(pieces.data(), count);
  size_t left = SizeOf(rest);
  size_t total = 0;
  while (left > 0) {
    // An encrypted record must be sent unchanged.
    const size_t size = write_bytes_ != 0 ? write_bytes_ : std::min(left, kRecordBytesMax);
    const std::string_view record = Join(rest, size);
    size_t bytes = 0;
    ClearErrors();
    const int result = SSL_write_ex(ssl_, record.data(), record.size(), &bytes);
    if (result != 1) {
      Outcome outcome = Explain(result, &write_lacks_);
      write_bytes_ = outcome.kind == Kind::kWouldBlock ? record.size() : 0;
      return total == 0 ? std::move(outcome) : Outcome{.bytes = total};
    }
    write_bytes_ = 0;
    total += bytes;
    left -= bytes;
    rest = Skip(rest, bytes);
  }
  return {.bytes = total};
}

// ---- waiting ----

void Stream::WaitReadable() {
  waits_readable_ = true;
  if (!has_more_) return WaitFor(read_lacks_);
  executor_->Post(alive_.Guard([this] {
    if (owner_ != nullptr && std::exchange(waits_readable_, false)) owner_->OnReadable();
  }));
}

void Stream::WaitWritable() {
  waits_writable_ = true;
  WaitFor(write_lacks_);
}

void Stream::WaitFor(Event event) {
  if (inner_ == nullptr) return;
  event == Event::kReadable ? inner_->WaitReadable() : inner_->WaitWritable();
}

void Stream::Notify(Event ready) {
  if (owner_ != nullptr && waits_writable_ && write_lacks_ == ready) {
    waits_writable_ = false;
    owner_->OnWritable();
  }
  if (owner_ != nullptr && waits_readable_ && read_lacks_ == ready) {
    waits_readable_ = false;
    owner_->OnReadable();
  }
}

void Stream::Close() {
  owner_ = nullptr;
  if (inner_ == nullptr) return;
  // Tells the peer that no data is missing. It does not matter whether the peer receives this.
  if (is_open_ && failure_.ok()) SSL_shutdown(ssl_);
  ClearErrors();
  inner_->Close();
  if (failure_.ok()) failure_ = Unavailable("closed");
}

}  // namespace keel::net::tls
