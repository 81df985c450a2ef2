#include "examples/shop/common/store.h"

#include <gflags/gflags.h>

#include <sstream>
#include <utility>

DEFINE_string(endpoints, "127.0.0.1:2379", "Addresses of Keel's members, separated by commas.");
DEFINE_string(cacert, "", "File with the CA of Keel's members; empty: no TLS.");
DEFINE_string(cert, "", "File with this service's certificate, which names its Keel user.");
DEFINE_string(key, "", "File with the key of that certificate.");

namespace shop {

namespace {

struct Conflict : Error {
  Conflict() : Error(503, "unavailable", "another request has changed the same data: try again") {}
  // The new results of the same reads. With them the next attempt needs only one request to Keel,
  // so that it rarely meets another conflict.
  Snapshot snapshot;
};

std::string NameOf(const client::GetRequest& read) {
  return read.range.begin + '\0' + read.range.end + '\0' + std::to_string(read.limit) +
         (read.order == client::GetRequest::Order::kDescend ? "-" : "+");
}

constexpr size_t kCacheValuesMax = 10'000;
// Keel checks the permission for all keys of a lease at each put, so a lease should have few keys.
constexpr int kUsesOfLeaseMax = 50;

// Keys that expire at about the same time share a lease, which saves a request for most of them.
struct SharedLease {
  client::LeaseId id;
  std::chrono::steady_clock::time_point usable_until;
  int uses = 0;
};
std::map<Duration, SharedLease>& SharedLeases() {
  static std::map<Duration, SharedLease> by_lifetime;
  return by_lifetime;
}

Async<> FollowChanges(std::string prefix, std::function<void(const client::Event&)> on_change) {
  const client::GetRequest now{.range = client::KeyRange::One(prefix)};
  const client::Kv kv(Keel());
  const auto start = ValueOrThrow(co_await kv.Get(now, use_awaitable));
  client::Watcher watcher(
      Keel(), {.range = client::KeyRange::Prefix(prefix), .start = start.header.revision.Next()});
  on_change(client::Event());
  while (true) {
    const auto batch = ValueOrThrow(co_await watcher.Next(use_awaitable));
    for (const client::Event& event : batch.events) on_change(event);
  }
}

}  // namespace

client::Options KeelOptions() {
  // After a short wait for one member, libkeel tries another.
  client::Options options{.endpoints = {},
                          .timeout = 5s,
                          .attempt_timeout = 200ms,
                          .backoff_max = 100ms,
                          .keepalive_interval = 5s};
  std::istringstream list(FLAGS_endpoints);
  for (std::string each; std::getline(list, each, ',');) options.endpoints.push_back(each);
  if (!FLAGS_cacert.empty()) {
    options.tls = client::TlsOptions{
        .certificate_file = FLAGS_cert, .key_file = FLAGS_key, .trusted_ca_file = FLAGS_cacert};
  }
  return options;
}

const client::Client* Keel() {
  static const client::Client client(KeelOptions());
  return &client;
}

void ThrowUnavailable(const keel::Status& status) {
  throw Error(503, "unavailable", "Keel: " + status.ToString());
}

Transaction::Transaction(Context context, const client::Shards* shards)
    : context_(std::move(context)), shards_(shards) {}

Async<keel::Result<client::TxnResult>> Transaction::Send(client::Txn txn) {
  if (shards_ != nullptr) {
    const client::ShardedKv kv(shards_, context_.TimeLeft());
    co_return co_await kv.Commit(std::move(txn), use_awaitable);
  }
  const client::Kv kv(Keel(), {.timeout = context_.TimeLeft()});
  co_return co_await kv.Commit(std::move(txn), use_awaitable);
}

Async<std::vector<client::KeyValue>> Transaction::Read(client::GetRequest request) {
  txn_.Else(request);
  const std::string name = NameOf(request);
  if (snapshot_.results.contains(name)) co_return snapshot_.results[name];
  request.revision = revision();
  client::Txn read;
  read.Then(std::move(request));
  keel::Result<client::TxnResult> result = co_await Send(std::move(read));
  // The revision is gone: it was compacted, or the keys have moved to another shard.
  if (result.status().code() == keel::Code::kOutOfRange) throw Conflict();
  const client::TxnResult found = ValueOrThrow(std::move(result));
  if (revision().IsNone()) snapshot_.revision = found.header.revision;
  co_return snapshot_.results[name] = found.Get(0).kvs;
}

Async<std::optional<Json>> Transaction::Get(std::string key) {
  const client::GetRequest request{.range = client::KeyRange::One(key)};
  const std::vector<client::KeyValue> found = co_await Read(request);
  txn_.If(client::ModRevisionOf(key) == (found.empty() ? keel::Revision() : found[0].mod_revision));
  if (found.empty()) co_return std::nullopt;
  co_return std::make_optional(Json::parse(found[0].value));
}

Async<Json> Transaction::Require(std::string key, std::string what) {
  std::optional<Json> found = co_await Get(std::move(key));
  if (!found) throw Error(404, "not_found", "there is no such " + what);
  co_return std::move(*found);
}

Async<Entries> Transaction::List(std::string prefix) { return List(std::move(prefix), {}); }

Async<Entries> Transaction::List(std::string prefix, Page page) {
  client::GetRequest request{.range = client::KeyRange::Prefix(prefix), .limit = page.limit};
  if (page.newest_first) {
    request.order = client::GetRequest::Order::kDescend;
    if (!page.after.empty()) request.range.end = prefix + page.after;
  } else if (!page.after.empty()) {
    request.range.begin = prefix + page.after + '\0';
  }
  const std::vector<client::KeyValue> found = co_await Read(request);
  txn_.If(client::ModRevisionOf(request.range) < revision().Next());
  Entries entries;
  for (const client::KeyValue& kv : found) {
    const Json value = Json::parse(kv.value, nullptr, false);
    entries[kv.key.substr(prefix.size())] = value.is_discarded() ? Json() : value;
  }
  co_return entries;
}

void Transaction::Put(std::string key, const Json& value, client::LeaseId lease) {
  txn_.Then(client::PutRequest{.key = std::move(key), .value = value.dump(), .lease = lease});
}

Async<client::LeaseId> Transaction::LeaseFor(Duration lifetime) {
  const auto now = std::chrono::steady_clock::now();
  SharedLease lease = SharedLeases()[lifetime];
  if (now >= lease.usable_until || lease.uses >= kUsesOfLeaseMax) {
    const client::Leases leases(Keel(), {.timeout = context_.TimeLeft()});
    const client::GrantRequest request{std::chrono::ceil<client::Seconds>(lifetime * 11 / 10)};
    const auto granted = ValueOrThrow(co_await leases.Grant(request, use_awaitable));
    lease = {.id = granted.id, .usable_until = now + lifetime / 10};
  }
  ++lease.uses;
  SharedLeases()[lifetime] = lease;
  co_return lease.id;
}

Async<> Transaction::PutFor(Duration lifetime, std::string key, Json value) {
  const client::LeaseId lease = co_await LeaseFor(lifetime);
  Put(std::move(key), value, lease);
}

void Transaction::Delete(std::string key) {
  txn_.Then(client::DeleteRequest{.range = client::KeyRange::One(std::move(key))});
}

Async<> Transaction::Commit() {
  if (txn_.then_steps().empty()) co_return;
  const client::Txn txn = std::exchange(txn_, {});
  keel::Result<client::TxnResult> result = co_await Send(txn);
  // A lease is gone, for example after a restore.
  if (result.status().code() == keel::Code::kNotFound) SharedLeases().clear();
  const client::TxnResult outcome = ValueOrThrow(std::move(result));
  if (outcome.succeeded) co_return;
  Conflict conflict;
  conflict.snapshot.revision = outcome.header.revision;
  for (size_t step = 0; step < txn.else_steps().size(); ++step) {
    const auto& read = std::get<client::GetRequest>(txn.else_steps()[step]);
    conflict.snapshot.results[NameOf(read)] = outcome.Get(step).kvs;
  }
  throw conflict;
}

Async<> Transact(Context context, std::function<Async<>(Transaction&)> work,
                 const client::Shards* shards) {
  Snapshot snapshot;
  while (true) {
    try {
      Transaction txn(context, shards);
      txn.snapshot_ = std::move(snapshot);
      co_await work(txn);
      co_await txn.Commit();
      co_return;
    } catch (Conflict& conflict) {
      ++Metric("shop_conflicts_total");
      snapshot = std::move(conflict.snapshot);
    }
  }
}

void Watch(std::string prefix, std::function<void(const client::Event&)> on_change) {
  Repeat("watch " + prefix, [prefix, on_change] { return FollowChanges(prefix, on_change); });
}

Cache::Cache(std::string prefix) : prefix_(std::move(prefix)) {
  Watch(prefix_, [this](const client::Event& event) {
    ++changes_;
    if (event.kv.key.empty()) values_.clear();
    values_.erase(event.kv.key);
  });
}

Async<std::optional<Json>> Cache::Get(Context context, std::string name) {
  const std::string key = prefix_ + name;
  const auto cached = values_.find(key);
  ++Metric("shop_cache_" + std::string(cached == values_.end() ? "misses" : "hits") +
           "_total{prefix=\"" + prefix_ + "\"}");
  if (cached != values_.end()) co_return std::make_optional(cached->second);

  const uint64_t changes_before = changes_;
  Transaction txn(std::move(context));
  std::optional<Json> value = co_await txn.Get(key);
  // If the watch has reported a change meanwhile, the value may already be old.
  if (value && changes_ == changes_before) {
    if (values_.size() == kCacheValuesMax) values_.clear();
    values_[key] = *value;
  }
  co_return value;
}

}  // namespace shop
