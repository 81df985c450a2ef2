// A workload that checks that no member's revision goes back, also across a restart. Each client
// stays with one node, and sends requests that the node answers from its own state: serializable
// reads and Status.
#include "api/etcdserverpb/maintenance.pb.h"
#include "jepsen/checker/workloads/judges.h"
#include "jepsen/workload/workload.h"

namespace keel::jepsen {
namespace {

class RevisionWorkload final : public Workload {
 public:
  explicit RevisionWorkload(const Context& context) : Workload(context, context.client->nodes()) {}

  void Step(Slot* slot, Done done) override {
    if (prng_.OneIn(2)) {
      return Read<etcdserverpb::StatusResponse>(slot, "/etcdserverpb.Maintenance/Status",
                                                etcdserverpb::StatusRequest(), std::move(done));
    }
    etcdserverpb::RangeRequest request = RangeOf(PrefixOf("revision"));
    request.set_serializable(true);
    Read<etcdserverpb::RangeResponse>(slot, "/etcdserverpb.KV/Range", request, std::move(done));
  }

  bool LastStep(Slot* /*slot*/, Done /*done*/) override { return false; }

  [[nodiscard]] Result<Report> Judge(const PairedHistory& history) const override {
    return JudgeRevisions(history);
  }

 private:
  template <class Response, class Request>
  void Read(Slot* slot, std::string_view path, const Request& request, Done done) {
    const Call call{.f = "read", .value = Value::Nil()};
    recorder_.Invoke(*slot, call);
    client_->SendRequest<Response>(
        {.node = slot->place % client_->nodes(), .path = path, .timeout_us = context_.timeout_us},
        request, [this, slot, call, done](const Result<Response>& reply) {
          if (!reply.ok()) {
            recorder_.Fail(slot, call);
            return done();
          }
          const Value member = Value::String(std::to_string(reply->header().member_id()));
          const Value revision = Value::Integer(reply->header().revision());
          recorder_.Ok(*slot, {.f = call.f, .value = Value::Vector({member, revision})});
          done();
        });
  }
};

}  // namespace

std::unique_ptr<Workload> MakeRevision(const Workload::Context& context) {
  return std::make_unique<RevisionWorkload>(context);
}

}  // namespace keel::jepsen
