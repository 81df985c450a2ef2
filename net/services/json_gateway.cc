#include "net/services/json_gateway.h"

#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/keel/http.pb.h"
#include "base/check.h"
#include "base/result.h"
#include "net/services/json_messages.h"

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
constexpr size_t kJsonCallBytes = size_t{4} << 10;

// Refuses requests from origins that are not allowed. A browser sends a simple POST from any web
// page without a preflight request, and CORS only hides the response from the page.
Status CheckOrigin(const HttpAccess& access, const Metadata& headers) {
  const std::optional<std::string_view> origin = headers.Find("origin");
  if (!origin.has_value() || !access.OriginFor(*origin).empty()) return {};
  if (access.IsFromConsole(headers)) return {};
  return PermissionDenied("web pages of this origin may not use the API: add it to --cors");
}

Metadata MetadataOf(const Metadata& headers) {
  Metadata metadata;
  metadata.Add({"grpcgateway-accept", "*/*"});
  constexpr std::string_view kForwarded = "grpc-metadata-";
  for (size_t i = 0; i < headers.size(); ++i) {
    Metadata::Field field = headers[i];
    if (field.name.starts_with(kForwarded)) {
      field.name.remove_prefix(kForwarded.size());
    } else if (field.name != "authorization" && field.name != "traceparent" &&
               field.name != "keel-note") {
      continue;
    }
    if (Metadata::MaySend(field)) metadata.Add(field);
  }
  return metadata;
}

}  // namespace

// ---- calls ----

struct JsonRoute {
  std::string_view path;
  const MethodDescriptor* descriptor = nullptr;
  const MethodTable::Method* method = nullptr;
};

// One request, until its response has been passed to the connection.
struct JsonCall {
  JsonRoute route;
  HttpCall http;
  Metadata metadata;
  std::string peer;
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
  bool is_open = true;
  bool is_cancelled = false;
  bool is_paused = false;
  bool is_half_closed = false;
  bool has_head = false;
  bool is_full = false;

  [[nodiscard]] bool is_stream() const {
    return route.descriptor->server_streaming() || route.descriptor->client_streaming();
  }
  [[nodiscard]] CallContext context() const {
    return {.path = route.path, .metadata = metadata, .peer = peer};
  }
  void ReportMemory() const {
    // The handler has a copy of the metadata.
    http.SetHandlerBytes(kJsonCallBytes + 2 * metadata.MemoryBytes() + request_bytes +
                         requests.capacity() * sizeof(std::string) + handler_bytes + reply.size());
  }
};

class JsonGateway::Core final : private CallSink {
 public:
  explicit Core(Options options) : options_(std::move(options)) {}
  ~Core() override {
    while (!calls_.empty()) Cancel(calls_.begin()->first);
    DestroyEnded();
  }

  [[nodiscard]] const MethodTable& methods() const { return *options_.methods; }

  void Begin(const JsonRoute& route, HttpCall http, const HttpRequest& request) {
    const CallId id{http.id().connection, StreamId(++last_call_)};
    JsonCall& call = calls_[id] = {.route = route,
                                   .http = http,
                                   .metadata = MetadataOf(request.headers),
                                   .peer = std::string(request.peer),
                                   .body = std::string(request.body),
                                   .request_bytes = request.body.size()};
    if (options_.counts != nullptr) {
      call.counts = options_.counts->Begin(route.method, call.metadata);
      call.began_us = options_.counts->NowUs();
    }
    http.Subscribe({.on_writable = alive_.Guard([this, id] { OnWritable(id); }),
                    .on_gone = alive_.Guard([this, id] { Cancel(id); })});
    call.ReportMemory();
    const JsonSize size = MeasureJson(call.body);
    options_.check_login(call.context(), size == JsonSize::kTiny,
                         alive_.Guard([this, id, size](const Status& login) {
                           login.ok() ? Parse(id, size) : Finish(id, {.status = login});
                         }));
  }

 private:
  using Calls = std::map<CallId, JsonCall>;

  // Returns the call if its handler may still reply. The pointer is valid until this task ends.
  [[nodiscard]] JsonCall* Find(CallId id) {
    const auto found = calls_.find(id);
    return found == calls_.end() || !found->second.is_open ? nullptr : &found->second;
  }

  // ---- requests ----

  void Parse(CallId id, JsonSize size) {
    JsonCall* const call = Find(id);
    if (call == nullptr) return;
    if (size != JsonSize::kLarge) {
      return Run(id, ReadMessages(call->route.descriptor, std::exchange(call->body, {})));
    }
    AwaitPool(id);
  }

  void AwaitPool(CallId id) {
    for_pool_.insert(id);
    if (!is_pool_busy_) ConvertNextOnPool(id.connection);
  }

  // The pool gets one message at a time. So connections take turns, and a client that leaves causes
  // no more work and holds no more memory.
  void ConvertNextOnPool(ConnectionId previous) {
    is_pool_busy_ = !for_pool_.empty();
    if (!is_pool_busy_) return;
    const auto next = for_pool_.upper_bound({previous, StreamId(last_call_)});
    const CallId id = next == for_pool_.end() ? *for_pool_.begin() : *next;
    for_pool_.erase(id);
    JsonCall& call = calls_.at(id);
    const MethodDescriptor* const method = call.route.descriptor;
    if (call.is_open) {
      return RunOnPool(
          [method, body = std::exchange(call.body, {})] { return ReadMessages(method, body); },
          [this, id](Result<std::vector<std::string>> requests) {
            Run(id, std::move(requests));
            ConvertNextOnPool(id.connection);
          });
    }
    RunOnPool(
        [method, reply = std::exchange(call.reply, {})] {
          return JsonResponse(method->output_type(), reply.view());
        },
        [this, id](HttpResponse response) {
          if (calls_.contains(id)) Respond(id, std::move(response));
          ConvertNextOnPool(id.connection);
        });
  }

  // Passes the result of `work` to `then` on this thread, unless the gateway is gone by then.
  template <class Work, class Then>
  void RunOnPool(Work work, Then then) {
    options_.pool->Post([executor = options_.executor, work = std::move(work),
                         guarded = alive_.Guard(std::move(then))] {
      executor->Post([done = guarded, result = work()]() mutable { done(std::move(result)); });
    });
  }

  void Run(CallId id, Result<std::vector<std::string>> requests) {
    JsonCall* const call = Find(id);
    if (call == nullptr) return;
    if (!requests.ok()) return Finish(id, {.status = requests.status()});
    const size_t bytes_max = options_.message_bytes_max.bytes();
    for (const std::string& request : *requests) {
      if (request.size() > bytes_max) {
        const std::string sizes =
            std::to_string(request.size()) + " vs. " + std::to_string(bytes_max);
        return Finish(
            id, {.status = ResourceExhausted("received message larger than max (" + sizes + ")")});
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
    JsonCall* const call = Find(id);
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
    JsonCall* const call = Find(id);
    if (call == nullptr || !std::exchange(call->is_paused, false)) return;
    options_.executor->Post(alive_.Guard([this, id] { Deliver(id); }));
  }

  // ---- responses ----

  [[nodiscard]] bool TakesParts(CallId /*id*/) const override { return false; }
  void BeginParts(CallId /*id*/, size_t /*message_bytes*/) override {
    KEEL_CHECK(false) << "only a whole message can be converted to JSON";
  }

  [[nodiscard]] WriteResult Write(CallId id, Payload message) override {
    JsonCall* const call = Find(id);
    if (call == nullptr) return WriteResult::kGone;
    if (!CheckRoom(id)) return WriteResult::kRefused;
    if (call->counts != nullptr) options_.counts->Send(call->counts, message.size());
    if (!call->is_stream()) {
      call->reply = std::move(message);
      return WriteResult::kMore;
    }
    // The head waits for the first message, so that a refused call gets the status of its error.
    if (!std::exchange(call->has_head, true)) call->http.Begin({.content_type = kJsonType});
    turn_bytes_ += std::max(message.size(), kStreamMessageBytesMin);
    PostTurn();
    const WriteResult result =
        call->http.Write(StreamResult(call->route.descriptor->output_type(), message.view()));
    call->is_full = result != WriteResult::kMore;
    return result;
  }

  [[nodiscard]] bool CheckRoom(CallId id) override {
    JsonCall* const call = Find(id);
    if (call == nullptr || !call->is_stream()) return true;
    if (call->is_full || !call->http.CheckRoom()) return false;
    if (turn_bytes_ < kStreamsTurnBytes) return true;
    OnWritable(id);
    return false;
  }

  void SetOnWritable(CallId id, std::function<void()> on_writable) override {
    if (JsonCall* const call = Find(id)) call->on_writable = std::move(on_writable);
  }

  // The connection has room for this stream, which now waits for its turn.
  void OnWritable(CallId id) {
    JsonCall* const call = Find(id);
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
      JsonCall& call = calls_.at(waiting_.front());
      waiting_.pop_front();
      call.turn.reset();
      if (call.handler != nullptr) call.handler->OnWritable();
      if (call.on_writable) call.on_writable();
    }
  }

  void Finish(CallId id, Ending ending) override {
    JsonCall* const call = Find(id);
    if (call == nullptr) return;
    const Status& status = ending.status;
    const bool has_message = ending.has_message && status.ok();
    if (has_message && call->counts != nullptr) {
      options_.counts->Send(call->counts, ending.message.size());
    }
    Close(id, call, status.code());
    if (!status.ok() && !call->has_head) return Respond(id, ErrorResponse(status));
    if (!call->is_stream()) {
      if (has_message) call->reply = std::move(ending.message);
      return Convert(id, call);
    }
    // The last line of a stream cannot wait for room.
    std::string last = status.ok() ? std::string() : StreamError(status);
    if (has_message)
      last = StreamResult(call->route.descriptor->output_type(), ending.message.view());
    if (!call->has_head) return Respond(id, {.content_type = kJsonType, .body = std::move(last)});
    call->http.End(last);
    Forget(id);
  }

  void Convert(CallId id, JsonCall* call) {
    if (call->reply.size() <= kInlineBytesMax) {
      const Payload reply = std::exchange(call->reply, {});
      return Respond(id, JsonResponse(call->route.descriptor->output_type(), reply.view()));
    }
    call->ReportMemory();
    AwaitPool(id);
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
    const JsonCall* const call = Find(id);
    if (call == nullptr) return true;
    // A JSON response is built whole, so a connection gets no large one beside another.
    const bool follows_unary =
        std::any_of(calls_.lower_bound({id.connection, StreamId()}), calls_.find(id),
                    [](const auto& earlier) { return !earlier.second.is_stream(); });
    return !follows_unary && call->http.CheckClientReads();
  }

  void SetUser(CallId id, std::string_view user) override {
    if (const JsonCall* const call = Find(id)) call->http.SetUser(user);
  }

  void SetHandlerBytes(CallId id, size_t size_bytes) override {
    JsonCall* const call = Find(id);
    if (call == nullptr) return;
    call->handler_bytes = size_bytes;
    call->ReportMemory();
  }

  void Close(CallId id, JsonCall* call, Code code) {
    call->is_open = false;
    for_pool_.erase(id);
    if (call->turn.has_value()) waiting_.erase(*call->turn);
    if (call->counts != nullptr) options_.counts->End(call->counts, code, call->began_us);
  }

  void Cancel(CallId id) {
    if (JsonCall* const call = Find(id)) {
      Close(id, call, Code::kCancelled);
      call->is_cancelled = true;
    }
    for_pool_.erase(id);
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
  std::set<CallId> for_pool_;  // open calls with a large body, and ended ones with a large reply
  bool is_pool_busy_ = false;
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

JsonGateway::JsonGateway(const Options& options) : core_(std::make_unique<Core>(options)) {}

JsonGateway::~JsonGateway() = default;

void JsonGateway::AddTo(HttpTable* pages) {
  const auto* const pool = google::protobuf::DescriptorPool::generated_pool();
  for (const std::string_view path : core_->methods().Paths()) {
    std::string name(path.substr(1));
    name[name.find('/')] = '.';
    const MethodDescriptor* const method = pool->FindMethodByName(name);
    if (method == nullptr) continue;
    const JsonRoute route{path, method, core_->methods().Find(path)};
    const HttpHandler handler =
        alive_.Guard([this, route, pages](HttpCall call, const HttpRequest& request) {
          const Status allowed = CheckOrigin(pages->access(), request.headers);
          if (!allowed.ok()) return call.Respond(ErrorResponse(allowed));
          core_->Begin(route, call, request);
        });
    for (std::string url : method->options().GetRepeatedExtension(api::http_path)) {
      pages->Add({.method = "POST", .path = url}, handler);
      // Older clients use /v3beta/, which etcd still serves.
      pages->Add({.method = "POST", .path = url.insert(url.find('/', 1), "beta")}, handler);
    }
  }
}

}  // namespace keel::net
