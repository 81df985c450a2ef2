#include "net/services/json_gateway.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/dynamic_message.h>
#include <google/protobuf/struct.pb.h>
#include <google/protobuf/util/json_util.h>

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/keel/http.pb.h"
#include "base/bytes.h"
#include "base/result.h"
#include "net/rpc/local_channel.h"

namespace keel::net {

namespace {

namespace json = google::protobuf::util;
using google::protobuf::Descriptor;
using google::protobuf::Message;
using google::protobuf::MethodDescriptor;

// Larger responses are converted to JSON on the pool, so that they do not delay other clients.
constexpr size_t kInlineBytesMax = size_t{64} << 10;
// These limits bound the time of Protobuf's JSON parser, which grows with the number of values
// times their depth. The parser runs before the client is authenticated.
constexpr int kJsonDepthMax = 64;
constexpr int kJsonValuesMax = 20'000;
constexpr size_t kJsonObjectsMax = 1'000;
// While the responses that wait for the pool have this size, further large ones are dropped.
constexpr size_t kConvertingBytesMax = size_t{128} << 20;
constexpr const char* kJsonType = "application/json";

// ---- messages ----

std::unique_ptr<Message> NewMessage(const Descriptor* type) {
  return std::unique_ptr<Message>(
      google::protobuf::MessageFactory::generated_factory()->GetPrototype(type)->New());
}

Result<Payload> FromJson(const Descriptor* type, std::string_view text) {
  const std::unique_ptr<Message> message = NewMessage(type);
  json::JsonParseOptions options;
  // etcd ignores unknown fields. Keel's own transactions must not lose a misspelled bound or TTL.
  options.ignore_unknown_fields = type->full_name() != "keel.api.TxnRequest";
  const auto parsed = json::JsonStringToMessage(std::string(text), message.get(), options);
  if (!parsed.ok()) {
    return InvalidArgument("the request is not a valid " + type->name() + ": " +
                           ToPrintable(std::string(parsed.message()), 500));
  }
  return Payload::Of(message->SerializeAsString());
}

Result<std::string> ToJson(const Descriptor* type, std::string_view bytes) {
  const std::unique_ptr<Message> message = NewMessage(type);
  json::JsonPrintOptions options;
  options.preserve_proto_field_names = true;
  std::string text;
  if (!message->ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) ||
      !json::MessageToJsonString(*message, &text, options).ok()) {
    return Internal("the response cannot be converted to JSON");
  }
  return text;
}

// ---- failures ----

int HttpStatusOf(Code code) {
  switch (code) {
    case Code::kOk:
      return 200;
    case Code::kInvalidArgument:
    case Code::kFailedPrecondition:
    case Code::kOutOfRange:
      return 400;
    case Code::kUnauthenticated:
      return 401;
    case Code::kPermissionDenied:
      return 403;
    case Code::kNotFound:
      return 404;
    case Code::kCancelled:
      return 408;
    case Code::kAlreadyExists:
    case Code::kAborted:
      return 409;
    case Code::kResourceExhausted:
      return 429;
    case Code::kUnimplemented:
      return 501;
    case Code::kUnavailable:
      return 503;
    case Code::kDeadlineExceeded:
      return 504;
    case Code::kUnknown:
    case Code::kInternal:
    case Code::kDataLoss:
      return 500;
  }
  return 500;
}

using Object = google::protobuf::Struct;

std::string TextOf(const Object& object) {
  std::string text;
  const auto written = json::MessageToJsonString(object, &text);
  return written.ok() ? text : "{}";
}

// Older gateways say "error" and newer ones "message"; clients look for either.
Object ErrorObject(const Status& failure) {
  Object object;
  auto& fields = *object.mutable_fields();
  fields["error"].set_string_value(std::string(failure.message()));
  fields["message"].set_string_value(std::string(failure.message()));
  fields["code"].set_number_value(static_cast<double>(failure.code()));
  return object;
}

HttpResponse ErrorResponse(const Status& failure) {
  return {.status = HttpStatusOf(failure.code()),
          .content_type = kJsonType,
          .body = TextOf(ErrorObject(failure))};
}

std::string StreamError(const Status& failure) {
  Object error = ErrorObject(failure);
  auto& fields = *error.mutable_fields();
  fields.erase("error");
  fields["grpc_code"].set_number_value(static_cast<double>(failure.code()));
  fields["http_code"].set_number_value(HttpStatusOf(failure.code()));
  Object line;
  *(*line.mutable_fields())["error"].mutable_struct_value() = std::move(error);
  return TextOf(line) + "\n";
}

// ---- requests ----

Status TooManyMessages() {
  return InvalidArgument("the body has too many messages: send smaller requests");
}

// Splits a body of several JSON objects, which a client sends to a method that takes a stream.
// Refuses a body that would take too long to parse.
Result<std::vector<std::string_view>> SplitObjects(std::string_view body) {
  std::vector<std::string_view> objects;
  size_t begin = 0;
  int depth = 0;
  int values = 0;
  char quote = 0;  // the parser takes single quotes too
  for (size_t i = 0; i < body.size(); ++i) {
    const char c = body[i];
    if (quote != 0) {
      if (c == '\\') ++i;
      if (c == quote) quote = 0;
    } else if (c == '"' || c == '\'') {
      quote = c;
    } else if (c == '{' || c == '[' || c == ',') {
      if (c != ',') ++depth;
      if (depth > kJsonDepthMax || ++values > kJsonValuesMax) {
        return InvalidArgument("the JSON has more than " + std::to_string(kJsonValuesMax) +
                               " values or " + std::to_string(kJsonDepthMax) +
                               " levels: send smaller requests, or use gRPC");
      }
    } else if ((c == '}' || c == ']') && depth > 0 && --depth == 0) {
      objects.push_back(body.substr(begin, i + 1 - begin));
      begin = i + 1;
      if (objects.size() > kJsonObjectsMax) return TooManyMessages();
    }
  }
  // The rest of the body is white space, or invalid JSON that the parser will report.
  if (body.find_first_not_of(" \t\r\n", begin) != std::string_view::npos) {
    objects.push_back(body.substr(begin));
  }
  return objects;
}

// Returns at least one message.
Result<std::vector<Payload>> ReadMessages(const MethodDescriptor* method, std::string_view body) {
  KEEL_ASSIGN_OR_RETURN(std::vector<std::string_view> objects, SplitObjects(body));
  if (objects.size() > 1 && !method->client_streaming()) {
    return InvalidArgument("the body continues after its JSON object: send one request at a time");
  }
  std::vector<Payload> messages(std::max<size_t>(objects.size(), 1));
  for (size_t i = 0; i < objects.size(); ++i) {
    KEEL_ASSIGN_OR_RETURN(messages[i], FromJson(method->input_type(), objects[i]));
  }
  return messages;
}

// Refuses requests from origins that are not allowed. A browser sends a simple POST from any web
// page without a preflight request, and CORS only hides the response from the page.
Status CheckOrigin(const HttpAccess& access, const Metadata& headers) {
  const std::optional<std::string_view> origin = headers.Find("origin");
  if (!origin.has_value() || !access.OriginFor(*origin).empty()) return {};
  if (access.IsFromConsole(headers)) return {};
  return PermissionDenied("web pages of this origin may not use the API: add it to --cors");
}

CallOptions OptionsOf(const std::string& path, const HttpRequest& request) {
  CallOptions options{.path = path, .metadata = {}, .peer = std::string(request.peer)};
  options.metadata.Add({"grpcgateway-accept", "*/*"});
  constexpr std::string_view kForwarded = "grpc-metadata-";
  for (size_t i = 0; i < request.headers.size(); ++i) {
    const Metadata::Field field = request.headers[i];
    if (field.name == "authorization" || field.name == "traceparent" || field.name == "keel-note") {
      options.metadata.Add(field);
    }
    if (field.name.starts_with(kForwarded)) {
      options.metadata.Add({field.name.substr(kForwarded.size()), field.value});
    }
  }
  return options;
}

}  // namespace

// ---- calls ----

// The handlers in the HttpTable keep this object alive. After Close, it sends no more responses.
class JsonGateway::Core final : public std::enable_shared_from_this<Core> {
 public:
  explicit Core(const Options& options)
      : options_(options),
        channel_(std::make_unique<LocalChannel>(
            LocalChannel::Options{.methods = options.methods,
                                  .executor = options.executor,
                                  .clock = options.clock,
                                  .message_bytes_max = options.message_bytes_max,
                                  .counts = options.counts})) {}

  void Close() {
    is_closed_ = true;
    channel_.reset();
  }
  [[nodiscard]] bool is_closed() const { return is_closed_; }
  [[nodiscard]] LocalChannel& channel() { return *channel_; }
  [[nodiscard]] const Options& options() const { return options_; }

  void Call(const MethodDescriptor* method, CallOptions options, HttpCall call,
            std::string_view body) {
    Result<std::vector<Payload>> messages = ReadMessages(method, body);
    if (!messages.ok()) return call.Respond(ErrorResponse(messages.status()));
    if (method->server_streaming() || method->client_streaming()) {
      return CallStream(method, std::move(options), call, std::move(*messages));
    }
    CallUnary(method, std::move(options), call, std::move(messages->front()));
  }

 private:
  void CallUnary(const MethodDescriptor* method, CallOptions options, HttpCall call,
                 Payload message);
  void CallStream(const MethodDescriptor* method, CallOptions options, HttpCall call,
                  std::vector<Payload> messages);
  static void Respond(const Descriptor* type, const std::string& response, HttpCall call) {
    Result<std::string> text = ToJson(type, response);
    if (!text.ok()) return call.Respond(ErrorResponse(text.status()));
    call.Respond({.content_type = kJsonType, .body = std::move(*text)});
  }
  void RespondFromPool(const Descriptor* type, std::string response, HttpCall call);

  const Options options_;
  bool is_closed_ = false;
  size_t converting_bytes_ = 0;
  std::unique_ptr<LocalChannel> channel_;
};

void JsonGateway::Core::CallUnary(const MethodDescriptor* method, CallOptions options,
                                  HttpCall call, Payload message) {
  const ClientCallId id = net::CallUnary(
      channel_.get(), std::move(options), std::move(message),
      [self = shared_from_this(), type = method->output_type(), call](UnaryResult result) {
        if (self->is_closed_) return;
        if (!result.status.ok()) return call.Respond(ErrorResponse(result.status));
        if (result.response.size() <= kInlineBytesMax) {
          return Respond(type, result.response, call);
        }
        self->RespondFromPool(type, std::move(result.response), call);
      });
  // A client that gives up waiting for a lock must leave the queue.
  auto cancel = [self = shared_from_this(), id] {
    if (!self->is_closed_) self->channel_->Cancel(id);
  };
  call.Subscribe({.on_writable = [] {}, .on_gone = std::move(cancel)});
}

void JsonGateway::Core::RespondFromPool(const Descriptor* type, std::string response,
                                        HttpCall call) {
  if (converting_bytes_ >= kConvertingBytesMax) {
    return call.Respond(
        ErrorResponse(Unavailable("the response was dropped because too many large ones wait for "
                                  "their conversion to JSON; the request may have taken effect")));
  }
  converting_bytes_ += response.size();
  options_.pool->Post([self = shared_from_this(), type, response = std::move(response), call] {
    Result<std::string> text = ToJson(type, response);
    HttpResponse answer = text.ok()
                              ? HttpResponse{.content_type = kJsonType, .body = std::move(*text)}
                              : ErrorResponse(text.status());
    self->options_.executor->Post(
        [self, call, size_bytes = response.size(), answer = std::move(answer)]() mutable {
          self->converting_bytes_ -= size_bytes;
          if (!self->is_closed_) call.Respond(std::move(answer));
        });
  });
}

namespace {

// The state of a call with a streamed response. The HTTP response begins only with the first
// message, so that a call that is refused at once gets the HTTP status of its error.
struct StreamState {
  HttpCall call;
  const Descriptor* type = nullptr;
  LocalChannel* channel = nullptr;  // null once the gateway is closed or the client is gone
  ClientCallId id;
  bool has_begun = false;
  std::string refused;  // a line for which there was no room

  void OnWritable() {
    if (!refused.empty() && !Write(std::exchange(refused, {}))) return;
    if (channel != nullptr) channel->ResumeReads(id);
  }
  void Leave() {
    if (channel != nullptr) std::exchange(channel, nullptr)->Cancel(id);
  }
  // Returns whether there is room for more.
  bool Write(std::string line) {
    const WriteResult result = call.Write(line);
    if (result == WriteResult::kRefused) refused = std::move(line);
    return result == WriteResult::kMore;
  }
};

class StreamObserver final : public CallObserver {
 public:
  explicit StreamObserver(std::shared_ptr<StreamState> state) : state_(std::move(state)) {}

  Flow OnMessage(std::string_view message) override {
    if (!std::exchange(state_->has_begun, true)) state_->call.Begin({.content_type = kJsonType});
    const Result<std::string> text = ToJson(state_->type, message);
    const std::string line =
        text.ok() ? "{\"result\":" + *text + "}\n" : StreamError(text.status());
    return state_->Write(line) ? Flow::kMore : Flow::kPause;
  }
  void OnDone(const Status& status, const Metadata& /*trailers*/) override {
    // The channel is null if the client has disconnected or the gateway is closed.
    if (std::exchange(state_->channel, nullptr) == nullptr) return;
    if (!state_->has_begun) {
      return state_->call.Respond(status.ok() ? HttpResponse{.content_type = kJsonType}
                                              : ErrorResponse(status));
    }
    if (!status.ok()) (void)state_->call.Write(StreamError(status));
    state_->call.End();
  }

 private:
  const std::shared_ptr<StreamState> state_;
};

}  // namespace

void JsonGateway::Core::CallStream(const MethodDescriptor* method, CallOptions options,
                                   HttpCall call, std::vector<Payload> messages) {
  auto state = std::make_shared<StreamState>(
      StreamState{.call = call, .type = method->output_type(), .channel = channel_.get()});
  state->id = channel_->Start(std::move(options), std::make_unique<StreamObserver>(state));
  call.Subscribe(
      {.on_writable = [state] { state->OnWritable(); }, .on_gone = [state] { state->Leave(); }});
  for (Payload& message : messages) {
    if (channel_->Write(state->id, std::move(message)) != WriteResult::kRefused) continue;
    state->Leave();
    return call.Respond(ErrorResponse(TooManyMessages()));
  }
  channel_->CloseWrites(state->id);
}

// ---- paths ----

JsonGateway::JsonGateway(const Options& options) : core_(std::make_shared<Core>(options)) {}

JsonGateway::~JsonGateway() { core_->Close(); }

void JsonGateway::AddTo(HttpTable* pages) {
  const auto* const pool = google::protobuf::DescriptorPool::generated_pool();
  for (const std::string_view found : core_->options().methods->Paths()) {
    const std::string path(found);
    std::string name = path.substr(1);
    name[name.find('/')] = '.';
    const MethodDescriptor* const method = pool->FindMethodByName(name);
    if (method == nullptr) continue;
    const HttpHandler handler = [core = core_, method, path, pages](HttpCall call,
                                                                    const HttpRequest& request) {
      if (core->is_closed()) return;
      const Status allowed = CheckOrigin(pages->access(), request.headers);
      if (!allowed.ok()) return call.Respond(ErrorResponse(allowed));
      core->Call(method, OptionsOf(path, request), call, request.body);
    };
    for (std::string url : method->options().GetRepeatedExtension(api::http_path)) {
      pages->Add({.method = "POST", .path = url}, handler);
      // Older clients use /v3beta/, which etcd still serves.
      pages->Add({.method = "POST", .path = url.insert(url.find('/', 1), "beta")}, handler);
    }
  }
}

}  // namespace keel::net
