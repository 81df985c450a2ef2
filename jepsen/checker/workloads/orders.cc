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

int64_t OrderIdOf(const Operation& order) { return order.input.items[0].integer; }
int64_t AmountOf(const Operation& order) { return order.input.items[1].integer; }
bool IsRefused(const Operation& order) { return order.output.IsKeyword("refused"); }
bool IsAccepted(const Operation& order) { return order.output.IsPair(); }

bool IsWellFormedForShop(const Operation& operation) {
  const bool is_ok = operation.outcome == Outcome::kOk;
  if (operation.f == "order") {
    return operation.input.IsPair() && (!is_ok || IsRefused(operation) || IsAccepted(operation));
  }
  const auto has = [&](const char* name) { return operation.output.Find(name) != nullptr; };
  return operation.f == "read" &&
         (!is_ok || (has("stock") && has("last") && has("orders") && has("index")));
}

// Checks one shop. The order numbers say in which sequence the orders took effect, so no search is
// needed.
class ShopJudge {
 public:
  void Add(const Operation& operation) {
    if (operation.f == "order") {
      orders_[OrderIdOf(operation)] = &operation;
    } else if (operation.outcome == Outcome::kOk) {
      reads_.push_back(&operation);
    }
  }

  std::optional<Judgement> FindAnomaly() {
    for (const auto& [id, order] : orders_) {
      if (!IsAccepted(*order)) continue;
      if (auto wrong = Assign(order->output.items[0].integer, {order, order})) return wrong;
    }
    for (const Operation* read : reads_) {
      if (auto wrong = ReadTable(*read)) return wrong;
      if (auto wrong = CheckCounters(*read)) return wrong;
      if (auto wrong = CheckIndex(*read)) return wrong;
      if (auto wrong = CheckReplies(*read)) return wrong;
    }
    return std::nullopt;
  }

 private:
  struct Numbered {
    const Operation* order = nullptr;
    const Operation* witness = nullptr;  // the operation whose reply showed the number
  };

  // All replies must agree on the number of each order, and on the order with each number.
  std::optional<Judgement> Assign(int64_t number, Numbered seen) {
    const Numbered& first = by_number_.try_emplace(number, seen).first->second;
    if (first.order != seen.order) {
      return Wrong("number-twice", "two orders have the number " + std::to_string(number),
                   {first.witness, seen.witness});
    }
    const int64_t id = OrderIdOf(*seen.order);
    const int64_t other = numbers_.try_emplace(id, number).first->second;
    if (other == number) return std::nullopt;
    return Wrong("order-twice",
                 "the order " + std::to_string(id) + " has the numbers " + std::to_string(other) +
                     " and " + std::to_string(number),
                 {seen.order, seen.witness});
  }

  // Fills `table_` and `stocks_` from the orders that the read has found.
  std::optional<Judgement> ReadTable(const Operation& read) {
    table_.clear();
    stocks_ = {0};
    const std::vector<Value>& rows = read.output.Find("orders")->items;
    for (size_t i = 0; i < rows.size(); i += 2) {
      const auto number = static_cast<int64_t>(table_.size()) + 1;
      const std::string name = "number " + std::to_string(number);
      if (rows[i].integer != number) return Wrong("number-gap", name + " is missing", {&read});
      const auto found =
          rows[i + 1].IsInteger() ? orders_.find(rows[i + 1].integer) : orders_.end();
      if (found == orders_.end() || found->second->called > read.answered) {
        return Wrong("unknown-order", "no client has sent " + name, {&read});
      }
      const Operation* order = found->second;
      if (order->outcome == Outcome::kFailed || IsRefused(*order)) {
        return Wrong("refused-order-exists", name + " was refused", {order, &read});
      }
      if (auto wrong = Assign(number, {order, &read})) return wrong;
      table_.push_back(order);
      stocks_.push_back(stocks_.back() - AmountOf(*order));
      if (stocks_.back() < 0) {
        return Wrong("oversold", name + " takes more than the stock has", {order, &read});
      }
    }
    return std::nullopt;
  }

  [[nodiscard]] std::optional<Judgement> CheckCounters(const Operation& read) const {
    const auto count = static_cast<int64_t>(table_.size());
    if (*read.output.Find("last") != Value::Integer(count)) {
      return Wrong("number-gap", "the last number must be " + std::to_string(count), {&read});
    }
    if (*read.output.Find("stock") == Value::Integer(stocks_.back())) return std::nullopt;
    return Wrong("wrong-stock", "the orders leave a stock of " + std::to_string(stocks_.back()),
                 {&read});
  }

  [[nodiscard]] std::optional<Judgement> CheckIndex(const Operation& read) const {
    std::vector<std::pair<Value, Value>> entries;
    entries.reserve(table_.size());
    for (const Operation* order : table_) {
      entries.emplace_back(order->input.items[0], Value::Integer(numbers_.at(OrderIdOf(*order))));
    }
    if (*read.output.Find("index") == Value::Map(std::move(entries))) return std::nullopt;
    return Wrong("wrong-index", "the index does not match the orders", {&read});
  }

  // Compares the table with the replies that the clients had got before the read began.
  [[nodiscard]] std::optional<Judgement> CheckReplies(const Operation& read) const {
    for (const auto& [number, numbered] : by_number_) {
      if (numbered.witness->answered > read.called) continue;
      if (number < 1 || number > static_cast<int64_t>(table_.size())) {
        return Wrong("lost-order", "number " + std::to_string(number) + " is gone",
                     {numbered.witness, &read});
      }
      const Operation* order = numbered.order;
      if (IsAccepted(*order) && order->output.items[1].integer != stocks_[number]) {
        return Wrong("wrong-stock", "the order left a stock of " + std::to_string(stocks_[number]),
                     {order, &read});
      }
    }
    for (const auto& [id, order] : orders_) {
      if (!IsRefused(*order) || order->answered > read.called || WasShort(*order)) continue;
      return Wrong("wrong-refusal", "the stock was large enough during the whole call",
                   {order, &read});
    }
    return std::nullopt;
  }

  // Returns whether the stock may have been too small for the order at some time during its call.
  [[nodiscard]] bool WasShort(const Operation& refused) const {
    bool was_short = stocks_[0] < AmountOf(refused);
    for (size_t i = 0; i < table_.size() && table_[i]->called < refused.answered; i++) {
      if (IsAccepted(*table_[i]) && table_[i]->answered < refused.called) was_short = false;
      was_short = was_short || stocks_[i + 1] < AmountOf(refused);
    }
    return was_short;
  }

  std::map<int64_t, const Operation*> orders_;  // by id
  std::vector<const Operation*> reads_;
  std::map<int64_t, Numbered> by_number_;
  std::map<int64_t, int64_t> numbers_;  // by id
  // The orders in the read that is being checked, and the stock before the first and after each.
  std::vector<const Operation*> table_;
  std::vector<int64_t> stocks_;
};

}  // namespace

Result<Report> JudgeOrders(const PairedHistory& history) {
  return JudgeEachShop<ShopJudge>(history,
                                  {.name = "orders",
                                   .is_well_formed = IsWellFormedForShop,
                                   .complaint = "this is neither an :order nor a :read of a shop",
                                   .write = "order"});
}

}  // namespace keel::jepsen
