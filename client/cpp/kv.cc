#include "keel/kv.h"

#include <algorithm>
#include <variant>
#include <vector>

#include "client/cpp/core/convert.h"
#include "client/cpp/core/view_call.h"
#include "keel/pages.h"
#include "net/transport/grpc_wire.h"

namespace keel {

namespace {

constexpr Method kRange{.path = "/etcdserverpb.KV/Range", .retry = Retry::kRead};
constexpr Method kScan{.path = kRange.path, .retry = Retry::kRead, .length = Length::kLong};
constexpr Method kPut{.path = "/etcdserverpb.KV/Put", .retry = Retry::kOnce};
constexpr Method kDelete{.path = "/etcdserverpb.KV/DeleteRange", .retry = Retry::kOnce};
constexpr Method kCompact{
    .path = "/etcdserverpb.KV/Compact", .retry = Retry::kOnce, .length = Length::kUnlimited};
constexpr const char* kEtcdTxnPath = "/etcdserverpb.KV/Txn";
constexpr const char* kKeelTxnPath = "/keel.api.KV/Txn";

Route ForWrites() { return {.kind = Route::Kind::kPreferLeader}; }

// True if the transaction can change nothing.
bool ReadsOnly(const Txn& txn) {
  if (txn.mode() == Txn::Mode::kPreview) return true;
  const auto reads = [](const Txn::Step& step) {
    if (const auto* nested = std::get_if<Txn>(&step)) return ReadsOnly(*nested);
    return std::holds_alternative<GetRequest>(step) || std::holds_alternative<QueryRequest>(step);
  };
  return std::all_of(txn.then_steps().begin(), txn.then_steps().end(), reads) &&
         std::all_of(txn.else_steps().begin(), txn.else_steps().end(), reads);
}

bool ReadsRange(const Txn& txn) {
  const auto reads_range = [](const Txn::Step& step) {
    if (const auto* nested = std::get_if<Txn>(&step)) return ReadsRange(*nested);
    if (const auto* get = std::get_if<GetRequest>(&step)) return !get->range.IsOne();
    const auto* query = std::get_if<QueryRequest>(&step);
    return query != nullptr && !(query->range.has_value() && query->range->IsOne());
  };
  return std::ranges::any_of(txn.then_steps(), reads_range) ||
         std::ranges::any_of(txn.else_steps(), reads_range);
}

bool HasFailedConditions(const std::string& reply) {
  api::TxnResponse response;
  return response.ParseFromString(reply) && !response.succeeded();
}

template <class Answer>
Done<Result<Answer>> ExplainKeelTxnErrors(std::string prefix, Done<Result<Answer>> done) {
  return [prefix = std::move(prefix), done = std::move(done)](Result<Answer> answer) mutable {
    if (answer.ok()) return done(std::move(answer));
    if (answer.status().code() != Code::kUnimplemented) {
      return done(WithoutKeyPrefix(prefix, answer.status()));
    }
    done(answer.status().WithContext(
        "counters, TTLs, tables and queues need Keel, and this server seems to be etcd"));
  };
}

}  // namespace

Kv Kv::WithPrefix(std::string_view prefix) const {
  Kv copy = *this;
  copy.view_.prefix += prefix;
  return copy;
}

Kv Kv::WithTimeout(Milliseconds timeout) const {
  Kv copy = *this;
  copy.view_.timeout = timeout;
  return copy;
}

Kv Kv::WithTraceParent(std::string_view header) const {
  Kv copy = *this;
  copy.view_.traceparent = header;
  return copy;
}

Kv Kv::WithReadMode(ReadMode mode) const {
  Kv copy = *this;
  copy.view_.read = mode;
  return copy;
}

Kv Kv::WithTarget(Target target) const {
  Kv copy = *this;
  copy.view_.target = std::move(target);
  return copy;
}

Kv Kv::WithNote(std::string_view note) const {
  Kv copy = *this;
  copy.view_.metadata.clear();
  if (!note.empty()) copy.view_.metadata.emplace_back("keel-note", net::PercentEncode(note));
  return copy;
}

Operation Kv::StartGet(std::string key, Done<Result<Optional<KeyValue>>> done) const {
  return StartGet(GetRequest(KeyRange::One(std::move(key))),
                  [done = std::move(done)](Result<GetResult> answer) mutable {
                    if (!answer.ok()) return done(answer.status());
                    std::optional<KeyValue> found;
                    if (!answer->kvs.empty()) found = std::move(answer->kvs.front());
                    done(std::move(found));
                  });
}

Operation Kv::StartDelete(std::string key, Done<Result<DeleteResult>> done) const {
  return StartDelete(DeleteRequest(KeyRange::One(std::move(key))), std::move(done));
}

Operation Kv::StartGet(GetRequest request, Done<Result<GetResult>> done) const {
  const bool serializable =
      view_.read == ReadMode::kSerializable || view_.read == ReadMode::kNearest;
  return StartCall<etcdserverpb::RangeResponse>(
      view_, request.range.IsOne() ? kRange : kScan, Route::Of(view_.read),
      Encode(GetEncoding{.prefix = view_.prefix, .serializable = serializable}, request),
      std::move(done), [prefix = view_.prefix](etcdserverpb::RangeResponse* response) {
        return Result<GetResult>(Decode(prefix, response));
      });
}

Kv::EncodedPut Kv::PlanPut(std::string key, Result<std::string> value, PutOptions options) {
  Status error = value.ok() ? Status() : internal::NameKeyIn(value.status(), key);
  return {PutRequest(std::move(key), std::move(value).value_or(""), options), std::move(error)};
}

Operation Kv::StartPutEncoded(EncodedPut put, Done<Result<PutResult>> done) const {
  if (put.error.ok()) return StartPut(std::move(put.request), std::move(done));
  done(std::move(put.error));
  return {};
}

Operation Kv::StartPut(PutRequest request, Done<Result<PutResult>> done) const {
  if (NeedsKeel(request)) {
    return StartCommit(Txn().Then(std::move(request)), WithFirstAnswer(std::move(done)));
  }
  return StartCall<etcdserverpb::PutResponse>(
      view_, kPut, ForWrites(), Encode(view_.prefix, std::move(request)), std::move(done),
      [prefix = view_.prefix](etcdserverpb::PutResponse* response) {
        return Result<PutResult>(Decode(prefix, response));
      });
}

Operation Kv::StartDelete(DeleteRequest request, Done<Result<DeleteResult>> done) const {
  return StartCall<etcdserverpb::DeleteRangeResponse>(
      view_, kDelete, ForWrites(), Encode(view_.prefix, request), std::move(done),
      [prefix = view_.prefix](etcdserverpb::DeleteRangeResponse* response) {
        return Result<DeleteResult>(Decode(prefix, response));
      });
}

Operation Kv::StartCommit(Txn request, Done<Result<TxnResult>> done) const {
  const bool needs_keel = NeedsKeel(request);
  const bool reads_only = ReadsOnly(request);
  const Method method{.path = needs_keel ? kKeelTxnPath : kEtcdTxnPath,
                      .retry = reads_only ? Retry::kRead : Retry::kOnce,
                      .length = ReadsRange(request) ? Length::kLong : Length::kShort,
                      .shows_conflict = reads_only ? nullptr : HasFailedConditions};
  if (needs_keel) done = ExplainKeelTxnErrors(view_.prefix, std::move(done));
  return StartCall<api::TxnResponse>(view_, method, ForWrites(), Encode(view_.prefix, request),
                                     std::move(done),
                                     [prefix = view_.prefix](api::TxnResponse* response) {
                                       return Result<TxnResult>(Decode(prefix, response));
                                     });
}

Operation Kv::StartAdd(AddRequest request, Done<Result<AddResult>> done) const {
  return StartCommit(Txn().Then(std::move(request)), WithFirstAnswer(std::move(done)));
}

Operation Kv::StartRenew(PutRequest request, Done<Result<PutResult>> done) const {
  // A renewal must not delete the key at once. The server refuses a negative TTL.
  if (request.ttl == Milliseconds(0)) request.ttl = Milliseconds(-1);
  request.ignore_value = true;
  Txn txn;
  txn.If(Exists(request.key));
  txn.Then(std::move(request));
  return StartCommit(std::move(txn), [done = std::move(done)](Result<TxnResult> answer) mutable {
    if (!answer.ok()) return done(answer.status());
    if (!answer->succeeded) return done(NotFound("the key has expired, or it has never existed"));
    done(PutResult{.header = answer->header});
  });
}

Operation Kv::StartTimeToLive(std::string key, Done<Result<TtlResult>> done) const {
  const Txn read = Txn().Then(GetRequest(KeyRange::One(std::move(key))));
  return StartCall<api::TxnResponse>(
      view_, {.path = kKeelTxnPath, .retry = Retry::kRead}, ForWrites(), Encode(view_.prefix, read),
      ExplainKeelTxnErrors(view_.prefix, std::move(done)), [](api::TxnResponse* response) {
        const TxnResult found = Decode("", response);
        const std::vector<KeyValue>& kvs = found.Get(0).kvs;
        TtlResult result{.header = found.header,
                         .exists = !kvs.empty(),
                         .time_ms = static_cast<uint64_t>(response->time_ms())};
        if (result.exists && kvs[0].expires_at_ms != 0) {
          result.left =
              Milliseconds(std::max(kvs[0].expires_at_ms, result.time_ms) - result.time_ms);
        }
        return Result<TtlResult>(result);
      });
}

Txn Kv::PlanSwap(std::string key, Revision expected, std::optional<std::string> value,
                 SwapOptions options) {
  Txn txn;
  txn.If(ModRevisionOf(key) == expected);
  txn.Else(GetRequest(KeyRange::One(key)));
  if (!value.has_value()) return std::move(txn).Then(DeleteRequest(KeyRange::One(std::move(key))));
  const bool keeps_expiry = !expected.IsNone() && options.lease.IsNone() && !options.ttl;
  return std::move(txn).Then(
      PutRequest(std::move(key), std::move(*value),
                 {.lease = options.lease, .ttl = options.ttl, .ignore_lease = keeps_expiry}));
}

Operation Kv::StartSwap(Txn txn, Done<Result<SwapResult>> done) const {
  return StartCommit(std::move(txn), [done = std::move(done)](Result<TxnResult> answer) mutable {
    if (!answer.ok()) return done(answer.status());
    SwapResult result{.header = answer->header, .swapped = answer->succeeded};
    if (!answer->succeeded && answer->answers.size() == 1) {
      auto* const found = std::get_if<GetResult>(&answer->answers.front());
      if (found != nullptr && !found->kvs.empty()) result.current = std::move(found->kvs.front());
    }
    done(std::move(result));
  });
}

Operation Kv::StartCompact(CompactRequest request, Done<Result<CompactResult>> done) const {
  etcdserverpb::CompactionRequest to;
  to.set_revision(static_cast<int64_t>(request.revision.value()));
  to.set_physical(request.physical);
  return StartCall<etcdserverpb::CompactionResponse>(
      view_, kCompact, ForWrites(), to, std::move(done),
      [](etcdserverpb::CompactionResponse* response) {
        return Result<CompactResult>(CompactResult{.header = ToHeader(response->header())});
      });
}

Pages Kv::List(GetRequest request, uint64_t page_size) const {
  return {*this, std::move(request), page_size};
}

}  // namespace keel
