#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "api/etcdserverpb/lease.pb.h"
#include "base/coding.h"
#include "kv/auth/authorise.h"
#include "kv/index/layout.h"
#include "kv/read/version_iterator.h"
#include "server/api/request/denial.h"
#include "server/api/scan/scan_queue.h"
#include "server/api/services/add_services.h"
#include "server/api/services/methods.h"

namespace keel::server_api {

namespace pb = etcdserverpb;

namespace {

constexpr auto kTtlMax = static_cast<int64_t>(kv::kLeaseTtlMax);

kv::LeaseId IdOf(int64_t id) { return kv::LeaseId(static_cast<uint64_t>(id)); }

// ---- grants and revokes ----

// A lease must not expire during a single election, since its holder could not renew it then.
uint64_t GrantedTtl(const ServiceOptions& options, int64_t requested_s) {
  const uint64_t min_s = (options.election_timeout_ms * 3 / 2 + 999) / 1'000;
  return std::max(min_s, static_cast<uint64_t>(std::max<int64_t>(requested_s, 0)));
}

void Grant(const PartsPtr& parts, const pb::LeaseGrantRequest& message, const Caller& caller,
           const Reply& reply) {
  if (message.ttl() > kTtlMax) return reply.Fail(StatusOf(kv::KvError::kLeaseTtlTooLarge));
  const bool chosen = message.id() == 0;
  const kv::LeaseId id = chosen ? kv::LeaseId(parts->context->GenerateId()) : IdOf(message.id());
  const kv::LeaseGrantOp grant{.id = id,
                               .ttl_s = GrantedTtl(parts->context->options(), message.ttl())};
  parts->proposer.Propose(
      {.command = {caller.origin, grant}, .reply = reply},
      [parts, message, caller, reply, chosen](const Result<node::Applied>& applied) {
        if (!applied.ok()) {
          // Another lease has the random id by chance, so try again with a new one. In a session
          // that is not possible, because the command must take effect only once.
          const bool taken = HasReason(applied.status(), ApiError::kLeaseExists);
          if (chosen && taken && caller.origin.session.IsNone()) {
            return Grant(parts, message, caller, reply);
          }
          return reply.Fail(applied.status());
        }
        const auto& lease = std::get<kv::LeaseResult>(applied->outcome.answer);
        pb::LeaseGrantResponse response;
        *response.mutable_header() = reply.Header(applied->outcome.revision);
        response.set_id(static_cast<int64_t>(lease.id.value()));
        response.set_ttl(static_cast<int64_t>(lease.ttl_s));
        reply.Send(response);
      });
}

void Revoke(const PartsPtr& parts, const pb::LeaseRevokeRequest& message, const Caller& caller,
            const Reply& reply) {
  kv::LeaseRevokeOp revoke;
  revoke.ids.push_back(IdOf(message.id()));
  parts->proposer.Propose(
      {.command = {caller.origin, std::move(revoke)}, .essential = true, .reply = reply},
      [reply](const Result<node::Applied>& applied) {
        if (!applied.ok()) return reply.Fail(applied.status());
        pb::LeaseRevokeResponse response;
        *response.mutable_header() = reply.Header(applied->outcome.revision);
        reply.Send(response);
      });
}

// ---- remaining time and list of leases: both are scans ----

// Returns nothing if the lease does not exist.
Result<std::optional<uint64_t>> GrantedOf(const kv::ReadView& view, kv::LeaseId id) {
  const std::string key = kv::layout::NumberKey(kv::Family::kLeases, id.value());
  std::string record;
  KEEL_ASSIGN_OR_RETURN(const bool exists, view.engine()->Get(key, &record, view.snapshot()));
  if (!exists) return std::optional<uint64_t>();
  uint64_t ttl_s = 0;
  ByteReader reader(record);
  if (!reader.ReadVarint64(&ttl_s))
    return DataLoss("lease " + std::to_string(id.value()) + " cannot be decoded");
  return std::optional<uint64_t>(ttl_s);
}

bool MayAccessAll(const kv::ReadView& view, const kv::Origin& origin) {
  return view.auth().CheckRoot(origin) == kv::KvError::kNone;
}

// Listing a lease or its keys needs permission to read those keys, and renewing it permission to
// write them. The lease must exist: only then does it have an end record, which keeps the search
// from passing tombstones.
Status CheckKeysOfLease(const kv::ReadView& view, kv::EngineIterator* iterator,
                        const kv::Origin& origin, kv::LeaseId id, kv::AuthState::Access access) {
  const std::string prefix = kv::layout::NumberKey(kv::Family::kAttached, id.value());
  iterator->Seek(kv::layout::AttachedBegin(id));
  // Like etcd, check the user only if the lease has keys.
  if (iterator->status().ok() && (!iterator->Valid() || !iterator->key().starts_with(prefix)))
    return {};
  KEEL_RETURN_IF_ERROR(StatusOf(view.auth().CheckUser(origin)));
  const Result<bool> may =
      kv::MayAccessAttached({.auth = &view.auth()}, iterator, origin.user, id, access);
  if (!may.ok()) return Unmapped(may.status());
  return *may ? Status() : StatusOf(kv::KvError::kPermissionDenied);
}

// The same check for a lease that may not exist.
Status CheckAttached(const kv::ReadView& view, const kv::Origin& origin, kv::LeaseId id,
                     kv::AuthState::Access access) {
  if (MayAccessAll(view, origin)) return {};
  const auto granted_s = GrantedOf(view, id);
  if (!granted_s.ok()) return Unmapped(granted_s.status());
  if (!granted_s->has_value()) return {};
  return CheckKeysOfLease(view, view.Iterate(true).get(), origin, id, access);
}

// Adds each record of the engine that has a given prefix to a reply.
template <class Response>
class RecordScan : public Scan {
 public:
  RecordScan(ApiContext* context, kv::Origin origin)
      : origin_(std::move(origin)), context_(context) {}

  [[nodiscard]] Status Start(const kv::ReadView& view) final {
    view_ = &view;
    *response_.mutable_header() = context_->Header(view.revision());
    KEEL_ASSIGN_OR_RETURN(prefix_, Begin());
    if (prefix_.empty()) return {};
    iterator_ = view.Iterate(false);
    // A record whose key is only the prefix belongs to the previous lease (layout::AttachedEnd).
    iterator_->Seek(prefix_ + '\0');
    return {};
  }
  [[nodiscard]] Status Continue(Slice* slice, Output* output) final {
    for (; iterator_ != nullptr && iterator_->Valid() && iterator_->key().starts_with(prefix_);
         iterator_->Next()) {
      if (slice->is_over()) return {};
      KEEL_RETURN_IF_ERROR(Add(iterator_->key().substr(prefix_.size())));
      held_bytes_ += kv::kKeyCostBytes + iterator_->key().size();
      if (held_bytes_ > context_->options().memory.reply_bytes)
        return StatusOf(kv::KvError::kAnswerTooLarge);
      slice->CountStep(iterator_->key().size());
    }
    if (iterator_ != nullptr && !iterator_->status().ok()) return Unmapped(iterator_->status());
    output->EndWith(net::SerializeMessage(response_));
    return {};
  }
  [[nodiscard]] size_t held_bytes() const final { return held_bytes_; }

 protected:
  // Returns the prefix, or an empty string if the reply needs no records.
  [[nodiscard]] virtual Result<std::string> Begin() = 0;
  // Gets the part of a record's key after the prefix.
  [[nodiscard]] virtual Status Add(std::string_view rest) = 0;

  const kv::Origin origin_;
  const kv::ReadView* view_ = nullptr;
  Response response_;

 private:
  ApiContext* const context_;
  std::string prefix_;
  std::unique_ptr<kv::EngineIterator> iterator_;
  size_t held_bytes_ = 0;
};

class TimeToLiveScan final : public RecordScan<pb::LeaseTimeToLiveResponse> {
 public:
  TimeToLiveScan(ApiContext* context, const kv::Origin& origin,
                 const pb::LeaseTimeToLiveRequest& request, const node::LeaseQueryResult& left)
      : RecordScan(context, origin),
        id_(IdOf(request.id())),
        wants_keys_(request.keys()),
        left_(left) {}

 private:
  [[nodiscard]] Result<std::string> Begin() override {
    if (wants_keys_) {
      KEEL_RETURN_IF_ERROR(CheckAttached(*view_, origin_, id_, kv::AuthState::Access::kRead));
    }
    response_.set_id(static_cast<int64_t>(id_.value()));
    response_.set_ttl(-1);
    const auto granted_s = GrantedOf(*view_, id_);
    if (!granted_s.ok()) return Unmapped(granted_s.status());
    if (!left_.found || !granted_s->has_value()) return std::string();
    response_.set_ttl(static_cast<int64_t>(left_.seconds));
    response_.set_grantedttl(static_cast<int64_t>(**granted_s));
    return wants_keys_ ? kv::layout::NumberKey(kv::Family::kAttached, id_.value()) : std::string();
  }
  [[nodiscard]] Status Add(std::string_view key) override {
    response_.add_keys(std::string(key));
    return {};
  }

  const kv::LeaseId id_;
  const bool wants_keys_;
  const node::LeaseQueryResult left_;
};

class LeasesScan final : public RecordScan<pb::LeaseLeasesResponse> {
 public:
  using RecordScan::RecordScan;

 private:
  [[nodiscard]] Result<std::string> Begin() override {
    if (!MayAccessAll(*view_, origin_)) keys_ = view_->Iterate(true);
    return kv::layout::Prefix(kv::Family::kLeases);
  }
  [[nodiscard]] Status Add(std::string_view id) override {
    const kv::LeaseId lease(kv::DecodeBigEndian64(id));
    response_.add_leases()->set_id(static_cast<int64_t>(lease.value()));
    if (keys_ == nullptr) return {};
    return CheckKeysOfLease(*view_, keys_.get(), origin_, lease, kv::AuthState::Access::kRead);
  }

  std::unique_ptr<kv::EngineIterator> keys_;  // null if the user may read all keys
};

void TimeToLive(const PartsPtr& parts, const pb::LeaseTimeToLiveRequest& message,
                const Caller& caller, const Reply& reply) {
  parts->context->node().LeaseRemaining(
      IdOf(message.id()),
      [parts, message, origin = caller.origin, reply](const node::LeaseQueryResult& left) {
        if (!left.led) return reply.Fail(StatusOf(ApiError::kNoLeader));
        parts->context->client_thread().Post([=] {
          parts->scans->AddAfterRead(
              reply, std::make_unique<TimeToLiveScan>(parts->context.get(), origin, message, left));
        });
      });
}

void Leases(const PartsPtr& parts, const pb::LeaseLeasesRequest& /*message*/, const Caller& caller,
            const Reply& reply) {
  parts->scans->AddAfterRead(reply,
                             std::make_unique<LeasesScan>(parts->context.get(), caller.origin));
}

// ---- renewals ----

// One stream of renewals. Several may run at a time; the replies are sent in the order of the
// requests, unless one takes so long that the holders of the other leases might give up.
class KeepAliveStream final : public net::CallHandler, public OpenStream {
 public:
  KeepAliveStream(PartsPtr parts, net::ServerCall call, const Caller& caller,
                  std::shared_ptr<size_t> all_open)
      : parts_(std::move(parts)), call_(call), caller_(caller), all_open_(std::move(all_open)) {
    parts_->streams->Add(this, &caller_);
  }
  ~KeepAliveStream() override {
    parts_->streams->Remove(this);
    *all_open_ -= open_;
    *alive_ = false;
  }

  net::Flow OnMessage(std::string_view bytes) override {
    const auto request = net::ParseMessage<pb::LeaseKeepAliveRequest>(bytes);
    if (!request.ok()) {
      End(request.status());
      return net::Flow::kPause;
    }
    if (IsFenced()) {
      End(StatusOf(kv::KvError::kFenced));
      return net::Flow::kPause;
    }
    const uint64_t number = next_number_++;
    ++open_;
    ++*all_open_;
    // Use the revision from before the renewal: the lease is alive at least until then.
    Waiting& waiting = waiting_[number];
    waiting.received_ms = parts_->context->clock().MonotonicMs();
    *waiting.response.mutable_header() =
        parts_->context->Header(parts_->context->view()->revision());
    waiting.response.set_id(request->id());
    RenewIfPermitted(IdOf(request->id()), number);
    paused_ = !MayRead();
    return paused_ ? net::Flow::kPause : net::Flow::kMore;
  }
  void OnHalfClose() override {
    half_closed_ = true;
    Flush();
  }
  void OnWritable() override {
    writable_ = true;
    Flush();
  }
  void End(const Status& why) override {
    call_.Finish(ExplainDenial(why, parts_->context->view()->auth(), caller_, std::nullopt));
  }
  [[nodiscard]] bool requires_leader() const override { return caller_.requires_leader; }

 private:
  static constexpr size_t kWaitingMax = 1'024;
  // While all streams together have more unanswered renewals than this, each may have only a few.
  static constexpr size_t kAllOpenMax = 2'048;
  static constexpr size_t kFewOpenMax = 4;
  static constexpr uint64_t kOvertakenAfterMs = 250;

  struct Waiting {
    pb::LeaseKeepAliveResponse response;
    uint64_t received_ms = 0;
    bool answered = false;
  };

  [[nodiscard]] bool IsFenced() const {
    return parts_->context->view()->fence() != kv::Fence::kNone;
  }
  [[nodiscard]] bool MayRead() const {
    return writable_ && waiting_.size() < kWaitingMax &&
           (open_ < kFewOpenMax || *all_open_ < kAllOpenMax);
  }

  void RenewIfPermitted(kv::LeaseId id, uint64_t number) {
    ViewPtr view = parts_->context->view();
    if (MayAccessAll(*view, caller_.origin)) return Renew(id, number);
    // The check may wait for the disk, so it runs on a thread that does nothing else.
    parts_->renewals->Post([context = parts_->context, origin = caller_.origin, alive = alive_,
                            this, view = std::move(view), id, number] {
      Status why = CheckAttached(*view, origin, id, kv::AuthState::Access::kWrite);
      context->client_thread().Post([alive, this, id, number, why = std::move(why)] {
        if (*alive) why.ok() ? Renew(id, number) : Deny(id, why);
      });
    });
  }
  // Only denied renewals go to the audit log: the others change no data, and would fill it.
  void Deny(kv::LeaseId id, const Status& why) {
    pb::LeaseKeepAliveRequest request;
    request.set_id(static_cast<int64_t>(id.value()));
    Accounting(parts_->context.get(), caller_, &request).Audit(why);
    End(why);
  }
  void Renew(kv::LeaseId id, uint64_t number) {
    parts_->context->node().RenewLease(id, [context = parts_->context, alive = alive_, this,
                                            number](const node::LeaseQueryResult& answer) {
      context->client_thread().Post([alive, this, number, answer] {
        if (*alive) OnAnswer(number, answer);
      });
    });
  }

  void OnAnswer(uint64_t number, const node::LeaseQueryResult& answer) {
    // This member may have applied the fence while the leader answered.
    if (IsFenced()) return End(StatusOf(kv::KvError::kFenced));
    if (!answer.led) return End(StatusOf(ApiError::kNoLeader));
    Waiting& waiting = waiting_.at(number);
    waiting.answered = true;
    --open_;
    --*all_open_;
    // A TTL of 0 tells the client that the lease no longer exists.
    waiting.response.set_ttl(answer.found ? static_cast<int64_t>(answer.seconds) : 0);
    Flush();
  }

  void Flush() {
    const uint64_t now_ms = parts_->context->clock().MonotonicMs();
    for (auto it = waiting_.begin(); writable_ && it != waiting_.end();) {
      const Waiting& waiting = it->second;
      if (!waiting.answered) {
        if (now_ms < waiting.received_ms + kOvertakenAfterMs) break;
        ++it;
        continue;
      }
      const net::WriteResult result = call_.Write(net::SerializeMessage(waiting.response));
      if (result == net::WriteResult::kRefused) {
        writable_ = false;
        break;
      }
      if (result == net::WriteResult::kGone) return;
      writable_ = result == net::WriteResult::kMore;
      it = waiting_.erase(it);
    }
    if (half_closed_ && waiting_.empty()) return call_.Finish(Status());
    if (MayRead() && std::exchange(paused_, false)) call_.ResumeReads();
  }

  const PartsPtr parts_;
  const net::ServerCall call_;
  const Caller caller_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  const std::shared_ptr<size_t> all_open_;  // the sum of open_ on this client thread
  size_t open_ = 0;                         // renewals without an answer
  std::map<uint64_t, Waiting> waiting_;
  uint64_t next_number_ = 0;
  bool writable_ = true;
  bool paused_ = false;
  bool half_closed_ = false;
};

}  // namespace

void AddLease(const PartsPtr& parts, net::MethodTable* methods) {
  methods->AddUnary("/etcdserverpb.Lease/LeaseGrant",
                    Unary<pb::LeaseGrantRequest>(parts, {}, Grant));
  methods->AddUnary("/etcdserverpb.Lease/LeaseRevoke",
                    Unary<pb::LeaseRevokeRequest>(parts, {}, Revoke));
  methods->AddUnary("/etcdserverpb.Lease/LeaseTimeToLive",
                    Unary<pb::LeaseTimeToLiveRequest>(parts, {}, TimeToLive));
  methods->AddUnary("/etcdserverpb.Lease/LeaseLeases",
                    Unary<pb::LeaseLeasesRequest>(parts, {}, Leases));
  methods->AddStreaming("/etcdserverpb.Lease/LeaseKeepAlive",
                        Streaming(parts, {},
                                  [parts, all_open = std::make_shared<size_t>()](
                                      const PartsPtr&, net::ServerCall call, const Caller& caller) {
                                    return std::make_unique<KeepAliveStream>(parts, call, caller,
                                                                             all_open);
                                  }));
}

}  // namespace keel::server_api
