// Converts the messages of tables and queues to the store's types, and back. A negative number
// becomes a huge one, which the store refuses. These are pure functions.
#pragma once

#include "api/keel/tables.pb.h"
#include "base/result.h"
#include "kv/command/table_ops.h"
#include "kv/read/table_report.h"

namespace keel::server_api {

[[nodiscard]] kv::TableOp ToTableOp(const api::CreateTableRequest& from);
[[nodiscard]] kv::TableOp ToTableOp(const api::DropTableRequest& from);
[[nodiscard]] kv::InsertOp ToInsert(api::InsertRequest* from);
[[nodiscard]] kv::InsertOp ToEnqueue(api::EnqueueRequest* from);
[[nodiscard]] kv::UpdateOp ToUpdate(api::UpdateRequest* from);
[[nodiscard]] kv::QueryOp ToQuery(const api::QueryRequest& from);
[[nodiscard]] kv::ClaimOp ToClaim(const api::ClaimRequest& from);
[[nodiscard]] Result<kv::SettleOp> ToSettle(const api::SettleRequest& from);

void Write(kv::ClaimResult&& from, api::ClaimResponse* to);
void Write(const kv::Table& from, const kv::TableCounts& counts, api::Table* to);

}  // namespace keel::server_api
