#include "net/services/http_gateway.h"

#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <list>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/errors/list.h"
#include "api/keel/http.pb.h"
#include "base/check.h"
#include "base/result.h"
#include "net/rpc/error_details.h"
#include "net/services/connect_messages.h"
#include "net/services/json_messages.h"
#include "net/services/pool_turns.h"

namespace keel::net {

namespace {

using google::protobuf::MethodDescriptor;

// Larger responses are converted to JSON on the pool, so that they do not delay other clients.
constexpr size_t kInlineBytesMax = size_t{64} << 10;
// All streams together convert this much before the thread does other work, such as enforcing the
// limit on memory. Each message counts as at least the second size.
constexpr size_t kStreamsTurnBytes = size_t{128} << 10;
constexpr size_t kStreamMessageBytesMin = size_t{2} << 10;
// Estimates the memory of an idle call and its handler.
constexpr size_t kGatewayCallBytes = size_t{4} << 10;

constexpr Metadata::Field kUnbuffered[] = {{"x-accel-buffering", "no"}};  // or nginx delays events

// Refuses requests from origins that are not allowed. A browser sends a simple POST from any web
// page without a preflight request, and CORS only hides the response from the page.
Status CheckOrigin(const HttpAccess& access, const Metadata& headers) {
  const std::optional<std::string_view> origin = headers.Find("origin");
  if (!origin.has_value() || !access.OriginFor(*origin).empty()) return {};
  if (access.IsFromConsole(headers)) return {};
  return StatusOf(ApiError::kForeignOrigin);
}

// A client that has shown a certificate would not understand why it has no user.
Status ExplainMissingUser(Status failure, const PeerIdentity& peer) {
  const bool is_nameless = peer.certificate_name.empty() && !peer.certificate_key.empty();
  if (!is_nameless || !HasReason(failure, ApiError::kUserEmpty)) return failure;
  ErrorDetails details = DetailsOf(failure);
  details.explanation.clear();
  return WithDetails(StatusOf(ApiError::kUserEmpty,
                              ": the client certificate names no user, as over HTTP/1.1, where it "
                              "may belong to a proxy: log in with a user and a password"),
                     std::move(details));
}

}  // namespace

// ---- calls ----

struct GatewayRoute {
  std::string_view path;
  const MethodDescriptor* descriptor;
  const MethodTable::Method* method;
  bool is_connect;
  bool is_stream = descriptor->server_streaming() || descriptor->client_streaming();
  const char* content_type = !is_connect ? kJsonType
                             : is_stream ? kConnectStreamType
                                         : kConnectType;

  [[nodiscard]] std::string Frame(std::string_view message) const {
    return is_connect ? ConnectEnvelope(message) : StreamResult(descriptor->output_type(), message);
  }
};

// One request, until its response has been passed to the connection.
struct GatewayCall {
  GatewayRoute route;
  HttpCall http;
  Metadata metadata;
  PeerIdentity peer;
  std::string body;                   // until it is parsed
  std::vector<std::string> requests;  // those that the handler has not got, the next one last
  Payload reply;                      // only if the response is not streamed
  std::unique_ptr<CallHandler> handler;
  std::function<void()> on_writable;                // only without a handler
  std::optional<std::list<CallId>::iterator> turn;  // its place among the streams that wait
  CallCounts::MethodCounts* counts = nullptr;
  uint64_t began_us = 0;  // on the clock of `counts`
  size_t request_bytes = 0;
  size_t handler_bytes = 0;
  size_t parts_bytes = 0;  // the size of a reply that is sent in parts
  TimerId timeout;
  bool is_open = true;
  bool is_cancelled = false;
  bool is_paused = false;
  bool is_half_closed = false;
  bool has_head = false;
  bool is_full = false;

  [[nodiscard]] bool is_streamed() const { return route.is_stream || parts_bytes != 0; }
  [[nodiscard]] CallContext context() const {
    return {route.path, metadata, peer.address, peer.certificate_name, peer.certificate_key};
  }
  void ReportMemory() const {
    // The handler has a copy of the metadata.
    http.SetHandlerBytes(kGatewayCallBytes + 2 * metadata.MemoryBytes() + request_bytes +
                         requests.capacity() * sizeof(std::string) + handler_bytes + reply.size());
  }
};

class HttpGateway::Core final : private CallSink {
 public:
  explicit Core(Options options) : options_(std::move(options)) {}
  ~Core() override {
    while (!calls_.empty()) Cancel(calls_.begin()->first);
    DestroyEnded();
  }

  [[nodiscard]] const MethodTable& methods() const { return *options_.methods; }

  void Begin(const GatewayRoute& route, HttpCall http, const HttpRequest& request) {
    const CallId id{http.id().connection, StreamId(++last_call_)};
    GatewayCall& call =
        calls_
            .emplace(id, GatewayCall{.route = route,
                                     .http = http,
                                     .metadata = route.is_connect ? request.headers
                                                                  : MetadataOfJson(request.headers),
                                     .peer = request.peer,
                                     .body = std::string(route.is_connect ? "" : request.body),
                                     .request_bytes = request.body.size()})
            .first->second;
    if (options_.counts != nullptr) {
      call.counts = options_.counts->Begin(route.method, call.metadata);
      call.began_us = options_.counts->NowUs();
    }
    http.Subscribe({.on_writable = alive_.Guard([this, id] { OnWritable(id); }),
                    .on_gone = alive_.Guard([this, id] { Cancel(id); })});
    call.ReportMemory();
    if (route.is_connect) {
      const Result<uint64_t> timeout_us = ReadConnectTimeoutUs(request.headers);
      if (!timeout_us.ok()) return Finish(id, {.status = timeout_us.status()});
      if (*timeout_us != 0)
        call.timeout = options_.executor->PostAfter(*timeout_us, [this, id] { Expire(id); });
      return Run(id, ReadConnectMessages(request, route.is_stream));
    }
    const JsonSize size = MeasureJson(call.body);
    options_.check_login(call.context(), size == JsonSize::kTiny,
                         alive_.Guard([this, id, size](const Status& login) {
                           login.ok() ? Parse(id, size) : Finish(id, {.status = login});
                         }));
  }

 private:
  using Calls = std::map<CallId, GatewayCall>;

  // Returns the call if its handler may still reply. The pointer is valid until this task ends.
  [[nodiscard]] GatewayCall* Find(CallId id) {
    const auto found = calls_.find(id);
    return found == calls_.end() || !found->second.is_open ? nullptr : &found->second;
  }

  // ---- requests ----

  void Parse(CallId id, JsonSize size) {
    GatewayCall* const call = Find(id);
    if (call == nullptr) return;
    if (size != JsonSize::kLarge) {
      return Run(id, ReadMessages(call->route.descriptor, std::exchange(call->body, {})));
    }
    pool_.Add(id,
              [this, id, method = call->route.descriptor, body = std::exchange(call->body, {})] {
                return [this, id, requests = ReadMessages(method, body)]() mutable {
                  Run(id, std::move(requests));
                };
              });
  }

  void Run(CallId id, Result<std::vector<std::string>> requests) {
    GatewayCall* const call = Find(id);
    if (call == nullptr) return;
    if (!requests.ok()) return Finish(id, {.status = requests.status()});
    const size_t bytes_max = options_.message_bytes_max.bytes();
    for (const std::string& request : *requests) {
      if (request.size() > bytes_max) {
        const std::string sizes =
            std::to_string(request.size()) + " vs. " + std::to_string(bytes_max);
        return Finish(id, {.status = StatusOf(ApiError::kMessageTooLarge, " (" + sizes + ")")});
      }
      if (call->counts != nullptr) options_.counts->Receive(call->counts, request.size());
    }
    const ServerCall handle(this, id);
    if (const auto* const unary = std::get_if<UnaryMethod>(call->route.method)) {
      return (*unary)(handle, call->context(), requests->front());
    }
    call->requests = *std::move(requests);
    std::ranges::reverse(call->requests);
    call->handler = std::get<StreamingMethod>(*call->route.method)(handle, call->context());
    if (call->handler != nullptr) return Deliver(id);
    Finish(id, {.status = Internal("the method returned no handler for the call")});
  }

  void Deliver(CallId id) {
    GatewayCall* const call = Find(id);
    if (call == nullptr) return;
    while (call->is_open && !call->is_paused && !call->is_half_closed) {
      if (call->requests.empty()) {
        call->requests.shrink_to_fit();
        call->is_half_closed = true;
        call->handler->OnHalfClose();
      } else {
        call->is_paused = call->handler->OnMessage(call->requests.back()) == Flow::kPause;
        call->requests.pop_back();
      }
    }
    if (call->is_open) call->ReportMemory();
  }

  void ResumeReads(CallId id) override {
    GatewayCall* const call = Find(id);
    if (call == nullptr || !std::exchange(call->is_paused, false)) return;
    options_.executor->Post(alive_.Guard([this, id] { Deliver(id); }));
  }

  // ---- responses ----

  // Only a whole message can be converted to JSON.
  [[nodiscard]] bool TakesParts(CallId id) const override {
    return IsOpen(id) && calls_.at(id).route.is_connect && !calls_.at(id).route.is_stream;
  }
  void BeginParts(CallId id, size_t message_bytes) override {
    GatewayCall* const call = Find(id);
    if (call == nullptr) return;
    KEEL_CHECK(TakesParts(id) && !call->is_streamed()) << "this reply cannot have parts";
    call->parts_bytes = message_bytes;
    if (call->counts != nullptr) options_.counts->Send(call->counts, message_bytes);
  }

  [[nodiscard]] WriteResult Write(CallId id, Payload message) override {
    GatewayCall* const call = Find(id);
    if (call == nullptr) return WriteResult::kGone;
    if (!CheckRoom(id)) return WriteResult::kRefused;
    if (call->counts != nullptr && call->parts_bytes == 0)
      options_.counts->Send(call->counts, message.size());
    if (!call->is_streamed()) {
      call->reply = std::move(message);
      return WriteResult::kMore;
    }
    // The head waits for the first message, so that a refused call gets the status of its error.
    if (!std::exchange(call->has_head, true)) {
      call->http.Begin({.content_type = call->route.content_type,
                        .headers = kUnbuffered,
                        .stream_bytes = call->parts_bytes});
    }
    turn_bytes_ += std::max(message.size(), kStreamMessageBytesMin);
    PostTurn();
    const WriteResult result = call->route.is_stream
                                   ? call->http.Write(call->route.Frame(message.view()))
                                   : call->http.Write(message.view());
    call->is_full = result != WriteResult::kMore;
    return result;
  }

  [[nodiscard]] bool CheckRoom(CallId id) override {
    GatewayCall* const call = Find(id);
    if (call == nullptr || !call->is_streamed()) return true;
    if (call->is_full || !call->http.CheckRoom()) return false;
    if (turn_bytes_ < kStreamsTurnBytes) return true;
    OnWritable(id);
    return false;
  }

  void SetOnWritable(CallId id, std::function<void()> on_writable) override {
    if (GatewayCall* const call = Find(id)) call->on_writable = std::move(on_writable);
  }

  // The connection has room for this stream, which now waits for its turn.
  void OnWritable(CallId id) {
    GatewayCall* const call = Find(id);
    if (call == nullptr) return;
    call->is_full = false;
    if (!call->turn.has_value()) call->turn = waiting_.insert(waiting_.end(), id);
    PostTurn();
  }

  void PostTurn() {
    if (!std::exchange(is_turn_posted_, true))
      options_.executor->Post(alive_.Guard([this] { TakeTurn(); }));
  }

  void TakeTurn() {
    is_turn_posted_ = false;
    turn_bytes_ = 0;
    DestroyEnded();
    while (!waiting_.empty() && turn_bytes_ < kStreamsTurnBytes) {
      GatewayCall& call = calls_.at(waiting_.front());
      waiting_.pop_front();
      call.turn.reset();
      if (call.handler != nullptr) call.handler->OnWritable();
      if (call.on_writable) call.on_writable();
    }
  }

  void Finish(CallId id, Ending ending) override {
    GatewayCall* const call = Find(id);
    if (call == nullptr) return;
    if (call->route.is_connect && !ending.status.ok())
      ending.status = ExplainMissingUser(std::move(ending.status), call->peer);
    const Status& status = ending.status;
    const bool has_message = ending.has_message && status.ok();
    if (has_message && call->counts != nullptr) {
      options_.counts->Send(call->counts, ending.message.size());
    }
    Close(id, call, status.code());
    const GatewayRoute& route = call->route;
    const bool has_details = !status.ok() && WantsErrorDetails(route.path, call->metadata);
    if (!status.ok() && !call->has_head && !(route.is_connect && route.is_stream))
      return Respond(id,
                     route.is_connect ? ConnectError(status) : ErrorResponse(status, has_details));
    if (!call->is_streamed()) {
      if (has_message) call->reply = std::move(ending.message);
      return Convert(id, call);
    }
    // The end of a stream cannot wait for room. A reply that lacks parts is cut short.
    std::string last = has_message ? route.Frame(ending.message.view()) : std::string();
    if (route.is_connect && route.is_stream) last += ConnectEnd(status);
    if (!route.is_connect && !status.ok()) last = StreamError(status, has_details);
    if (!call->has_head)
      return Respond(id, {.content_type = route.content_type, .body = std::move(last)});
    call->http.End(last);
    Forget(id);
  }

  void Convert(CallId id, GatewayCall* call) {
    if (!call->route.is_connect && call->reply.size() > kInlineBytesMax) {
      call->ReportMemory();
      return pool_.Add(id, [this, id, type = call->route.descriptor->output_type(),
                            reply = std::exchange(call->reply, {})] {
        return [this, id, response = JsonResponse(type, reply.view())]() mutable {
          if (calls_.contains(id)) Respond(id, std::move(response));
        };
      });
    }
    const Payload reply = std::exchange(call->reply, {});
    Respond(id, call->route.is_connect
                    ? HttpResponse{.content_type = kConnectType, .shared_body = reply}
                    : JsonResponse(call->route.descriptor->output_type(), reply.view()));
  }

  void Respond(CallId id, HttpResponse response) {
    calls_.at(id).http.Respond(std::move(response));
    Forget(id);
  }

  // ---- the state and the end of a call ----

  [[nodiscard]] bool IsOpen(CallId id) const override {
    return calls_.contains(id) && calls_.at(id).is_open;
  }

  [[nodiscard]] bool IsSending(CallId id) const override {
    if (calls_.contains(id)) return !IsOpen(id) || calls_.at(id).http.IsSending();
    return unsent_.contains(id) && unsent_.at(id).IsSending();
  }

  [[nodiscard]] bool CheckClientReads(CallId id) override {
    const GatewayCall* const call = Find(id);
    if (call == nullptr) return true;
    // A JSON response is built whole, so a connection gets no large one beside another.
    const bool follows_unary =
        std::any_of(calls_.lower_bound({id.connection, StreamId()}), calls_.find(id),
                    [](const auto& earlier) { return !earlier.second.route.is_stream; });
    return !follows_unary && call->http.CheckClientReads();
  }

  void SetUser(CallId id, std::string_view user) override {
    if (const GatewayCall* const call = Find(id)) call->http.SetUser(user);
  }

  void SetHandlerBytes(CallId id, size_t size_bytes) override {
    GatewayCall* const call = Find(id);
    if (call == nullptr) return;
    call->handler_bytes = size_bytes;
    call->ReportMemory();
  }

  void Close(CallId id, GatewayCall* call, Code code) {
    call->is_open = false;
    options_.executor->Cancel(call->timeout);
    pool_.Remove(id);
    if (call->turn.has_value()) waiting_.erase(*call->turn);
    if (call->counts != nullptr) options_.counts->End(call->counts, code, call->began_us);
  }

  void Expire(CallId id) {
    calls_.at(id).is_cancelled = true;
    Finish(id, {.status = DeadlineExceeded("the call's deadline has passed")});
  }

  void Cancel(CallId id) {
    if (GatewayCall* const call = Find(id)) {
      Close(id, call, Code::kCancelled);
      call->is_cancelled = true;
    }
    pool_.Remove(id);
    ended_.push_back(calls_.extract(id));
    PostTurn();
  }

  void Forget(CallId id) {
    if (const HttpCall http = calls_.at(id).http; http.IsSending()) unsent_.emplace(id, http);
    if (unsent_.size() > 2 * unsent_after_sweep_) {
      std::erase_if(unsent_, [](const auto& entry) { return !entry.second.IsSending(); });
      unsent_after_sweep_ = unsent_.size();
    }
    ended_.push_back(calls_.extract(id));
    PostTurn();
  }

  // A handler may end other calls meanwhile, which adds to the list.
  void DestroyEnded() {
    for (const Calls::node_type& node : std::exchange(ended_, {})) {
      if (!node || !node.mapped().is_cancelled || node.mapped().handler == nullptr) continue;
      node.mapped().handler->OnCancelled(Cancelled("the call was cancelled"));
    }
  }

  const Options options_;
  uint64_t last_call_ = 0;
  Calls calls_;
  // Converts the large bodies of open calls, and the large replies of ended ones.
  PoolTurns pool_{{.own = options_.executor, .pool = options_.pool}};
  std::list<CallId> waiting_;  // streams that wait for a turn
  size_t turn_bytes_ = 0;
  bool is_turn_posted_ = false;
  // The handlers of these calls may still be running, so the next turn destroys them.
  std::vector<Calls::node_type> ended_;
  // The connections may still hold the responses of these ended calls.
  std::map<CallId, HttpCall> unsent_;
  size_t unsent_after_sweep_ = 0;
  LifetimeToken alive_;
};

// ---- paths ----

HttpGateway::HttpGateway(const Options& options) : core_(std::make_unique<Core>(options)) {}

HttpGateway::~HttpGateway() = default;

void HttpGateway::AddTo(HttpTable* pages, Form form) {
  const auto* const pool = google::protobuf::DescriptorPool::generated_pool();
  for (const std::string_view path : core_->methods().Paths()) {
    std::string name(path.substr(1));
    name[name.find('/')] = '.';
    const MethodDescriptor* const method = pool->FindMethodByName(name);
    if (method == nullptr) continue;
    const GatewayRoute route{path, method, core_->methods().Find(path), form == Form::kConnect};
    const HttpHandler handler = alive_.Guard([this, route, pages](HttpCall call,
                                                                  const HttpRequest& request) {
      const Status allowed = CheckOrigin(pages->access(), request.headers);
      if (!allowed.ok())
        return call.Respond(route.is_connect ? ConnectError(allowed)
                                             : ErrorResponse(allowed, /*has_details=*/true));
      if (route.is_connect && request.headers.Find("content-type") != route.content_type) {
        return call.Respond(
            {.status = 415, .body = "want the content type " + std::string(route.content_type)});
      }
      core_->Begin(route, call, request);
    });
    if (route.is_connect) {
      // Like gRPC, it serves any host name. The check of the origin keeps web pages out.
      pages->Add({.method = "POST", .path = std::string(path), .checks_host = false}, handler);
      continue;
    }
    for (std::string url : method->options().GetRepeatedExtension(api::http_path)) {
      pages->Add({.method = "POST", .path = url}, handler);
      // Older clients use /v3beta/, which etcd still serves.
      pages->Add({.method = "POST", .path = url.insert(url.find('/', 1), "beta")}, handler);
    }
  }
}

}  // namespace keel::net
