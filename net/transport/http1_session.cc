#include "net/transport/http1_session.h"

#include <algorithm>
#include <boost/beast/core/string.hpp>
#include <boost/beast/http/error.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>
#include <optional>
#include <utility>

#include "base/numbers.h"
#include "base/text.h"
#include "net/close_reasons.h"
#include "net/rpc/error_details.h"

namespace keel::net {

namespace http = boost::beast::http;

namespace {

constexpr uint64_t kBodyByteUs = 1'000'000 / (16 << 10);
// Beast's memory for one field, without its text.
constexpr size_t kParsedFieldBytes = 96;

std::string_view View(boost::beast::string_view text) { return {text.data(), text.size()}; }

// Returns the reason for closing that belongs to the status of a refused request.
Session::CloseReason CloseReasonOf(int status) {
  if (status == 408) {
    return {.word = close_reasons::kRequestTimeout,
            .detail = "the client did not finish a request in time"};
  }
  if (status == 413) return {.word = close_reasons::kRequestTooLarge, .detail = "the body"};
  if (status == 431)
    return {.word = close_reasons::kRequestTooLarge, .detail = "the header fields"};
  return {.word = close_reasons::kBadRequest, .detail = "the request is not valid HTTP/1.1"};
}

int StatusOfError(const boost::beast::error_code& error) {
  if (error == http::error::header_limit) return 431;
  if (error == http::error::body_limit) return 413;
  if (error == http::error::bad_version) return 505;
  return 400;
}

std::string ExplainRefusal(int status, const Http1Options& options) {
  std::string text(View(http::obsolete_reason(static_cast<http::status>(status))));
  if (status == 431) {
    text += ": send at most " + std::to_string(options.header_fields_max) + " fields with " +
            std::to_string(options.header_bytes_max) + " bytes together";
  }
  if (status == 501) text += ": send no Transfer-Encoding, or only chunked over HTTP/1.1";
  return text + "\n";
}

}  // namespace

struct Http1Session::Parser {
  explicit Parser(const Http1Options& options) {
    request.header_limit(options.header_bytes_max);
    request.body_limit(options.body_bytes_max.bytes());
  }

  [[nodiscard]] size_t CountFields() const {
    return static_cast<size_t>(std::distance(request.get().begin(), request.get().end()));
  }
  [[nodiscard]] size_t HeaderMemoryBytes() const {
    if (!request.is_header_done()) return taken_bytes + CountFields() * kParsedFieldBytes;
    return request.get().target().size() + request.get().method_string().size() +
           headers.MemoryBytes();
  }

  http::request_parser<http::string_body> request;
  // The fields move here when the header is complete, because Beast would mix the trailers in.
  Metadata headers;
  size_t taken_bytes = 0;
};

Http1Session::Http1Session(const Http1Options& options, Environment environment, uint64_t now_us)
    : options_(options),
      environment_(std::move(environment)),
      id_(environment_.registry->Add(static_cast<HttpSink*>(this))),
      since_us_(now_us),
      now_us_(now_us) {}

Http1Session::~Http1Session() {
  environment_.registry->Remove(id_);
  if (stream_.on_gone) stream_.on_gone();
}

// ---- Session ----

void Http1Session::Receive(std::string_view bytes, uint64_t now_us) {
  now_us_ = now_us;
  if (state_ == State::kClosing) return;
  // Produce parses the input, because only Produce knows whether the socket has room for a
  // response.
  input_.append(bytes);
}

void Http1Session::Produce(OutputQueue* out) {
  driving_ = true;
  do {
    out->Append(std::exchange(answer_, {}));
    if (out->size_bytes() >= options_.buffer_bytes_max) break;
    if (std::exchange(stream_wants_room_, false)) stream_.on_writable();
    Parse();
  } while (!answer_.empty());
  if (input_.empty()) input_.shrink_to_fit();
  driving_ = false;
}

size_t Http1Session::open_streams() const {
  if (state_ == State::kReading) return parser_->request.is_header_done() ? 1 : 0;
  return state_ == State::kAnswering || state_ == State::kStreaming ? 1 : 0;
}

void Http1Session::OnTime(uint64_t now_us) {
  now_us_ = now_us;
  if (now_us < NextWakeUs()) return;
  if (state_ == State::kReading) return Refuse(408);
  state_ = State::kClosing;
}

uint64_t Http1Session::NextWakeUs() const {
  switch (state_) {
    case State::kIdle:
      return since_us_ + options_.idle_timeout_us;
    case State::kReading:
      return since_us_ + options_.request_timeout_us +
             kBodyByteUs * parser_->request.get().body().size();
    case State::kAnswering:
    case State::kStreaming:
      // While the session does not read, it cannot notice that the client of a long call has
      // disconnected, so a timeout applies.
      return stream_.on_gone && !WantsInput() ? since_us_ + options_.request_timeout_us : kNever;
    case State::kClosing:
      return kNever;
  }
  return kNever;
}

void Http1Session::StartDrain(uint64_t now_us) {
  now_us_ = now_us;
  keep_alive_ = false;
  if (state_ == State::kIdle) state_ = State::kClosing;
  if (!driving_) environment_.host->WantsFlush();
}

bool Http1Session::WantsClose() const { return state_ == State::kClosing && answer_.empty(); }

void Http1Session::OnTransportClosed(const Status&) {
  state_ = State::kClosing;
  if (stream_.on_gone) std::exchange(stream_.on_gone, nullptr)();
}

Session::MemoryUsage Http1Session::memory_usage() const {
  const size_t body_bytes = parser_ == nullptr ? 0 : parser_->request.get().body().size();
  return {.requests_bytes = input_.size() + body_bytes,
          .answers_bytes = answer_.size() + handler_bytes_,
          .overhead_bytes = (input_.empty() ? 0 : input_.capacity() - input_.size()) +
                            (parser_ == nullptr ? 0 : parser_->HeaderMemoryBytes())};
}

// ---- receiving requests ----

void Http1Session::Parse() {
  while ((state_ == State::kIdle || state_ == State::kReading) && !input_.empty()) {
    if (state_ == State::kIdle) {
      parser_ = std::make_unique<Parser>(options_);
      state_ = State::kReading;
      since_us_ = now_us_;
    }
    const bool had_header = parser_->request.is_header_done();
    boost::beast::error_code error;
    const size_t taken =
        parser_->request.put(boost::asio::buffer(input_.data(), input_.size()), error);
    input_.erase(0, taken);
    if (error && error != http::error::need_more) return Refuse(StatusOfError(error));
    parser_->taken_bytes += taken;
    if (!had_header) {
      if (const int status = CheckHeader(); status != 0) return Refuse(status);
      if (parser_->request.is_header_done()) TakeHeader();
    }
    // Refuse a body that is sent in tiny chunks, because parsing them costs much time for little
    // data.
    const size_t body_bytes = parser_->request.get().body().size();
    if (parser_->taken_bytes > 2 * (body_bytes + options_.header_bytes_max)) return Refuse(413);
    if (parser_->request.is_done()) return Dispatch();
    if (!had_header && parser_->request.is_header_done()) continue;
    // The parser takes body bytes at once. Bytes that it leaves belong to a header, a chunk's first
    // line or trailers whose end has not arrived.
    if (input_.size() > options_.header_bytes_max) return Refuse(431);
    if (error == http::error::need_more || taken == 0) return;
  }
}

int Http1Session::CheckHeader() const {
  if (parser_->taken_bytes > options_.header_bytes_max ||
      parser_->CountFields() > options_.header_fields_max) {
    return 431;
  }
  if (!parser_->request.is_header_done()) return 0;
  const auto& message = parser_->request.get();
  const size_t hosts = message.count(http::field::host);
  if (hosts > 1 || (message.version() == 11 && hosts == 0)) return 400;
  if (!View(message.target()).starts_with('/')) return 400;
  // A proxy may find the end of such a body elsewhere, and so let a second request slip through
  // (RFC 9112, 6.1).
  const size_t codings = message.count(http::field::transfer_encoding);
  const bool is_chunked = codings == 1 && message.version() == 11 &&
                          boost::beast::iequals(message[http::field::transfer_encoding], "chunked");
  return codings == 0 || is_chunked ? 0 : 501;
}

void Http1Session::TakeHeader() {
  auto& message = parser_->request.get();
  for (const auto& field : message) {
    parser_->headers.Add({LowerCase(View(field.name_string())), View(field.value())});
  }
  if (!parser_->request.is_done() && input_.empty() &&
      boost::beast::iequals(message[http::field::expect], "100-continue")) {
    answer_.append("HTTP/1.1 100 Continue\r\n\r\n");
  }
  keep_alive_ = keep_alive_ && message.keep_alive();
  message.clear();
  parser_->request.eager(true);
}

void Http1Session::Dispatch() {
  const Metadata headers = std::move(parser_->headers);
  const auto message = std::exchange(parser_, nullptr)->request.release();
  const std::string_view target = View(message.target());
  state_ = State::kAnswering;
  ++request_number_;
  chunked_ = message.version() >= 11;
  const std::string method(View(message.method_string()));
  head_request_ = method == "HEAD";
  const size_t question = std::min(target.find('?'), target.size());
  const std::string path(target.substr(0, question));
  const CallId call{id_, StreamId(request_number_)};
  allowed_origin_ = environment_.table->access().OriginFor(headers.Find("origin").value_or(""));
  const std::string_view host = headers.Find("host").value_or("");
  const HttpTable::Match match = environment_.table->Find(method, path);
  if (auto response = environment_.table->access().Intercept({.method = method, .host = host});
      response.has_value() && match.checks_host) {
    return Respond(call, *std::move(response));
  }
  if (match.handler == nullptr) {
    const char* const text = match.status == 405 ? "method not allowed\n" : "not found\n";
    return Respond(call, {.status = match.status, .body = text});
  }
  (*match.handler)(HttpCall(environment_.registry, call),
                   {.method = method,
                    .path = path,
                    .query = target.substr(std::min(question + 1, target.size())),
                    .headers = headers,
                    .body = message.body(),
                    .peer = environment_.peer});
}

void Http1Session::Refuse(int status) {
  keep_alive_ = false;
  head_request_ = false;
  input_.clear();
  parser_.reset();
  close_reason_ = CloseReasonOf(status);
  Format(status == 413 ? BodyTooLarge()
                       : HttpResponse{.status = status, .body = ExplainRefusal(status, options_)},
         true);
  state_ = State::kClosing;
}

// ---- sending responses ----

void Http1Session::Respond(CallId call, HttpResponse response) {
  if (!IsCurrent(call, State::kAnswering)) return;
  if (response.ends_connection) keep_alive_ = false;
  Format(response, !head_request_);
  EndResponse();
}

void Http1Session::EndResponse() {
  stream_ = {};
  handler_bytes_ = 0;
  state_ = keep_alive_ ? State::kIdle : State::kClosing;
  since_us_ = now_us_;
  if (!driving_) environment_.host->WantsFlush();
}

void Http1Session::Subscribe(CallId call, HttpStreamEvents events) {
  if (IsCurrent(call, State::kAnswering)) stream_ = std::move(events);
}

void Http1Session::BeginStream(CallId call, HttpResponse head) {
  if (!IsCurrent(call, State::kAnswering)) return;
  state_ = State::kStreaming;
  stream_wants_room_ = false;
  missing_bytes_ = head.stream_bytes;
  if (missing_bytes_ != 0) {
    chunked_ = false;
    FormatHead(head, "\r\ncontent-length: " + std::to_string(missing_bytes_));
  } else {
    keep_alive_ = keep_alive_ && chunked_;
    FormatHead(head, chunked_ ? "\r\ntransfer-encoding: chunked" : "");
  }
  AppendChunk(head.body);
  if (!driving_) environment_.host->WantsFlush();
}

WriteResult Http1Session::WriteStream(CallId call, std::string_view bytes) {
  if (!IsCurrent(call, State::kStreaming)) return WriteResult::kGone;
  if (!CheckRoom(call)) return WriteResult::kRefused;
  AppendChunk(bytes);
  if (!driving_) environment_.host->WantsFlush();
  return CheckRoom(call) ? WriteResult::kMore : WriteResult::kFull;
}

bool Http1Session::CheckRoom(CallId call) {
  if (!IsCurrent(call, State::kStreaming) || answer_.size() < options_.buffer_bytes_max)
    return true;
  stream_wants_room_ = true;
  return false;
}

void Http1Session::SetHandlerBytes(CallId call, size_t size_bytes) {
  if (!IsCurrent(call, State::kAnswering) && !IsCurrent(call, State::kStreaming)) return;
  handler_bytes_ = size_bytes;
  if (!driving_) environment_.host->WantsFlush();
}

void Http1Session::EndStream(CallId call, std::string_view last) {
  if (!IsCurrent(call, State::kStreaming)) return;
  AppendChunk(last);
  if (chunked_) answer_.append("0\r\n\r\n");
  if (missing_bytes_ != 0) keep_alive_ = false;
  stream_wants_room_ = false;
  EndResponse();
}

void Http1Session::AppendChunk(std::string_view bytes) {
  // An empty chunk would end the response.
  if (bytes.empty()) return;
  missing_bytes_ -= std::min(missing_bytes_, bytes.size());
  if (chunked_) answer_.append(HexNumber(bytes.size())).append("\r\n");
  answer_.append(bytes);
  if (chunked_) answer_.append("\r\n");
}

void Http1Session::FormatHead(const HttpResponse& response, std::string_view length) {
  const auto reason = http::obsolete_reason(static_cast<http::status>(response.status));
  answer_.append("HTTP/1.1 ").append(std::to_string(response.status)).append(" ");
  answer_.append(View(reason)).append("\r\ncontent-type: ").append(response.content_type);
  answer_.append(length);
  for (const Metadata::Field& field : response.headers) {
    answer_.append("\r\n").append(field.name).append(": ").append(field.value);
  }
  if (!allowed_origin_.empty()) {
    answer_.append("\r\naccess-control-allow-origin: ").append(allowed_origin_);
    answer_.append("\r\naccess-control-allow-methods: ").append(HttpAccess::kMethods);
    answer_.append("\r\naccess-control-allow-headers: ").append(HttpAccess::kHeaders);
  }
  if (!keep_alive_) answer_.append("\r\nconnection: close");
  answer_.append("\r\n\r\n");
}

void Http1Session::Format(const HttpResponse& response, bool with_body) {
  FormatHead(response, "\r\ncontent-length: " + std::to_string(response.text().size()));
  if (with_body) answer_.append(response.text());
}

}  // namespace keel::net
