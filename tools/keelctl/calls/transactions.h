// Sends transactions that may have counters, TTLs or rows. Keel's messages extend those of etcd, so
// a transaction without these goes to etcd's method, and works with etcd too. Any thread may call
// these functions, except libkeel's own.
#pragma once

#include <string_view>

#include "api/keel/kv.pb.h"
#include "base/result.h"
#include "tools/keelctl/calls/calls.h"

namespace keel::ctl {

// Returns the path of the method that can execute the transaction, which has no nested ones.
[[nodiscard]] std::string_view TxnMethodFor(const api::TxnRequest& request);

// A transaction that needs Keel takes effect once, even if its member fails.
[[nodiscard]] Result<api::TxnResponse> SendTxn(Calls& calls, const api::TxnRequest& request);

}  // namespace keel::ctl
