// A workload of functions in libkeel's Transact, which read lists and append to them in any order.
// So they read their own writes too. An even list is a plain key, which an append reads and puts
// back. An odd list is the rows that an index finds, and an append inserts one without a read.
#include "jepsen/workload/sdk.h"
#include "jepsen/workload/workload.h"
#include "keel/table.h"

namespace keel::jepsen {
namespace {

constexpr size_t kTransactClients = 6;
constexpr size_t kTransactListsAtOnce = 6;
constexpr int64_t kTransactStepsPerList = 20;

struct ListRow {
  int64_t list = 0;
  int64_t element = 0;
};
KEEL_JSON(ListRow, list, element)

keel::Table<ListRow> ListsTable() {
  return keel::Table<ListRow>(PrefixOf("transact") + "rows", {IndexOn(&ListRow::list)});
}

Value MakeListPart(const char* f, int64_t list, Value value) {
  return Value::Vector({Value::Keyword(f), Value::Integer(list), std::move(value)});
}

// Runs [:append LIST ELEMENT], or [:r LIST nil], which gets the elements in the place of nil.
Status RunListPart(keel::Transaction& txn, Value* part) {
  const bool is_read = part->items[0].text == "r";
  const ListRow added{.list = part->items[1].integer, .element = part->items[2].integer};
  std::vector<Value> elements;
  if (added.list % 2 == 0) {
    const std::string key = PrefixOf("transact") + std::to_string(added.list);
    KEEL_ASSIGN_OR_RETURN(auto list, txn.Get<std::vector<int64_t>>(key));
    if (!list.has_value()) list.emplace();
    for (const int64_t element : *list) elements.push_back(Value::Integer(element));
    list->push_back(added.element);
    if (!is_read) txn.Put(key, *list);
  } else if (is_read) {
    KEEL_ASSIGN_OR_RETURN(auto page,
                          ListsTable().Query(txn, Where(&ListRow::list, added.list).SkipUnfit()));
    for (const auto& row : page.rows) elements.push_back(Value::Integer(row.value.element));
    elements.insert(elements.end(), page.unfit.size(), Value::Nil());
  } else {
    ListsTable().Insert(txn, added);
  }
  if (is_read) part->items[2] = Value::Vector(std::move(elements));
  return {};
}

class TransactWorkload final : public Workload {
 public:
  explicit TransactWorkload(const Context& context) : Workload(context, kTransactClients) {}

  void Prepare(std::function<void(Status)> done) override {
    client_->sdk()->Call([](const keel::Kv& kv) { return ListsTable().Create(kv); },
                         context_.timeout_us, std::move(done));
  }

  void Step(Slot* slot, Done done) override {
    const auto lists = static_cast<int64_t>(kTransactListsAtOnce * context_.scale);
    const int64_t first = steps_++ / kTransactStepsPerList / lists * lists;
    lists_ = first + lists;
    std::vector<Value> parts(prng_.Between(1, 4));
    for (Value& part : parts) {
      const int64_t list = first + static_cast<int64_t>(prng_.Below(static_cast<uint64_t>(lists)));
      part = prng_.OneIn(2) ? MakeListPart("r", list, Value::Nil())
                            : MakeListPart("append", list, Value::Integer(++last_element_));
    }
    Run(slot, std::move(parts), std::move(done));
  }

  bool LastStep(Slot* slot, Done done) override {
    if (lists_ == 0) return false;
    Run(slot, {MakeListPart("r", --lists_, Value::Nil())}, std::move(done));
    return true;
  }

 protected:
  [[nodiscard]] CheckOptions CheckedAs() const override { return ByModel("append"); }

 private:
  void Run(Slot* slot, std::vector<Value> parts, Done done) {
    const Call call{.f = "txn", .value = Value::Vector(std::move(parts))};
    const auto result = std::make_shared<Call>(call);
    const auto transact = [result](const keel::Kv& kv) {
      return keel::Transact(kv, [&](keel::Transaction& txn) {
        for (Value& part : result->value.items) KEEL_RETURN_IF_ERROR(RunListPart(txn, &part));
        return Status();
      });
    };
    recorder_.Invoke(*slot, call);
    client_->sdk()->Call(transact, context_.timeout_us, [=, this](const Status& status) {
      if (status.ok()) {
        recorder_.Ok(*slot, *result);
      } else if (keel::IsOutcomeUnknown(status)) {
        recorder_.Unknown(slot, call);
      } else {
        recorder_.Fail(slot, call);  // libkeel promises that it had no effect
      }
      done();
    });
  }

  int64_t steps_ = 0;
  int64_t lists_ = 0;  // that the last steps must still read
  int64_t last_element_ = 0;
};

}  // namespace

std::unique_ptr<Workload> MakeTransact(const Workload::Context& context) {
  return std::make_unique<TransactWorkload>(context);
}

}  // namespace keel::jepsen
