#include "tests/sim/node/orders.h"

#include <cstdlib>
#include <iterator>
#include <utility>

namespace keel::nodesim {

namespace {

// The first product sells out.
constexpr int64_t kFirstStock[] = {20, 1'000'000};
constexpr uint64_t kLogins = 13;
constexpr int64_t kDeadlineErrorMsMax = 1'000;

std::string StockKey(size_t product) { return "shop/stock/" + std::to_string(product); }
std::string OrdersOfProduct(size_t product) { return "shop/sold/" + std::to_string(product) + "/"; }
std::string LoginKey(uint64_t login) { return "shop/login/" + std::to_string(login); }
std::string LoginIndexKey(uint64_t login) { return "shop/by-user/" + std::to_string(login); }
uint64_t LoginTtlMs(OpNumber op) { return 200 + op * 131 % 2'800; }

using ShopKeys = std::map<std::string, kv::KeyValue>;

int64_t CounterIn(const ShopKeys& keys, const std::string& key, int64_t if_missing) {
  return keys.contains(key) ? std::strtoll(keys.at(key).value.c_str(), nullptr, 10) : if_missing;
}

int64_t CountBelow(const ShopKeys& keys, const std::string& prefix) {
  return std::distance(keys.lower_bound(prefix), keys.lower_bound(kv::PrefixRange(prefix).end));
}

}  // namespace

kv::TxnOp Orders::MakeOrder(OpNumber op) const {
  const size_t product = op % std::size(kFirstStock);
  const std::string stock = StockKey(product);
  const std::string id = std::to_string(op);
  kv::TxnOp txn{
      .compares = {{.keys = {.begin = stock}, .target = kv::CompareTarget::kCount, .number = 1}},
      .success = {kv::AddOp{.key = "shop/orders", .delta = 1},
                  kv::PutOp{.key = "shop/order/" + id, .value = ValueOf(op, "")},
                  kv::PutOp{.key = OrdersOfProduct(product) + id, .value = ValueOf(op, "")},
                  kv::AddOp{.key = stock, .delta = -1, .min = 0}},
      .failure = {kv::AddOp{.key = stock, .delta = kFirstStock[product]}}};
  if (!options_.uses_ttls) return txn;
  for (const std::string& key : {LoginKey(op % kLogins), LoginIndexKey(op % kLogins)}) {
    txn.success.emplace_back(
        kv::PutOp{.key = key, .value = ValueOf(op, ""), .ttl_ms = LoginTtlMs(op)});
  }
  return txn;
}

std::string Orders::WhyNotExpired() const {
  const RevisionHistory& revisions = options_.tracker->revision_history();
  for (uint64_t login = 0; login < kLogins; ++login) {
    const kv::Event* const last = revisions.LastOf(LoginKey(login), revisions.last());
    if (last != nullptr && last->kind == kv::EventKind::kPut) return last->kv.key + " still exists";
  }
  return "";
}

std::string Orders::CheckSums(const Keys& keys) {
  const int64_t orders = CounterIn(keys, "shop/orders", 0);
  if (CountBelow(keys, "shop/order/") != orders) return "the counter does not match the orders";
  int64_t indexed = 0;
  for (size_t product = 0; product < std::size(kFirstStock); ++product) {
    const int64_t left = CounterIn(keys, StockKey(product), kFirstStock[product]);
    const int64_t sold = CountBelow(keys, OrdersOfProduct(product));
    if (left < 0 || sold + left != kFirstStock[product]) {
      return std::to_string(sold) + " are sold and " + std::to_string(left) + " are left";
    }
    indexed += sold;
  }
  for (auto order = keys.lower_bound("shop/order/");
       order != keys.end() && order->first.starts_with("shop/order/"); ++order) {
    const OpNumber op = OpOfValue(order->second.value);
    const auto entry = keys.find(OrdersOfProduct(op % std::size(kFirstStock)) + std::to_string(op));
    if (entry == keys.end() || entry->second.value != order->second.value)
      return order->first + " is not in the index";
  }
  return indexed == orders ? "" : "the index does not match the orders";
}

std::string Orders::CheckLogins(const Keys& keys) {
  const auto deadline_of = [&](const std::string& key) {
    return keys.contains(key) ? keys.at(key).expires_at_ms : uint64_t{0};
  };
  for (uint64_t login = 0; login < kLogins; ++login) {
    if (deadline_of(LoginKey(login)) != deadline_of(LoginIndexKey(login))) {
      return LoginKey(login) + " does not match its entry in the index";
    }
  }
  return "";
}

std::string Orders::CheckDeadline(const kv::Event& event, const Keys& before) const {
  const auto wall_ms = [this](uint64_t time_us) {
    return static_cast<int64_t>((options_.epoch_us + time_us) / 1'000);
  };
  const auto describe = [&](const char* what, int64_t by_ms) -> std::string {
    if (by_ms <= kDeadlineErrorMsMax) return "";
    return event.kv.key + " " + what + " by " + std::to_string(by_ms) + " ms";
  };
  const int64_t seen_ms = wall_ms(options_.tracker->revision_history().SeenUs(event.kv.mod));
  if (event.kind == kv::EventKind::kDelete) {
    const uint64_t deadline_ms = before.at(event.kv.key).expires_at_ms;
    if (deadline_ms == 0) return event.kv.key + " was deleted without a deadline";
    return describe("has expired early", static_cast<int64_t>(deadline_ms) - seen_ms);
  }
  if (event.kv.expires_at_ms == 0) return "";
  const OpNumber op = OpOfValue(event.kv.value);
  const auto begins_ms = static_cast<int64_t>(event.kv.expires_at_ms - LoginTtlMs(op));
  const int64_t early_ms = wall_ms(options_.tracker->history().At(op).invoked_us) - begins_ms;
  if (early_ms <= 0) return describe("has a deadline that is late", begins_ms - seen_ms);
  return describe("has a deadline that is early", early_ms);
}

void Orders::Check() const {
  const RevisionHistory& revisions = options_.tracker->revision_history();
  Keys keys;
  for (Revision at = RevisionHistory::kFirst; at <= revisions.last(); at = at.Next()) {
    std::string wrong;
    bool has_changed = false;
    for (const kv::Event& event : revisions.At(at).events) {
      if (!event.kv.key.starts_with("shop/")) continue;
      has_changed = true;
      if (wrong.empty()) wrong = CheckDeadline(event, keys);
      keys[event.kv.key] = event.kv;
      if (event.kind == kv::EventKind::kDelete) keys.erase(event.kv.key);
    }
    if (has_changed && wrong.empty()) wrong = CheckSums(keys);
    if (has_changed && wrong.empty()) wrong = CheckLogins(keys);
    if (wrong.empty()) continue;
    return options_.tracker->Report("orders",
                                    "at revision " + std::to_string(at.value()) + ", " + wrong);
  }
}

}  // namespace keel::nodesim
