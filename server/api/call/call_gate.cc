#include "server/api/call/call_gate.h"

#include <google/protobuf/arena.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <string_view>
#include <utility>

#include "base/numbers.h"
#include "net/services/proto_call.h"
#include "server/api/call/accounting.h"
#include "server/api/request/denial.h"
#include "server/api/translate/errors.h"

namespace keel::server_api {

namespace {

Status CheckFieldCount(const google::protobuf::Message& prototype, std::string_view bytes,
                       size_t txn_ops_max) {
  const size_t fields_max = 50'000 + 32 * std::min(txn_ops_max, bytes.size());
  // Finding the descriptor would take longer than parsing a usual request.
  const bool fits = bytes.size() < fields_max ||
                    net::HasFewerFields(*prototype.GetDescriptor(), bytes, fields_max);
  return fits ? Status() : StatusOf(kv::KvError::kTooManyOps);
}

Caller ReadCaller(const ApiContext& context, const net::CallContext& details,
                  const MethodInfo* method) {
  Caller caller = CallerOf(details, method);
  // This refusal comes before all others, so that a client never takes another cluster's verdict on
  // its token or its session for that of its own.
  const std::optional<std::string_view> wanted = details.metadata.Find("keel-cluster-id");
  if (wanted.has_value() && ParseNumber<uint64_t>(*wanted) != context.node().cluster_id()) {
    caller.bad_metadata = StatusOf(ApiError::kOtherCluster);
  }
  if (context.options().tracer != nullptr) {
    caller.trace_parent = TraceContext::Parse(details.metadata.Find("traceparent").value_or(""));
  }
  return caller;
}

// These are the methods of the JSON gateway with Access::kAnyone.
bool NeedsNoLogin(std::string_view path) {
  return path == "/etcdserverpb.Auth/Authenticate" || path == "/etcdserverpb.Auth/AuthStatus" ||
         path == "/etcdserverpb.Watch/Watch";
}

// Estimates the memory of a call. Its request exists in up to two forms at a time.
size_t CallBytes(const Caller& caller, size_t request_bytes) {
  return 2'048 + caller.token.size() + caller.certificate_name.size() +
         caller.origin.note.capacity() + 2 * request_bytes;
}

// Calls `done` after a linearizable read. The call waits even if its connection closes, and its
// user is not known yet, so its memory counts for its host.
void AwaitCatchUp(const CallGate::Environment& environment, const Caller& caller,
                  size_t request_bytes, ViewDone done) {
  Reservation memory = environment.context->Reserve(
      Account::kRequests, caller.address.substr(0, caller.address.rfind(':')));
  if (!memory.TryResize(CallBytes(caller, request_bytes)).ok()) {
    return std::move(done)(StatusOf(ApiError::kCatchingUp));
  }
  environment.reads->Add(
      [memory = std::move(memory), done = std::move(done)](const Result<ViewPtr>& view) mutable {
        memory.Resize(0);
        std::move(done)(view);
      });
}

}  // namespace

// Holds a parsed request in an arena, because a transaction consists of hundreds of small objects.
class ParsedRequest {
 public:
  explicit ParsedRequest(const google::protobuf::Message& prototype)
      : arena_(first_block_.data(), first_block_.size()), message_(prototype.New(&arena_)) {}

  [[nodiscard]] google::protobuf::Message* message() const { return message_; }
  // This leaves out the contents of long strings.
  [[nodiscard]] size_t objects_bytes() const { return arena_.SpaceAllocated(); }

 private:
  // This is enough for a request about one key.
  alignas(std::max_align_t) std::array<char, 512> first_block_;
  google::protobuf::Arena arena_;
  google::protobuf::Message* const message_;
};

// One unary call, from its request to its reply. Belongs to the client thread.
class UnaryCall final : public AdmissionQueue::Request,
                        public std::enable_shared_from_this<UnaryCall> {
 public:
  struct Method {
    CallGate* gate = nullptr;
    CallGate::Environment environment;
    MethodRules rules;
    const google::protobuf::Message* prototype = nullptr;
    CallGate::UnaryHandler handle;
    const MethodInfo* info = nullptr;  // set at the first call, which has the path
  };

  UnaryCall(std::shared_ptr<Method> method, net::ServerCall call, const net::CallContext& details)
      : context_(method->environment.context),
        method_(std::move(method)),
        prototype_(method_->prototype),
        call_(call),
        deadline_us_(details.deadline_us),
        caller_(ReadCaller(*context_, details, method_->info)),
        trace_(method_->info->path,
               context_->slow_requests().is_on() ? context_->clock().MonotonicMs() : 0) {}

  void Receive(std::string_view bytes) {
    if (Status why = authoriser().CheckCaller(caller_, method_->rules.learners); !why.ok()) {
      return Reject(std::move(why));
    }
    if (!context_->node().holds_state()) return ReceiveEarly(bytes);
    const ViewPtr now = context_->view();
    const bool needs_read = authoriser().IsBehind(*now, caller_) ||
                            authoriser().MustConfirmRoot(*now, method_->rules, caller_);
    needs_read ? AdmitAfterRead(bytes) : Admit(*now, bytes);
  }

  [[nodiscard]] Status ReserveMemory() override {
    if (!memory_.has_value())
      memory_.emplace(context_->Reserve(Account::kRequests, caller_.consumer()));
    return memory_->TryResize(memory_bytes());
  }
  void Start() override {
    if (has_waited_ && !IsWanted()) return End(Cancelled("the client left before its turn"));
    const std::unique_ptr<ParsedRequest> request = std::move(request_);
    const std::shared_ptr<Method> method = std::move(method_);
    method->handle(*request->message(), caller_, Reply(shared_from_this()));
  }
  void Refuse(Status why) override {
    call_.Finish(NeedsExplanation(why, caller_) ? Explain(why) : why);
    End(why);
  }
  void Answer(Payload message) {
    accounting_.CountReply(message.size());
    if (accounting_.has_span() && !IsWanted()) {
      const bool is_late = deadline_us_ != 0 && context_->clock().MonotonicUs() >= deadline_us_;
      accounting_.EndSpan(is_late ? Code::kDeadlineExceeded : Code::kCancelled, &trace_);
    }
    call_.Reply(std::move(message));
    End({});
  }
  [[nodiscard]] bool IsWanted() const { return call_.IsOpen(); }

 private:
  friend class Reply;
  // Parsing can take far more time and memory than sending. A refused request is parsed only if it
  // is small, so that the audit log can name its keys.
  static constexpr size_t kRefusedParseBytesMax = 4096;

  [[nodiscard]] size_t memory_bytes() const {
    return CallBytes(caller_, size_bytes_ + objects_bytes_);
  }
  // The admission queue bounds the small calls that run. So probes and ordinary requests pass even
  // if the budget is used up, and take no lock.
  [[nodiscard]] Status ReserveMemoryIfLarge() {
    return memory_bytes() > 2 * AdmissionQueue::kOverheadBytes ? ReserveMemory() : Status();
  }
  [[nodiscard]] const Authoriser& authoriser() const { return *method_->environment.authoriser; }

  // The member's state and permissions may be older than those that it has shown before a crash. A
  // request that needs a leader anyway waits for it. Others are refused, so that their clients try
  // another member at once.
  void ReceiveEarly(std::string_view bytes) {
    const OldState rule = method_->rules.old_state;
    if (rule == OldState::kServed || (rule == OldState::kOnRequest && caller_.accepts_old_state)) {
      return Admit(*context_->view(), bytes);
    }
    IsLocal(bytes) ? Reject(StatusOf(ApiError::kCatchingUp)) : AdmitAfterRead(bytes);
  }

  [[nodiscard]] bool IsLocal(std::string_view bytes) const {
    const ParsedRequest request(*method_->prototype);
    return bytes.size() <= kRefusedParseBytesMax && net::ParseInto(bytes, request.message()).ok() &&
           method_->info->Classify(*request.message()).lane == Lane::kLocal;
  }

  void AdmitAfterRead(std::string_view bytes) {
    AwaitCatchUp(
        method_->environment, caller_, bytes.size(),
        [self = shared_from_this(), copy = std::string(bytes)](const Result<ViewPtr>& view) {
          view.ok() ? self->Admit(**view, copy) : self->Refuse(view.status());
        });
  }

  // Ends a call that this member did not look into. It has a span, but no line in the audit log.
  void Reject(Status why) {
    if (Tracer* const tracer = context_->options().tracer) {
      if (auto span = tracer->Begin(caller_)) tracer->End(std::move(span), why.code(), nullptr);
    }
    call_.Finish(std::move(why));
  }

  void Admit(const kv::ReadView& now, std::string_view bytes) {
    Status why = authoriser().Authorise(now, method_->rules.access, &caller_);
    if (!caller_.origin.user.empty()) call_.SetUser(caller_.origin.user);
    size_bytes_ = bytes.size();
    if (why.ok()) why = ReserveMemoryIfLarge();
    if (why.ok())
      why = CheckFieldCount(*method_->prototype, bytes, context_->limits(now).txn_ops_max);
    google::protobuf::Message* message = nullptr;
    if (why.ok() || size_bytes_ <= kRefusedParseBytesMax) {
      request_ = std::make_unique<ParsedRequest>(*method_->prototype);
      message = request_->message();
      if (Status bad = net::ParseInto(bytes, message); !bad.ok()) {
        return Reject(std::move(bad));
      }
      objects_bytes_ = request_->objects_bytes();
      if (why.ok()) why = ReserveMemoryIfLarge();
    }
    if (message != nullptr) PrepareExplanation(now.auth(), bytes, *message);
    accounting_ = Accounting(context_.get(), caller_, message);
    if (why.ok()) why = accounting_.CountRequest(size_bytes_);
    if (!why.ok()) return Refuse(std::move(why));
    // Identify the client by both its address and its connection id: each listener has its own
    // connection ids, and clients of a Unix socket share one address.
    connection_ = std::hash<std::string>()(caller_.address) ^ call_.id().connection.value();
    queue_ = &method_->gate->admission(method_->info->Classify(*message).lane);
    queue_->Add({.user = caller_.origin.user,
                 .connection = connection_,
                 .size_bytes = size_bytes_,
                 .deadline_us = deadline_us_},
                shared_from_this());
    has_waited_ = true;
  }

  // The request is gone when a denial arrives. Copying a small one is cheaper than checking it.
  void PrepareExplanation(const kv::AuthState& auth, std::string_view bytes,
                          const google::protobuf::Message& request) {
    if (!caller_.wants_details || !auth.enabled() || auth.IsRoot(caller_.origin.user)) return;
    if (bytes.size() <= kRefusedParseBytesMax) {
      small_request_ = bytes;
    } else {
      denied_ = FindDenied(auth, caller_, request);
    }
  }

  [[nodiscard]] Status Explain(const Status& denial) {
    const ViewPtr now = context_->view();
    const ParsedRequest request(*prototype_);
    if (!small_request_.empty() && net::ParseInto(small_request_, request.message()).ok())
      denied_ = FindDenied(now->auth(), caller_, *request.message());
    return ExplainDenial(denial, now->auth(), caller_, denied_);
  }

  void End(const Status& result) {
    if (accounting_.has_span()) accounting_.EndSpan(result.code(), &trace_);
    accounting_.Audit(result);
    SlowRequests& slow = context_->slow_requests();
    if (slow.is_on()) slow.OnAnswered(trace_, context_->clock().MonotonicMs(), result.code());
    memory_.reset();
    if (queue_ != nullptr) queue_->Finish(this);
  }

  const ContextPtr context_;
  std::shared_ptr<Method> method_;  // null once the handler has run, since it may own the call
  const google::protobuf::Message* const prototype_;
  const net::ServerCall call_;
  const uint64_t deadline_us_;
  Caller caller_;
  Trace trace_;
  std::unique_ptr<ParsedRequest> request_;  // null once the handler has run
  std::string small_request_;
  std::optional<KeyAccess> denied_;
  uint64_t connection_ = 0;
  size_t size_bytes_ = 0;
  size_t objects_bytes_ = 0;
  std::optional<Reservation> memory_;
  size_t reply_bytes_ = 0;
  Accounting accounting_;
  AdmissionQueue* queue_ = nullptr;
  bool has_waited_ = false;
};

void Reply::Send(const google::protobuf::Message& response) const {
  Send(net::SerializeMessage(response));
}

void Reply::Send(Payload message) const {
  ClientThread& client_thread = context().client_thread();
  const size_t message_bytes = message.size();
  call_->reply_bytes_ = message_bytes;
  if (client_thread.IsCurrent()) return call_->Answer(std::move(message));
  client_thread.PostReply(message_bytes, [call = call_, message = std::move(message)]() mutable {
    call->Answer(std::move(message));
  });
}

void Reply::Fail(Status status) const {
  ClientThread& client_thread = context().client_thread();
  if (client_thread.IsCurrent()) return call_->Refuse(std::move(status));
  client_thread.Post(
      [call = call_, status = std::move(status)]() mutable { call->Refuse(std::move(status)); });
}

bool Reply::IsWanted() const { return call_->IsWanted(); }

const net::ServerCall& Reply::call() const { return call_->call_; }

net::WriteResult Reply::Write(const Payload& piece) const {
  const net::WriteResult result = call_->call_.Write(piece);
  if (result == net::WriteResult::kMore || result == net::WriteResult::kFull) {
    call_->accounting_.CountReply(piece.size());
    call_->reply_bytes_ = piece.size();
  }
  return result;
}

void Reply::Finish() const {
  call_->call_.Finish(Status());
  call_->End({});
}

Status Reply::LeaveAdmission(const std::string& consumer) const {
  call_->memory_.emplace(context().Reserve(Account::kRequests, consumer));
  KEEL_RETURN_IF_ERROR(call_->ReserveMemory());
  call_->queue_->Finish(call_.get());
  return {};
}

const std::string& Reply::consumer() const { return call_->caller_.consumer(); }

size_t Reply::size_bytes() const { return call_->reply_bytes_; }

size_t Reply::request_bytes() const { return call_->size_bytes_; }

uint64_t Reply::connection() const { return call_->connection_; }

ApiContext& Reply::context() const { return *call_->context_; }

Trace* Reply::trace() const { return &call_->trace_; }

void Reply::NoteRead() const {
  if (!context().slow_requests().is_on()) return;
  trace()->NoteEnd(Trace::Stage::kRead, context().clock().MonotonicMs());
}

CallGate::CallGate(Environment environment) : environment_(std::move(environment)) {
  const ApiContext& context = *environment_.context;
  for (size_t lane = 0; lane < std::size(admission_); ++lane) {
    admission_[lane].emplace(context.options().admission, &context.client_thread(),
                             &context.clock(), &environment_.shared->admission[lane]);
  }
}

net::UnaryMethod CallGate::Unary(MethodRules rules, const google::protobuf::Message& prototype,
                                 UnaryHandler handle) {
  const auto method = std::make_shared<UnaryCall::Method>(
      UnaryCall::Method{this, environment_, rules, &prototype, std::move(handle)});
  return [this, method](net::ServerCall call, const net::CallContext& details,
                        std::string_view bytes) {
    if (method->info == nullptr) method->info = FindMethod(details.path);
    std::make_shared<UnaryCall>(method, call, details)->Receive(bytes);
  };
}

net::StreamingMethod CallGate::Streaming(MethodRules rules, MakeStream make) {
  return [this, rules, make = std::move(make)](
             net::ServerCall call,
             const net::CallContext& details) -> std::unique_ptr<net::CallHandler> {
    ApiContext& context = *environment_.context;
    Caller caller = ReadCaller(context, details, FindMethod(details.path));
    Status why = AuthoriseStream(rules, &caller);
    if (!caller.origin.user.empty()) call.SetUser(caller.origin.user);
    if (why.ok()) return make(call, caller);
    Accounting(&context, caller, nullptr).Audit(why);
    call.Finish(ExplainDenial(std::move(why), context.view()->auth(), caller, std::nullopt));
    return nullptr;
  };
}

void CallGate::CheckLogin(const net::CallContext& details, bool is_tiny,
                          OnceCallback<Status> done) {
  ApiContext* const context = environment_.context.get();
  // The audit log names the keys of a refused request.
  if (is_tiny && (NeedsNoLogin(details.path) || !context->options().audit_rules.empty())) {
    return std::move(done)(Status());
  }
  Caller caller = ReadCaller(*context, details, FindMethod(details.path));
  if (!caller.bad_metadata.ok()) return std::move(done)(caller.bad_metadata);
  const Authoriser* const authoriser = environment_.authoriser;
  const bool is_behind =
      !context->node().holds_state() || authoriser->IsBehind(*context->view(), caller);
  // The method knows whether its calls wait for this member to catch up.
  if (is_tiny && is_behind) return std::move(done)(Status());
  auto decide = [context, authoriser, caller,
                 done = std::move(done)](const Result<ViewPtr>& view) mutable {
    Status why = view.ok() ? authoriser->Authorise(**view, Access::kUser, &caller) : view.status();
    if (!why.ok()) Accounting(context, caller, nullptr).Audit(why);
    std::move(done)(std::move(why));
  };
  if (!is_behind) return decide(context->view());
  AwaitCatchUp(environment_, caller, 0, std::move(decide));
}

Status CallGate::AuthoriseStream(const MethodRules& rules, Caller* caller) const {
  const Authoriser& authoriser = *environment_.authoriser;
  if (environment_.streams->is_stopped()) return StatusOf(ApiError::kStopped);
  KEEL_RETURN_IF_ERROR(authoriser.CheckCaller(*caller, rules.learners));
  // A stream does not wait until this member has caught up, or knows the client's login. The client
  // retries later.
  if (!environment_.context->node().holds_state()) return StatusOf(ApiError::kCatchingUp);
  const ViewPtr now = environment_.context->view();
  if (authoriser.IsBehind(*now, *caller)) return StatusOf(ApiError::kCatchingUp);
  KEEL_RETURN_IF_ERROR(authoriser.Authorise(*now, rules.access, caller));
  return rules.ends_at_fence ? CheckCurrent(now) : Status();
}

const MethodInfo* CallGate::FindMethod(std::string_view path) {
  auto found = methods_.find(path);
  if (found == methods_.end()) found = methods_.emplace(path, MethodInfo::Of(path)).first;
  return &found->second;
}

void CallGate::Close() {
  for (auto& queue : admission_) queue->Clear();
}

}  // namespace keel::server_api
