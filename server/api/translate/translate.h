// Converts between etcd's messages and the types of the store.
//
// The functions move strings out of their argument. Pure functions; any thread may call them.
#pragma once

#include "api/etcdserverpb/kv.pb.h"
#include "api/keel/kv.pb.h"
#include "base/result.h"
#include "kv/command/command.h"
#include "kv/command/outcome.h"
#include "kv/command/traits.h"

namespace keel::server_api {

[[nodiscard]] Status ToRange(etcdserverpb::RangeRequest* from, kv::RangeRequest* to);
[[nodiscard]] kv::PutOp ToPut(etcdserverpb::PutRequest* from);
[[nodiscard]] kv::DeleteRangeOp ToDeleteRange(etcdserverpb::DeleteRangeRequest* from);
// Keel's messages for transactions extend those of etcd, so they also stand for them.
[[nodiscard]] Result<kv::TxnOp> ToTxn(api::TxnRequest* from);
// Returns the greatest effect of any operation, without the cost of translating them.
[[nodiscard]] kv::Effect FindEffect(const api::TxnRequest& txn);
// Returns whether a read-only transaction may be answered from an old state: it has at least one
// range, and all its ranges are serializable.
[[nodiscard]] bool IsSerializable(const api::TxnRequest& txn);

void Write(kv::KeyValue&& from, mvccpb::KeyValue* to);
void Write(const kv::KeyValue& from, mvccpb::KeyValue* to);
void Write(kv::RangeResult&& from, etcdserverpb::RangeResponse* to);
void Write(kv::PutResult&& from, etcdserverpb::PutResponse* to);
void Write(kv::DeleteRangeResult&& from, etcdserverpb::DeleteRangeResponse* to);
// `after` is the store's revision after the transaction. The headers of inner responses contain
// only the revision that their operation has seen.
void Write(kv::TxnResult&& from, Revision after, api::TxnResponse* to);

}  // namespace keel::server_api
