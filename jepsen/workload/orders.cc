// A workload of orders. One transaction takes items from a stock that must not fall below zero,
// draws the next order number, and writes the order and its index entry. An order with a negative
// amount refills the stock, which begins empty and runs out often.
//
// A shop has these keys below /orders/SHOP/:
//   stock          the items that are left
//   last           the last order number
//   order/ID       the id that the client gave the order
//   index/ID       its index entry, which must have the same revision
//
// A read numbers the orders by their revisions, which must give the numbers that they have drawn.
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "api/keel/kv.pb.h"
#include "jepsen/checker/workloads/judges.h"
#include "jepsen/workload/workload.h"

namespace keel::jepsen {
namespace {

constexpr size_t kOrderClients = 6;
// After this many steps the workload opens a new shop, because a read returns all its orders.
constexpr int64_t kStepsPerShop = 80;
constexpr uint64_t kShopReadsOf100 = 10;
constexpr uint64_t kRefillsOf100 = 22;

std::string PrefixOfShop(int64_t shop) { return PrefixOf("orders") + std::to_string(shop) + "/"; }

keel::api::TxnRequest MakeOrder(const Call& call) {
  const std::string prefix = PrefixOfShop(call.key->integer);
  const std::string id = std::to_string(call.value.items[0].integer);
  keel::api::TxnRequest txn;
  // The number comes first, so that a refused order has something to take back.
  keel::api::AddRequest* number = txn.add_success()->mutable_request_add();
  number->set_key(prefix + "last");
  number->set_delta(1);
  keel::api::PutRequest* order = txn.add_success()->mutable_request_put();
  order->set_key(prefix + "order/" + id);
  order->set_value(id);
  keel::api::AddRequest* take = txn.add_success()->mutable_request_add();
  take->set_key(prefix + "stock");
  take->set_delta(-call.value.items[1].integer);
  take->set_min(0);
  keel::api::PutRequest* entry = txn.add_success()->mutable_request_put();
  entry->set_key(prefix + "index/" + id);
  entry->set_value(id);
  return txn;
}

Value ShopIn(const etcdserverpb::RangeResponse& range, const std::string& prefix) {
  Value stock = Value::Integer(0);
  Value last = Value::Integer(0);
  std::multimap<int64_t, Value> order_ids;  // both by revision
  std::multimap<int64_t, Value> entry_ids;
  for (const auto& kv : range.kvs()) {
    const std::string name = kv.key().substr(prefix.size());
    if (name == "stock") {
      stock = NumberOf(kv.value());
    } else if (name == "last") {
      last = NumberOf(kv.value());
    } else {
      (name.starts_with("index/") ? entry_ids : order_ids)
          .emplace(kv.mod_revision(), NumberOf(kv.value()));
    }
  }
  std::vector<std::pair<Value, Value>> orders;
  std::map<int64_t, int64_t> numbers;  // by revision
  for (const auto& [revision, id] : order_ids) {
    numbers[revision] = static_cast<int64_t>(orders.size()) + 1;
    orders.emplace_back(Value::Integer(numbers[revision]), id);
  }
  std::vector<std::pair<Value, Value>> index;
  for (const auto& [revision, id] : entry_ids)
    index.emplace_back(id, Value::Integer(numbers[revision]));
  return Value::Map({{Value::Keyword("stock"), stock},
                     {Value::Keyword("last"), last},
                     {Value::Keyword("orders"), Value::Map(std::move(orders))},
                     {Value::Keyword("index"), Value::Map(std::move(index))}});
}

class OrdersWorkload final : public Workload {
 public:
  explicit OrdersWorkload(const Context& context) : Workload(context, kOrderClients) {}

  void Step(Slot* slot, Done done) override {
    const int64_t id = steps_++;
    const int64_t shop = id / kStepsPerShop;
    if (id % kStepsPerShop == 0) unread_.push_back(shop);
    if (prng_.Chance(kShopReadsOf100, 100)) {
      return Read(slot, shop, [done](bool /*is_read*/) { done(); });
    }
    const int64_t amount = prng_.Chance(kRefillsOf100, 100)
                               ? -static_cast<int64_t>(prng_.Between(3, 8))
                               : static_cast<int64_t>(prng_.Between(1, 3));
    Order(slot,
          {.f = "order",
           .value = Value::Vector({Value::Integer(id), Value::Integer(amount)}),
           .key = Value::Integer(shop)},
          std::move(done));
  }

  bool LastStep(Slot* slot, Done done) override {
    if (unread_.empty()) return false;
    const int64_t shop = unread_.back();
    unread_.pop_back();
    Read(slot, shop, [this, shop, done](bool is_read) {
      if (is_read) return done();
      unread_.push_back(shop);
      client_->executor()->PostAfter(kLastStepPauseUs, done);
    });
    return true;
  }

  [[nodiscard]] Result<Report> Judge(const PairedHistory& history) const override {
    return JudgeOrders(history);
  }

 private:
  void Order(Slot* slot, Call call, Done done) {
    recorder_.Invoke(*slot, call);
    SendRequest<keel::api::TxnResponse>(
        slot, kKeelTxnPath, MakeOrder(call),
        [this, slot, call, done](const Result<keel::api::TxnResponse>& reply) mutable {
          if (reply.ok()) {
            std::vector<Value> sums;
            for (const auto& one : reply->responses()) {
              if (one.has_response_add())
                sums.push_back(Value::Integer(one.response_add().value()));
            }
            call.value = Value::Vector(std::move(sums));
            recorder_.Ok(*slot, call);
          } else if (reply.status().code() == Code::kOutOfRange &&
                     CertainlyNotDone(reply.status())) {
            call.value = Value::Keyword("refused");
            recorder_.Ok(*slot, call);
          } else {
            recorder_.Failed(slot, call, reply.status());
          }
          done();
        });
  }

  void Read(Slot* slot, int64_t shop, std::function<void(bool is_read)> done) {
    Call call{.f = "read", .value = Value::Nil(), .key = Value::Integer(shop)};
    recorder_.Invoke(*slot, call);
    const std::string prefix = PrefixOfShop(shop);
    Range(slot, RangeOfPrefix(prefix),
          [this, slot, call, prefix, done](const Result<KeyValues>& reply) mutable {
            if (reply.ok()) call.value = ShopIn(*reply, prefix);
            recorder_.Answered(slot, call, reply.status());
            done(reply.ok());
          });
  }

  int64_t steps_ = 0;
  std::vector<int64_t> unread_;  // the shops that the last steps still have to read
};

}  // namespace

std::unique_ptr<Workload> MakeOrders(const Workload::Context& context) {
  return std::make_unique<OrdersWorkload>(context);
}

}  // namespace keel::jepsen
