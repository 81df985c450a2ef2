#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "jepsen/checker/workloads/judges.h"
#include "jepsen/checker/workloads/shops.h"

namespace keel::jepsen {
namespace {

bool HasRowsOf(const Value* rows, size_t size) {
  return rows != nullptr && std::ranges::all_of(rows->items, [size](const Value& row) {
           return row.items.size() == size;
         });
}

bool IsWellFormedForTables(const Operation& operation) {
  const Value& output = operation.output;
  if (operation.f == "finish") return operation.input.IsPair();
  if (operation.outcome != Outcome::kOk) return true;
  if (operation.f == "query") {
    return output.IsPair() && HasRowsOf(&output.items[0], 2) && HasRowsOf(&output.items[1], 2);
  }
  return operation.f != "read" ||
         (output.Find("last") != nullptr && output.Find("tasks") != nullptr &&
          HasRowsOf(output.Find("orders"), 3));
}

std::optional<Judgement> CheckQuery(const Operation& query) {
  const auto value_of = [](const Value& row) { return row.items[0].integer; };
  std::vector<Value> rows = query.output.items[1].items;
  std::ranges::stable_sort(rows, {}, value_of);
  if (query.output.items[0].items != rows)
    return Wrong("wrong-index", "the query does not match the rows", {&query});
  if (query.input.text == "code" && std::ranges::adjacent_find(rows, {}, value_of) != rows.end())
    return Wrong("not-unique", "two orders have the same code", {&query});
  return std::nullopt;
}

// Checks the table and the queue of one shop.
class TablesJudge {
 public:
  void Add(const Operation& operation) {
    if (operation.f == "insert") inserts_[operation.input.integer] = &operation;
    if (operation.outcome == Outcome::kOk) answered_[operation.f].push_back(&operation);
  }

  std::optional<Judgement> FindAnomaly() {
    for (const Operation* verify : answered_["verify"]) {
      if (!verify->output.IsNil()) return Wrong("wrong-index", verify->output.text, {verify});
    }
    for (const Operation* query : answered_["query"]) {
      if (auto wrong = CheckQuery(*query)) return wrong;
    }
    if (auto wrong = CheckClaims()) return wrong;
    for (const Operation* read : answered_["read"]) {
      if (auto wrong = CheckOrders(*read)) return wrong;
      if (auto wrong = CheckTasks(*read)) return wrong;
    }
    return std::nullopt;
  }

 private:
  // A claim is a revision, so the highest one of a task is its last.
  std::optional<Judgement> CheckClaims() {
    for (const Operation* finish : answered_["finish"]) {
      const auto [first, is_new] = finishes_.try_emplace(finish->input.items[0].integer, finish);
      if (!is_new) {
        return Wrong("finished-twice", "two workers have finished the task",
                     {first->second, finish});
      }
    }
    for (const Operation* claim : answered_["claim"]) {
      if (!claim->output.IsPair()) continue;
      const auto finish = finishes_.find(claim->output.items[0].integer);
      if (finish != finishes_.end() &&
          finish->second->input.items[1].integer < claim->output.items[1].integer) {
        return Wrong("lost-claim-finishes", "the task was finished without its last claim",
                     {claim, finish->second});
      }
    }
    return std::nullopt;
  }

  std::optional<Judgement> CheckOrders(const Operation& read) {
    std::map<int64_t, int64_t> numbers;  // by id
    int64_t number = 0;
    for (const Value& order : read.output.Find("orders")->items) {
      const std::string name = "number " + std::to_string(++number);
      if (order.items[0].integer != number)
        return Wrong("number-gap", name + " is missing", {&read});
      const auto insert = inserts_.find(order.items[1].integer);
      if (insert == inserts_.end() || insert->second->called > read.answered)
        return Wrong("unknown-order", "no client has sent " + name, {&read});
      if (insert->second->outcome == Outcome::kFailed)
        return Wrong("refused-order-exists", name + " was refused", {insert->second, &read});
      if (!numbers.emplace(insert->first, number).second)
        return Wrong("order-twice", name + " repeats an order", {insert->second, &read});
    }
    if (read.output.Find("last")->integer != number)
      return Wrong("number-gap", "the last number must be " + std::to_string(number), {&read});
    for (const Operation* insert : answered_["insert"]) {
      if (insert->answered < read.called &&
          numbers[insert->input.integer] != insert->output.integer) {
        return Wrong("lost-order", "the order is gone, or has another number", {insert, &read});
      }
    }
    return std::nullopt;
  }

  [[nodiscard]] std::optional<Judgement> CheckTasks(const Operation& read) const {
    std::map<int64_t, int64_t> tasks;  // how many each order has
    for (const Value& order : read.output.Find("tasks")->items) tasks[order.integer]++;
    const std::vector<Value>& orders = read.output.Find("orders")->items;
    for (const Value& order : orders) {
      const int64_t number = order.items[0].integer;
      const int64_t done = order.items[2].integer;
      const std::string name = "the task of number " + std::to_string(number);
      if (done > 1) return Wrong("finished-twice", name + " was done again", {&read});
      if (done + tasks[number] == 0) return Wrong("lost-task", name + " is gone", {&read});
      if (done + tasks[number] > 1) return Wrong("extra-task", name + " is left over", {&read});
      const auto finish = finishes_.find(number);
      if (done == 0 && finish != finishes_.end() && finish->second->answered < read.called)
        return Wrong("lost-finish", name + " is back", {finish->second, &read});
    }
    if (tasks.size() == orders.size()) return std::nullopt;
    return Wrong("extra-task", "a task refers to no order", {&read});
  }

  std::map<int64_t, const Operation*> inserts_;                    // by id
  std::map<std::string, std::vector<const Operation*>> answered_;  // by function
  std::map<int64_t, const Operation*> finishes_;                   // by the order's number
};

}  // namespace

Result<Report> JudgeTables(const PairedHistory& history) {
  return JudgeEachShop<TablesJudge>(history,
                                    {.name = "tables",
                                     .is_well_formed = IsWellFormedForTables,
                                     .complaint = "this is no operation on the tables of a shop",
                                     .write = "insert"});
}

}  // namespace keel::jepsen
