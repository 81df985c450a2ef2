#include "net/http2/http2_pages.h"

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

#include "base/payload.h"
#include "net/rpc/error_details.h"

namespace keel::net {

Http2Pages::Http2Pages(Environment environment)
    : environment_(std::move(environment)),
      id_(environment_.registry->Add(static_cast<HttpSink*>(this))) {}

Http2Pages::~Http2Pages() {
  environment_.registry->Remove(id_);
  for (auto& [stream, request] : requests_) {
    if (request.events.on_gone) request.events.on_gone();
  }
}

void Http2Pages::Begin(StreamId stream, const Metadata& fields) {
  held_bytes_ += fields.ListBytes();
  requests_[stream.value()].fields = fields;
}

void Http2Pages::OnData(StreamId stream, std::string_view bytes) {
  environment_.http2->Consume(stream, bytes.size());
  Request& request = requests_.at(stream.value());
  if (request.body.size() + bytes.size() > environment_.body_bytes_max.bytes()) {
    return Respond({id_, stream}, BodyTooLarge());
  }
  request.body.append(bytes);
  held_bytes_ += bytes.size();
}

void Http2Pages::OnEnd(StreamId stream) {
  const Request& request = requests_.at(stream.value());
  const CallId call{id_, stream};
  const std::string method(request.fields.Find(":method").value_or(std::string_view()));
  const std::string_view target = request.fields.Find(":path").value_or(std::string_view());
  const size_t question = std::min(target.find('?'), target.size());
  const std::string path(target.substr(0, question));
  const std::string_view host =
      request.fields.Find(":authority").value_or(request.fields.Find("host").value_or(""));
  const HttpTable::Match match = environment_.table->Find(method, path);
  if (auto response = environment_.table->access().Intercept({.method = method, .host = host});
      response.has_value() && match.checks_host) {
    return Respond(call, *std::move(response));
  }
  if (match.handler == nullptr) {
    const char* const text = match.status == 405 ? "method not allowed\n" : "not found\n";
    return Respond(call, {.status = match.status, .body = text});
  }
  if (method != "POST") {
    std::erase_if(gets_, [this](StreamId each) {
      return !Has(each) && !environment_.http2->HasQueued(each);
    });
    if (!gets_.empty()) environment_.http2->Challenge();
    if (gets_.size() == kUnreadPagesMax) {
      return Respond(call, {.status = 429, .body = "read the earlier pages first\n"});
    }
    gets_.push_back(stream);
  }
  (*match.handler)(HttpCall(environment_.registry, call),
                   {.method = method,
                    .path = path,
                    .query = target.substr(std::min(question + 1, target.size())),
                    .headers = request.fields,
                    .body = request.body,
                    .peer = environment_.peer});
}

void Http2Pages::Respond(CallId call, HttpResponse response) {
  const auto found = requests_.find(call.stream.value());
  if (found == requests_.end()) return;
  const Payload body =
      response.body.empty() ? response.shared_body : Payload::Of(std::move(response.body));
  const bool has_body = !body.empty() && found->second.fields.Find(":method") != "HEAD";
  SendHead(call.stream, response, std::to_string(body.size()), /*end=*/!has_body);
  Forget(call.stream);
  if (has_body) {
    (void)environment_.http2->Send(call.stream, {.body = body, .last = true});
    environment_.http2->End(call.stream, {});
  }
  environment_.host->WantsFlush();
}

void Http2Pages::SendHead(StreamId stream, const HttpResponse& response, std::string_view length,
                          bool end) {
  const std::string status = std::to_string(response.status);
  const auto request = requests_.find(stream.value());
  const std::string allowed_origin =
      request == requests_.end()
          ? std::string()
          : environment_.table->access().OriginFor(
                request->second.fields.Find("origin").value_or(std::string_view()));
  std::vector<Metadata::Field> fields = {{":status", status},
                                         {"content-type", response.content_type}};
  if (!length.empty()) fields.push_back({"content-length", length});
  fields.insert(fields.end(), response.headers.begin(), response.headers.end());
  if (!allowed_origin.empty()) {
    fields.push_back({"access-control-allow-origin", allowed_origin});
    fields.push_back({"access-control-allow-methods", HttpAccess::kMethods});
    fields.push_back({"access-control-allow-headers", HttpAccess::kHeaders});
  }
  environment_.http2->Respond(stream, fields, end);
}

void Http2Pages::Subscribe(CallId call, HttpStreamEvents events) {
  const auto found = requests_.find(call.stream.value());
  if (found != requests_.end()) found->second.events = std::move(events);
}

void Http2Pages::BeginStream(CallId call, HttpResponse head) {
  if (!Has(call.stream)) return;
  SendHead(call.stream, head, head.stream_bytes == 0 ? "" : std::to_string(head.stream_bytes),
           /*end=*/false);
  if (!head.body.empty()) (void)WriteStream(call, head.body);
  environment_.host->WantsFlush();
}

Http2Pages::Request* Http2Pages::FindSubscribed(StreamId stream) {
  const auto found = requests_.find(stream.value());
  return found == requests_.end() || !found->second.events.on_gone ? nullptr : &found->second;
}

WriteResult Http2Pages::WriteStream(CallId call, std::string_view bytes) {
  if (FindSubscribed(call.stream) == nullptr) return WriteResult::kGone;
  const WriteResult result =
      environment_.http2->Send(call.stream, {.body = Payload::Of(std::string(bytes))});
  environment_.host->WantsFlush();
  return result;
}

void Http2Pages::EndStream(CallId call, std::string_view last) {
  if (FindSubscribed(call.stream) == nullptr) return;
  if (!last.empty()) {
    (void)environment_.http2->Send(call.stream,
                                   {.body = Payload::Of(std::string(last)), .last = true});
  }
  environment_.http2->End(call.stream, {});
  Forget(call.stream);
  environment_.host->WantsFlush();
}

bool Http2Pages::IsSending(CallId call) const { return environment_.http2->HasQueued(call.stream); }

bool Http2Pages::CheckClientReads(CallId /*call*/) {
  if (environment_.http2->Challenge()) environment_.host->WantsFlush();
  return environment_.http2->peer_reads();
}

bool Http2Pages::CheckRoom(CallId call) { return environment_.http2->CheckRoom(call.stream); }

void Http2Pages::SetHandlerBytes(CallId call, size_t size_bytes) {
  const auto found = requests_.find(call.stream.value());
  if (found == requests_.end()) return;
  held_bytes_ += size_bytes - std::exchange(found->second.handler_bytes, size_bytes);
  environment_.host->WantsFlush();
}

void Http2Pages::OnWritable(StreamId stream) {
  const Request* const request = FindSubscribed(stream);
  if (request == nullptr) return;
  const std::function<void()> on_writable = request->events.on_writable;
  on_writable();
}

void Http2Pages::OnClosed(StreamId stream) {
  const Request* const request = FindSubscribed(stream);
  const std::function<void()> on_gone =
      request == nullptr ? std::function<void()>() : request->events.on_gone;
  Forget(stream);
  if (on_gone) on_gone();
}

void Http2Pages::Forget(StreamId stream) {
  const auto found = requests_.find(stream.value());
  if (found == requests_.end()) return;
  held_bytes_ -=
      found->second.fields.ListBytes() + found->second.body.size() + found->second.handler_bytes;
  requests_.erase(found);
}

}  // namespace keel::net
