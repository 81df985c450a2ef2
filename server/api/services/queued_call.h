// A call that is answered when its client is first in a queue. If the client cancels the call, it
// leaves the queue.
//
// Belongs to the client thread. These are templates over the message types.
#pragma once

#include <memory>
#include <utility>

#include "net/services/proto_call.h"
#include "server/api/request/denial.h"
#include "server/api/services/methods.h"
#include "server/api/services/queue_waiter.h"

namespace keel::server_api {

template <class Request>
class QueuedCall final : public net::CallHandler, public OpenStream {
 public:
  struct Rules {
    QueueRequest (*queue_request)(const Request& request);
    Payload (*answer)(const ApiContext& context, const QueueRequest& queue_request,
                      const Turn& turn);
  };
  QueuedCall(PartsPtr parts, net::ServerCall call, Caller caller, const Rules& rules)
      : parts_(std::move(parts)), call_(call), caller_(std::move(caller)), rules_(rules) {
    parts_->streams->Add(this, &caller_);
  }
  ~QueuedCall() override {
    parts_->streams->Remove(this);
    if (waiter_ != nullptr) waiter_->GiveUp();
  }

  net::Flow OnMessage(std::string_view bytes) override {
    const auto request = net::ParseMessage<Request>(bytes);
    if (!request.ok()) {
      End(request.status());
      return net::Flow::kPause;
    }
    if (waiter_ != nullptr) return net::Flow::kMore;
    *accounting_ = Accounting(parts_->context.get(), caller_, &*request);
    if (const Status why = accounting_->CountRequest(bytes.size()); !why.ok()) {
      End(why);
      return net::Flow::kPause;
    }
    const QueueRequest queue_request = rules_.queue_request(*request);
    auto done = [context = parts_->context, call = call_, rules = rules_, accounting = accounting_,
                 caller = caller_, queue_request](const Result<Turn>& turn) {
      accounting->Audit(turn.status());
      if (turn.ok()) return call.Reply(rules.answer(*context, queue_request, *turn));
      const ViewPtr now = context->view();
      const KeyAccess queue{kv::PrefixRange(queue_request.name + "/"), true, true};
      call.Finish(ExplainDenial(turn.status(), now->auth(), caller,
                                FindDenied(now->auth(), caller, {&queue, 1})));
    };
    waiter_ = std::make_shared<QueueWaiter>(parts_, caller_, queue_request, std::move(done));
    waiter_->Start();
    return net::Flow::kMore;
  }
  void OnHalfClose() override {
    if (waiter_ == nullptr) End(Internal("the client sent no request message"));
  }
  void OnCancelled(const Status& reason) override {
    accounting_->Audit(reason);
    if (waiter_ != nullptr) waiter_->GiveUp();
  }
  void End(const Status& why) override {
    accounting_->Audit(why);
    call_.Finish(why);
  }
  [[nodiscard]] bool requires_leader() const override { return caller_.requires_leader; }

  [[nodiscard]] static net::StreamingMethod Method(const PartsPtr& parts, const Rules& rules) {
    return Streaming(parts, {},
                     [parts, rules](const PartsPtr&, net::ServerCall call, const Caller& caller) {
                       return std::make_unique<QueuedCall>(parts, call, caller, rules);
                     });
  }

 private:
  const PartsPtr parts_;
  const net::ServerCall call_;
  const Caller caller_;
  const Rules rules_;
  const std::shared_ptr<Accounting> accounting_ = std::make_shared<Accounting>();
  std::shared_ptr<QueueWaiter> waiter_;
};

}  // namespace keel::server_api
