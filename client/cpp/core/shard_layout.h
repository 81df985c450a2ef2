// How ShardedKv stores keys. Pure functions, which any thread may call.
//
// A hash assigns each group of keys to one of 256 slots, and rendezvous hashing assigns each slot
// to a cluster. Clusters are numbered in the order in which they were added; the home cluster is 0.
// A slot only ever moves to the newest cluster. The keys below the prefix are:
//
//   map            in the home cluster: the endpoints of the other clusters, one cluster a line
//   data/SLOT/KEY  a key of the user
//   gate/SLOT      missing: the slot is served here; empty: it is frozen; N: it is in cluster N
//   export/SLOT    its revision is the fencing token of the newest attempt to move the slot away
//   import/SLOT    the token of the only attempt that may copy the slot to this cluster
//
// These names and both hashes are a storage format, and must never change.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "keel/client.h"
#include "keel/txn.h"

namespace keel::client::shard {

using Slot = StrongId<struct SlotTag>;

inline constexpr size_t kSlots = 256;
inline constexpr char kMapKey[] = "map";
inline constexpr char kDataPrefix[] = "data/";

[[nodiscard]] std::string DataPrefix(Slot slot);
[[nodiscard]] std::string GateKey(Slot slot);
[[nodiscard]] std::string ExportKey(Slot slot);
[[nodiscard]] std::string ImportKey(Slot slot);

// Returns INVALID_ARGUMENT unless the request uses exactly one group, and no lease.
[[nodiscard]] Result<Slot> SlotOf(const KeyRange& range);
[[nodiscard]] Result<Slot> SlotOf(const Txn& txn);
// Returns the cluster to which the slot belongs if there are `clusters` of them.
[[nodiscard]] size_t OwnerOf(Slot slot, size_t clusters);

struct Map {
  // The endpoints of each cluster; those of the home cluster are empty.
  std::vector<std::vector<std::string>> clusters{1};
  // Slots are still moving to the last cluster.
  bool is_adding = false;

  [[nodiscard]] static Result<Map> Decode(const std::optional<KeyValue>& stored);
  [[nodiscard]] std::string Encode() const;
  [[nodiscard]] size_t complete_clusters() const { return clusters.size() - (is_adding ? 1 : 0); }
};

// Returns a client of another cluster. It has the prefix of the home client, so that equal views
// use equal keys in all clusters.
[[nodiscard]] std::unique_ptr<Client> Connect(const Client* home, Options options,
                                              std::vector<std::string> endpoints);

// The user sees revisions with the number of their cluster in the upper bits. So the revisions of a
// slot keep growing when it moves, and one from the old cluster never equals one from the new.
[[nodiscard]] size_t ClusterOf(Revision revision);

// Translates between the user's keys and revisions, and those of one slot in one cluster.
struct Place {
  Slot slot;
  size_t cluster = 0;

  [[nodiscard]] KeyRange ToStored(const KeyRange& range) const;
  [[nodiscard]] Revision ToStored(Revision revision) const;
  // Returns OUT_OF_RANGE if the transaction reads at a revision from before the slot came here.
  [[nodiscard]] Result<Txn> ToStored(const Txn& txn) const;
  void ToUser(TxnResult* result) const;
};

}  // namespace keel::client::shard
