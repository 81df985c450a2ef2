// The modes of data-load beyond plain puts and reads. Each checks its replies, and ends the program
// if one is wrong. The client's executor must not run after one of them has returned.
#pragma once

#include <cstdint>

#include "tests/bench/data_client.h"

namespace keel::bench {

// Returns the id of the lease that belongs to a key. The id 0 would mean no lease.
inline int64_t LeaseOf(uint64_t key_number) { return static_cast<int64_t>(key_number + 1); }

// Puts a key that --watchers watch, with one stream on each connection. A put counts as finished
// when the last watcher has its event.
Results FanOut(Client* client);

// Grants --count leases, from --first on.
Results GrantLeases(Client* client);

// Renews the first --leases in turn, with one stream on each connection.
Results RenewLeases(Client* client);

// Writes --count orders from the number --first on, --batch in each transaction. An order is a row
// of --value_bytes, and a key in each of two indexes: by its user and by its item.
Results PlaceOrders(Client* client);

}  // namespace keel::bench
