#include <google/protobuf/arena.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "api/etcdserverpb/kv.pb.h"
#include "kv/auth/authorise.h"
#include "kv/mvcc/range.h"
#include "kv/mvcc/read_txn.h"
#include "kv/mvcc/txn.h"
#include "kv/mvcc/validate.h"
#include "net/free_list.h"
#include "server/api/add_services.h"
#include "server/api/methods.h"
#include "server/api/range_scan.h"
#include "server/api/reply_encoding.h"
#include "server/api/scan_queue.h"
#include "server/api/translate.h"

namespace keel::api {

namespace pb = etcdserverpb;

namespace {

// Calls `answer` on the client thread, perhaps at once, with a view that is new enough and `reply`.
template <class Answer>
void Read(const CorePtr& core, bool serializable, const Reply& reply, Answer answer,
          std::string_view key = {}) {
  if (serializable) return answer(*core->view(), reply);
  // A plain copy of `reply` would be const, and so could not be moved.
  auto read = [reply = reply, answer = std::move(answer)](const Result<ViewPtr>& view) mutable {
    if (Status why = CheckCurrent(view); !why.ok()) return reply.Fail(std::move(why));
    answer(**view, reply);
  };
  core->Read(Core::Where::kClientThread, std::move(read), reply.waiter(), key);
}

void QueueScan(const CorePtr& core, bool serializable, const Reply& reply,
               std::unique_ptr<Scan> scan) {
  if (serializable) return core->scans().Add(reply, std::move(scan));
  core->scans().AddAfterRead(reply, std::move(scan));
}

void NoteRead(const Reply& reply) {
  Core& core = reply.core();
  if (!core.slow_requests().is_on()) return;
  reply.trace()->NoteEnd(Trace::Stage::kRead, core.clock().MonotonicMs());
}

// ---- ranges ----

// The objects of a get are used again, unless they have grown beyond this size.
constexpr size_t kKeptKeyBytesMax = 512;
constexpr size_t kKeptValueBytesMax = size_t{32} << 10;

void KeepForReuse(Core::UsedObjects* used, std::unique_ptr<SingleKeyRead> read) {
  const std::vector<kv::KeyValue>& kvs = used->result.kvs;
  if (read->request.keys.begin.capacity() > kKeptKeyBytesMax ||
      (!kvs.empty() && kvs.front().value.capacity() > kKeptValueBytesMax)) {
    used->result = {};
  } else if (used->reads.size() != net::kFreeBlocksMax) {
    used->reads.push_back(std::move(read));
  }
}

std::unique_ptr<SingleKeyRead> TakeRead(Core::UsedObjects* used) {
  if (used->reads.empty()) return std::make_unique<SingleKeyRead>();
  std::unique_ptr<SingleKeyRead> read = std::move(used->reads.back());
  used->reads.pop_back();
  return read;
}

// Runs first on the client thread, where waiting for the disk would delay all clients. If the read
// fails there, the pool repeats it with more effort. A read that has to wait for its value goes to
// the end of the pool's queue once, so that the disk reads the values of many gets at the same
// time. A large value is read by a scan, which waits until the client has taken its earlier
// replies.
void AnswerSingleKey(const kv::ReadView& view, std::unique_ptr<SingleKeyRead> read,
                     const Reply& reply) {
  auto& [request, origin] = *read;
  Core& core = reply.core();
  const kv::KvError refused =
      view.auth().CheckKeys(origin, request.keys, kv::AuthState::Access::kRead);
  if (refused != kv::KvError::kNone) return reply.Fail(StatusOf(refused));
  const bool is_on_pool = request.effort != kv::ReadEffort::kCached;
  kv::RangeResult own_result;
  kv::RangeResult* const result = is_on_pool ? &own_result : &core.used().result;
  const Status status = view.Range(request, result);
  if (status.code() == Code::kResourceExhausted && request.effort != kv::ReadEffort::kWait) {
    request.effort = kv::ReadEffort::kWait;
    return core.ToClientThread([reply, scan = MakeRangeScan(&core, std::move(request), origin,
                                                            RangeFormat::kWhole)]() mutable {
      reply.core().scans().Add(reply, std::move(scan));
    });
  }
  if (!status.ok() && request.effort != kv::ReadEffort::kWait) {
    request.effort = is_on_pool ? kv::ReadEffort::kWait : kv::ReadEffort::kSearch;
    return core.ToPool([reply, read = std::move(read)]() mutable {
      AnswerSingleKey(*reply.core().view(), std::move(read), reply);
    });
  }
  NoteRead(reply);
  if (!status.ok()) return reply.Fail(ReadFailure(status));
  if (result->error != kv::KvError::kNone) return reply.Fail(StatusOf(result->error));
  core.CountRead(1);
  reply.Send(EncodeRange(core.Header(view.revision()), *result));
  if (!is_on_pool) KeepForReuse(&core.used(), std::move(read));
}

Status AcceptRange(const CorePtr& core, pb::RangeRequest* message, const Caller& caller,
                   const Reply& reply, kv::RangeRequest* request) {
  reply.trace()->SetKey(message->key());
  if (!message->serializable()) {
    KEEL_RETURN_IF_ERROR(core->CheckCaller(caller, Core::Learners::kRefused));
  }
  KEEL_RETURN_IF_ERROR(ToRange(message, request));
  request->bytes_max = core->options().max_response_bytes;
  return StatusOf(kv::CheckRange(*request));
}

void Range(const CorePtr& core, pb::RangeRequest& message, const Caller& caller,
           const Reply& reply) {
  auto read = TakeRead(&core->used());
  read->origin = caller.origin;
  kv::RangeRequest& request = read->request;
  request.effort = kv::ReadEffort::kWait;
  if (Status why = AcceptRange(core, &message, caller, reply, &request); !why.ok()) {
    return reply.Fail(std::move(why));
  }
  if (!request.keys.IsSingle()) {
    const auto format = reply.call().TakesParts() ? RangeFormat::kParts : RangeFormat::kWhole;
    return QueueScan(core, message.serializable(), reply,
                     MakeRangeScan(core.get(), std::move(request), caller.origin, format));
  }
  request.effort = kv::ReadEffort::kCached;
  const std::string_view key = request.keys.begin;
  Read(
      core, message.serializable(), reply,
      [read = std::move(read)](const kv::ReadView& view, const Reply& to) mutable {
        AnswerSingleKey(view, std::move(read), to);
      },
      key);
}

// Refuses the same requests as etcd, with its messages.
void RangeStream(const CorePtr& core, pb::RangeRequest& message, const Caller& caller,
                 const Reply& reply) {
  kv::RangeRequest request;
  if (Status why = AcceptRange(core, &message, caller, reply, &request); !why.ok()) {
    return reply.Fail(std::move(why));
  }
  const bool by_key =
      request.sort_order == kv::SortOrder::kAscend && request.sort_target == kv::SortTarget::kKey;
  if (request.sort_order != kv::SortOrder::kNone && !by_key) {
    return reply.Fail(Unimplemented("RangeStream does not support custom sort orders"));
  }
  if (kv::HasBounds(request)) {
    return reply.Fail(Unimplemented("RangeStream does not support revision filters"));
  }
  QueueScan(core, message.serializable(), reply,
            MakeRangeScan(core.get(), std::move(request), caller.origin, RangeFormat::kStream));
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
  core->Propose(
      caller, {.operation = ToPut(&message, std::move(core->used().put)), .waiter = reply.waiter()},
      [reply = reply](Result<node::Applied> applied) {
        if (!applied.ok()) return reply.Fail(applied.status());
        kv::Outcome& outcome = applied->outcome;
        const pb::ResponseHeader header = reply.core().Header(outcome.revision);
        auto& put = std::get<kv::PutResult>(outcome.answer);
        if (!put.previous.has_value()) return reply.Send(EncodeHeaderOnly(header));
        pb::PutResponse response;
        *response.mutable_header() = header;
        Write(std::move(put), &response);
        reply.Send(response);
      });
}

void DeleteRange(const CorePtr& core, pb::DeleteRangeRequest& message, const Caller& caller,
                 const Reply& reply) {
  reply.trace()->SetKey(message.key());
  core->Propose(caller,
                {.operation = ToDeleteRange(&message), .essential = true, .waiter = reply.waiter()},
                [reply](Result<node::Applied> applied) {
                  if (!applied.ok()) return reply.Fail(applied.status());
                  kv::Outcome& outcome = applied->outcome;
                  pb::DeleteRangeResponse response;
                  *response.mutable_header() = reply.core().Header(outcome.revision);
                  Write(std::move(std::get<kv::DeleteRangeResult>(outcome.answer)), &response);
                  reply.Send(response);
                });
}

// ---- transactions ----

// A transaction with this many single-key reads or fewer is fast enough to run on the client
// thread.
constexpr uint64_t kClientThreadReadsMax = 4;
constexpr size_t kSessionReadBytesMax = 4'096;

Payload EncodeTxn(const Core& core, kv::Outcome&& outcome) {
  // The response has three small objects for each operation.
  google::protobuf::Arena arena;
  auto& response = *google::protobuf::Arena::CreateMessage<pb::TxnResponse>(&arena);
  *response.mutable_header() = core.Header(outcome.revision);
  Write(std::move(std::get<kv::TxnResult>(outcome.answer)), outcome.revision, &response);
  return net::SerializeMessage(response);
}

void ProposeTxn(const CorePtr& core, kv::TxnOp&& txn, const Caller& caller, const Reply& reply) {
  core->Propose(caller, {.operation = std::move(txn), .waiter = reply.waiter()},
                [reply](Result<node::Applied> applied) {
                  if (!applied.ok()) return reply.Fail(applied.status());
                  reply.Send(EncodeTxn(reply.core(), std::move(applied->outcome)));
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

Result<Payload> EncodeReadTxn(Core* core, kv::Outcome&& outcome) {
  KEEL_RETURN_IF_ERROR(StatusOf(outcome.error));
  core->CountRead(CountRanges(std::get<kv::TxnResult>(outcome.answer)));
  return EncodeTxn(*core, std::move(outcome));
}

// A read-only transaction over ranges or many keys. Its reply is collected in memory.
class TxnScan final : public Scan {
 public:
  TxnScan(Core* core, kv::TxnOp txn, kv::Origin origin)
      : core_(core), txn_(std::move(txn)), origin_(std::move(origin)) {}

  [[nodiscard]] Status Start(const kv::ReadView& view) override {
    reader_.emplace(view, txn_, core_->options().max_response_bytes);
    return StatusOf(kv::AuthoriseReads(view.auth(), origin_, txn_));
  }
  [[nodiscard]] Status Continue(Slice* slice, Output* output) override {
    while (!reader_->done()) {
      if (slice->is_over()) return {};
      const Result<size_t> bytes = reader_->Step();
      if (!bytes.ok()) return ReadFailure(bytes.status());
      if (reader_->held_bytes() > core_->options().max_txn_read_bytes) {
        return StatusOf(kv::KvError::kAnswerTooLarge);
      }
      slice->CountStep(*bytes);
    }
    KEEL_ASSIGN_OR_RETURN(Payload message, EncodeReadTxn(core_, reader_->TakeOutcome()));
    output->EndWith(std::move(message));
    return {};
  }
  [[nodiscard]] size_t held_bytes() const override { return reader_->held_bytes(); }

 private:
  Core* const core_;
  const kv::TxnOp txn_;
  const kv::Origin origin_;
  std::optional<kv::TxnReader> reader_;
};

// Returns whether the transaction has only a few gets, and compares no values.
bool IsSmall(const kv::TxnOp& txn, const kv::TxnReadSummary& reads) {
  const auto is_get = [](const kv::RequestOp& op) {
    return std::holds_alternative<kv::RangeRequest>(op);
  };
  return reads.single_keys && reads.count <= kClientThreadReadsMax &&
         std::ranges::all_of(txn.success, is_get) && std::ranges::all_of(txn.failure, is_get) &&
         std::ranges::count(txn.compares, kv::CompareTarget::kValue, &kv::Compare::target) == 0;
}

void SetEffort(kv::ReadEffort effort, kv::TxnOp* txn) {
  for (auto* branch : {&txn->success, &txn->failure}) {
    for (kv::RequestOp& op : *branch) {
      if (auto* range = std::get_if<kv::RangeRequest>(&op)) range->effort = effort;
    }
  }
}

// A scan takes over if a value is large or not cached.
void AnswerSmallTxn(const kv::ReadView& view, kv::TxnOp txn, const kv::Origin& origin,
                    const Reply& reply) {
  Core& core = reply.core();
  const kv::KvError refused = kv::AuthoriseReads(view.auth(), origin, txn);
  if (refused != kv::KvError::kNone) return reply.Fail(StatusOf(refused));
  SetEffort(kv::ReadEffort::kCached, &txn);
  auto outcome = kv::ReadTxn(view, txn, core.options().max_response_bytes);
  if (!outcome.ok()) {
    SetEffort(kv::ReadEffort::kWait, &txn);
    return core.scans().Add(reply, std::make_unique<TxnScan>(&core, std::move(txn), origin));
  }
  NoteRead(reply);
  Result<Payload> message = EncodeReadTxn(&core, std::move(*outcome));
  if (!message.ok()) return reply.Fail(message.status());
  reply.Send(std::move(*message));
}

void Txn(const CorePtr& core, pb::TxnRequest& message, const Caller& caller, const Reply& reply) {
  reply.trace()->SetKey(KeyOf(message));
  Result<kv::TxnOp> txn = ToTxn(&message);
  if (!txn.ok()) return reply.Fail(txn.status());
  const kv::TxnReadSummary reads = kv::SummarizeReads(*txn);
  // In a session, a few gets are a command too, so that a retry gets the reply of the first
  // attempt. Other reads never are: a user who may only read could delay all writes with them.
  const bool is_in_session = !caller.origin.session.IsNone();
  if (!reads.only ||
      (is_in_session && IsSmall(*txn, reads) && reply.request_bytes() <= kSessionReadBytesMax)) {
    return ProposeTxn(core, std::move(*txn), caller, reply);
  }
  const kv::KvError bad = kv::ValidateTxn(*txn, {.txn_ops_max = core->options().max_txn_ops});
  if (bad != kv::KvError::kNone) return reply.Fail(StatusOf(bad));
  if (!IsSmall(*txn, reads)) {
    return QueueScan(core, IsSerializable(message), reply,
                     std::make_unique<TxnScan>(core.get(), std::move(*txn), caller.origin));
  }
  Read(core, IsSerializable(message), reply,
       [txn = std::move(*txn), origin = caller.origin](const kv::ReadView& view,
                                                       const Reply& to) mutable {
         AnswerSmallTxn(view, std::move(txn), origin, to);
       });
}

void Compact(const CorePtr& core, const pb::CompactionRequest& message, const Caller& caller,
             const Reply& reply) {
  // This also applies if nothing was ever compacted, because etcd's compact revision starts at -1.
  if (message.revision() < 0) return reply.Fail(StatusOf(kv::KvError::kCompacted));
  const Revision revision(static_cast<uint64_t>(message.revision()));
  core->Propose(caller,
                {.operation = kv::CompactOp{revision}, .essential = true, .waiter = reply.waiter()},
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
  methods->AddUnary(
      "/etcdserverpb.KV/RangeStream",
      Unary<pb::RangeRequest>(core, {.learners = Core::Learners::kServed}, RangeStream));
}

}  // namespace keel::api
