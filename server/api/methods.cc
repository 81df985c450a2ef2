#include "server/api/methods.h"

#include <google/protobuf/arena.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <string_view>

#include "net/free_list.h"

namespace keel::api {

namespace {

Status CheckFieldCount(const google::protobuf::Message& prototype, std::string_view bytes,
                       size_t txn_ops_max) {
  const size_t fields_max = 50'000 + 32 * std::min(txn_ops_max, bytes.size());
  // Finding the descriptor would take longer than parsing a usual request.
  const bool fits = bytes.size() < fields_max ||
                    net::HasFewerFields(*prototype.GetDescriptor(), bytes, fields_max);
  return fits ? Status() : StatusOf(kv::KvError::kTooManyOps);
}

bool IsFlat(const google::protobuf::Descriptor& type) {
  for (int i = 0; i < type.field_count(); ++i) {
    if (type.field(i)->message_type() != nullptr || type.field(i)->is_repeated()) return false;
  }
  return type.oneof_decl_count() == 0;
}

Caller ReadCaller(const Core& core, const net::CallContext& context, const MethodInfo* method) {
  Caller caller = CallerOf(context, method);
  if (core.options().tracer != nullptr) {
    caller.trace_parent = TraceContext::Parse(context.metadata.Find("traceparent").value_or(""));
  }
  return caller;
}

}  // namespace

// Holds a parsed request in an arena, because a transaction consists of hundreds of small objects.
class ParsedRequest final : public net::UsesFreeList<ParsedRequest> {
 public:
  explicit ParsedRequest(const google::protobuf::Message& prototype)
      : arena_(first_block_.data(), first_block_.size()), message_(prototype.New(&arena_)) {}

  [[nodiscard]] google::protobuf::Message* message() const { return message_; }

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
    CorePtr core;
    Core::Rules rules;
    const google::protobuf::Message* prototype = nullptr;
    UnaryHandler handle;
    const MethodInfo* info = nullptr;  // set at the first call, which has the path
    // The next call parses into this. Unless the type is flat, its parts would pile up in the
    // arena.
    const bool reuses_requests = IsFlat(*prototype->GetDescriptor());
    std::unique_ptr<ParsedRequest> used_request = nullptr;
  };

  UnaryCall(std::shared_ptr<Method> method, net::ServerCall call, const net::CallContext& context)
      : core_(method->core),
        method_(std::move(method)),
        call_(call),
        deadline_us_(context.deadline_us),
        caller_(ReadCaller(core(), context, method_->info)),
        trace_(method_->info->path,
               core().slow_requests().is_on() ? core().clock().MonotonicMs() : 0) {}

  void Receive(std::string_view bytes) {
    if (Status why = core().CheckCaller(caller_, method_->rules.learners); !why.ok()) {
      return Reject(std::move(why));
    }
    if (!core().holds_state()) return ReceiveEarly(bytes);
    const ViewPtr now = core().CachedView();
    const bool needs_read =
        core().IsBehind(*now, caller_) || core().MustConfirmRoot(*now, method_->rules, caller_);
    needs_read ? AdmitAfterRead(bytes) : Admit(*now, bytes);
  }

  void Start() override {
    if (has_waited_ && !IsWanted()) return End(Cancelled("the client left before its turn"));
    std::unique_ptr<ParsedRequest> request = std::move(request_);
    const std::shared_ptr<Method> method = std::move(method_);
    const bool is_reused = method->reuses_requests && size_bytes_ <= kReusedRequestBytesMax;
    method->handle(core_, *request->message(), caller_, Reply(shared_from_this()));
    if (is_reused) method->used_request = std::move(request);
  }
  void Refuse(Status why) override {
    call_.Finish(why);
    End(why);
  }
  void Answer(Payload message) {
    accounting_.CountReply(message.size());
    if (accounting_.has_span() && !IsWanted()) {
      const bool is_late = deadline_us_ != 0 && core().clock().MonotonicUs() >= deadline_us_;
      accounting_.EndSpan(is_late ? Code::kDeadlineExceeded : Code::kCancelled, &trace_);
    }
    call_.Reply(std::move(message));
    End({});
  }
  [[nodiscard]] bool IsWanted() const { return call_.IsOpen(); }

  // Any role may call these two.
  [[nodiscard]] Core& core() const { return *core_; }
  [[nodiscard]] Trace* trace() { return &trace_; }

 private:
  friend class Reply;
  // Parsing can take far more time and memory than sending. A refused request is parsed only if it
  // is small, so that the audit log can name its keys.
  static constexpr size_t kRefusedParseBytesMax = 4096;
  static constexpr size_t kReusedRequestBytesMax = 4096;
  // While the requests that wait for this member to catch up are larger, further ones are refused.
  static constexpr size_t kEarlyRequestBytesMax = size_t{64} << 20;

  // The member's state and permissions may be older than those that it has shown before a crash. A
  // request that needs a leader anyway waits for it. Others are refused, so that their clients try
  // another member at once.
  void ReceiveEarly(std::string_view bytes) {
    const Core::OldState rule = method_->rules.old_state;
    if (rule == Core::OldState::kServed ||
        (rule == Core::OldState::kOnRequest && caller_.accepts_old_state)) {
      return Admit(*core().view(), bytes);
    }
    IsLocal(bytes) ? Reject(StatusOf(ApiError::kCatchingUp)) : AdmitAfterRead(bytes);
  }

  [[nodiscard]] bool IsLocal(std::string_view bytes) const {
    const ParsedRequest request(*method_->prototype);
    return bytes.size() <= kRefusedParseBytesMax && net::ParseInto(bytes, request.message()).ok() &&
           method_->info->Classify(*request.message()).lane == Lane::kLocal;
  }

  void AdmitAfterRead(std::string_view bytes) {
    std::atomic<size_t>& waiting_bytes = core().shared().early_request_bytes;
    if (waiting_bytes > kEarlyRequestBytesMax) return Reject(StatusOf(ApiError::kCatchingUp));
    waiting_bytes += bytes.size();
    core().Read(Core::Where::kClientThread, [self = shared_from_this(), copy = std::string(bytes)](
                                                const Result<ViewPtr>& view) {
      self->core().shared().early_request_bytes -= copy.size();
      view.ok() ? self->Admit(**view, copy) : self->Refuse(view.status());
    });
  }

  // Ends a call that this member did not look into. It has a span, but no line in the audit log.
  void Reject(Status why) {
    if (Tracer* const tracer = core().options().tracer) {
      if (auto span = tracer->Begin(caller_)) tracer->End(std::move(span), why.code(), nullptr);
    }
    call_.Finish(std::move(why));
  }

  void Admit(const kv::ReadView& now, std::string_view bytes) {
    Status why = core().Authorise(now, method_->rules.access, &caller_);
    size_bytes_ = bytes.size();
    if (why.ok()) why = CheckFieldCount(*method_->prototype, bytes, core().options().max_txn_ops);
    google::protobuf::Message* message = nullptr;
    if (why.ok() || size_bytes_ <= kRefusedParseBytesMax) {
      request_ = std::move(method_->used_request);
      if (request_ == nullptr) request_ = std::make_unique<ParsedRequest>(*method_->prototype);
      message = request_->message();
      if (Status bad = net::ParseInto(bytes, message); !bad.ok()) {
        return Reject(std::move(bad));
      }
    }
    accounting_ = Accounting(&core(), caller_, message);
    if (why.ok()) why = accounting_.CountRequest(size_bytes_);
    if (!why.ok()) return Refuse(std::move(why));
    // Identify the client by both its address and its connection id: clients of the JSON gateway
    // share one connection id, and clients of a Unix socket share one address.
    connection_ = std::hash<std::string>()(caller_.address) ^ call_.id().connection.value();
    queue_ = &core().admission(method_->info->Classify(*message).lane);
    queue_->Add({.user = caller_.origin.user,
                 .connection = connection_,
                 .size_bytes = size_bytes_,
                 .deadline_us = deadline_us_},
                shared_from_this());
    has_waited_ = true;
  }

  void End(const Status& result) {
    if (accounting_.has_span()) accounting_.EndSpan(result.code(), &trace_);
    accounting_.Audit(result);
    SlowRequests& slow = core().slow_requests();
    if (slow.is_on()) slow.OnAnswered(trace_, core().clock().MonotonicMs(), result.code());
    if (queue_ != nullptr) queue_->Finish(this);
  }

  const CorePtr core_;
  std::shared_ptr<Method> method_;  // null once the handler has run, since it may own the call
  const net::ServerCall call_;
  const uint64_t deadline_us_;
  Caller caller_;
  Trace trace_;
  std::unique_ptr<ParsedRequest> request_;  // null once the handler has run
  uint64_t connection_ = 0;
  size_t size_bytes_ = 0;
  size_t reply_bytes_ = 0;
  Accounting accounting_;
  AdmissionQueue* queue_ = nullptr;
  bool has_waited_ = false;
};

void Reply::Send(const google::protobuf::Message& response) const {
  Send(net::SerializeMessage(response));
}

void Reply::Send(Payload message) const {
  Core& core = call_->core();
  call_->reply_bytes_ = message.size();
  if (core.client_thread().IsCurrent()) return call_->Answer(std::move(message));
  const auto bytes = static_cast<ptrdiff_t>(message.size());
  core.AddAnswerBytes(bytes);
  core.ToClientThread([call = call_, message = std::move(message), bytes]() mutable {
    call->core().AddAnswerBytes(-bytes);
    call->Answer(std::move(message));
  });
}

void Reply::Fail(Status status) const {
  if (call_->core().client_thread().IsCurrent()) return call_->Refuse(std::move(status));
  call_->core().ToClientThread(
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

size_t Reply::LeaveAdmission() const {
  call_->queue_->Finish(call_.get());
  return call_->size_bytes_ + AdmissionQueue::kOverheadBytes;
}

size_t Reply::size_bytes() const { return call_->reply_bytes_; }

size_t Reply::request_bytes() const { return call_->size_bytes_; }

uint64_t Reply::connection() const { return call_->connection_; }

Core& Reply::core() const { return call_->core(); }

Trace* Reply::trace() const { return call_->trace(); }

Core::Waiter Reply::waiter() const {
  return {trace(), call_->call_, std::as_bytes(std::span(call_.get(), 1))};
}

net::UnaryMethod Unary(const CorePtr& core, Core::Rules rules,
                       const google::protobuf::Message& prototype, UnaryHandler handle) {
  const auto method = std::make_shared<UnaryCall::Method>(
      UnaryCall::Method{core, rules, &prototype, std::move(handle)});
  return [method](net::ServerCall call, const net::CallContext& context, std::string_view bytes) {
    if (method->info == nullptr) method->info = method->core->FindMethod(context.path);
    std::allocate_shared<UnaryCall>(net::FreeListAllocator<UnaryCall>(), method, call, context)
        ->Receive(bytes);
  };
}

net::StreamingMethod Streaming(const CorePtr& core, Core::Rules rules, MakeStream make) {
  return [core, rules, make = std::move(make)](
             net::ServerCall call,
             const net::CallContext& context) -> std::unique_ptr<net::CallHandler> {
    Caller caller = ReadCaller(*core, context, core->FindMethod(context.path));
    Status why = core->CheckStreamCaller(caller, rules.learners);
    // If this member is behind the client's login, refuse the stream. The client retries later.
    if (why.ok() && core->IsBehind(*core->view(), caller)) why = StatusOf(ApiError::kCatchingUp);
    if (why.ok()) why = core->Authorise(*core->view(), rules.access, &caller);
    if (why.ok() && rules.ends_at_fence) why = CheckCurrent(core->view());
    if (why.ok()) return make(core, call, caller);
    Accounting(core.get(), caller, nullptr).Audit(why);
    call.Finish(std::move(why));
    return nullptr;
  };
}

}  // namespace keel::api
