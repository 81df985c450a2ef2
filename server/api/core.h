// The common part of all services: access to the node and the executors, and the way back from a
// node's callback to the client.
//
// All running requests share the Core, so that late callbacks of the node still find it. After the
// services are destroyed, tasks for the client thread are dropped. The methods belong to the client
// thread unless the comment says "any role". Each client thread has its own Core.
#pragma once

#include <atomic>
#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/etcdserverpb/header.pb.h"
#include "base/once_callback.h"
#include "base/prng.h"
#include "base/result.h"
#include "kv/mvcc/command.h"
#include "net/rpc.h"
#include "server/api/caller.h"
#include "server/api/errors.h"
#include "server/api/services.h"
#include "server/api/shared_state.h"
#include "server/api/slow_requests.h"
#include "server/auth/tokens.h"

namespace keel::api {

// A streaming call that runs until the client or the server ends it.
class OpenStream {
 public:
  OpenStream() = default;
  OpenStream(const OpenStream&) = delete;
  OpenStream& operator=(const OpenStream&) = delete;
  virtual ~OpenStream() = default;
  virtual void End(const Status& why) = 0;
  [[nodiscard]] virtual bool requires_leader() const = 0;
  [[nodiscard]] virtual bool ends_at_fence() const { return true; }
};

struct SingleKeyRead {
  kv::RangeRequest request;
  kv::Origin origin;
};

class ScanQueue;
class SchemaGate;

using ViewPtr = std::shared_ptr<const kv::ReadView>;
using ProposeDone = OnceCallback<Result<node::Applied>>;
using ViewDone = OnceCallback<Result<ViewPtr>>;

// Returns the error of a linearizable read, or kFenced if its view must not be shown as current
// because another cluster has taken over. Every linearizable read of keys or leases checks this.
[[nodiscard]] Status CheckCurrent(const Result<ViewPtr>& view);

class Core final : public std::enable_shared_from_this<Core> {
 public:
  Core(const ServiceOptions& options, const Services::Environment& environment,
       std::shared_ptr<SharedState> shared);
  ~Core();

  [[nodiscard]] const ServiceOptions& options() const { return options_; }
  [[nodiscard]] const Clock& clock() const { return *environment_.clock; }
  [[nodiscard]] Executor& client_thread() const { return *environment_.client_thread; }
  [[nodiscard]] Executor& pool() const { return *environment_.pool; }
  [[nodiscard]] Executor& schema_checks() const {
    return environment_.schema_checks != nullptr ? *environment_.schema_checks : pool();
  }
  [[nodiscard]] Executor& renewals() const {
    return environment_.renewals != nullptr ? *environment_.renewals : pool();
  }
  [[nodiscard]] Executor& bulk() const {
    return environment_.bulk != nullptr ? *environment_.bulk : *environment_.pool;
  }
  [[nodiscard]] node::Node& node() const { return *environment_.node; }
  [[nodiscard]] SharedState& shared() const { return *shared_; }

  // ---- any role ---- Posts a task to the client thread. Tasks that are posted before the client
  // thread runs share one wake-up.
  void ToClientThread(Task task) { QueueForClientThread(std::move(task), &Executor::Post); }
  // Runs `task` on the pool. The task waits while the finished replies that the client thread has
  // not taken yet exceed a limit.
  void ToPool(Task task);
  // Adds to the bytes of the replies that wait for the client thread.
  void AddAnswerBytes(ptrdiff_t change) {
    answer_bytes_.fetch_add(static_cast<size_t>(change), std::memory_order_relaxed);
  }
  [[nodiscard]] etcdserverpb::ResponseHeader Header(Revision revision) const;

  // ---- commands and reads ----
  // The call that waits for a proposal or a read, if there is one. `done` keeps it alive.
  struct Waiter {
    Trace* trace = nullptr;  // gets the times of the steps
    net::ServerCall call = {};
    std::span<const std::byte> memory = {};  // is prefetched for the reply
  };
  struct Proposal {
    kv::Operation operation;
    // True for an operation that frees space. The node's limits on pending proposals are 50% higher
    // for it.
    bool essential = false;
    Waiter waiter = {};
  };
  // Proposes the operation. Calls `done` once, on the client thread, now or later: with the result
  // if the operation was applied and not refused, otherwise with the error.
  void Propose(const Caller& caller, Proposal proposal, ProposeDone done);
  // For the SchemaGate: proposes an encoded command without further checks.
  struct Delivery {
    bool essential = false;
    Waiter waiter = {};
    node::WriteCheck check;
    // In a session: the alternative of kv::OutcomeValue that the handler expects.
    std::optional<uint8_t> answer_kind;
    // If the check is out of date, the command goes to the gate, and `done` does not hear of it.
    bool returns_to_gate = false;
  };
  void Deliver(Payload command, const Delivery& delivery, ProposeDone done);
  // Proposes a valid command, after the check of its schemas.
  void CheckAndDeliver(kv::Command&& command, Payload encoded, Delivery delivery, ProposeDone done);
  [[nodiscard]] static bool IsOutOfDate(const Status& status) {
    return !status.ok() && status == StatusOf(ApiError::kCheckOutOfDate);
  }
  enum class Where : uint8_t { kClientThread, kPool };
  // Passes a view to `done` that contains every write that was acknowledged before the call. `done`
  // runs on the role that `where` names. `key` is prefetched, and must stay valid until `done`
  // runs.
  void Read(Where where, ViewDone done, const Waiter& waiter, std::string_view key = {});
  void Read(Where where, ViewDone done) { Read(where, std::move(done), Waiter()); }
  // The newest state on this member, which may be older than that of other members.
  [[nodiscard]] ViewPtr view() const { return node().view(); }
  // Returns a view for checking the caller of a request. The requests of one batch share it, so it
  // may be a little older than view(). It has every write that this member has acknowledged, on any
  // client thread.
  [[nodiscard]] ViewPtr CachedView();
  // Returns that view to a request that joins the batch. The result is valid until the next call of
  // either.
  [[nodiscard]] const kv::ReadView& BatchView();

  // See node::Node::holds_state(). Until it is true, only methods with OldState reach their
  // handlers.
  [[nodiscard]] bool holds_state() const { return node().holds_state(); }
  // Calls `on_held` on the client thread, now or later, once holds_state() is true.
  void AwaitState(std::function<void()> on_held);

  // Says who may call a method. Permissions on keys are checked where the keys are read or written.
  enum class Access : uint8_t { kAnyone, kUser, kRoot };
  enum class Learners : uint8_t { kRefused, kServed };
  // Says whether a method is served while the member is catching up, when its permissions may be
  // old. Such a method must show no keys and no revisions then.
  enum class OldState : uint8_t { kRefused, kOnRequest, kServed };
  struct Rules {
    Learners learners = Learners::kRefused;
    Access access = Access::kUser;
    OldState old_state = OldState::kRefused;
    bool ends_at_fence = true;  // only for streams
    // For root's methods: the method concerns only this member, and needs no quorum if auth is off.
    bool is_local = false;
  };
  // Returns whether this member has not yet applied the state at which the client logged in, so
  // that it may not know the client's user.
  [[nodiscard]] bool IsBehind(const kv::ReadView& now, const Caller& caller) const;
  // Returns whether only the state `now` allows the caller to use one of root's methods. It may be
  // old, so the caller must be authorised again after a linearizable read.
  [[nodiscard]] bool MustConfirmRoot(const kv::ReadView& now, const Rules& rules,
                                     const Caller& caller);
  // Finds out who the caller is, and returns an error if it may not call the method.
  [[nodiscard]] Status Authorise(const kv::ReadView& now, Access access, Caller* caller);
  [[nodiscard]] const auth::Tokens& tokens() const { return shared_->tokens; }

  // Why this member does not serve `caller` now; OK if it does.
  [[nodiscard]] Status CheckCaller(const Caller& caller, Learners learners) const;
  // The same check for streaming calls, which are also refused after Stop().
  [[nodiscard]] Status CheckStreamCaller(const Caller& caller, Learners learners) const;

  // Objects of earlier calls, whose strings keep their memory for the next ones.
  struct UsedObjects {
    kv::PutOp put;
    std::vector<std::unique_ptr<SingleKeyRead>> reads;
    kv::RangeResult result;
  };
  [[nodiscard]] UsedObjects& used() { return used_; }

  // Returns false if the user has no room. Otherwise WatcherMemory::Remove must follow.
  [[nodiscard]] bool ReserveWatcherMemory(const kv::Origin& origin, size_t size_bytes);

  // Returns a random id that is positive as a signed number.
  [[nodiscard]] uint64_t GenerateId();

  [[nodiscard]] ServiceCounts& counts() { return counts_; }
  // Any role. Counts the ranges that a client has read.
  void CountRead(uint64_t ranges) {
    counts_.ranges.fetch_add(ranges, std::memory_order_relaxed);
    // As in etcd, a transaction counts if it has more than one operation.
    if (ranges > 1) counts_.txns.fetch_add(1, std::memory_order_relaxed);
  }

  // ---- limits and records of calls ----
  [[nodiscard]] AdmissionQueue& admission(Lane lane) {
    return *admission_[static_cast<size_t>(lane)];
  }
  [[nodiscard]] ScanQueue& scans() { return *scans_; }
  [[nodiscard]] RateLimiter& rate_limiter() { return shared_->rate_limiter; }
  [[nodiscard]] SlowRequests& slow_requests() { return shared_->slow_requests; }
  // The result lives as long as this object.
  [[nodiscard]] const MethodInfo* FindMethod(std::string_view path);

  // A member may hear of its removal from a peer, without ever applying that change.
  void NoteRemoval() { is_removed_ = true; }
  [[nodiscard]] bool is_removed() const { return is_removed_; }

  // ---- open streams ----
  void Add(OpenStream* stream);
  void Remove(OpenStream* stream);
  // Ends all streams and refuses new ones. Unary calls are still served while their connections
  // last, because those clients do not know yet that they should use another member.
  void Stop();
  // After this call, tasks for the client thread are dropped.
  void Close();

 private:
  struct Reader {
    Where where = Where::kClientThread;
    ViewDone done;
    Waiter waiter;
    std::string_view key;
  };

  struct Proposer {
    ProposeDone done;
    Delivery delivery;
  };

  struct Ended {
    std::shared_ptr<Core> core;
    size_t proposer = 0;  // a position in proposers_
    node::ProposalOutcome outcome;
  };

  // Node role. Like ToClientThread, but this thread may run the task itself. Other roles must not
  // do that, because they may block first, and all later tasks would wait for them.
  void AnswerOnClientThread(Task task) { QueueForClientThread(std::move(task), &Executor::Defer); }
  void QueueForClientThread(Task task, void (Executor::*post)(Task));
  // Node role. Returns the place for an outcome in the next batch for the client thread.
  [[nodiscard]] Ended& CollectOutcome();
  [[nodiscard]] Payload Encode(const kv::Command& command);
  void AnswerProposers(std::span<Ended> all);
  void Answer(Ended* ended);
  void Drain();
  void UpdateCachedView();
  void RunOnPool(Task task);
  // Submits all requests of one round of the client thread together, which wakes the node only
  // once.
  void SubmitLater();
  void Submit();
  // If the readers must wait, this sets a timer that submits them.
  [[nodiscard]] bool MayStartRead();
  static void PrefetchKeys(const kv::ReadView& view, std::span<const Reader> readers);
  void AnswerReaders(std::vector<Reader> readers, const Result<ViewPtr>& view,
                     const node::ReadTimes& times);
  // Returns the node's status, of which only the leader, the config and the membership are current.
  [[nodiscard]] const node::NodeStatus& CachedStatus() const;
  void Note(const node::ProposalOutcome& outcome, Trace* trace) const;
  // Ends the streams for which `condition` holds, or all if it is null.
  void EndStreams(const Status& why, bool (OpenStream::*condition)() const = nullptr);
  void CheckStreamsLater();

  const ServiceOptions options_;
  const Services::Environment environment_;
  const std::shared_ptr<SharedState> shared_;
  Prng prng_;
  ServiceCounts counts_;
  std::optional<AdmissionQueue> admission_[std::size(kLaneNames)];
  std::unique_ptr<ScanQueue> scans_;  // null after Close
  std::unique_ptr<SchemaGate> schema_gate_;
  std::map<std::string, MethodInfo, std::less<>> methods_;
  std::set<OpenStream*> streams_;
  bool checks_streams_ = false;
  int leaderless_checks_ = 0;  // consecutive checks without a leader
  bool stopped_ = false;
  bool is_removed_ = false;
  bool closed_ = false;
  node::Node::RequestBatch request_batch_;
  // The callbacks of open proposals stay on this thread. The node gets only their positions.
  std::vector<Proposer> proposers_;
  std::vector<size_t> free_proposers_;
  // Small commands share a block, which is filled from its start.
  std::shared_ptr<char[]> block_;
  size_t block_used_bytes_ = 0;
  std::string encoded_;  // kept to reuse its memory
  UsedObjects used_;
  // These share one read of the node, which begins after all of them have arrived.
  std::vector<Reader> readers_;
  size_t pending_reads_ = 0;  // readers that have not been answered
  uint64_t read_started_us_ = 0;
  bool has_read_timer_ = false;
  bool submit_scheduled_ = false;
  // Reading these from the node takes locks and reference counts that its threads use too.
  mutable node::NodeStatus cached_status_;
  mutable std::optional<uint64_t> cached_version_;
  ViewPtr cached_view_;  // null unless submit_scheduled_, because a view keeps old data on the disk
  uint64_t cached_round_ = 0;  // SharedState::answer_rounds before cached_view_ was taken

  // Other threads write the members below, so they start a new cache line.
  alignas(64) std::atomic<size_t> answer_bytes_ = 0;
  std::mutex mutex_;
  std::vector<Task> tasks_;                  // guarded by mutex_
  std::vector<Ended>* collected_ = nullptr;  // for the node role; a posted task owns it
};

using CorePtr = std::shared_ptr<Core>;

}  // namespace keel::api
