#include "server/api/services/await_task.h"

#include <algorithm>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "api/keel/tables.pb.h"
#include "kv/auth/authorise.h"
#include "kv/read/table_report.h"
#include "server/api/request/denial.h"
#include "server/api/services/methods.h"
#include "server/api/watch/key_watcher.h"

namespace keel::server_api {

namespace {

constexpr uint64_t kTaskWaitMsMax = 3'600'000;
// The cluster's time may jump while a line waits for a later task.
constexpr uint64_t kLinePauseMsMax = 60'000;
// A task that nobody has claimed after this time wakes another worker.
constexpr uint64_t kAnnounceAgainMs = 500;

class TaskLine;
// A line lives as long as any call or search for its queue.
using TaskLines = std::map<std::string, std::weak_ptr<TaskLine>>;

class TaskLine final : public std::enable_shared_from_this<TaskLine> {
 public:
  // The line removes a waiter before it calls it.
  using Waiters = std::list<std::function<void()>>;

  TaskLine(PartsPtr parts, std::shared_ptr<TaskLines> lines, std::string queue)
      : parts_(std::move(parts)),
        lines_(std::move(lines)),
        queue_(std::move(queue)),
        watcher_(parts_->watches, [this] { Search(); }) {}
  ~TaskLine() { lines_->erase(queue_); }

  Waiters::iterator Add(std::function<void()> on_due) {
    const auto place = waiting_.insert(waiting_.end(), std::move(on_due));
    if (waiting_.size() == 1) Search();
    return place;
  }
  void Remove(Waiters::iterator place) { waiting_.erase(place); }

 private:
  void Search() {
    if (waiting_.empty() || std::exchange(is_searching_, true)) return;
    ApiContext& context = *parts_->context;
    if (context.clock().MonotonicMs() >= announce_again_ms_) announced_.clear();
    const kv::DueSearch search{queue_, announced_, waiting_.size(), context.node().TimeMs()};
    context.ToPool("", [context = parts_->context, line = weak_from_this(), search] {
      const ViewPtr view = context->view();
      // After a failed read, the workers' claims report the reason.
      const auto due = kv::FindDueTasks(*view, search).value_or(kv::DueTasks{.count = 1});
      context->client_thread().Post([line, due, revision = view->revision()] {
        if (const auto self = line.lock()) self->OnSearched(due, revision);
      });
    });
  }

  // Each result says when the line must search next, so no change is missed between two of them.
  void OnSearched(const kv::DueTasks& due, Revision revision) {
    const uint64_t now_ms = parts_->context->clock().MonotonicMs();
    if (announced_.empty()) announce_again_ms_ = now_ms + kAnnounceAgainMs;
    announced_ = due.last_entry;
    for (size_t i = 0; i < due.count && !waiting_.empty(); ++i) {
      const std::function<void()> on_due = std::move(waiting_.front());
      waiting_.pop_front();
      on_due();
    }
    is_searching_ = false;
    if (waiting_.empty()) return;
    const bool has_announced = due.count > 0 || !announced_.empty();
    SearchAfter(std::min(due.next_in_ms, has_announced ? kAnnounceAgainMs : kLinePauseMsMax));
    watcher_.Await({.keys = kv::RowsOf(queue_), .start = revision.Next(), .without_deletes = true});
  }

  // An earlier timer stays, and a later one is replaced.
  void SearchAfter(uint64_t delay_ms) {
    ClientThread& thread = parts_->context->client_thread();
    const uint64_t due_ms = parts_->context->clock().MonotonicMs() + delay_ms;
    if (due_ms >= timer_ms_) return;
    if (std::exchange(timer_ms_, due_ms) != UINT64_MAX) thread.Cancel(timer_);
    timer_ = thread.PostAfter(delay_ms * 1'000, [line = weak_from_this()] {
      const auto self = line.lock();
      if (self == nullptr) return;
      self->timer_ms_ = UINT64_MAX;
      self->Search();
    });
  }

  const PartsPtr parts_;
  const std::shared_ptr<TaskLines> lines_;
  const std::string queue_;
  Waiters waiting_;
  bool is_searching_ = false;
  std::string announced_;  // the tasks up to this entry have woken a worker each
  uint64_t announce_again_ms_ = 0;
  KeyWatcher watcher_;
  TimerId timer_ = {};
  uint64_t timer_ms_ = UINT64_MAX;
};

class AwaitTaskCall final : public net::CallHandler, public OpenStream {
 public:
  AwaitTaskCall(PartsPtr parts, std::shared_ptr<TaskLines> lines, net::ServerCall call,
                Caller caller)
      : parts_(std::move(parts)),
        lines_(std::move(lines)),
        call_(call),
        caller_(std::move(caller)) {
    parts_->streams->Add(this, &caller_);
  }
  ~AwaitTaskCall() override {
    parts_->streams->Remove(this);
    Leave();
  }

  net::Flow OnMessage(std::string_view bytes) override {
    const Status begun = line_ == nullptr ? Begin(bytes) : Status();
    if (!begun.ok()) End(begun);
    return begun.ok() ? net::Flow::kMore : net::Flow::kPause;
  }
  void OnHalfClose() override {
    if (line_ == nullptr) End(Internal("the client sent no request message"));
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
    KEEL_ASSIGN_OR_RETURN(const auto request, net::ParseMessage<api::AwaitTaskRequest>(bytes));
    accounting_ = Accounting(parts_->context.get(), caller_, &request);
    KEEL_RETURN_IF_ERROR(accounting_.CountRequest(bytes.size()));
    const auto wait_ms = static_cast<uint64_t>(request.wait_ms());
    if (wait_ms > kTaskWaitMsMax) return InvalidArgument("wait_ms must be 0 to 3,600,000");
    KEEL_RETURN_IF_ERROR(memory_.TryResize(WaiterBytes(bytes.size())));
    queue_ = request.queue();
    KEEL_RETURN_IF_ERROR(CheckPermission());
    std::weak_ptr<TaskLine>& known = (*lines_)[request.queue()];
    line_ = known.lock();
    if (line_ == nullptr)
      known = line_ = std::make_shared<TaskLine>(parts_, lines_, request.queue());
    timer_ = parts_->context->client_thread().PostAfter(wait_ms * 1'000,
                                                        [this] { Answer(/*is_due=*/false); });
    place_ = line_->Add([this] {
      place_.reset();
      Answer(/*is_due=*/true);
    });
    return {};
  }

  // A user who may not claim must not take the turns of the workers.
  [[nodiscard]] Status CheckPermission() const {
    const ViewPtr view = parts_->context->view();
    const KeyAccess access{.keys = kv::RowsOf(queue_), .reads = true, .writes = true};
    const kv::TxnOp claim{.success = {kv::ClaimOp{queue_}}};
    return ExplainDenial(StatusOf(kv::AuthoriseKeys(view->auth(), caller_.origin, claim)),
                         view->auth(), caller_, FindDenied(view->auth(), caller_, {&access, 1}));
  }

  void Answer(bool is_due) {
    if (const Status permitted = CheckPermission(); !permitted.ok()) return End(permitted);
    Leave();
    accounting_.Audit({});
    api::AwaitTaskResponse response;
    *response.mutable_header() = parts_->context->Header(parts_->context->view()->revision());
    response.set_is_due(is_due);
    call_.Reply(net::SerializeMessage(response));
  }

  void Leave() {
    if (place_.has_value()) line_->Remove(*std::exchange(place_, std::nullopt));
    if (timer_.has_value())
      parts_->context->client_thread().Cancel(*std::exchange(timer_, std::nullopt));
  }

  const PartsPtr parts_;
  const std::shared_ptr<TaskLines> lines_;
  const net::ServerCall call_;
  const Caller caller_;
  Accounting accounting_;
  Reservation memory_ = parts_->context->Reserve(Account::kWatchers, caller_.consumer());
  std::shared_ptr<TaskLine> line_;
  std::string queue_;
  std::optional<TaskLine::Waiters::iterator> place_;
  std::optional<TimerId> timer_;
};

}  // namespace

net::StreamingMethod MakeAwaitTaskMethod(const PartsPtr& parts) {
  return Streaming(parts, {},
                   [lines = std::make_shared<TaskLines>()](
                       const PartsPtr& own, net::ServerCall call, const Caller& caller) {
                     return std::make_unique<AwaitTaskCall>(own, lines, call, caller);
                   });
}

}  // namespace keel::server_api
