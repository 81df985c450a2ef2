// A workload that checks that leases expire neither too early nor too late. A client grants a
// lease, attaches a key to it, renews the lease for a while, sometimes revokes it, and then waits
// until the key is deleted. The client reads the key to find out whether the lease is still alive.
// One more client only grants leases at the leader, which shows the checker when the leader was
// running.
#include "api/etcdserverpb/lease.pb.h"
#include "api/etcdserverpb/maintenance.pb.h"
#include "jepsen/workload/workload.h"

namespace keel::jepsen {
namespace {

constexpr size_t kLeaseClients = 8;
constexpr size_t kProbe = kLeaseClients;
static_assert(kProbe % 2 == 0, "clients at odd places use libkeel, and cannot choose their node");
constexpr int64_t kLeaseTtlSeconds = 2;
constexpr int64_t kMsPerSecond = 1'000;
constexpr uint64_t kRenewalsMax = 5;

enum class Stage : uint8_t { kNone, kGranted, kRenewed, kLeft };

struct ClientLease {
  Stage stage = Stage::kNone;
  int64_t id = 0;
  int64_t ttl_ms = 0;
  uint64_t renewals_left = 0;
};

class LeaseWorkload final : public Workload {
 public:
  explicit LeaseWorkload(const Context& context)
      : Workload(context, kLeaseClients + 1), leases_(slots().size()) {}

  void Step(Slot* slot, Done done) override {
    if (slot->place == kProbe) return Grant(slot, std::move(done));
    ClientLease& lease = leases_[slot->place];
    switch (lease.stage) {
      case Stage::kNone:
        return Grant(slot, std::move(done));
      case Stage::kGranted:
        return PutKey(slot, std::move(done));
      case Stage::kRenewed:
        if (lease.renewals_left > 0 && prng_.OneIn(8)) return KeepAlive(slot, std::move(done));
        if (lease.renewals_left > 0) return LookFor(slot, std::move(done));
        lease.stage = Stage::kLeft;
        if (prng_.OneIn(4)) return Revoke(slot, std::move(done));
        return LookFor(slot, std::move(done));
      case Stage::kLeft:
        return LookFor(slot, std::move(done));
    }
  }

  bool LastStep(Slot* /*slot*/, Done /*done*/) override { return false; }

 protected:
  [[nodiscard]] CheckOptions CheckedAs() const override { return ByModel("lease"); }

 private:
  static Revisions TermOf(const etcdserverpb::ResponseHeader& header) {
    return {.store = {}, .mod = {}, .term = static_cast<int64_t>(header.raft_term()), .by_key = {}};
  }
  static std::string NameOf(int64_t lease) { return "/lease/" + std::to_string(lease); }

  // The checker takes a grant with a term as proof that the leader has applied it. A follower can
  // be far ahead of its leader, so its reply proves nothing.
  [[nodiscard]] Revisions TermIfLeader(const etcdserverpb::ResponseHeader& header) const {
    const bool is_leader = header.raft_term() == term_ && header.member_id() == leader_;
    return is_leader ? TermOf(header) : Revisions();
  }

  void FindLeader() {
    if (std::exchange(is_finding_leader_, true)) return;
    client_->SendRequest<etcdserverpb::StatusResponse>(
        {.node = client_->Responsive(prng_.Below(client_->nodes())),
         .path = "/etcdserverpb.Maintenance/Status",
         .timeout_us = context_.timeout_us},
        etcdserverpb::StatusRequest(), [this](const Result<etcdserverpb::StatusResponse>& status) {
          is_finding_leader_ = false;
          if (!status.ok() || status->leader() == 0) return;
          term_ = status->raftterm();
          leader_ = status->leader();
        });
  }

  void Grant(Slot* slot, Done done) {
    const int64_t id = ++last_id_;
    Call call{.f = "grant",
              .value = Value::Vector(
                  {Value::Integer(id), Value::Integer(kLeaseTtlSeconds * kMsPerSecond)})};
    recorder_.Invoke(*slot, call);
    etcdserverpb::LeaseGrantRequest request;
    request.set_id(id);
    request.set_ttl(kLeaseTtlSeconds);
    SendRequest<etcdserverpb::LeaseGrantResponse>(
        slot, "/etcdserverpb.Lease/LeaseGrant", request,
        [this, slot, call, id, done](const Result<etcdserverpb::LeaseGrantResponse>& answer) {
          if (!answer.ok()) {
            recorder_.Failed(slot, call, answer.status());
            return done();
          }
          Call granted = call;
          const int64_t ttl_ms = answer->ttl() * kMsPerSecond;
          granted.value.items[1] = Value::Integer(ttl_ms);
          leases_[slot->place] = {.stage = Stage::kGranted,
                                  .id = id,
                                  .ttl_ms = ttl_ms,
                                  .renewals_left = prng_.Below(kRenewalsMax + 1)};
          const Revisions proof = TermIfLeader(answer->header());
          recorder_.Ok(*slot, granted, proof);
          if (slot->place == kProbe && !proof.term) slot->node++;
          done();
        });
  }

  static Call CheckOf(int64_t lease, Value is_alive = Value::Nil()) {
    return {.f = "check", .value = Value::Vector({Value::Integer(lease), std::move(is_alive)})};
  }

  // The put shows whether the lease exists. Without the key the client cannot observe the lease
  // later, so it gives the lease up.
  void PutKey(Slot* slot, Done done) {
    ClientLease& lease = leases_[slot->place];
    etcdserverpb::PutRequest request = PutOf(NameOf(lease.id), "held");
    request.set_lease(lease.id);
    recorder_.Invoke(*slot, CheckOf(lease.id));
    Put(slot, request, [this, slot, done](const Result<etcdserverpb::PutResponse>& answer) {
      ClientLease& then = leases_[slot->place];
      then.stage = answer.ok() ? Stage::kRenewed : Stage::kNone;
      if (answer.ok() || answer.status().code() == Code::kNotFound) {
        recorder_.Ok(*slot, CheckOf(then.id, Value::Bool(answer.ok())));
      } else {
        recorder_.Failed(slot, CheckOf(then.id), answer.status());
      }
      done();
    });
  }

  void KeepAlive(Slot* slot, Done done) {
    ClientLease& lease = leases_[slot->place];
    lease.renewals_left--;
    const Call call{
        .f = "keepalive",
        .value = Value::Vector({Value::Integer(lease.id), Value::Integer(lease.ttl_ms)})};
    recorder_.Invoke(*slot, call);
    etcdserverpb::LeaseKeepAliveRequest request;
    request.set_id(lease.id);
    SendRequest<etcdserverpb::LeaseKeepAliveResponse>(
        slot, "/etcdserverpb.Lease/LeaseKeepAlive", request,
        [this, slot, call, done](const Result<etcdserverpb::LeaseKeepAliveResponse>& answer) {
          if (!answer.ok()) {
            recorder_.Failed(slot, call, answer.status());
          } else {
            Call renewed = call;
            renewed.value.items[1] = Value::Integer(answer->ttl() * kMsPerSecond);
            recorder_.Ok(*slot, renewed,
                         answer->ttl() > 0 ? TermOf(answer->header()) : Revisions());
          }
          done();
        });
  }

  void Revoke(Slot* slot, Done done) {
    const Call call{.f = "revoke", .value = Value::Integer(leases_[slot->place].id)};
    recorder_.Invoke(*slot, call);
    etcdserverpb::LeaseRevokeRequest request;
    request.set_id(leases_[slot->place].id);
    SendRequest<etcdserverpb::LeaseRevokeResponse>(
        slot, "/etcdserverpb.Lease/LeaseRevoke", request,
        [this, slot, call, done](const Result<etcdserverpb::LeaseRevokeResponse>& answer) {
          // Even "not found" can follow an earlier attempt that has revoked the lease.
          answer.ok() ? recorder_.Ok(*slot, call) : recorder_.Unknown(slot, call);
          done();
        });
  }

  void LookFor(Slot* slot, Done done) {
    const int64_t id = leases_[slot->place].id;
    const Call call = CheckOf(id);
    recorder_.Invoke(*slot, call);
    Range(slot, RangeOf(NameOf(id)),
          [this, slot, call, done](const Result<etcdserverpb::RangeResponse>& answer) {
            if (!answer.ok()) {
              recorder_.Failed(slot, call, answer.status());
              return done();
            }
            Call seen = call;
            const bool is_there = answer->kvs_size() > 0;
            seen.value.items[1] = Value::Bool(is_there);
            recorder_.Ok(*slot, seen, TermOf(answer->header()));
            if (answer->header().raft_term() > term_) FindLeader();
            if (!is_there) leases_[slot->place] = {};
            done();
          });
  }

  int64_t last_id_ = 0;
  std::vector<ClientLease> leases_;
  uint64_t term_ = 0;
  uint64_t leader_ = 0;  // in `term_`
  bool is_finding_leader_ = false;
};

}  // namespace

std::unique_ptr<Workload> MakeLease(const Workload::Context& context) {
  return std::make_unique<LeaseWorkload>(context);
}

}  // namespace keel::jepsen
