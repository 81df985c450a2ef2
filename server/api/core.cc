#include "server/api/core.h"

#include <algorithm>
#include <array>
#include <random>
#include <utility>

#include "base/prefetch.h"
#include "kv/mvcc/validate.h"
#include "net/footprint.h"
#include "server/api/scan_queue.h"
#include "server/api/schema_gate.h"
#include "server/api/user_turns.h"

namespace keel::api {

namespace {

// A stream that requires a leader ends after this many election timeouts without one.
constexpr int kLeaderlessTimeoutsMax = 3;
// The member checks this many times per election timeout whether it knows a leader.
constexpr int kLeaderChecksPerTimeout = 4;
constexpr uint64_t kStatePollUs = 10'000;
// While finished replies that the client thread has not taken yet are larger than its share of
// this, no further range is read.
constexpr size_t kAnswerBytesMax = size_t{64} << 20;
constexpr uint64_t kAnswerRoomPollUs = 1'000;
// When this many reads wait for the node, further ones are refused.
constexpr size_t kPendingReadsMax = 65'536;
// While this many connections are busy, the reads of the node begin a short time apart.
constexpr size_t kPacedConnectionsMin = 128;
constexpr uint64_t kReadGapUsPerConnection = 4;
constexpr uint64_t kReadGapUsMax = 1'000;
constexpr size_t kReservedCallsMax = 256;
constexpr size_t kKeptProposersMax = 4096;
// A command keeps its whole block in memory until it is applied, so blocks are small.
constexpr size_t kCommandBlockBytes = size_t{12} << 10;
constexpr size_t kSmallCommandBytesMax = kCommandBlockBytes / 4;

uint64_t SeedOf(const ServiceOptions& options) {
  if (options.id_seed != 0) return options.id_seed;
  std::random_device device;
  return (uint64_t{device()} << 32) ^ device();
}

// Returns the footprint of the call's connection, or null.
const net::Footprint* PrefetchCall(const Core::Waiter& waiter) {
  if (waiter.memory.empty()) return nullptr;
  PrefetchBytes(waiter.memory.data(), waiter.memory.size());
  return waiter.call.footprint();
}

uint8_t AnswerKindOf(const kv::Operation& operation) {
  kv::OutcomeValue answer;
  if (std::holds_alternative<kv::PutOp>(operation)) answer = kv::PutResult();
  if (std::holds_alternative<kv::DeleteRangeOp>(operation)) answer = kv::DeleteRangeResult();
  if (std::holds_alternative<kv::TxnOp>(operation)) answer = kv::TxnResult();
  if (std::holds_alternative<kv::LeaseGrantOp>(operation)) answer = kv::LeaseResult();
  return static_cast<uint8_t>(answer.index());
}

}  // namespace

Status CheckCurrent(const Result<ViewPtr>& view) {
  if (!view.ok()) return view.status();
  const bool is_fenced = (*view)->fence() == kv::Fence::kReadsAndWrites;
  return is_fenced ? StatusOf(kv::KvError::kFenced) : Status();
}

Core::Core(const ServiceOptions& options, const Services::Environment& environment,
           std::shared_ptr<SharedState> shared)
    : options_(options),
      environment_(environment),
      shared_(std::move(shared)),
      prng_(SeedOf(options)),
      scans_(std::make_unique<ScanQueue>(this, environment.scans)),
      schema_gate_(std::make_unique<SchemaGate>(this)) {
  ++shared_->client_threads;
  for (size_t lane = 0; lane < std::size(admission_); ++lane) {
    admission_[lane].emplace(options.admission, &client_thread(), &clock(),
                             &shared_->admission[lane]);
  }
}

Core::~Core() = default;

// `task` may hold the last reference to this object, and may have run as soon as the lock is free.
void Core::QueueForClientThread(Task task, void (Executor::*post)(Task)) {
  CorePtr self;
  {
    const std::lock_guard lock(mutex_);
    if (tasks_.empty()) self = shared_from_this();
    tasks_.push_back(std::move(task));
  }
  if (self != nullptr) (client_thread().*post)([self] { self->Drain(); });
}

void Core::Drain() {
  std::vector<Task> tasks;
  {
    const std::lock_guard lock(mutex_);
    tasks.swap(tasks_);
  }
  // The tasks acknowledge writes, so nothing that was read before them may be used from now on.
  ++shared_->answer_rounds;
  for (Task& task : tasks) {
    if (!closed_) std::move(task)();
  }
}

void Core::UpdateCachedView() {
  const uint64_t round = shared_->answer_rounds;
  if (std::exchange(cached_round_, round) != round || cached_view_ == nullptr)
    cached_view_ = view();
}

ViewPtr Core::CachedView() {
  if (!submit_scheduled_) return view();
  UpdateCachedView();
  return cached_view_;
}

const kv::ReadView& Core::BatchView() {
  SubmitLater();
  UpdateCachedView();
  return *cached_view_;
}

const node::NodeStatus& Core::CachedStatus() const {
  const uint64_t version = node().status_changes();
  if (std::exchange(cached_version_, version) != version) cached_status_ = node().status();
  return cached_status_;
}

etcdserverpb::ResponseHeader Core::Header(Revision revision) const {
  etcdserverpb::ResponseHeader header;
  header.set_cluster_id(node().cluster_id());
  header.set_member_id(node().id().value());
  header.set_revision(static_cast<int64_t>(revision.value()));
  header.set_raft_term(node().term().value());
  return header;
}

void Core::Propose(const Caller& caller, Proposal proposal, ProposeDone done) {
  kv::Command command{.origin = caller.origin, .operation = std::move(proposal.operation)};
  SetFirstBudget(options_, &command);
  const kv::KvError bad = kv::ValidateCommand(command, {.txn_ops_max = options_.max_txn_ops});
  if (bad != kv::KvError::kNone) return std::move(done)(StatusOf(bad));
  Payload encoded = Encode(command);
  if (encoded.size() > options_.max_request_bytes) {
    return std::move(done)(StatusOf(ApiError::kRequestTooLarge));
  }
  Delivery delivery{.essential = proposal.essential, .waiter = proposal.waiter};
  if (!command.origin.session.IsNone()) delivery.answer_kind = AnswerKindOf(command.operation);
  if (NeedsTurn(command)) return AwaitTurn(this, std::move(command), delivery, std::move(done));
  if (command.is_trial) done = RepeatIfOverBudget(this, encoded, delivery, std::move(done));
  CheckAndDeliver(std::move(command), std::move(encoded), delivery, std::move(done));
}

void Core::CheckAndDeliver(kv::Command&& command, Payload encoded, Delivery delivery,
                           ProposeDone done) {
  const std::optional<node::WriteCheck> check = schema_gate_->TryPass(command.operation);
  // A large command that is going to be denied must not fill the log of every member.
  if (!check.has_value() || (encoded.size() > kSmallCommandBytesMax &&
                             !SchemaGate::Authorise(BatchView(), command).ok())) {
    return schema_gate_->CheckAndPropose(std::move(command), delivery, std::move(done));
  }
  delivery.check = *check;
  delivery.returns_to_gate = true;
  auto* const put = std::get_if<kv::PutOp>(&command.operation);
  if (put != nullptr && encoded.size() <= kSmallCommandBytesMax) used_.put = std::move(*put);
  Deliver(std::move(encoded), delivery, std::move(done));
}

Payload Core::Encode(const kv::Command& command) {
  encoded_.clear();
  kv::AppendCommand(command, &encoded_);
  if (encoded_.size() > kSmallCommandBytesMax) return Payload::Of(std::exchange(encoded_, {}));
  if (block_ == nullptr || block_used_bytes_ + encoded_.size() > kCommandBlockBytes) {
    block_ = std::make_shared_for_overwrite<char[]>(kCommandBlockBytes);
    block_used_bytes_ = 0;
  }
  char* const at = block_.get() + block_used_bytes_;
  block_used_bytes_ += encoded_.size();
  return Payload::Slice(block_, {at, encoded_.copy(at, encoded_.size())});
}

void Core::Deliver(Payload command, const Delivery& delivery, ProposeDone done) {
  if (free_proposers_.empty()) {
    free_proposers_.push_back(proposers_.size());
    proposers_.emplace_back();
  }
  const size_t proposer = free_proposers_.back();
  free_proposers_.pop_back();
  proposers_[proposer] = {closed_ ? ProposeDone() : std::move(done), delivery};
  auto on_outcome = [self = shared_from_this(), proposer](node::ProposalOutcome outcome) mutable {
    Ended& ended = self->CollectOutcome();
    // The reference moves back to the client thread, so that only one thread writes its count.
    ended.core = std::move(self);
    ended.proposer = proposer;
    ended.outcome = std::move(outcome);
  };
  if (options_.scans_give_way) ++shared_->open_writes;
  request_batch_.proposals.push_back({.command = std::move(command),
                                      .essential = delivery.essential,
                                      .done = std::move(on_outcome),
                                      .check = delivery.check});
  SubmitLater();
}

Core::Ended& Core::CollectOutcome() {
  if (collected_ == nullptr) {
    auto batch = std::make_unique<std::vector<Ended>>();
    batch->reserve(std::min(node().pending().size() + 1, kReservedCallsMax));
    collected_ = batch.get();
    node().Post([this, batch = std::move(batch)]() mutable {
      collected_ = nullptr;
      AnswerOnClientThread([this, all = std::move(batch)] { AnswerProposers(*all); });
    });
  }
  return collected_->emplace_back();
}

void Core::AnswerProposers(std::span<Ended> all) {
  net::ServeWithPrefetching(
      all.size(),
      [&](size_t i) {
        return closed_ ? nullptr : PrefetchCall(proposers_[all[i].proposer].delivery.waiter);
      },
      [&](size_t i) { Answer(&all[i]); });
}

void Core::Answer(Ended* ended) {
  if (options_.scans_give_way) --shared_->open_writes;
  if (closed_) return;
  const Delivery delivery = proposers_[ended->proposer].delivery;
  ProposeDone done = std::move(proposers_[ended->proposer].done);
  free_proposers_.push_back(ended->proposer);
  if (free_proposers_.size() == proposers_.size() && proposers_.size() > kKeptProposersMax) {
    proposers_ = std::vector<Proposer>();
    free_proposers_ = std::vector<size_t>();
  }
  if (delivery.waiter.trace != nullptr) Note(ended->outcome, delivery.waiter.trace);
  if (const auto* dropped = std::get_if<node::Dropped>(&ended->outcome)) {
    if (dropped->reason == node::DropReason::kOutOfDate && delivery.returns_to_gate) {
      std::optional<kv::Command> again = kv::DecodeCommand(dropped->command.view());
      if (!again.has_value()) return std::move(done)(StatusOf(kv::KvError::kBadCommand));
      return schema_gate_->CheckAndPropose(*std::move(again), delivery, std::move(done));
    }
    return std::move(done)(StatusOf(*dropped));
  }
  if (const auto* unknown = std::get_if<node::Unknown>(&ended->outcome)) {
    return std::move(done)(StatusOf(*unknown));
  }
  auto& applied = std::get<node::Applied>(ended->outcome);
  if (applied.outcome.error != kv::KvError::kNone) {
    return std::move(done)(StatusOf(applied.outcome.error));
  }
  if (applied.outcome.is_partial) {
    return std::move(done)(StatusOf(kv::KvError::kSessionAnswerDropped));
  }
  // The client has used this sequence number for another kind of request before.
  if (delivery.answer_kind.has_value() && applied.outcome.answer.index() != *delivery.answer_kind) {
    return std::move(done)(StatusOf(ApiError::kBadSession));
  }
  std::move(done)(std::move(applied));
}

void Core::SubmitLater() {
  KEEL_CHECK(client_thread().IsCurrent()) << "only the client thread may propose and read";
  if (std::exchange(submit_scheduled_, true)) return;
  cached_view_.reset();
  client_thread().Post([self = shared_from_this()] { self->Submit(); });
}

void Core::Submit() {
  submit_scheduled_ = false;
  cached_view_.reset();
  if (const size_t count = readers_.size(); count > 0 && MayStartRead()) {
    auto on_outcome = [self = shared_from_this(), readers = std::exchange(readers_, {})](
                          const node::ReadOutcome& outcome, const node::ReadTimes& times) mutable {
      const auto* view = std::get_if<ViewPtr>(&outcome);
      auto result = view != nullptr
                        ? Result<ViewPtr>(*view)
                        : Result<ViewPtr>(StatusOf(std::get<raft::ReadRefusal>(outcome)));
      self->AnswerOnClientThread(
          [self, readers = std::move(readers), result = std::move(result), times]() mutable {
            self->AnswerReaders(std::move(readers), result, times);
          });
    };
    request_batch_.reads.emplace_back(std::move(on_outcome));
    readers_.reserve(std::min(count, kReservedCallsMax));
  }
  const size_t proposals = request_batch_.proposals.size();
  if (proposals == 0 && request_batch_.reads.empty()) return;
  node().Submit(std::exchange(request_batch_, {}));
  request_batch_.proposals.reserve(std::min(proposals, kReservedCallsMax));
}

// Each read of the node costs a round trip to a follower. Hundreds of connections send their
// requests one by one, so without a pause, only a few of them would share it.
bool Core::MayStartRead() {
  const auto& count_busy = environment_.count_busy_connections;
  const size_t busy = count_busy ? count_busy() : 0;
  if (busy < kPacedConnectionsMin) return true;
  const uint64_t now_us = clock().MonotonicUs();
  const uint64_t due_us =
      read_started_us_ + std::min(busy * kReadGapUsPerConnection, kReadGapUsMax);
  if (now_us >= due_us) {
    read_started_us_ = now_us;
    return true;
  }
  if (!std::exchange(has_read_timer_, true)) {
    client_thread().PostAfter(due_us - now_us, [weak = weak_from_this()] {
      const CorePtr self = weak.lock();
      if (self == nullptr || self->closed_) return;
      self->has_read_timer_ = false;
      self->SubmitLater();
    });
  }
  return false;
}

void Core::Note(const node::ProposalOutcome& outcome, Trace* trace) const {
  const bool is_applied = std::holds_alternative<node::Applied>(outcome);
  const uint64_t now_ms = is_applied ? 0 : clock().MonotonicMs();
  std::visit([&](const auto& ended) { trace->Note(ended.times, now_ms); }, outcome);
}

void Core::ToPool(Task task) {
  pool().Post([self = shared_from_this(), task = std::move(task)]() mutable {
    self->RunOnPool(std::move(task));
  });
}

void Core::RunOnPool(Task task) {
  const size_t waiting_bytes = answer_bytes_.load(std::memory_order_relaxed);
  if (waiting_bytes * shared_->client_threads <= kAnswerBytesMax) return std::move(task)();
  pool().PostAfter(kAnswerRoomPollUs,
                   [self = shared_from_this(), task = std::move(task)]() mutable {
                     self->RunOnPool(std::move(task));
                   });
}

void Core::Read(Where where, ViewDone done, const Waiter& waiter, std::string_view key) {
  SubmitLater();
  Reader reader{.where = where, .done = std::move(done), .waiter = waiter, .key = key};
  if (++pending_reads_ <= kPendingReadsMax) return readers_.push_back(std::move(reader));
  ToClientThread([this, reader = std::move(reader)]() mutable {
    std::vector<Reader> refused;
    refused.push_back(std::move(reader));
    AnswerReaders(std::move(refused), StatusOf(raft::ReadRefusal::kTooMany), {});
  });
}

// Prefetches the keys of the first kPrefetchedKeysMax readers.
void Core::PrefetchKeys(const kv::ReadView& view, std::span<const Reader> readers) {
  std::array<std::string_view, kv::ReadView::kPrefetchedKeysMax> keys;
  const size_t count = std::min(keys.size(), readers.size());
  for (size_t i = 0; i < count; ++i) keys[i] = readers[i].key;
  view.Prefetch({keys.data(), count});
}

void Core::AnswerReaders(std::vector<Reader> readers, const Result<ViewPtr>& view,
                         const node::ReadTimes& times) {
  pending_reads_ -= readers.size();
  const auto footprint_of = [&](size_t i) { return PrefetchCall(readers[i].waiter); };
  net::ServeWithPrefetching(readers.size(), footprint_of, [&](size_t i) {
    if (view.ok() && i % kv::ReadView::kPrefetchedKeysMax == 0)
      PrefetchKeys(**view, std::span(readers).subspan(i));
    Reader& reader = readers[i];
    if (reader.waiter.trace != nullptr) reader.waiter.trace->Note(times);
    if (reader.where == Where::kPool) {
      ToPool([done = std::move(reader.done), view]() mutable { std::move(done)(view); });
    } else {
      std::move(reader.done)(view);
    }
  });
}

void Core::AwaitState(std::function<void()> on_held) {
  if (holds_state()) return on_held();
  client_thread().PostAfter(kStatePollUs, [weak = weak_from_this(), on_held = std::move(on_held)] {
    const CorePtr self = weak.lock();
    if (self != nullptr && !self->closed_) self->AwaitState(on_held);
  });
}

const MethodInfo* Core::FindMethod(std::string_view path) {
  auto found = methods_.find(path);
  if (found == methods_.end()) found = methods_.emplace(path, MethodInfo::Of(path)).first;
  return &found->second;
}

bool Core::ReserveWatcherMemory(const kv::Origin& origin, size_t size_bytes) {
  const bool is_root = CachedView()->auth().CheckRoot(origin) == kv::KvError::kNone;
  return shared_->watcher_memory.Add(origin.user, size_bytes,
                                     options_.user_watchers_bytes_max / (is_root ? 1 : 4));
}

uint64_t Core::GenerateId() {
  uint64_t id = 0;
  while (id == 0) id = prng_.Next() >> 1;
  return id;
}

void Core::Add(OpenStream* stream) {
  streams_.insert(stream);
  if (!checks_streams_) CheckStreamsLater();
}

void Core::Remove(OpenStream* stream) { streams_.erase(stream); }

void Core::EndStreams(const Status& why, bool (OpenStream::*condition)() const) {
  // Ending one stream may remove it and others from the set.
  const std::vector<OpenStream*> streams(streams_.begin(), streams_.end());
  for (OpenStream* stream : streams) {
    if (!streams_.contains(stream)) continue;
    if (condition == nullptr || (stream->*condition)()) stream->End(why);
  }
}

void Core::Stop() {
  stopped_ = true;
  EndStreams(StatusOf(ApiError::kStopped));
}

void Core::Close() {
  closed_ = true;
  for (auto& queue : admission_) queue->Clear();
  scans_.reset();
  for (SerialTasks* tasks : {&shared_->login_attempts, &shared_->login_hashes,
                             &shared_->tree_writes, &shared_->user_turns}) {
    tasks->Clear();
  }
  // The waiting tasks and callbacks keep this object alive.
  Drain();
  std::vector<ProposeDone> dropped;
  for (Proposer& proposer : proposers_) dropped.push_back(std::move(proposer.done));
  (void)std::exchange(readers_, {});
}

void Core::CheckStreamsLater() {
  checks_streams_ = true;
  const uint64_t poll_us = options_.election_timeout_ms * 1000 / kLeaderChecksPerTimeout;
  client_thread().PostAfter(poll_us, [weak = weak_from_this()] {
    const CorePtr self = weak.lock();
    if (self == nullptr || self->closed_) return;
    self->checks_streams_ = false;
    const bool leaderless = self->node().status().leader.IsNone();
    self->leaderless_checks_ = leaderless ? self->leaderless_checks_ + 1 : 0;
    // The first check without a leader only starts the count, because the leader may have been lost
    // just before.
    if (self->leaderless_checks_ > kLeaderlessTimeoutsMax * kLeaderChecksPerTimeout) {
      self->EndStreams(StatusOf(ApiError::kNoLeader), &OpenStream::requires_leader);
    }
    if (const Status fenced = CheckCurrent(self->view()); !fenced.ok()) {
      self->EndStreams(fenced, &OpenStream::ends_at_fence);
    }
    if (!self->streams_.empty()) return self->CheckStreamsLater();
    self->leaderless_checks_ = 0;
  });
}

}  // namespace keel::api
