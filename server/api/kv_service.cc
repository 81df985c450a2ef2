#include <algorithm>
#include <utility>

#include "api/etcdserverpb/kv.pb.h"
#include "kv/auth/authorise.h"
#include "kv/mvcc/range.h"
#include "kv/mvcc/read_txn.h"
#include "kv/mvcc/txn.h"
#include "kv/mvcc/validate.h"
#include "server/api/add_services.h"
#include "server/api/methods.h"
#include "server/api/piece_stream.h"
#include "server/api/scan_queue.h"
#include "server/api/translate.h"

namespace keel::api {

namespace pb = etcdserverpb;

namespace {

// How to read a request: whether an old state is good enough, and on which executor.
struct Reading {
  bool serializable = false;
  Core::Where where = Core::Where::kPool;
};

// Calls `answer` once with a view, on the executor that `how` names, perhaps at once.
template <class Answer>
void Read(const CorePtr& core, const Reading& how, const Reply& reply, Answer answer) {
  auto read = [core = core.get(), where = how.where, reply,
               answer = std::move(answer)](const Result<ViewPtr>& view) mutable {
    if (!view.ok()) return reply.Fail(view.status());
    if (where == Core::Where::kTransport) return answer(**view);
    // A waiting scan keeps no view, which would keep deleted data on the disk.
    core->scans().Add(reply, std::move(answer));
  };
  if (!how.serializable) return core->Read(Core::Where::kTransport, std::move(read), reply.trace());
  if (Status why = core->CheckState(); !why.ok()) return reply.Fail(std::move(why));
  read(core->view());
}

// ---- ranges ----

// Must run where `view` may be read, because it can block on the disk.
void AnswerRange(const CorePtr& core, const kv::ReadView& view, const kv::RangeRequest& request,
                 const kv::Origin& origin, const Reply& reply) {
  const kv::KvError refused =
      view.auth().CheckKeys(origin, request.keys, kv::AuthState::Access::kRead);
  if (refused != kv::KvError::kNone) return reply.Fail(StatusOf(refused));
  Result<kv::RangeResult> result = view.Range(request);
  if (core->slow_requests().is_on()) {
    reply.trace()->NoteEnd(Trace::Stage::kRead, core->clock().MonotonicMs());
  }
  if (!result.ok()) return reply.Fail(Unmapped(result.status()));
  if (result->error != kv::KvError::kNone) return reply.Fail(StatusOf(result->error));
  core->CountRead(1);
  pb::RangeResponse response;
  *response.mutable_header() = core->Header(view.revision());
  Write(std::move(*result), &response);
  reply.Send(response);
}

void Range(const CorePtr& core, pb::RangeRequest& message, const Caller& caller,
           const Reply& reply) {
  reply.trace()->SetKey(message.key());
  const bool serializable = message.serializable();
  if (!serializable) {
    if (Status why = core->CheckCaller(caller, Core::Learners::kRefused); !why.ok()) {
      return reply.Fail(std::move(why));
    }
  }
  Result<kv::RangeRequest> request = ToRange(&message);
  if (!request.ok()) return reply.Fail(request.status());
  if (const kv::KvError bad = kv::CheckRange(*request); bad != kv::KvError::kNone) {
    return reply.Fail(StatusOf(bad));
  }
  request->bytes_max = core->options().max_response_bytes;
  const auto where = request->keys.IsSingle() ? Core::Where::kTransport : Core::Where::kPool;
  Read(core, {.serializable = serializable, .where = where}, reply,
       [core, request = std::move(*request), origin = caller.origin,
        reply](const kv::ReadView& view) { AnswerRange(core, view, request, origin, reply); });
}

// ---- changes ----

// Returns the first key of a transaction, which identifies the transaction in the log.
std::string_view KeyOf(const pb::TxnRequest& message) {
  if (message.compare_size() > 0) return message.compare(0).key();
  if (message.success_size() == 0) return {};
  const pb::RequestOp& op = message.success(0);
  if (op.has_request_put()) return op.request_put().key();
  if (op.has_request_delete_range()) return op.request_delete_range().key();
  return op.has_request_range() ? op.request_range().key() : std::string_view();
}

void Put(const CorePtr& core, pb::PutRequest& message, const Caller& caller, const Reply& reply) {
  reply.trace()->SetKey(message.key());
  core->Propose(caller, {.operation = ToPut(&message), .trace = reply.trace()},
                [core, reply](Result<node::Applied> applied) {
                  if (!applied.ok()) return reply.Fail(applied.status());
                  kv::Outcome& outcome = applied->outcome;
                  pb::PutResponse response;
                  *response.mutable_header() = core->Header(outcome.revision);
                  Write(std::move(std::get<kv::PutResult>(outcome.answer)), &response);
                  reply.Send(response);
                });
}

void DeleteRange(const CorePtr& core, pb::DeleteRangeRequest& message, const Caller& caller,
                 const Reply& reply) {
  reply.trace()->SetKey(message.key());
  core->Propose(caller,
                {.operation = ToDeleteRange(&message), .essential = true, .trace = reply.trace()},
                [core, reply](Result<node::Applied> applied) {
                  if (!applied.ok()) return reply.Fail(applied.status());
                  kv::Outcome& outcome = applied->outcome;
                  pb::DeleteRangeResponse response;
                  *response.mutable_header() = core->Header(outcome.revision);
                  Write(std::move(std::get<kv::DeleteRangeResult>(outcome.answer)), &response);
                  reply.Send(response);
                });
}

// ---- transactions ----

// A transaction with this many single-key reads or fewer is fast enough to run on the transport.
constexpr uint64_t kTransportReadsMax = 4;

void SendTxn(const Core& core, kv::Outcome&& outcome, const Reply& reply) {
  pb::TxnResponse response;
  *response.mutable_header() = core.Header(outcome.revision);
  Write(std::move(std::get<kv::TxnResult>(outcome.answer)), outcome.revision, &response);
  reply.Send(response);
}

void ProposeTxn(const CorePtr& core, kv::TxnOp&& txn, const Caller& caller, const Reply& reply) {
  core->Propose(caller, {.operation = std::move(txn), .trace = reply.trace()},
                [core, reply](Result<node::Applied> applied) {
                  if (!applied.ok()) return reply.Fail(applied.status());
                  SendTxn(*core, std::move(applied->outcome), reply);
                });
}

uint64_t CountRanges(const kv::TxnResult& txn) {
  uint64_t ranges = 0;
  for (const kv::OpResult& result : txn.results) {
    const auto* nested = std::get_if<kv::NestedTxnResult>(&result);
    ranges += nested == nullptr ? 1 : CountRanges(nested->txn.front());
  }
  return ranges;
}

// Answers a read-only transaction. Must run where `view` may be read, because it can block on the
// disk.
void AnswerTxn(const CorePtr& core, const kv::ReadView& view, const kv::TxnOp& txn,
               const kv::Origin& origin, const Reply& reply) {
  const kv::KvError refused = kv::AuthoriseReads(view.auth(), origin, txn);
  if (refused != kv::KvError::kNone) return reply.Fail(StatusOf(refused));
  auto outcome = kv::ReadTxn(view, txn, core->options().max_response_bytes);
  if (core->slow_requests().is_on()) {
    reply.trace()->NoteEnd(Trace::Stage::kRead, core->clock().MonotonicMs());
  }
  if (!outcome.ok()) return reply.Fail(Unmapped(outcome.status()));
  if (outcome->error != kv::KvError::kNone) return reply.Fail(StatusOf(outcome->error));
  core->CountRead(CountRanges(std::get<kv::TxnResult>(outcome->answer)));
  SendTxn(*core, std::move(*outcome), reply);
}

void Txn(const CorePtr& core, pb::TxnRequest& message, const Caller& caller, const Reply& reply) {
  reply.trace()->SetKey(KeyOf(message));
  Result<kv::TxnOp> txn = ToTxn(&message);
  if (!txn.ok()) return reply.Fail(txn.status());
  const kv::TxnReadSummary reads = kv::SummarizeReads(*txn);
  // In a session, a read-only transaction is a command too: every retry must get the reply of the
  // first attempt.
  if (!reads.only || !caller.origin.session.IsNone()) {
    return ProposeTxn(core, std::move(*txn), caller, reply);
  }
  const kv::KvError bad = kv::ValidateTxn(*txn, {.txn_ops_max = core->options().max_txn_ops});
  if (bad != kv::KvError::kNone) return reply.Fail(StatusOf(bad));
  const bool is_small = reads.single_keys && reads.count <= kTransportReadsMax;
  Read(core,
       {.serializable = IsSerializable(message),
        .where = is_small ? Core::Where::kTransport : Core::Where::kPool},
       reply,
       [core, txn = std::move(*txn), origin = caller.origin, reply](const kv::ReadView& view) {
         AnswerTxn(core, view, txn, origin, reply);
       });
}

void Compact(const CorePtr& core, const pb::CompactionRequest& message, const Caller& caller,
             const Reply& reply) {
  // This also applies if nothing was ever compacted, because etcd's compact revision starts at -1.
  if (message.revision() < 0) return reply.Fail(StatusOf(kv::KvError::kCompacted));
  const Revision revision(static_cast<uint64_t>(message.revision()));
  core->Propose(caller,
                {.operation = kv::CompactOp{revision}, .essential = true, .trace = reply.trace()},
                [core, reply, physical = message.physical()](const Result<node::Applied>& applied) {
                  if (!applied.ok()) return reply.Fail(applied.status());
                  pb::CompactionResponse response;
                  *response.mutable_header() = core->Header(applied->outcome.revision);
                  if (!physical) return reply.Send(response);
                  core->node().AwaitCompaction([reply, response](const Status& freed) {
                    if (!freed.ok()) return reply.Fail(StatusOf(ApiError::kStopped));
                    reply.Send(response);
                  });
                });
}

}  // namespace

void AddKv(const CorePtr& core, net::MethodTable* methods) {
  methods->AddUnary("/etcdserverpb.KV/Range",
                    Unary<pb::RangeRequest>(core, {.learners = Core::Learners::kServed}, Range));
  methods->AddUnary("/etcdserverpb.KV/Put", Unary<pb::PutRequest>(core, {}, Put));
  methods->AddUnary("/etcdserverpb.KV/DeleteRange",
                    Unary<pb::DeleteRangeRequest>(core, {}, DeleteRange));
  methods->AddUnary("/etcdserverpb.KV/Txn", Unary<pb::TxnRequest>(core, {}, Txn));
  methods->AddUnary("/etcdserverpb.KV/Compact",
                    Unary<pb::CompactionRequest>(core, {.access = Core::Access::kRoot}, Compact));
  methods->AddStreaming("/etcdserverpb.KV/RangeStream",
                        Streaming(core, {.learners = Core::Learners::kServed}, MakeRangeStream));
}

}  // namespace keel::api
