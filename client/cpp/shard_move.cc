// Adds a cluster to the shards, and moves its slots one at a time (client/cpp/core/shard_layout.h).
#include <chrono>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "client/cpp/core/shard_layout.h"
#include "keel/lease.h"
#include "keel/pages.h"
#include "keel/sharded_kv.h"

namespace keel::client {

namespace {

// These are below the default limits of a server for one transaction.
constexpr size_t kCopyOpsMax = 100;
constexpr size_t kCopyBytesMax = size_t{512} << 10;
constexpr uint64_t kMovePageKeys = 500;
// If the process dies during a move, the slot stays frozen for this long.
constexpr Seconds kFreezeTtl{2};
constexpr int kMoveAttemptsMax = 10;
constexpr Milliseconds kMoveRetryDelay{500};

// Blocking access to all clusters of a map.
class ShardClusters {
 public:
  ShardClusters(const Client* home, const Options& options) : home_(home), options_(options) {}

  // Returns the revision of the map, or none if there is no map yet.
  Result<Revision> LoadMap() {
    KEEL_ASSIGN_OR_RETURN(const std::optional<KeyValue> stored, KvOf(0).Get(shard::kMapKey));
    KEEL_ASSIGN_OR_RETURN(map, shard::Map::Decode(stored));
    return stored.has_value() ? stored->mod_revision : Revision();
  }
  const Client* ClientOf(size_t cluster) {
    if (cluster == 0) return home_;
    if (others_.size() < cluster) others_.resize(cluster);
    std::unique_ptr<Client>& client = others_[cluster - 1];
    if (client == nullptr) client = shard::Connect(home_, options_, map.clusters[cluster]);
    return client.get();
  }
  Kv KvOf(size_t cluster) { return Kv(ClientOf(cluster), {.prefix = options_.prefix}); }
  Result<GetResult> Count(size_t cluster, KeyRange range) {
    Result<GetResult> count = KvOf(cluster).Get({.range = std::move(range), .count_only = true});
    if (count.ok() || cluster == 0) return count;
    return count.status().WithContext("the cluster at " + map.clusters[cluster].front());
  }

  shard::Map map;

 private:
  const Client* const home_;
  const Options& options_;
  std::vector<std::unique_ptr<Client>> others_;
};

// One attempt to move a slot. It copies the keys while clients still use them, freezes the slot,
// copies what has changed meanwhile, and turns the gate to the target. That last transaction is the
// moment of the move; until then no client goes to the target.
//
// The attempt returns ABORTED if a newer attempt has overtaken it or its lease has expired.
class SlotMove {
 public:
  SlotMove(ShardClusters* clusters, shard::Slot slot)
      : target_number_(clusters->map.clusters.size() - 1),
        source_client_(clusters->ClientOf(shard::OwnerOf(slot, target_number_))),
        source_(clusters->KvOf(shard::OwnerOf(slot, target_number_))),
        target_(clusters->KvOf(target_number_)),
        slot_(slot),
        data_(KeyRange::Prefix(shard::DataPrefix(slot))),
        gate_(shard::GateKey(slot)) {}

  // Returns the number of keys that this attempt has moved.
  Result<uint64_t> Run() {
    KEEL_ASSIGN_OR_RETURN(const TxnResult begun,
                          source_.Commit(Txn()
                                             .If(Missing(gate_))
                                             .Then(PutRequest{.key = shard::ExportKey(slot_)})
                                             .Else(GetRequest{.range = KeyRange::One(gate_)})));
    if (!begun.succeeded) {
      const std::vector<KeyValue>& gate = begun.Get(0).kvs;
      if (gate.empty() || gate[0].value.empty()) return Overtaken();
      return uint64_t{0};  // the slot has already moved
    }
    token_ = begun.header.revision;
    KEEL_RETURN_IF_ERROR(ClaimTarget());
    KEEL_ASSIGN_OR_RETURN(const Revision copied, CopyChangesAfter(Revision()));

    // If a step fails, the destructor revokes the lease, which thaws the slot.
    KEEL_ASSIGN_OR_RETURN(const Lease lease, Lease::Grant(source_client_, {.ttl = kFreezeTtl}));
    KEEL_ASSIGN_OR_RETURN(
        const Revision frozen,
        Commit(source_, Txn()
                            .If(ModRevisionOf(shard::ExportKey(slot_)) == token_, Missing(gate_))
                            .Then(PutRequest{.key = gate_, .lease = lease.id()})));
    KEEL_RETURN_IF_ERROR(CopyChangesAfter(copied).status());
    KEEL_RETURN_IF_ERROR(CopyDeletions());
    Txn finish;
    finish.If(ModRevisionOf(gate_) == frozen);
    finish.Then(PutRequest{.key = gate_, .value = std::to_string(target_number_)},
                DeleteRequest{.range = KeyRange::One(shard::ExportKey(slot_))},
                DeleteRequest{.range = data_});
    KEEL_RETURN_IF_ERROR(Commit(source_, std::move(finish)).status());
    return uint64_t{copied_keys_.size()};
  }

 private:
  static Status Overtaken() {
    return Aborted("another process moves the same keys, or this one was too slow: try again");
  }
  static Result<Revision> Commit(const Kv& kv, Txn txn) {
    KEEL_ASSIGN_OR_RETURN(const TxnResult result, kv.Commit(std::move(txn)));
    if (!result.succeeded) return Overtaken();
    return result.header.revision;
  }
  // Tokens are padded, so that they compare as numbers do.
  [[nodiscard]] std::string TokenText() const { return PadNumber(token_.value()); }

  // Fences off all older attempts, and deletes what they have copied.
  Status ClaimTarget() {
    Txn claim;
    claim.If(ValueOf(shard::ImportKey(slot_)) > TokenText());
    claim.Else(PutRequest{.key = shard::ImportKey(slot_), .value = TokenText()},
               DeleteRequest{.range = data_});
    KEEL_ASSIGN_OR_RETURN(const TxnResult result, target_.Commit(std::move(claim)));
    return result.succeeded ? Overtaken() : Status();
  }

  // Returns the revision up to which the target now has all puts.
  Result<Revision> CopyChangesAfter(Revision revision) {
    Pages pages =
        source_.List({.range = data_, .mod_revision_min = revision.Next()}, kMovePageKeys);
    for (const KeyValue& kv : pages) {
      copied_keys_.insert(kv.key);
      PutRequest copy{.key = kv.key, .value = kv.value, .expires_at_ms = kv.expires_at_ms};
      KEEL_RETURN_IF_ERROR(Write(std::move(copy), kv.key.size() + kv.value.size()));
    }
    KEEL_RETURN_IF_ERROR(pages.status());
    KEEL_RETURN_IF_ERROR(Flush());
    return pages.revision();
  }

  Status CopyDeletions() {
    std::set<std::string> deleted = std::exchange(copied_keys_, {});
    Pages pages = source_.List({.range = data_, .keys_only = true}, 10 * kMovePageKeys);
    for (const KeyValue& kv : pages) copied_keys_.insert(deleted.extract(kv.key));
    KEEL_RETURN_IF_ERROR(pages.status());
    for (const std::string& key : deleted) {
      KEEL_RETURN_IF_ERROR(Write(DeleteRequest{.range = KeyRange::One(key)}, key.size()));
    }
    return Flush();
  }

  Status Write(Txn::Step step, size_t size_bytes) {
    if (batch_.then_steps().size() == kCopyOpsMax || batch_bytes_ + size_bytes > kCopyBytesMax) {
      KEEL_RETURN_IF_ERROR(Flush());
    }
    batch_.Then(std::move(step));
    batch_bytes_ += size_bytes;
    return {};
  }

  Status Flush() {
    if (batch_.then_steps().empty()) return {};
    batch_bytes_ = 0;
    batch_.If(ValueOf(shard::ImportKey(slot_)) == TokenText());
    return Commit(target_, std::exchange(batch_, {})).status();
  }

  const size_t target_number_;
  const Client* const source_client_;
  const Kv source_;
  const Kv target_;
  const shard::Slot slot_;
  const KeyRange data_;
  const std::string gate_;
  Revision token_;
  std::set<std::string> copied_keys_;
  Txn batch_;
  size_t batch_bytes_ = 0;
};

Result<uint64_t> MoveSlot(ShardClusters* clusters, shard::Slot slot) {
  for (int attempt = 1;; ++attempt) {
    Result<uint64_t> keys = SlotMove(clusters, slot).Run();
    if (keys.status().code() != Code::kAborted || attempt == kMoveAttemptsMax) return keys;
    std::this_thread::sleep_for(kMoveRetryDelay);
  }
}

// Checks the last cluster of the map. Moving keys to their own cluster would delete them.
Status CheckNewCluster(ShardClusters* clusters) {
  const size_t last = clusters->map.clusters.size() - 1;
  KEEL_ASSIGN_OR_RETURN(const GetResult added, clusters->Count(last, KeyRange::All()));
  for (size_t cluster = 0; cluster < last; ++cluster) {
    KEEL_ASSIGN_OR_RETURN(const GetResult old, clusters->Count(cluster, KeyRange::All()));
    if (old.header.cluster_id == added.header.cluster_id) {
      return AlreadyExists("this cluster is already shard " + std::to_string(cluster));
    }
  }
  if (added.count == 0) return {};
  return FailedPrecondition("the new cluster already has " + std::to_string(added.count) +
                            " keys with this prefix: delete them, or use another cluster");
}

Result<Revision> StoreMap(ShardClusters* clusters, Revision expected) {
  KEEL_ASSIGN_OR_RETURN(
      const SwapResult swap,
      clusters->KvOf(0).Swap(
          {.key = shard::kMapKey, .expected = expected, .value = clusters->map.Encode()}));
  if (swap.swapped) return swap.header.revision;
  return Aborted("another process has changed the map of the shards: try again");
}

}  // namespace

Result<std::vector<Shards::Shard>> Shards::List() const {
  ShardClusters clusters(home_, options_);
  KEEL_RETURN_IF_ERROR(clusters.LoadMap().status());
  std::vector<Shard> shards;
  for (size_t cluster = 0; cluster < clusters.map.clusters.size(); ++cluster) {
    KEEL_ASSIGN_OR_RETURN(const GetResult data,
                          clusters.Count(cluster, KeyRange::Prefix(shard::kDataPrefix)));
    shards.push_back({.endpoints = clusters.map.clusters[cluster],
                      .is_complete = cluster < clusters.map.complete_clusters(),
                      .keys = data.count});
  }
  return shards;
}

Result<Shards::Progress> Shards::Add(
    const std::vector<std::string>& endpoints,
    const std::function<bool(const Progress&)>& on_progress) const {
  if (endpoints.empty()) return InvalidArgument("the new cluster needs at least one endpoint");
  ShardClusters clusters(home_, options_);
  shard::Map& map = clusters.map;
  KEEL_ASSIGN_OR_RETURN(Revision map_revision, clusters.LoadMap());
  if (map.clusters.back() != endpoints) {
    if (map.is_adding) {
      return FailedPrecondition("the cluster at " + map.clusters.back().front() +
                                " is not completely added: add it again first, with the same "
                                "endpoints");
    }
    map.clusters.push_back(endpoints);
    map.is_adding = true;
    KEEL_RETURN_IF_ERROR(CheckNewCluster(&clusters));
    KEEL_ASSIGN_OR_RETURN(map_revision, StoreMap(&clusters, map_revision));
  }
  if (!map.is_adding) return Progress();

  std::vector<shard::Slot> slots;
  for (size_t slot = 0; slot < shard::kSlots; ++slot) {
    if (shard::OwnerOf(shard::Slot(slot), map.clusters.size()) == map.complete_clusters()) {
      slots.emplace_back(slot);
    }
  }
  Progress progress{.slots_to_move = slots.size()};
  for (const shard::Slot slot : slots) {
    KEEL_ASSIGN_OR_RETURN(const uint64_t keys, MoveSlot(&clusters, slot));
    progress.keys_moved += keys;
    ++progress.slots_moved;
    if (on_progress && !on_progress(progress)) return Cancelled("interrupted");
  }
  map.is_adding = false;
  // ABORTED means that another process has finished the same work first.
  const Status stored = StoreMap(&clusters, map_revision).status();
  if (!stored.ok() && stored.code() != Code::kAborted) return stored;
  return progress;
}

}  // namespace keel::client
