// Spreads keys over several clusters, and adds clusters while clients read and write.
//
//   Shards shards(&home, {.prefix = "orders/"});
//   ShardedKv orders(&shards);
//   orders.Put("alice/1", "a teapot");
//
// The part of a key before its first slash is its group, here "alice". A group lives in one
// cluster, so a range or a transaction may use any keys of one group, but not of two. The map of
// the clusters is stored in the home cluster, which is also the first shard. Keys cannot have
// leases, because a lease belongs to one cluster. They can have TTLs.
//
// When a group moves, its keys look as if they had been deleted and put again: they get higher
// revisions, their versions begin at 1, and their history is lost (OUT_OF_RANGE). So a transaction
// that compares a revision from before the move fails, as after any other change. The revisions of
// different groups cannot be compared. docs/reference/sdk.md explains how a move works.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "keel/kv.h"

namespace keel::client {

class ShardRouter;

// The connections to all clusters of one map. Any thread may use it. It must outlive its views, and
// the home client, which needs its own thread, must outlive it. The destructor ends all running
// operations with CANCELLED; it must not run on an I/O thread.
class Shards {
 public:
  // The map and all data are below the prefix of `home` followed by `options.prefix`. The other
  // options apply to the connections to the other clusters, whose endpoints come from the map.
  Shards(const Client* home, Options options);
  Shards(const Shards&) = delete;
  Shards& operator=(const Shards&) = delete;
  ~Shards();

  struct Shard {
    std::vector<std::string> endpoints;  // empty for the home cluster
    bool is_complete = true;             // false until Add() has moved all of its keys
    uint64_t keys = 0;
  };
  // Returns the clusters in the order in which they were added.
  [[nodiscard]] Result<std::vector<Shard>> List() const;

  struct Progress {
    uint64_t slots_moved = 0;
    uint64_t slots_to_move = 0;
    uint64_t keys_moved = 0;
  };
  // Adds a cluster to the map and moves its share of the keys there. `on_progress` runs on the
  // calling thread, and interrupts the work by returning false. All keys stay available after an
  // interruption or a crash; call Add() again with the same endpoints to finish.
  Result<Progress> Add(const std::vector<std::string>& endpoints,
                       const std::function<bool(const Progress&)>& on_progress = {}) const;

 private:
  friend class ShardedKv;

  const Client* const home_;
  const Options options_;
  const std::shared_ptr<ShardRouter> router_;
};

struct ChangeRequest {
  KeyRange range;
  // The revision in the header of the read that returned the current state of the range.
  Revision after;
};

// A view (keel/client.h) with the operations of Kv.
class ShardedKv {
 public:
  // `timeout` replaces that of the home client.
  explicit ShardedKv(const Shards* shards, std::optional<Milliseconds> timeout = {})
      : router_(shards->router_), view_(shards->home_, {.timeout = timeout}) {}

  // The key, or nothing if it does not exist.
  KEEL_CLIENT_OPERATION(Result<std::optional<KeyValue>>, Get, std::string);
  KEEL_CLIENT_OPERATION(Result<DeleteResult>, Delete, std::string);
  Result<PutResult> Put(std::string key, std::string value) const {
    return Put(PutRequest{.key = std::move(key), .value = std::move(value)});
  }
  template <class Token>
  auto Put(std::string key, std::string value, Token&& token) const {
    return Put(PutRequest{.key = std::move(key), .value = std::move(value)},
               std::forward<Token>(token));
  }

  KEEL_CLIENT_OPERATION(Result<GetResult>, Get, GetRequest);
  KEEL_CLIENT_OPERATION(Result<PutResult>, Put, PutRequest);
  KEEL_CLIENT_OPERATION(Result<DeleteResult>, Delete, DeleteRequest);
  KEEL_CLIENT_OPERATION(Result<AddResult>, Add, AddRequest);
  KEEL_CLIENT_OPERATION(Result<TxnResult>, Commit, Txn);

  // Watches the range. Returns true as soon as it may have changed, so that the caller should read
  // it again, and false if nothing has happened until the timeout.
  KEEL_CLIENT_OPERATION(Result<bool>, AwaitChange, ChangeRequest);

  // Returns the same view with another timeout.
  [[nodiscard]] ShardedKv WithTimeout(Milliseconds timeout) const {
    ShardedKv copy = *this;
    copy.view_.timeout = timeout;
    return copy;
  }
  [[nodiscard]] const View& view() const { return view_; }

 private:
  std::shared_ptr<ShardRouter> router_;
  View view_;
};

}  // namespace keel::client
