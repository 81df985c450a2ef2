// Sends random commands on a table and a queue to a store, and compares it with a simple model.
//
// The commands include those of any etcd client, leases, deadlines, and indexes that come and go.
// A second store then applies the same log in other batches, and must get the same outcomes.
#pragma once

#include <cstdint>
#include <string>

namespace keel::kv {

// Returns the first difference, or an empty text.
[[nodiscard]] std::string CompareTablesWithModel(uint64_t seed, int commands);

}  // namespace keel::kv
