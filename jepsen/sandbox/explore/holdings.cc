#include "jepsen/sandbox/explore/holdings.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "api/errors/errors.h"
#include "api/etcdserverpb/lease.pb.h"
#include "api/keel/kv.pb.h"
#include "api/v3lockpb/v3lock.pb.h"
#include "base/bytes.h"

namespace keel::jepsen::explore {
namespace {

constexpr int64_t kDefaultClaimMs = 30'000;
constexpr auto kLeaseOfLock = std::chrono::seconds(60);
constexpr size_t kRowNumberDigits = 20;

// The limit keeps any TTL within the range of a Duration.
Duration DurationOfMs(int64_t time_ms) {
  constexpr int64_t kCenturyMs = int64_t{100} * 365 * 24 * 3'600 * 1'000;
  return std::chrono::milliseconds(std::clamp<int64_t>(time_ms, 0, kCenturyMs));
}

Duration DurationOfClaim(int64_t time_ms) {
  return DurationOfMs(time_ms == 0 ? kDefaultClaimMs : time_ms);
}

std::string KeyOfInsert(const api::InsertRequest& insert, const api::InsertResponse& reply) {
  const std::string number = std::to_string(reply.number());
  return insert.table() + "/" +
         (insert.id().empty() ? std::string(kRowNumberDigits - number.size(), '0') + number
                              : insert.id());
}

// Another client may have stored the key again, and then it is no longer the program's.
Status DeleteIfItExpires(const std::string& key, Duration within, Member* member) {
  api::TxnRequest read;
  read.add_success()->mutable_request_range()->set_key(key);
  api::TxnResponse found;
  KEEL_RETURN_IF_ERROR(member->Call(kKeelTxnPath, read, &found));
  const auto& keys = found.responses(0).response_range().kvs();
  if (keys.empty() || keys[0].expires_at_ms() == 0 ||
      DurationOfMs(keys[0].expires_at_ms() - found.time_ms()) > within) {
    return {};
  }
  api::TxnRequest erase;
  erase.add_success()->mutable_request_delete_range()->set_key(key);
  return member->Call(kKeelTxnPath, erase);
}

}  // namespace

void Holdings::Note(const Exchange& exchange, bool is_reply_lost) {
  const std::string& reply = exchange.replies.back();
  if (exchange.path == kGrantPath || exchange.path == kKeepAlivePath) {
    etcdserverpb::LeaseKeepAliveResponse lease;  // The reply to a grant has these fields too.
    if (!lease.ParseFromString(reply)) return;
    holdings_.erase({.number = lease.id()});
    if (lease.ttl() > 0) Add({.number = lease.id()}, {DurationOfMs(lease.ttl() * 1'000)});
  } else if (exchange.path == kLockPath) {
    // The member grants a lease for a lock that has none, and names the key after it.
    v3lockpb::LockRequest request;
    v3lockpb::LockResponse lock;
    if (!request.ParseFromString(exchange.request_bytes) || request.lease() != 0 ||
        !lock.ParseFromString(reply))
      return;
    const std::string digits = lock.key().substr(lock.key().rfind('/') + 1);
    Add({.number = std::strtoll(digits.c_str(), nullptr, 16)}, {kLeaseOfLock});
  } else if (exchange.path == kRevokePath) {
    etcdserverpb::LeaseRevokeRequest revoke;
    if (revoke.ParseFromString(exchange.request_bytes)) holdings_.erase({.number = revoke.id()});
  } else if (exchange.path == kKeelTxnPath && exchange.request.access != Access::kRead) {
    api::TxnRequest request;
    api::TxnResponse response;
    if (request.ParseFromString(exchange.request_bytes) && response.ParseFromString(reply)) {
      NoteTxn(request, response, is_reply_lost);
    }
  }
}

void Holdings::NoteTxn(const api::TxnRequest& request, const api::TxnResponse& reply,
                       bool is_reply_lost) {
  const auto& operations = reply.succeeded() ? request.success() : request.failure();
  for (int at = 0; at < std::min(operations.size(), reply.responses_size()); at++) {
    const api::RequestOp& op = operations[at];
    const api::ResponseOp& result = reply.responses(at);
    if (op.has_request_txn()) {
      NoteTxn(op.request_txn(), result.response_txn(), is_reply_lost);
    } else if (const api::PutRequest& put = op.request_put(); put.ttl_ms() != 0) {
      Add({Kind::kKey, put.key()}, {DurationOfMs(put.ttl_ms())});
    } else if (put.expires_at_ms() != 0 && reply.time_ms() != 0) {
      Add({Kind::kKey, put.key()}, {DurationOfMs(put.expires_at_ms() - reply.time_ms())});
    } else if (op.has_request_delete_range()) {
      holdings_.erase({Kind::kKey, op.request_delete_range().key()});
    } else if (const api::InsertRequest& insert = op.request_insert(); insert.ttl_ms() != 0) {
      Add({Kind::kKey, KeyOfInsert(insert, result.response_insert())},
          {DurationOfMs(insert.ttl_ms())});
    } else if (result.response_claim().has_task()) {
      const api::Task& task = result.response_claim().task();
      Add({Kind::kClaim, op.request_claim().queue(), task.number()},
          {.duration = DurationOfClaim(op.request_claim().duration_ms()),
           .claim = task.claim(),
           .is_lost = is_reply_lost});
    } else if (op.has_request_settle()) {
      const api::SettleRequest& settle = op.request_settle();
      const Id id{Kind::kClaim, settle.queue(), settle.number()};
      holdings_.erase(id);
      if (settle.action() != api::SettleRequest::EXTEND) continue;
      Add(id, {.duration = DurationOfClaim(settle.duration_ms()), .claim = settle.claim()});
    }
  }
}

void Holdings::Add(const Id& id, Holding holding) {
  if (holding.duration > wait_max_) {
    too_long_ = (id.kind == Kind::kLease ? "a lease of "
                 : id.kind == Kind::kKey ? "a TTL of "
                                         : "a claim of ") +
                ShowSeconds(holding.duration);
  } else {
    holding.end = Now() + holding.duration;
    longest_ = std::max(longest_, holding.duration);
  }
  holdings_[id] = holding;
}

bool Holdings::HasClaim() const {
  return std::ranges::any_of(holdings_, [](const auto& each) {
    return each.first.kind == Kind::kClaim && each.second.end > Now();
  });
}

Time Holdings::End() const {
  Time end;
  for (const auto& [id, holding] : holdings_) end = std::max(end, holding.end);
  return end;
}

std::string Holdings::Describe(const Id& id, Duration duration) {
  const std::string length = ShowSeconds(duration);
  if (id.kind == Kind::kLease) return "a lease of " + length;
  if (id.kind == Kind::kKey) return "the TTL of " + length + " on " + ToPrintable(id.name, 80);
  return "the claim of " + length + " on " + id.name + "/" + std::to_string(id.number);
}

Status Holdings::EndNow(const Id& id, const Holding& holding, Member* member) {
  if (holding.duration > wait_max_) ended_long_ = Describe(id, holding.duration);
  if (id.kind == Kind::kKey) return DeleteIfItExpires(id.name, holding.duration, member);
  Status status;
  if (id.kind == Kind::kLease) {
    etcdserverpb::LeaseRevokeRequest revoke;
    revoke.set_id(id.number);
    status = member->Call(kRevokePath, revoke);
  } else {
    // Unlike a release, this costs the task an attempt, as an expiry does.
    api::TxnRequest txn;
    api::SettleRequest* const settle = txn.add_success()->mutable_request_settle();
    settle->set_queue(id.name);
    settle->set_number(id.number);
    settle->set_claim(holding.claim);
    settle->set_action(api::SettleRequest::EXTEND);
    settle->set_duration_ms(1);
    status = member->Call(kKeelTxnPath, txn);
  }
  const bool has_ended =
      status.code() == Code::kNotFound || ErrorKindOf(status) == ErrorKind::kClaimLost;
  return has_ended ? Status() : status;
}

Result<std::vector<std::string>> Holdings::Take(Which which, Member* member) {
  std::vector<std::string> descriptions;
  // Replies that arrive meanwhile change the map.
  for (const auto& [id, holding] : std::map(holdings_)) {
    const bool is_short = holding.duration <= wait_max_;
    const bool is_ownership = is_short && id.kind != Kind::kKey;
    const bool is_chosen = which == Which::kAll || (which == Which::kShort && is_short) ||
                           which == (is_ownership ? Which::kOwnership : Which::kOthers);
    if (!is_chosen || (member == nullptr && !is_short)) continue;
    has_taken_key_ |= id.kind == Kind::kKey;
    if (member != nullptr) KEEL_RETURN_IF_ERROR(EndNow(id, holding, member));
    holdings_.erase(id);
    descriptions.push_back(Describe(id, holding.duration));
  }
  return descriptions;
}

bool Holdings::EndLostClaims(Member* member) {
  const auto lost = std::ranges::find_if(holdings_, [](auto& each) { return each.second.is_lost; });
  if (lost == holdings_.end()) return false;
  const auto node = holdings_.extract(lost);
  return EndNow(node.key(), node.mapped(), member).ok();
}

}  // namespace keel::jepsen::explore
