#include <google/protobuf/arena.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "api/etcdserverpb/kv.pb.h"
#include "api/keel/kv.pb.h"
#include "kv/auth/authorise.h"
#include "kv/command/range.h"
#include "kv/command/traits.h"
#include "kv/command/txn.h"
#include "kv/command/validate.h"
#include "kv/read/read_txn.h"
#include "kv/read/table_report.h"
#include "kv/store/preview.h"
#include "server/api/scan/range_scan.h"
#include "server/api/scan/reply_encoding.h"
#include "server/api/scan/scan_queue.h"
#include "server/api/services/add_services.h"
#include "server/api/services/methods.h"
#include "server/api/translate/translate.h"

namespace keel::server_api {

namespace pb = etcdserverpb;

namespace {

// Calls `answer` on the client thread, perhaps at once, with a view that is new enough.
template <class Answer>
void Read(const PartsPtr& parts, bool serializable, const Reply& reply, Answer answer) {
  if (serializable) return answer(*parts->context->view());
  auto read = [reply, answer = std::move(answer)](const Result<ViewPtr>& view) mutable {
    if (Status why = CheckCurrent(view); !why.ok()) return reply.Fail(std::move(why));
    answer(**view);
  };
  parts->reads.Add(std::move(read), reply.trace());
}

void QueueScan(const PartsPtr& parts, bool serializable, const Reply& reply,
               std::unique_ptr<Scan> scan) {
  if (serializable) return parts->scans->Add(reply, std::move(scan));
  parts->scans->AddAfterRead(reply, std::move(scan));
}

// ---- ranges ----

// Runs first on the client thread, where waiting for the disk would delay all clients. If the read
// fails there, the pool repeats it with more effort. A read that has to wait for its value goes to
// the end of the pool's queue once, so that the disk reads the values of many gets at the same
// time. A large value is read by a scan, which waits until the client has taken its earlier
// replies.
void AnswerSingleKey(const PartsPtr& parts, const kv::ReadView& view, kv::RangeRequest request,
                     const kv::Origin& origin, const Reply& reply) {
  ApiContext& context = *parts->context;
  const kv::KvError refused =
      view.auth().CheckKeys(origin, request.keys, kv::AuthState::Access::kRead);
  if (refused != kv::KvError::kNone) return reply.Fail(StatusOf(refused));
  const Result<kv::RangeResult> result = view.Range(request);
  if (!result.ok() && request.effort != kv::ReadEffort::kWait) {
    const bool is_large = result.status().code() == Code::kResourceExhausted;
    const bool is_on_pool = request.effort != kv::ReadEffort::kCached;
    request.effort = is_large || is_on_pool ? kv::ReadEffort::kWait : kv::ReadEffort::kSearch;
    if (is_large) {
      auto scan = MakeRangeScan(&context, std::move(request), origin, RangeFormat::kWhole);
      return context.client_thread().Post([parts, reply, scan = std::move(scan)]() mutable {
        parts->scans->Add(reply, std::move(scan));
      });
    }
    return context.ToReader(
        reply.consumer(), [parts, request = std::move(request), origin, reply]() mutable {
          AnswerSingleKey(parts, *parts->context->view(), std::move(request), origin, reply);
        });
  }
  reply.NoteRead();
  if (!result.ok()) return reply.Fail(ReadFailure(result.status()));
  if (result->error != kv::KvError::kNone) return reply.Fail(StatusOf(result->error));
  context.counts().AddRead(1);
  reply.Send(EncodeRange(reply.Header(view.revision()), *result));
}

Status AcceptRange(const PartsPtr& parts, pb::RangeRequest* message, const Caller& caller,
                   const Reply& reply, kv::RangeRequest* request) {
  reply.trace()->SetKey(message->key());
  if (!message->serializable()) {
    KEEL_RETURN_IF_ERROR(parts->authoriser.CheckCaller(caller, Learners::kRefused));
  }
  KEEL_RETURN_IF_ERROR(ToRange(message, request));
  request->bytes_max = parts->context->options().memory.reply_bytes;
  return StatusOf(kv::CheckRange(*request));
}

void Range(const PartsPtr& parts, pb::RangeRequest& message, const Caller& caller,
           const Reply& reply) {
  kv::RangeRequest request;
  if (Status why = AcceptRange(parts, &message, caller, reply, &request); !why.ok()) {
    return reply.Fail(std::move(why));
  }
  if (!request.keys.IsSingle()) {
    const auto format = reply.call().TakesParts() ? RangeFormat::kParts : RangeFormat::kWhole;
    return QueueScan(
        parts, message.serializable(), reply,
        MakeRangeScan(parts->context.get(), std::move(request), caller.origin, format));
  }
  request.effort = kv::ReadEffort::kCached;
  Read(parts, message.serializable(), reply,
       [parts, request = std::move(request), origin = caller.origin,
        reply](const kv::ReadView& view) mutable {
         AnswerSingleKey(parts, view, std::move(request), origin, reply);
       });
}

// Refuses the same requests as etcd, with its messages.
void RangeStream(const PartsPtr& parts, pb::RangeRequest& message, const Caller& caller,
                 const Reply& reply) {
  kv::RangeRequest request;
  if (Status why = AcceptRange(parts, &message, caller, reply, &request); !why.ok()) {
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
  QueueScan(
      parts, message.serializable(), reply,
      MakeRangeScan(parts->context.get(), std::move(request), caller.origin, RangeFormat::kStream));
}

// ---- changes ----

// Returns the first key or table of a transaction, which identifies the transaction in the log.
std::string_view KeyOf(const kv::TxnOp& txn) {
  if (!txn.compares.empty()) return txn.compares.front().keys.begin;
  if (txn.success.empty()) return {};
  const kv::NamedKeys keys = kv::TraitsOfOp(txn.success.front()).keys;
  return keys.IsInTable() ? keys.table() : keys.name();
}

void Put(const PartsPtr& parts, pb::PutRequest& message, const Caller& caller, const Reply& reply) {
  reply.trace()->SetKey(message.key());
  Proposal put{.command = {caller.origin, ToPut(&message)}, .reply = reply};
  parts->proposer.Propose(std::move(put), [reply](Result<node::Applied> applied) {
    if (!applied.ok()) return reply.Fail(applied.status());
    pb::PutResponse response;
    *response.mutable_header() = reply.Header(applied->outcome.revision);
    Write(std::get<kv::PutResult>(std::move(applied->outcome.answer)), &response);
    reply.Send(response);
  });
}

void DeleteRange(const PartsPtr& parts, pb::DeleteRangeRequest& message, const Caller& caller,
                 const Reply& reply) {
  reply.trace()->SetKey(message.key());
  Proposal remove{
      .command = {caller.origin, ToDeleteRange(&message)}, .essential = true, .reply = reply};
  parts->proposer.Propose(std::move(remove), [reply](Result<node::Applied> applied) {
    if (!applied.ok()) return reply.Fail(applied.status());
    pb::DeleteRangeResponse response;
    *response.mutable_header() = reply.Header(applied->outcome.revision);
    Write(std::get<kv::DeleteRangeResult>(std::move(applied->outcome.answer)), &response);
    reply.Send(response);
  });
}

// ---- transactions ----

// A transaction with this many single-key reads or fewer is fast enough to run on the client
// thread.
constexpr uint64_t kClientThreadReadsMax = 4;
constexpr size_t kSessionReadBytesMax = 4'096;

// The handler parses the requests of both services as api::TxnRequest, which has all of etcd's
// fields. It adds the field `time_ms` only to the replies of keel.api.KV.
enum class TxnService : uint8_t { kEtcd, kKeel };

Payload EncodeTxn(ApiContext& context, TxnService service, kv::Outcome&& outcome) {
  // The response has three small objects for each operation.
  google::protobuf::Arena arena;
  auto& response = *api::TxnResponse::default_instance().New(&arena);
  *response.mutable_header() = context.Header(outcome.revision);
  Write(std::move(std::get<kv::TxnResult>(outcome.answer)), outcome.revision, &response);
  if (service == TxnService::kKeel) {
    response.set_time_ms(static_cast<int64_t>(context.node().TimeMs()));
  }
  return net::SerializeMessage(response);
}

// Returns the claims that come from a session's stored reply, which has no bodies.
void FindRepeatedClaims(kv::TxnResult* txn, std::vector<kv::ClaimResult*>* claims) {
  for (kv::OpResult& result : txn->results) {
    if (auto* nested = std::get_if<kv::NestedTxnResult>(&result))
      FindRepeatedClaims(&nested->txn.front(), claims);
    auto* const claim = std::get_if<kv::ClaimResult>(&result);
    if (claim != nullptr && claim->number != 0 && claim->body.empty()) claims->push_back(claim);
  }
}

void AnswerTxn(const Reply& reply, TxnService service, kv::Outcome&& outcome, bool may_block) {
  std::vector<kv::ClaimResult*> claims;
  FindRepeatedClaims(&std::get<kv::TxnResult>(outcome.answer), &claims);
  if (!claims.empty() && !may_block) {
    return reply.context().ToPool(reply.consumer(), [reply, service, outcome]() mutable {
      AnswerTxn(reply, service, std::move(outcome), /*may_block=*/true);
    });
  }
  for (kv::ClaimResult* const claim : claims) {
    const Status read = kv::ReadClaimedTask(*reply.context().view(), claim);
    if (!read.ok()) return reply.Fail(ReadFailure(read));
  }
  reply.Send(EncodeTxn(reply.context(), service, std::move(outcome)));
}

void ProposeTxn(const PartsPtr& parts, TxnService service, kv::TxnOp&& txn, const Caller& caller,
                const Reply& reply) {
  parts->proposer.Propose({.command = {caller.origin, std::move(txn)}, .reply = reply},
                          [reply, service](Result<node::Applied> applied) {
                            if (!applied.ok()) return reply.Fail(applied.status());
                            AnswerTxn(reply, service, std::move(applied->outcome),
                                      /*may_block=*/false);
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

Result<Payload> EncodeReadTxn(ApiContext* context, TxnService service, kv::Outcome&& outcome) {
  KEEL_RETURN_IF_ERROR(StatusOf(outcome));
  context->counts().AddRead(CountRanges(std::get<kv::TxnResult>(outcome.answer)));
  return EncodeTxn(*context, service, std::move(outcome));
}

// A read-only transaction over ranges or many keys, or a preview. Its reply is collected in memory.
template <class Reader>
class TxnScan final : public Scan {
 public:
  TxnScan(ApiContext* context, TxnService service, kv::TxnOp txn, kv::Origin origin)
      : context_(context), service_(service), txn_(std::move(txn)), origin_(std::move(origin)) {}

  [[nodiscard]] Status Start(const kv::ReadView& view) override {
    reader_.emplace(view, txn_, context_->options().memory.reply_bytes);
    return StatusOf(kv::AuthoriseKeys(view.auth(), origin_, txn_));
  }
  [[nodiscard]] Status Continue(Slice* slice, Output* output) override {
    const uint64_t reply_bytes_max = context_->options().memory.reply_bytes;
    const uint64_t read_bytes_max =
        std::min(context_->limits().txn_read_bytes_max, reply_bytes_max);
    while (!reader_->done()) {
      if (slice->is_over()) return {};
      const Result<size_t> bytes = reader_->Step();
      if (!bytes.ok()) return ReadFailure(bytes.status());
      if (reader_->held_bytes() > read_bytes_max) {
        if (read_bytes_max == reply_bytes_max) return StatusOf(kv::KvError::kAnswerTooLarge);
        return WithKind(
            ResourceExhausted("etcdserver: the transaction reads more than " +
                              std::to_string(read_bytes_max) +
                              " bytes: use smaller ranges, or raise max-txn-read-bytes"),
            ErrorKind::kInvalidArgument);
      }
      slice->CountStep(*bytes);
      // Other scans can start their reads of the disk meanwhile.
      if (reader_->awaits_disk()) slice->End();
    }
    KEEL_ASSIGN_OR_RETURN(Payload message,
                          EncodeReadTxn(context_, service_, reader_->TakeOutcome()));
    output->EndWith(std::move(message));
    return {};
  }
  [[nodiscard]] size_t held_bytes() const override { return reader_->held_bytes(); }

 private:
  ApiContext* const context_;
  const TxnService service_;
  const kv::TxnOp txn_;
  const kv::Origin origin_;
  std::optional<Reader> reader_;
};

// Returns whether the transaction has only a few gets, and compares no values.
bool IsSmall(const kv::TxnOp& txn, const kv::TxnReadSummary& reads) {
  const auto is_get = [](const kv::RequestOp& op) {
    const auto* const query = std::get_if<kv::QueryOp>(&op);
    return query != nullptr ? query->fields.empty() : std::holds_alternative<kv::RangeRequest>(op);
  };
  return reads.single_keys && reads.count <= kClientThreadReadsMax &&
         std::ranges::all_of(txn.success, is_get) && std::ranges::all_of(txn.failure, is_get) &&
         std::ranges::none_of(txn.compares, kv::ReadsValues);
}

void SetEffort(kv::ReadEffort effort, kv::TxnOp* txn) {
  for (auto* branch : {&txn->success, &txn->failure}) {
    for (kv::RequestOp& op : *branch) {
      if (auto* range = std::get_if<kv::RangeRequest>(&op)) range->effort = effort;
      if (auto* query = std::get_if<kv::QueryOp>(&op)) query->effort = effort;
    }
  }
}

// A scan takes over if a value is large or not cached.
void AnswerSmallTxn(const PartsPtr& parts, TxnService service, const kv::ReadView& view,
                    kv::TxnOp txn, const kv::Origin& origin, const Reply& reply) {
  ApiContext& context = *parts->context;
  const kv::KvError refused = kv::AuthoriseKeys(view.auth(), origin, txn);
  if (refused != kv::KvError::kNone) return reply.Fail(StatusOf(refused));
  SetEffort(kv::ReadEffort::kCached, &txn);
  auto outcome = kv::ReadTxn(view, txn, context.options().memory.reply_bytes);
  if (!outcome.ok()) {
    SetEffort(kv::ReadEffort::kWait, &txn);
    return parts->scans->Add(
        reply, std::make_unique<TxnScan<kv::TxnReader>>(&context, service, std::move(txn), origin));
  }
  reply.NoteRead();
  Result<Payload> message = EncodeReadTxn(&context, service, std::move(*outcome));
  if (!message.ok()) return reply.Fail(message.status());
  reply.Send(std::move(*message));
}

template <TxnService kService>
void Txn(const PartsPtr& parts, api::TxnRequest& message, const Caller& caller,
         const Reply& reply) {
  Result<kv::TxnOp> txn = ToTxn(&message);
  if (!txn.ok()) return reply.Fail(txn.status());
  reply.trace()->SetKey(KeyOf(*txn));
  const kv::TxnReadSummary reads = kv::SummarizeReads(*txn);
  // In a session, a few gets are a command too, so that a retry gets the reply of the first
  // attempt. Other reads never are: a user who may only read could delay all writes with them.
  const bool is_in_session = !caller.origin.session.IsNone() && txn->mode == kv::TxnMode::kBranches;
  if ((!reads.only && txn->mode != kv::TxnMode::kPreview) ||
      (is_in_session && IsSmall(*txn, reads) && reply.request_bytes() <= kSessionReadBytesMax)) {
    return ProposeTxn(parts, kService, std::move(*txn), caller, reply);
  }
  const kv::KvError bad =
      kv::ValidateTxn(*txn, {.txn_ops_max = parts->context->limits().txn_ops_max});
  if (bad != kv::KvError::kNone) return reply.Fail(StatusOf(bad));
  const auto is_check = [](const kv::RequestOp& op) {
    return std::holds_alternative<kv::QueryOp>(op) && std::get<kv::QueryOp>(op).is_check;
  };
  if (!reads.only || std::ranges::any_of(txn->success, is_check)) {
    return QueueScan(parts, /*serializable=*/false, reply,
                     std::make_unique<TxnScan<kv::Preview>>(parts->context.get(), kService,
                                                            std::move(*txn), caller.origin));
  }
  if (!IsSmall(*txn, reads)) {
    return QueueScan(parts, IsSerializable(message), reply,
                     std::make_unique<TxnScan<kv::TxnReader>>(parts->context.get(), kService,
                                                              std::move(*txn), caller.origin));
  }
  Read(parts, IsSerializable(message), reply,
       [parts, txn = std::move(*txn), origin = caller.origin,
        reply](const kv::ReadView& view) mutable {
         AnswerSmallTxn(parts, kService, view, std::move(txn), origin, reply);
       });
}

void Compact(const PartsPtr& parts, const pb::CompactionRequest& message, const Caller& caller,
             const Reply& reply) {
  // This also applies if nothing was ever compacted, because etcd's compact revision starts at -1.
  if (message.revision() < 0) return reply.Fail(StatusOf(kv::KvError::kCompacted));
  const Revision revision(static_cast<uint64_t>(message.revision()));
  parts->proposer.Propose(
      {.command = {caller.origin, kv::CompactOp{revision}}, .essential = true, .reply = reply},
      [reply, physical = message.physical()](const Result<node::Applied>& applied) {
        if (!applied.ok()) return reply.Fail(applied.status());
        pb::CompactionResponse response;
        *response.mutable_header() = reply.Header(applied->outcome.revision);
        if (!physical) return reply.Send(response);
        reply.context().node().AwaitCompaction([reply, response](const Status& freed) {
          if (!freed.ok()) return reply.Fail(StatusOf(ApiError::kStopped));
          reply.Send(response);
        });
      });
}

}  // namespace

void AddKv(const PartsPtr& parts, net::MethodTable* methods) {
  methods->AddMergeable("/etcdserverpb.KV/Range",
                        Unary<pb::RangeRequest>(parts, {.learners = Learners::kServed}, Range));
  methods->AddMergeable("/etcdserverpb.KV/Put", Unary<pb::PutRequest>(parts, {}, Put));
  methods->AddMergeable("/etcdserverpb.KV/DeleteRange",
                        Unary<pb::DeleteRangeRequest>(parts, {}, DeleteRange));
  methods->AddMergeable("/etcdserverpb.KV/Txn",
                        Unary<api::TxnRequest>(parts, {}, Txn<TxnService::kEtcd>));
  methods->AddMergeable("/keel.api.KV/Txn",
                        Unary<api::TxnRequest>(parts, {}, Txn<TxnService::kKeel>));
  methods->AddUnary("/etcdserverpb.KV/Compact",
                    Unary<pb::CompactionRequest>(parts, {.access = Access::kRoot}, Compact));
  methods->AddUnary("/etcdserverpb.KV/RangeStream",
                    Unary<pb::RangeRequest>(parts, {.learners = Learners::kServed}, RangeStream));
}

}  // namespace keel::server_api
