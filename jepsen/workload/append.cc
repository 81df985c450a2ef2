// A workload of transactions that read lists and append to lists. A transaction of etcd cannot
// compute a value from what it reads, so the client first reads the lists and then writes them in a
// second transaction, on the condition that they have not changed.
#include <map>
#include <set>
#include <sstream>

#include "jepsen/workload/workload.h"

namespace keel::jepsen {
namespace {

constexpr size_t kAppendClients = 10;
constexpr size_t kListsAtOnce = 4;
constexpr int64_t kStepsPerList = 60;
constexpr int kAppendTriesMax = 4;
constexpr size_t kListsPerTxnMax = 3;

// The lists that a transaction reads and appends to, and the values that it has read.
struct Plan {
  std::set<int64_t> reads;
  std::set<int64_t> appends;
  int64_t element = 0;
  int tries = 0;
  std::map<int64_t, std::pair<std::string, int64_t>> found;  // text and mod revision of each list
};

Value ListOf(const std::string& text) {
  std::vector<Value> items;
  std::istringstream words(text);
  for (std::string word; words >> word;) items.push_back(NumberOf(word));
  return Value::Vector(std::move(items));
}

std::string ListKey(int64_t list) { return "/append/" + std::to_string(list); }

class AppendWorkload final : public Workload {
 public:
  explicit AppendWorkload(const Context& context) : Workload(context, kAppendClients) {}

  void Step(Slot* slot, Done done) override {
    const size_t at_once = kListsAtOnce * context_.scale;
    const auto lists = static_cast<int64_t>(at_once);
    const int64_t first = steps_++ / kStepsPerList / lists * lists;
    auto plan = std::make_shared<Plan>();
    const size_t count = 1 + prng_.Below(kListsPerTxnMax);
    for (size_t i = 0; i < count; i++) {
      const int64_t list = first + static_cast<int64_t>(prng_.Below(at_once));
      (prng_.OneIn(2) ? plan->reads : plan->appends).insert(list);
      lists_ = std::max(lists_, list + 1);
    }
    Begin(slot, std::move(plan), std::move(done));
  }

  bool LastStep(Slot* slot, Done done) override {
    if (read_at_end_ >= lists_) return false;
    auto plan = std::make_shared<Plan>();
    plan->reads.insert(read_at_end_++);
    Begin(slot, std::move(plan), std::move(done));
    return true;
  }

 protected:
  [[nodiscard]] CheckOptions CheckedAs() const override { return ByModel("append"); }

 private:
  void Begin(Slot* slot, std::shared_ptr<Plan> plan, Done done) {
    if (!plan->appends.empty()) plan->element = ++last_element_;
    recorder_.Invoke(*slot, CallOf(*plan));
    Read(slot, std::move(plan), std::move(done));
  }

  // The reads come first, because they return the lists as they were before the appends.
  [[nodiscard]] static Call CallOf(const Plan& plan) {
    std::vector<Value> parts;
    for (const int64_t list : plan.reads) {
      const auto found = plan.found.find(list);
      parts.push_back(
          Value::Vector({Value::Keyword("r"), Value::Integer(list),
                         found == plan.found.end() ? Value::Nil() : ListOf(found->second.first)}));
    }
    for (const int64_t list : plan.appends) {
      parts.push_back(Value::Vector(
          {Value::Keyword("append"), Value::Integer(list), Value::Integer(plan.element)}));
    }
    return {.f = "txn", .value = Value::Vector(std::move(parts))};
  }

  // Reads all lists of the transaction at one revision. If the transaction appends nothing, it is
  // then complete.
  void Read(Slot* slot, std::shared_ptr<Plan> plan, Done done) {
    std::set<int64_t> lists = plan->reads;
    lists.insert(plan->appends.begin(), plan->appends.end());
    etcdserverpb::TxnRequest txn;
    for (const int64_t list : lists) ThenRange(&txn, ListKey(list));
    Txn(slot, txn, [this, slot, plan, lists, done](Result<etcdserverpb::TxnResponse> answer) {
      if (!answer.ok()) {
        recorder_.Fail(slot, CallOf(*plan));  // the transaction has written nothing yet
        slot->node++;
        return done();
      }
      int place = 0;
      for (const int64_t list : lists) {
        const auto& range = answer->responses(place++).response_range();
        plan->found[list] = range.kvs_size() == 0
                                ? std::pair<std::string, int64_t>()
                                : std::pair(range.kvs(0).value(), range.kvs(0).mod_revision());
      }
      if (!plan->appends.empty()) return Write(slot, plan, done);
      recorder_.Ok(*slot, CallOf(*plan));
      done();
    });
  }

  void Write(Slot* slot, std::shared_ptr<Plan> plan, Done done) {
    etcdserverpb::TxnRequest txn;
    for (const auto& [list, found] : plan->found) CompareMod(&txn, ListKey(list), found.second);
    for (const int64_t list : plan->appends) {
      ThenPut(&txn, ListKey(list), plan->found[list].first + " " + std::to_string(plan->element));
    }
    Txn(slot, txn, [this, slot, plan, done](Result<etcdserverpb::TxnResponse> answer) {
      const Call call = CallOf(*plan);
      if (!answer.ok()) {
        plan->found.clear();  // only a commit confirms the reads
        recorder_.Failed(slot, CallOf(*plan), answer.status());
      } else if (answer->succeeded()) {
        recorder_.Ok(*slot, call);
      } else if (++plan->tries < kAppendTriesMax) {
        return Read(slot, plan, done);
      } else {
        recorder_.Fail(slot, call);
      }
      done();
    });
  }

  int64_t steps_ = 0;
  int64_t lists_ = 0;
  int64_t read_at_end_ = 0;
  int64_t last_element_ = 0;
};

}  // namespace

std::unique_ptr<Workload> MakeAppend(const Workload::Context& context) {
  return std::make_unique<AppendWorkload>(context);
}

}  // namespace keel::jepsen
