// The shop's access to Keel: transactions on JSON values, watches, and a cache.
//
// All of it runs on the event loop. A failure of Keel becomes an Error with status 503.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include <keel/keel.h>
#include "examples/shop/common/basics.h"

namespace shop {

namespace client = keel::client;

// The options that the flags describe, and the one client of this process.
[[nodiscard]] client::Options KeelOptions();
[[nodiscard]] const client::Client* Keel();

[[noreturn]] void ThrowUnavailable(const keel::Status& status);
template <class T>
T ValueOrThrow(keel::Result<T> result) {
  if (!result.ok()) ThrowUnavailable(result.status());
  return std::move(*result);
}

// The values of a prefix, by the rest of their keys. A value that is not JSON is null.
using Entries = std::map<std::string, Json>;

struct Page {
  std::string after;  // the key at which the previous page ended, without the prefix
  uint64_t limit = 0;
  bool newest_first = false;
};

// The results of reads at one revision.
struct Snapshot {
  keel::Revision revision;
  std::map<std::string, std::vector<client::KeyValue>> results;
};

// Reads keys at one revision and collects writes. Commit() sends the writes as one Keel
// transaction, on condition that no key that was read has changed. Reads do not see the writes.
class Transaction {
 public:
  // With `shards`, the keys are those of a ShardedKv.
  explicit Transaction(Context context, const client::Shards* shards = nullptr);

  Async<std::optional<Json>> Get(std::string key);
  // Throws an Error with status 404 if the key is missing. `what` is a name such as "order".
  Async<Json> Require(std::string key, std::string what);
  // Commit() notices keys that were put into the range, but not keys that were deleted.
  Async<Entries> List(std::string prefix);
  Async<Entries> List(std::string prefix, Page page);

  void Put(std::string key, const Json& value, client::LeaseId lease = {});
  // Returns a lease that ends after `lifetime`, or up to a tenth later.
  Async<client::LeaseId> LeaseFor(Duration lifetime);
  // Puts a key with such a lease.
  Async<> PutFor(Duration lifetime, std::string key, Json value);
  void Delete(std::string key);

  // If another client was faster, this throws an exception that makes Transact() start again.
  Async<> Commit();

  [[nodiscard]] const Context& context() const { return context_; }
  // The revision of all reads.
  [[nodiscard]] keel::Revision revision() const { return snapshot_.revision; }

 private:
  friend Async<> Transact(Context, std::function<Async<>(Transaction&)>, const client::Shards*);

  Async<std::vector<client::KeyValue>> Read(client::GetRequest request);
  Async<keel::Result<client::TxnResult>> Send(client::Txn txn);

  const Context context_;
  const client::Shards* const shards_;
  Snapshot snapshot_;
  client::Txn txn_;
};

// Runs `work` and commits its writes. After a conflict it runs `work` again, until the deadline.
Async<> Transact(Context context, std::function<Async<>(Transaction&)> work,
                 const client::Shards* shards = nullptr);

// Calls `on_change` for each change below the prefix, for as long as the process runs. It passes an
// event with an empty key at first, and whenever changes may have been missed.
void Watch(std::string prefix, std::function<void(const client::Event&)> on_change);

// Keeps the values below a prefix in memory until a watch reports that they have changed.
class Cache {
 public:
  explicit Cache(std::string prefix);
  // `name` is the rest of the key.
  Async<std::optional<Json>> Get(Context context, std::string name);

 private:
  const std::string prefix_;
  std::map<std::string, Json> values_;
  uint64_t changes_ = 0;
};

}  // namespace shop
