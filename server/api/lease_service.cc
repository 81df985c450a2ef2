#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "api/etcdserverpb/lease.pb.h"
#include "base/coding.h"
#include "kv/mvcc/layout.h"
#include "kv/mvcc/version_iterator.h"
#include "server/api/add_services.h"
#include "server/api/methods.h"

namespace keel::api {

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

void Grant(const CorePtr& core, const pb::LeaseGrantRequest& message, const Caller& caller,
           const Reply& reply) {
  if (message.ttl() > kTtlMax) return reply.Fail(StatusOf(kv::KvError::kLeaseTtlTooLarge));
  const bool chosen = message.id() == 0;
  const kv::LeaseId id = chosen ? kv::LeaseId(core->GenerateId()) : IdOf(message.id());
  core->Propose(
      caller,
      {.operation = kv::LeaseGrantOp{.id = id, .ttl_s = GrantedTtl(core->options(), message.ttl())},
       .waiter = reply.waiter()},
      [core, message, caller, reply, chosen](const Result<node::Applied>& applied) {
        if (!applied.ok()) {
          // Another lease has the random id by chance, so try again with a new one. In a session
          // that is not possible, because the command must take effect only once.
          const bool taken = applied.status() == StatusOf(kv::KvError::kLeaseExists);
          if (chosen && taken && caller.origin.session.IsNone()) {
            return Grant(core, message, caller, reply);
          }
          return reply.Fail(applied.status());
        }
        const auto& lease = std::get<kv::LeaseResult>(applied->outcome.answer);
        pb::LeaseGrantResponse response;
        *response.mutable_header() = core->Header(applied->outcome.revision);
        response.set_id(static_cast<int64_t>(lease.id.value()));
        response.set_ttl(static_cast<int64_t>(lease.ttl_s));
        reply.Send(response);
      });
}

void Revoke(const CorePtr& core, const pb::LeaseRevokeRequest& message, const Caller& caller,
            const Reply& reply) {
  kv::LeaseRevokeOp revoke;
  revoke.ids.push_back(IdOf(message.id()));
  core->Propose(caller,
                {.operation = std::move(revoke), .essential = true, .waiter = reply.waiter()},
                [core, reply](const Result<node::Applied>& applied) {
                  if (!applied.ok()) return reply.Fail(applied.status());
                  pb::LeaseRevokeResponse response;
                  *response.mutable_header() = core->Header(applied->outcome.revision);
                  reply.Send(response);
                });
}

// ---- remaining time and list of leases: read from a view on the pool ----

// Returns nothing if the lease does not exist.
Result<std::optional<uint64_t>> GrantedOf(const kv::ReadView& view, kv::LeaseId id) {
  const std::string key = view.layout().NumberKey(kv::Family::kLeases, id.value());
  const auto iterator = view.Iterate(true);
  iterator->Seek(key);
  KEEL_RETURN_IF_ERROR(iterator->status());
  if (!iterator->Valid() || iterator->key() != key) return std::optional<uint64_t>();
  uint64_t ttl_s = 0;
  ByteReader reader(iterator->value());
  if (!reader.ReadVarint64(&ttl_s))
    return DataLoss("lease " + std::to_string(id.value()) + " cannot be decoded");
  return std::optional<uint64_t>(ttl_s);
}

Status AddKeys(const kv::ReadView& view, kv::LeaseId id, pb::LeaseTimeToLiveResponse* response) {
  const std::string prefix = view.layout().NumberKey(kv::Family::kAttached, id.value());
  const auto iterator = view.Iterate(false);
  for (iterator->Seek(prefix); iterator->Valid() && iterator->key().starts_with(prefix);
       iterator->Next()) {
    response->add_keys(std::string(iterator->key().substr(prefix.size())));
  }
  return iterator->status();
}

// Listing a lease or its keys needs permission to read those keys, and renewing it permission to
// write them.
//
// This checks up to `keys_max` keys from `from` on, and returns the next key if there is one.
Result<std::optional<std::string>> CheckSomeAttached(const kv::ReadView& view,
                                                     const kv::Origin& origin, kv::LeaseId id,
                                                     kv::AuthState::Access access,
                                                     const std::string& from, size_t keys_max) {
  const std::string prefix = view.layout().NumberKey(kv::Family::kAttached, id.value());
  const auto iterator = view.Iterate(true);
  for (iterator->Seek(prefix + from); iterator->Valid() && iterator->key().starts_with(prefix);
       iterator->Next()) {
    const kv::KeyRange key{.begin = std::string(iterator->key().substr(prefix.size())), .end = {}};
    if (keys_max-- == 0) return std::optional(key.begin);
    KEEL_RETURN_IF_ERROR(StatusOf(view.auth().CheckKeys(origin, key, access)));
  }
  if (!iterator->status().ok()) return Unmapped(iterator->status());
  return std::optional<std::string>();
}

bool MayAccessAll(const kv::ReadView& view, const kv::Origin& origin) {
  return !view.auth().enabled() || view.auth().CheckRoot(origin) == kv::KvError::kNone;
}

Status CheckAttached(const kv::ReadView& view, const kv::Origin& origin, kv::LeaseId id,
                     kv::AuthState::Access access) {
  if (MayAccessAll(view, origin)) return {};
  return CheckSomeAttached(view, origin, id, access, "", SIZE_MAX).status();
}

void AnswerTimeToLive(const CorePtr& core, const pb::LeaseTimeToLiveRequest& message,
                      const node::LeaseQueryResult& left, const kv::ReadView& view,
                      const kv::Origin& origin, const Reply& reply) {
  if (message.keys()) {
    Status refused = CheckAttached(view, origin, IdOf(message.id()), kv::AuthState::Access::kRead);
    if (!refused.ok()) return reply.Fail(std::move(refused));
  }
  pb::LeaseTimeToLiveResponse response;
  *response.mutable_header() = core->Header(view.revision());
  response.set_id(message.id());
  response.set_ttl(-1);
  const auto granted_s = GrantedOf(view, IdOf(message.id()));
  if (!granted_s.ok()) return reply.Fail(Unmapped(granted_s.status()));
  if (left.found && granted_s->has_value()) {
    response.set_ttl(static_cast<int64_t>(left.seconds));
    response.set_grantedttl(static_cast<int64_t>(**granted_s));
    if (message.keys()) {
      if (const Status read = AddKeys(view, IdOf(message.id()), &response); !read.ok()) {
        return reply.Fail(Unmapped(read));
      }
    }
  }
  reply.Send(response);
}

void TimeToLive(const CorePtr& core, const pb::LeaseTimeToLiveRequest& message,
                const Caller& caller, const Reply& reply) {
  core->node().LeaseRemaining(IdOf(message.id()), [core, message, origin = caller.origin,
                                                   reply](const node::LeaseQueryResult& left) {
    if (!left.led) return reply.Fail(StatusOf(ApiError::kNoLeader));
    core->ToClientThread([=] {
      core->Read(Core::Where::kPool,
                 [core, message, origin, reply, left](const Result<ViewPtr>& view) {
                   if (Status why = CheckCurrent(view); !why.ok())
                     return reply.Fail(std::move(why));
                   AnswerTimeToLive(core, message, left, **view, origin, reply);
                 });
    });
  });
}

void Leases(const CorePtr& core, const pb::LeaseLeasesRequest& /*message*/, const Caller& caller,
            const Reply& reply) {
  core->Read(
      Core::Where::kPool, [core, origin = caller.origin, reply](const Result<ViewPtr>& view) {
        if (Status why = CheckCurrent(view); !why.ok()) return reply.Fail(std::move(why));
        pb::LeaseLeasesResponse response;
        *response.mutable_header() = core->Header((*view)->revision());
        const std::string family = (*view)->layout().Prefix(kv::Family::kLeases);
        const auto iterator = (*view)->Iterate(false);
        for (iterator->Seek(family); iterator->Valid() && iterator->key().starts_with(family);
             iterator->Next()) {
          const std::string_view id = iterator->key().substr(family.size());
          const kv::LeaseId lease(kv::DecodeBigEndian64(id));
          Status refused = CheckAttached(**view, origin, lease, kv::AuthState::Access::kRead);
          if (!refused.ok()) return reply.Fail(std::move(refused));
          response.add_leases()->set_id(static_cast<int64_t>(lease.value()));
        }
        if (const Status read = iterator->status(); !read.ok()) return reply.Fail(Unmapped(read));
        reply.Send(response);
      });
}

// ---- renewals ----

// One stream of renewals. Several may run at a time; the replies are sent in the order of the
// requests, unless one takes so long that the holders of the other leases might give up.
class KeepAliveStream final : public net::CallHandler, public OpenStream {
 public:
  KeepAliveStream(CorePtr core, net::ServerCall call, const Caller& caller)
      : core_(std::move(core)), call_(call), caller_(caller) {
    core_->Add(this);
  }
  ~KeepAliveStream() override {
    core_->Remove(this);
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
    // Use the revision from before the renewal: the lease is alive at least until then.
    Waiting& waiting = waiting_[number];
    waiting.received_ms = core_->clock().MonotonicMs();
    *waiting.response.mutable_header() = core_->Header(core_->view()->revision());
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
  void End(const Status& why) override { call_.Finish(why); }
  [[nodiscard]] bool requires_leader() const override { return caller_.requires_leader; }

 private:
  static constexpr size_t kWaitingMax = 1'024;

  static constexpr size_t kFirstSliceKeys = 32;
  static constexpr size_t kSliceKeys = 1'024;
  static constexpr uint64_t kOvertakenAfterMs = 250;

  struct Waiting {
    pb::LeaseKeepAliveResponse response;
    uint64_t received_ms = 0;
    bool answered = false;
  };
  // The check of a user's permission for the keys of a lease.
  struct Check {
    ViewPtr view;
    kv::LeaseId id;
    uint64_t number = 0;
    std::string from;  // the first key that is not checked yet; empty at the start
  };

  [[nodiscard]] bool IsFenced() const { return core_->view()->fence() != kv::Fence::kNone; }
  [[nodiscard]] bool MayRead() const { return writable_ && waiting_.size() < kWaitingMax; }

  void RenewIfPermitted(kv::LeaseId id, uint64_t number) {
    ViewPtr view = core_->view();
    if (MayAccessAll(*view, caller_.origin)) return Renew(id, number);
    RunSlice({.view = std::move(view), .id = id, .number = number});
  }
  // Permissions are checked on a thread that does nothing else, in slices. A stream has only one
  // slice of a large lease there at a time, so that it cannot delay the renewals of other streams.
  void RunSlice(Check check) {
    core_->renewals().Post([core = core_, origin = caller_.origin, alive = alive_, this, check] {
      auto next = CheckSomeAttached(*check.view, origin, check.id, kv::AuthState::Access::kWrite,
                                    check.from, check.from.empty() ? kFirstSliceKeys : kSliceKeys);
      core->ToClientThread([alive, this, check, next = std::move(next)] {
        if (*alive) OnSlice(check, next);
      });
    });
  }
  void OnSlice(Check check, const Result<std::optional<std::string>>& next) {
    if (!next.ok()) return Deny(check.id, next.status());
    const bool is_first_slice = check.from.empty();
    if (next->has_value()) {
      check.from = **next;
      if (is_first_slice) long_checks_.push_back(check);
      if (!is_first_slice || long_checks_.size() == 1) RunSlice(std::move(check));
      return;
    }
    Renew(check.id, check.number);
    if (is_first_slice) return;
    long_checks_.pop_front();
    if (!long_checks_.empty()) RunSlice(long_checks_.front());
  }
  // Only denied renewals go to the audit log: the others change no data, and would fill it.
  void Deny(kv::LeaseId id, const Status& why) {
    pb::LeaseKeepAliveRequest request;
    request.set_id(static_cast<int64_t>(id.value()));
    Accounting(core_.get(), caller_, &request).Audit(why);
    End(why);
  }
  void Renew(kv::LeaseId id, uint64_t number) {
    core_->node().RenewLease(
        id, [core = core_, alive = alive_, this, number](const node::LeaseQueryResult& answer) {
          core->ToClientThread([alive, this, number, answer] {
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
    // A TTL of 0 tells the client that the lease no longer exists.
    waiting.response.set_ttl(answer.found ? static_cast<int64_t>(answer.seconds) : 0);
    Flush();
  }

  void Flush() {
    const uint64_t now_ms = core_->clock().MonotonicMs();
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

  const CorePtr core_;
  const net::ServerCall call_;
  const Caller caller_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  std::map<uint64_t, Waiting> waiting_;
  uint64_t next_number_ = 0;
  std::deque<Check> long_checks_;  // the first one is running
  bool writable_ = true;
  bool paused_ = false;
  bool half_closed_ = false;
};

}  // namespace

void AddLease(const CorePtr& core, net::MethodTable* methods) {
  methods->AddUnary("/etcdserverpb.Lease/LeaseGrant",
                    Unary<pb::LeaseGrantRequest>(core, {}, Grant));
  methods->AddUnary("/etcdserverpb.Lease/LeaseRevoke",
                    Unary<pb::LeaseRevokeRequest>(core, {}, Revoke));
  methods->AddUnary("/etcdserverpb.Lease/LeaseTimeToLive",
                    Unary<pb::LeaseTimeToLiveRequest>(core, {}, TimeToLive));
  methods->AddUnary("/etcdserverpb.Lease/LeaseLeases",
                    Unary<pb::LeaseLeasesRequest>(core, {}, Leases));
  methods->AddStreaming(
      "/etcdserverpb.Lease/LeaseKeepAlive",
      Streaming(core, {}, [](const CorePtr& shared, net::ServerCall call, const Caller& caller) {
        return std::make_unique<KeepAliveStream>(shared, call, caller);
      }));
}

}  // namespace keel::api
