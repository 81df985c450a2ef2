// A workload that checks that a lease is never lost while its holder renews it on time. A holder
// has one client for each node and renews through all of them, so its renewals reach every majority
// that has a leader.
#include "api/etcdserverpb/lease.pb.h"
#include "jepsen/checker/workloads/judges.h"
#include "jepsen/workload/workload.h"

namespace keel::jepsen {
namespace {

constexpr int64_t kRenewalTtlSeconds = 3;
constexpr uint64_t kRenewalTimeoutUs = 1'000'000;

class RenewalWorkload final : public Workload {
 public:
  explicit RenewalWorkload(const Context& context)
      : Workload(context, context.client->nodes()), leases_(context.scale) {}

  void Step(Slot* slot, Done done) override {
    int64_t* const lease = &leases_[slot->place / client_->nodes()];
    *lease == 0 ? Grant(slot, lease, std::move(done)) : Renew(slot, lease, std::move(done));
  }

  bool LastStep(Slot* /*slot*/, Done /*done*/) override { return false; }

  [[nodiscard]] Result<Report> JudgeWithFaults(const PairedHistory& history,
                                               std::span<const Event> faults) const override {
    return JudgeRenewals(history, faults);
  }

 private:
  [[nodiscard]] Client::Where WhereFor(const Slot& slot, std::string_view path) const {
    return {.node = slot.place % client_->nodes(), .path = path, .timeout_us = kRenewalTimeoutUs};
  }

  // If several clients get a lease, the holder keeps the first one. The others expire.
  void Grant(Slot* slot, int64_t* lease, Done done) {
    etcdserverpb::LeaseGrantRequest request;
    request.set_ttl(kRenewalTtlSeconds);
    client_->SendRequest<etcdserverpb::LeaseGrantResponse>(
        WhereFor(*slot, "/etcdserverpb.Lease/LeaseGrant"), request,
        [lease, done](const Result<etcdserverpb::LeaseGrantResponse>& reply) {
          if (reply.ok() && *lease == 0) *lease = reply->id();
          done();
        });
  }

  void Renew(Slot* slot, int64_t* lease, Done done) {
    const Client::Where where = WhereFor(*slot, "/etcdserverpb.Lease/LeaseKeepAlive");
    const Call call{.f = "renew",
                    .value = Value::Integer(static_cast<int64_t>(where.node)),
                    .key = Value::Integer(*lease)};
    recorder_.Invoke(*slot, call);
    etcdserverpb::LeaseKeepAliveRequest request;
    request.set_id(*lease);
    client_->SendRequest<etcdserverpb::LeaseKeepAliveResponse>(
        where, request,
        [this, slot, lease, call, done](const Result<etcdserverpb::LeaseKeepAliveResponse>& reply) {
          if (!reply.ok()) {
            recorder_.Failed(slot, call, reply.status());
            return done();
          }
          recorder_.Ok(*slot,
                       {.f = call.f, .value = Value::Integer(reply->ttl()), .key = call.key});
          if (reply->ttl() <= 0 && *lease == call.key->integer) *lease = 0;
          done();
        });
  }

  std::vector<int64_t> leases_;  // the lease of each holder, or 0
};

}  // namespace

std::unique_ptr<Workload> MakeRenewal(const Workload::Context& context) {
  return std::make_unique<RenewalWorkload>(context);
}

}  // namespace keel::jepsen
