// Converts between the SDK's plain values and etcd's Protobuf messages, and adds and removes the
// client's key prefix.
//
// Every key that is sent gets the prefix, and every received key loses it. A range without an upper
// end stops at the end of the prefix. Pure functions; any thread may call them.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <variant>

#include "api/etcdserverpb/kv.pb.h"
#include "api/etcdserverpb/watch.pb.h"
#include "api/keel/kv.pb.h"
#include "keel/kv.h"
#include "keel/types.h"
#include "keel/watch.h"

namespace keel {

// A negative number becomes none.
[[nodiscard]] inline Revision ToRevision(int64_t number) {
  return Revision(number > 0 ? static_cast<uint64_t>(number) : 0);
}
[[nodiscard]] Header ToHeader(const etcdserverpb::ResponseHeader& from);
[[nodiscard]] KeyValue ToKeyValue(std::string_view prefix, mvccpb::KeyValue* from);
[[nodiscard]] Event ToEvent(std::string_view prefix, mvccpb::Event* from);

// Returns the range with the prefix added, as etcd's {key, range_end}.
[[nodiscard]] KeyRange WithPrefix(std::string_view prefix, const KeyRange& range);

struct GetEncoding {
  std::string_view prefix;
  bool serializable = false;
};
[[nodiscard]] etcdserverpb::RangeRequest Encode(const GetEncoding& how, const GetRequest& request);
[[nodiscard]] etcdserverpb::PutRequest Encode(std::string_view prefix, PutRequest request);
[[nodiscard]] etcdserverpb::DeleteRangeRequest Encode(std::string_view prefix,
                                                      const DeleteRequest& request);
// Keel's message extends etcd's. Only Keel's method may get one for which NeedsKeel() is true.
[[nodiscard]] api::TxnRequest Encode(std::string_view prefix, const Txn& txn);
[[nodiscard]] bool NeedsKeel(const PutRequest& request);
[[nodiscard]] bool NeedsKeel(const Txn& txn);

// These functions move the values out of the messages.
[[nodiscard]] GetResult Decode(std::string_view prefix, etcdserverpb::RangeResponse* from);
[[nodiscard]] PutResult Decode(std::string_view prefix, etcdserverpb::PutResponse* from);
[[nodiscard]] DeleteResult Decode(std::string_view prefix, etcdserverpb::DeleteRangeResponse* from);
[[nodiscard]] TxnResult Decode(std::string_view prefix, api::TxnResponse* from);

// Removes the prefix from the key with which an error about a counter or a row ends.
[[nodiscard]] Status WithoutKeyPrefix(std::string_view prefix, const Status& status);

[[nodiscard]] Status MissingAnswerError();

// Adapts the callback of a single operation to a transaction of one step.
template <class Answer>
Done<Result<TxnResult>> WithFirstAnswer(Done<Result<Answer>> done) {
  return [done = std::move(done)](Result<TxnResult> result) mutable {
    if (!result.ok()) return done(result.status());
    Answer* const first =
        result->answers.empty() ? nullptr : std::get_if<Answer>(&result->answers.front());
    if (first == nullptr) return done(MissingAnswerError());
    first->header = result->header;
    done(std::move(*first));
  };
}

}  // namespace keel
