// A workload that compacts the store and reads old revisions. A read at a revision must always
// return the same value, until a compaction removes the revision; after that all reads must fail.
#include <deque>

#include "api/errors/list.h"
#include "jepsen/checker/workloads/judges.h"
#include "jepsen/workload/workload.h"

namespace keel::jepsen {
namespace {

constexpr size_t kCompactionClients = 6;
constexpr uint64_t kCompactionKeys = 5;
// The workload reads at this many of its latest revisions. A compaction removes about half of them.
constexpr size_t kCompactionRemembered = 400;
constexpr uint64_t kPutsOf1000 = 500;
constexpr uint64_t kCompactionsOf1000 = 5;
constexpr int kCompactionLastReads = 100;

class CompactionWorkload final : public Workload {
 public:
  explicit CompactionWorkload(const Context& context) : Workload(context, kCompactionClients) {}

  void Step(Slot* slot, Done done) override {
    const uint64_t choice = prng_.Below(1000);
    if (choice < kPutsOf1000 || revisions_.empty()) return Write(slot, std::move(done));
    if (choice < kPutsOf1000 + kCompactionsOf1000 && revisions_.size() >= kCompactionRemembered) {
      return Compact(slot, revisions_[revisions_.size() / 2], std::move(done));
    }
    ReadAt(slot, std::move(done));
  }

  bool LastStep(Slot* slot, Done done) override {
    if (last_reads_++ >= kCompactionLastReads || revisions_.empty()) return false;
    ReadAt(slot, std::move(done));
    return true;
  }

  [[nodiscard]] Result<Report> Judge(const PairedHistory& history) const override {
    return JudgePast(history);
  }

 private:
  static std::string NameOf(uint64_t key) { return "/compaction/" + std::to_string(key); }

  void Write(Slot* slot, Done done) {
    const uint64_t key = prng_.Below(kCompactionKeys);
    const int64_t value = ++last_value_;
    const Call call{.f = "put",
                    .value = Value::Integer(value),
                    .key = Value::Integer(static_cast<int64_t>(key))};
    recorder_.Invoke(*slot, call);
    Put(slot, PutOf(NameOf(key), std::to_string(value)),
        [this, slot, call, done](const Result<etcdserverpb::PutResponse>& answer) {
          if (!answer.ok()) {
            recorder_.Failed(slot, call, answer.status());
            return done();
          }
          const int64_t revision = answer->header().revision();
          revisions_.push_back(revision);
          if (revisions_.size() > kCompactionRemembered) revisions_.pop_front();
          recorder_.Ok(*slot, call, {.store = revision, .mod = {}, .by_key = {}});
          done();
        });
  }

  void ReadAt(Slot* slot, Done done) {
    const uint64_t key = prng_.Below(kCompactionKeys);
    const int64_t revision = revisions_[prng_.Below(revisions_.size())];
    const Call call{.f = "read-at",
                    .value = Value::Integer(revision),
                    .key = Value::Integer(static_cast<int64_t>(key))};
    recorder_.Invoke(*slot, call);
    etcdserverpb::RangeRequest request = RangeOf(NameOf(key));
    request.set_revision(revision);
    Range(slot, request,
          [this, slot, call, done](const Result<etcdserverpb::RangeResponse>& answer) {
            Call answered = call;
            if (answer.ok()) {
              const bool is_there = answer->kvs_size() > 0;
              answered.value = is_there ? NumberOf(answer->kvs(0).value()) : Value::Nil();
              recorder_.Ok(*slot, answered,
                           {.store = answer->header().revision(),
                            .mod = is_there ? answer->kvs(0).mod_revision() : 0,
                            .by_key = {}});
            } else if (!context_.server_compacts &&
                       HasReason(answer.status(), ApiError::kCompacted)) {
              // The judge knows only this workload's compactions, so it cannot check this reply if
              // the server compacts too.
              answered.value = Value::Keyword("compacted");
              recorder_.Ok(*slot, answered);
            } else {
              recorder_.Failed(slot, call, answer.status());
            }
            done();
          });
  }

  void Compact(Slot* slot, int64_t revision, Done done) {
    const Call call{.f = "compact", .value = Value::Integer(revision)};
    recorder_.Invoke(*slot, call);
    etcdserverpb::CompactionRequest request;
    request.set_revision(revision);
    SendRequest<etcdserverpb::CompactionResponse>(
        slot, "/etcdserverpb.KV/Compact", request,
        [this, slot, call, done](const Result<etcdserverpb::CompactionResponse>& answer) {
          recorder_.Answered(slot, call, answer.status());
          done();
        });
  }

  int64_t last_value_ = 0;
  int last_reads_ = 0;
  std::deque<int64_t> revisions_;
};

}  // namespace

std::unique_ptr<Workload> MakeCompaction(const Workload::Context& context) {
  return std::make_unique<CompactionWorkload>(context);
}

}  // namespace keel::jepsen
