#include "server/api/translate/translate.h"

#include <algorithm>
#include <limits>
#include <utility>
#include <vector>

#include "base/match_variant.h"
#include "server/api/translate/errors.h"
#include "server/api/translate/table_messages.h"

namespace keel::server_api {

namespace pb = etcdserverpb;

namespace {

// Clients send 0 for "none". Negative numbers mean the same.
uint64_t Natural(int64_t number) { return number > 0 ? static_cast<uint64_t>(number) : 0; }

// etcd does not ignore a negative bound on revisions. Revision 1 has the same effect, because the
// first write gets revision 2.
Revision ToBound(int64_t number) {
  return Revision(number < 0 ? 1 : static_cast<uint64_t>(number));
}

int64_t Signed(uint64_t number) { return static_cast<int64_t>(number); }

template <class Request>
kv::PutOp ToPlainPut(Request* from) {
  kv::PutOp to;
  to.key = std::move(*from->mutable_key());
  to.value = std::move(*from->mutable_value());
  to.lease = kv::LeaseId(static_cast<uint64_t>(from->lease()));
  to.prev_kv = from->prev_kv();
  to.ignore_value = from->ignore_value();
  to.ignore_lease = from->ignore_lease();
  return to;
}

// A negative time becomes a huge one, which the validation refuses.
kv::PutOp ToPutWithTtl(api::PutRequest* from) {
  kv::PutOp to = ToPlainPut(from);
  to.ttl_ms = static_cast<uint64_t>(from->ttl_ms());
  to.expires_at_ms = static_cast<uint64_t>(from->expires_at_ms());
  to.create_only = from->create_only();
  return to;
}

kv::AddOp ToAdd(api::AddRequest* from) {
  kv::AddOp to{.key = std::move(*from->mutable_key()), .delta = from->delta()};
  if (from->has_min()) to.min = from->min();
  if (from->has_max()) to.max = from->max();
  return to;
}

// A new operation of the API must not compile until both of these functions have its case.
#pragma GCC diagnostic push
#pragma GCC diagnostic error "-Wswitch-enum"

// Builds each operation in its place, because moving the variant is expensive.
Status ToRequestOps(google::protobuf::RepeatedPtrField<api::RequestOp>* from,
                    std::vector<kv::RequestOp>* to) {
  to->reserve(static_cast<size_t>(from->size()));
  for (api::RequestOp& op : *from) {
    switch (op.request_case()) {
      case api::RequestOp::kRequestRange: {
        kv::RangeRequest range;
        KEEL_RETURN_IF_ERROR(ToRange(op.mutable_request_range(), &range));
        to->emplace_back(std::move(range));
        break;
      }
      case api::RequestOp::kRequestPut:
        to->emplace_back(ToPutWithTtl(op.mutable_request_put()));
        break;
      case api::RequestOp::kRequestAdd:
        to->emplace_back(ToAdd(op.mutable_request_add()));
        break;
      case api::RequestOp::kRequestDeleteRange:
        to->emplace_back(ToDeleteRange(op.mutable_request_delete_range()));
        break;
      case api::RequestOp::kRequestTxn: {
        KEEL_ASSIGN_OR_RETURN(kv::TxnOp txn, ToTxn(op.mutable_request_txn()));
        kv::NestedTxn nested;
        nested.txn.push_back(std::move(txn));
        to->emplace_back(std::move(nested));
        break;
      }
      case api::RequestOp::kRequestInsert:
        to->emplace_back(ToInsert(op.mutable_request_insert()));
        break;
      case api::RequestOp::kRequestUpdate:
        to->emplace_back(ToUpdate(op.mutable_request_update()));
        break;
      case api::RequestOp::kRequestQuery:
        to->emplace_back(ToQuery(op.request_query()));
        break;
      case api::RequestOp::kRequestEnqueue:
        to->emplace_back(ToEnqueue(op.mutable_request_enqueue()));
        break;
      case api::RequestOp::kRequestClaim:
        to->emplace_back(ToClaim(op.request_claim()));
        break;
      case api::RequestOp::kRequestSettle: {
        KEEL_ASSIGN_OR_RETURN(kv::SettleOp settle, ToSettle(op.request_settle()));
        to->emplace_back(std::move(settle));
        break;
      }
      case api::RequestOp::REQUEST_NOT_SET:
        to->emplace_back();
        break;
    }
  }
  return {};
}

// The effect of an operation does not depend on its fields, so an empty one tells it.
kv::Effect EffectOf(const api::RequestOp& op) {
  switch (op.request_case()) {
    case api::RequestOp::kRequestRange:
      return kv::TraitsOfOp(kv::RangeRequest()).effect;
    case api::RequestOp::kRequestPut:
      return kv::TraitsOfOp(kv::PutOp()).effect;
    case api::RequestOp::kRequestAdd:
      return kv::TraitsOfOp(kv::AddOp()).effect;
    case api::RequestOp::kRequestDeleteRange:
      return kv::TraitsOfOp(kv::DeleteRangeOp()).effect;
    case api::RequestOp::kRequestTxn:
      return FindEffect(op.request_txn());
    case api::RequestOp::kRequestInsert:
    case api::RequestOp::kRequestEnqueue:
      return kv::TraitsOfOp(kv::InsertOp()).effect;
    case api::RequestOp::kRequestUpdate:
      return kv::TraitsOfOp(kv::UpdateOp()).effect;
    case api::RequestOp::kRequestQuery:
      return kv::TraitsOfOp(kv::QueryOp()).effect;
    case api::RequestOp::kRequestClaim:
      return kv::TraitsOfOp(kv::ClaimOp()).effect;
    case api::RequestOp::kRequestSettle:
      return kv::TraitsOfOp(kv::SettleOp()).effect;
    case api::RequestOp::REQUEST_NOT_SET:
      break;
  }
  return kv::Effect::kNone;
}

#pragma GCC diagnostic pop

// Sets the number of a comparison. The store's numbers are never negative, so a comparison with a
// negative number has the same result for every key. It is replaced by one that is always true or
// always false.
void SetNumber(int64_t number, kv::Compare* to) {
  constexpr uint64_t kNever = std::numeric_limits<uint64_t>::max();
  to->number = static_cast<uint64_t>(number);
  const bool is_signed =
      to->target == kv::CompareTarget::kLease || to->target == kv::CompareTarget::kNumber;
  if (number >= 0 || is_signed) return;
  const bool holds =
      to->result == kv::CompareResult::kGreater || to->result == kv::CompareResult::kNotEqual;
  to->number = kNever;
  to->result = holds ? kv::CompareResult::kNotEqual : kv::CompareResult::kEqual;
}

Result<kv::Compare> ToCompare(api::Compare* from) {
  if (!pb::Compare::CompareResult_IsValid(from->result()) ||
      !api::Compare::CompareTarget_IsValid(from->target())) {
    return StatusOf(ApiError::kBadRequest);
  }
  kv::Compare to;
  to.keys = {std::move(*from->mutable_key()), std::move(*from->mutable_range_end())};
  to.result = static_cast<kv::CompareResult>(from->result());
  to.target = from->target() == api::Compare::NUMBER ? kv::CompareTarget::kNumber
              : from->target() == api::Compare::COUNT
                  ? kv::CompareTarget::kCount
                  : static_cast<kv::CompareTarget>(from->target());
  switch (to.target) {
    case kv::CompareTarget::kVersion:
      SetNumber(from->version(), &to);
      break;
    case kv::CompareTarget::kCreate:
      SetNumber(from->create_revision(), &to);
      break;
    case kv::CompareTarget::kMod:
      SetNumber(from->mod_revision(), &to);
      break;
    case kv::CompareTarget::kLease:
      SetNumber(from->lease(), &to);
      break;
    case kv::CompareTarget::kNumber:
      SetNumber(from->number(), &to);
      break;
    case kv::CompareTarget::kCount:
      SetNumber(from->count(), &to);
      break;
    case kv::CompareTarget::kValue:
      to.value = from->value();
      break;
  }
  return to;
}

// The kinds of ranges in a transaction, including both branches and all nested transactions.
struct RangeKinds {
  bool serializable = false;
  bool linearizable = false;
};

RangeKinds KindsIn(const api::TxnRequest& txn) {
  RangeKinds kinds;
  for (const auto* branch : {&txn.success(), &txn.failure()}) {
    for (const api::RequestOp& op : *branch) {
      // Only a range can ask for an old state.
      const bool is_serializable = op.request_range().serializable();
      const RangeKinds more = op.has_request_txn() ? KindsIn(op.request_txn())
                                                   : RangeKinds{is_serializable, !is_serializable};
      kinds.serializable = kinds.serializable || more.serializable;
      kinds.linearizable = kinds.linearizable || more.linearizable;
    }
  }
  return kinds;
}

// Returns whether the operation has changed a key.
bool IsChange(const kv::OpResult& result) {
  return MatchVariant<bool>(
      result, [](const OneOfTypes<kv::RangeResult, kv::QueryResult> auto&) { return false; },
      [](const OneOfTypes<kv::PutResult, kv::AddResult, kv::InsertResult, kv::UpdateResult,
                          kv::SettleResult> auto&) { return true; },
      [](const kv::DeleteRangeResult& remove) { return remove.deleted > 0; },
      [](const kv::ClaimResult& claim) { return claim.number != 0; },
      [](const kv::NestedTxnResult& nested) {
        return std::ranges::any_of(nested.txn.front().results, IsChange);
      });
}

// `*now` is the revision that the next operation sees.
void WriteOps(kv::TxnResult&& from, Revision after, Revision* now, api::TxnResponse* to);

struct OpWriter {
  Revision after;
  Revision* now;
  api::ResponseOp* to;

  void operator()(kv::RangeResult& result) const {
    pb::RangeResponse* response = to->mutable_response_range();
    Write(std::move(result), response);
    response->mutable_header()->set_revision(Signed(now->value()));
  }
  void operator()(kv::PutResult& result) const {
    pb::PutResponse* response = to->mutable_response_put();
    Write(std::move(result), response);
    response->mutable_header()->set_revision(Signed(now->value()));
  }
  void operator()(const kv::AddResult& result) const {
    to->mutable_response_add()->set_value(result.value);
  }
  void operator()(const kv::InsertResult& result) const {
    to->mutable_response_insert()->set_number(Signed(result.number));
  }
  void operator()(kv::UpdateResult& result) const {
    to->mutable_response_update()->set_value(std::move(result.value));
  }
  void operator()(kv::QueryResult& result) const {
    api::QueryResponse* response = to->mutable_response_query();
    for (kv::KeyValue& row : result.rows) Write(std::move(row), response->add_rows());
    response->set_cursor(std::move(result.cursor));
    response->set_digest(result.digest);
    response->set_count(Signed(result.count));
    for (const kv::PendingField& field : result.pending_fields) {
      api::QueryResponse::PendingField* const added = response->add_pending_fields();
      added->set_row(static_cast<uint32_t>(field.row));
      added->mutable_reference()->set_field(field.reference.field);
      added->mutable_reference()->set_insert(static_cast<uint32_t>(field.reference.insert));
    }
  }
  void operator()(kv::ClaimResult& result) const {
    Write(std::move(result), to->mutable_response_claim());
  }
  void operator()(const kv::SettleResult& result) const {
    to->mutable_response_settle()->set_is_dead(result.is_dead);
  }
  void operator()(kv::DeleteRangeResult& result) const {
    pb::DeleteRangeResponse* response = to->mutable_response_delete_range();
    Write(std::move(result), response);
    response->mutable_header()->set_revision(Signed(now->value()));
  }
  void operator()(kv::NestedTxnResult& result) const {
    api::TxnResponse* response = to->mutable_response_txn();
    response->mutable_header();
    WriteOps(std::move(result.txn.front()), after, now, response);
  }
};

void WriteOps(kv::TxnResult&& from, Revision after, Revision* now, api::TxnResponse* to) {
  to->set_succeeded(from.succeeded);
  for (kv::OpResult& result : from.results) {
    // The first operations of a nested transaction may still see the old revision.
    if (!std::holds_alternative<kv::NestedTxnResult>(result) && IsChange(result)) *now = after;
    std::visit(OpWriter{after, now, to->add_responses()}, result);
  }
}

}  // namespace

Status ToRange(pb::RangeRequest* from, kv::RangeRequest* to) {
  if (!pb::RangeRequest::SortOrder_IsValid(from->sort_order()) ||
      !pb::RangeRequest::SortTarget_IsValid(from->sort_target())) {
    return StatusOf(kv::KvError::kInvalidSortOption);
  }
  to->keys = {std::move(*from->mutable_key()), std::move(*from->mutable_range_end())};
  to->revision = Revision(Natural(from->revision()));
  to->limit = Natural(from->limit());
  to->sort_order = static_cast<kv::SortOrder>(from->sort_order());
  to->sort_target = static_cast<kv::SortTarget>(from->sort_target());
  to->keys_only = from->keys_only();
  to->count_only = from->count_only();
  to->skip_count = from->skip_count() && !from->count_only();
  to->min_mod = ToBound(from->min_mod_revision());
  to->max_mod = ToBound(from->max_mod_revision());
  to->min_create = ToBound(from->min_create_revision());
  to->max_create = ToBound(from->max_create_revision());
  return {};
}

kv::PutOp ToPut(pb::PutRequest* from) { return ToPlainPut(from); }

kv::DeleteRangeOp ToDeleteRange(pb::DeleteRangeRequest* from) {
  return {.keys = {std::move(*from->mutable_key()), std::move(*from->mutable_range_end())},
          .prev_kv = from->prev_kv()};
}

kv::Effect FindEffect(const api::TxnRequest& txn) {
  kv::Effect greatest = kv::Effect::kNone;
  for (const auto* branch : {&txn.success(), &txn.failure()}) {
    for (const api::RequestOp& op : *branch) {
      greatest = std::max(greatest, EffectOf(op));
      if (greatest == kv::Effect::kPut) return greatest;
    }
  }
  return greatest;
}

bool IsSerializable(const api::TxnRequest& txn) {
  const RangeKinds kinds = KindsIn(txn);
  return kinds.serializable && !kinds.linearizable;
}

Result<kv::TxnOp> ToTxn(api::TxnRequest* from) {
  if (!api::TxnRequest::Mode_IsValid(from->mode())) return StatusOf(ApiError::kBadRequest);
  kv::TxnOp to{.mode = static_cast<kv::TxnMode>(from->mode())};
  for (api::Compare& compare : *from->mutable_compare()) {
    KEEL_ASSIGN_OR_RETURN(kv::Compare translated, ToCompare(&compare));
    to.compares.push_back(std::move(translated));
  }
  KEEL_RETURN_IF_ERROR(ToRequestOps(from->mutable_success(), &to.success));
  KEEL_RETURN_IF_ERROR(ToRequestOps(from->mutable_failure(), &to.failure));
  return to;
}

void Write(kv::KeyValue&& from, mvccpb::KeyValue* to) {
  to->set_key(std::move(from.key));
  to->set_value(std::move(from.value));
  to->set_create_revision(Signed(from.create.value()));
  to->set_mod_revision(Signed(from.mod.value()));
  to->set_version(Signed(from.version));
  to->set_lease(Signed(from.lease.value()));
  to->set_expires_at_ms(Signed(from.expires_at_ms));
}

void Write(const kv::KeyValue& from, mvccpb::KeyValue* to) { Write(kv::KeyValue(from), to); }

void Write(kv::RangeResult&& from, pb::RangeResponse* to) {
  to->mutable_kvs()->Reserve(static_cast<int>(from.kvs.size()));
  for (kv::KeyValue& kv : from.kvs) Write(std::move(kv), to->add_kvs());
  to->set_more(from.more);
  to->set_count(Signed(from.count));
}

void Write(kv::PutResult&& from, pb::PutResponse* to) {
  if (from.previous.has_value()) Write(std::move(*from.previous), to->mutable_prev_kv());
}

void Write(kv::DeleteRangeResult&& from, pb::DeleteRangeResponse* to) {
  to->set_deleted(Signed(from.deleted));
  for (kv::KeyValue& kv : from.previous) Write(std::move(kv), to->add_prev_kvs());
}

void Write(kv::TxnResult&& from, Revision after, api::TxnResponse* to) {
  Revision now = std::ranges::any_of(from.results, IsChange) ? after.Prev() : after;
  WriteOps(std::move(from), after, &now, to);
}

}  // namespace keel::server_api
