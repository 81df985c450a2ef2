#include "server/api/services/claim_call.h"

#include <algorithm>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "server/api/request/denial.h"
#include "server/api/services/methods.h"
#include "server/api/translate/table_messages.h"
#include "server/api/watch/key_watcher.h"

namespace keel::server_api {

namespace {

constexpr uint64_t kClaimWaitMsMax = 3'600'000;
// The cluster's time may jump while a line waits for a later task.
constexpr uint64_t kLinePauseMsMax = 60'000;

class ClaimLine;
// A line lives as long as any call or proposal for its queue.
using ClaimLines = std::map<std::string, std::weak_ptr<ClaimLine>>;

// The part of a call that outlives it while its proposal is under way.
struct Claimant {
  kv::Origin origin;
  kv::ClaimOp op;
  bool may_wait = false;
  // Gets the reply. It is empty once the call has ended.
  OnceCallback<Result<api::ClaimResponse>> done = {};
  std::optional<std::list<std::shared_ptr<Claimant>>::iterator> place = {};  // in the line
};
using ClaimantPtr = std::shared_ptr<Claimant>;

class ClaimLine final : public std::enable_shared_from_this<ClaimLine> {
 public:
  ClaimLine(PartsPtr parts, std::shared_ptr<ClaimLines> lines, std::string queue)
      : parts_(std::move(parts)),
        lines_(std::move(lines)),
        queue_(std::move(queue)),
        watcher_(parts_->watches, [this] { Wake(1); }) {}
  ~ClaimLine() { lines_->erase(queue_); }

  void Try(const ClaimantPtr& claimant) {
    parts_->proposer.Propose({.command = {claimant->origin, kv::TxnOp{.success = {claimant->op}}}},
                             [self = shared_from_this(), claimant](Result<node::Applied> applied) {
                               self->OnTried(claimant, std::move(applied));
                             });
  }

  // A claim that is under way still gets its result, because it may have taken a task.
  void StopWaiting(const ClaimantPtr& claimant) {
    claimant->may_wait = false;
    if (!claimant->place.has_value()) return;
    waiting_.erase(*std::exchange(claimant->place, std::nullopt));
    Answer(claimant, {}, parts_->context->view()->revision());
  }

 private:
  void Answer(const ClaimantPtr& claimant, kv::ClaimResult result, Revision revision) const {
    api::ClaimResponse response;
    *response.mutable_header() = parts_->context->Header(revision);
    Write(std::move(result), &response);
    if (claimant->done) std::exchange(claimant->done, {})(std::move(response));
  }

  void Wake(int count) {
    for (; count > 0 && !waiting_.empty(); --count) {
      const ClaimantPtr first = std::move(waiting_.front());
      waiting_.pop_front();
      first->place.reset();
      Try(first);
    }
  }

  // Each result says when the line must try next, so no change is missed between two of them.
  void OnTried(const ClaimantPtr& claimant, Result<node::Applied> applied) {
    if (!applied.ok()) {
      if (claimant->done) std::exchange(claimant->done, {})(applied.status());
      return WakeAfter(0);
    }
    const Revision revision = applied->outcome.revision;
    auto& result =
        std::get<kv::ClaimResult>(std::get<kv::TxnResult>(applied->outcome.answer).results.front());
    const uint64_t due_in_ms = result.next_due_in_ms;
    const bool has_task = result.number != 0;
    // Then the claim has only made dead letters.
    if (!has_task && due_in_ms == 0 && claimant->done) return Try(claimant);
    if (has_task || !claimant->may_wait) {
      Answer(claimant, std::move(result), revision);
    } else {
      claimant->place = waiting_.insert(waiting_.end(), claimant);
    }
    if (waiting_.empty()) return;
    if (due_in_ms == 0) return Wake(2);
    // The task that was claimed just now is due again if its claim ends.
    const uint64_t claim_ms = has_task ? kv::ClaimMs(claimant->op.duration_ms) : UINT64_MAX;
    WakeAfter(std::min({due_in_ms, claim_ms, kLinePauseMsMax}));
    watcher_.Await({.keys = kv::RowsOf(queue_), .start = revision.Next(), .without_deletes = true});
  }

  // An earlier timer stays, and a later one is replaced.
  void WakeAfter(uint64_t delay_ms) {
    ClientThread& thread = parts_->context->client_thread();
    const uint64_t due_ms = parts_->context->clock().MonotonicMs() + delay_ms;
    if (due_ms >= timer_ms_) return;
    if (std::exchange(timer_ms_, due_ms) != UINT64_MAX) thread.Cancel(timer_);
    timer_ = thread.PostAfter(delay_ms * 1'000, [line = weak_from_this()] {
      const auto self = line.lock();
      if (self == nullptr) return;
      self->timer_ms_ = UINT64_MAX;
      self->Wake(1);
    });
  }

  const PartsPtr parts_;
  const std::shared_ptr<ClaimLines> lines_;
  const std::string queue_;
  std::list<ClaimantPtr> waiting_;
  KeyWatcher watcher_;
  TimerId timer_ = {};
  uint64_t timer_ms_ = UINT64_MAX;
};

class ClaimCall final : public net::CallHandler, public OpenStream {
 public:
  ClaimCall(PartsPtr parts, std::shared_ptr<ClaimLines> lines, net::ServerCall call, Caller caller)
      : parts_(std::move(parts)),
        lines_(std::move(lines)),
        call_(call),
        caller_(std::move(caller)) {
    parts_->streams->Add(this, &caller_);
  }
  ~ClaimCall() override {
    parts_->streams->Remove(this);
    Leave();
    if (timer_.has_value()) parts_->context->client_thread().Cancel(*timer_);
  }

  net::Flow OnMessage(std::string_view bytes) override {
    const Status begun = claimant_ == nullptr ? Begin(bytes) : Status();
    if (!begun.ok()) End(begun);
    return begun.ok() ? net::Flow::kMore : net::Flow::kPause;
  }
  void OnHalfClose() override {
    if (claimant_ == nullptr) End(Internal("the client sent no request message"));
  }
  void OnCancelled(const Status& reason) override {
    accounting_.Audit(reason);
    Leave();
  }
  void End(const Status& why) override {
    OnCancelled(why);
    call_.Finish(why);
  }
  [[nodiscard]] bool requires_leader() const override { return caller_.requires_leader; }

 private:
  Status Begin(std::string_view bytes) {
    KEEL_ASSIGN_OR_RETURN(const auto request, net::ParseMessage<api::ClaimRequest>(bytes));
    accounting_ = Accounting(parts_->context.get(), caller_, &request);
    KEEL_RETURN_IF_ERROR(accounting_.CountRequest(bytes.size()));
    const auto wait_ms = static_cast<uint64_t>(request.wait_ms());
    if (wait_ms > kClaimWaitMsMax) return InvalidArgument("wait_ms must be 0 to 3,600,000");
    KEEL_RETURN_IF_ERROR(memory_.TryResize(WaiterBytes(bytes.size())));
    std::weak_ptr<ClaimLine>& known = (*lines_)[request.queue()];
    line_ = known.lock();
    if (line_ == nullptr)
      known = line_ = std::make_shared<ClaimLine>(parts_, lines_, request.queue());
    // One call may become several commands, which cannot share a sequence number.
    claimant_ = std::make_shared<Claimant>(
        Claimant{WithoutSession(caller_).origin, ToClaim(request), wait_ms != 0,
                 [this, request](const Result<api::ClaimResponse>& response) {
                   accounting_.Audit(response.status());
                   if (response.ok()) return call_.Reply(net::SerializeMessage(*response));
                   const ViewPtr now = parts_->context->view();
                   call_.Finish(ExplainDenial(response.status(), now->auth(), caller_,
                                              FindDenied(now->auth(), caller_, request)));
                 }});
    if (wait_ms != 0) {
      timer_ = parts_->context->client_thread().PostAfter(
          wait_ms * 1'000, [line = line_, claimant = claimant_] { line->StopWaiting(claimant); });
    }
    line_->Try(claimant_);
    return {};
  }

  void Leave() {
    if (claimant_ == nullptr) return;
    claimant_->done = {};
    line_->StopWaiting(claimant_);
  }

  const PartsPtr parts_;
  const std::shared_ptr<ClaimLines> lines_;
  const net::ServerCall call_;
  const Caller caller_;
  Accounting accounting_;
  Reservation memory_ = parts_->context->Reserve(Account::kWatchers, caller_.consumer());
  std::shared_ptr<ClaimLine> line_;
  ClaimantPtr claimant_;
  std::optional<TimerId> timer_;
};

}  // namespace

net::StreamingMethod MakeClaimMethod(const PartsPtr& parts) {
  return Streaming(parts, {},
                   [lines = std::make_shared<ClaimLines>()](
                       const PartsPtr& own, net::ServerCall call, const Caller& caller) {
                     return std::make_unique<ClaimCall>(own, lines, call, caller);
                   });
}

}  // namespace keel::server_api
