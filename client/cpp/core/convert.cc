#include "client/cpp/core/convert.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "base/bytes.h"
#include "base/text.h"
#include "client/cpp/core/outcome.h"
#include "client/cpp/core/workspace.h"

namespace keel {

namespace {

int64_t Signed(uint64_t number) { return static_cast<int64_t>(number); }

std::string WithoutPrefix(std::string_view prefix, std::string* key) {
  if (!prefix.empty() && key->starts_with(prefix)) key->erase(0, prefix.size());
  return std::move(*key);
}

void SetRange(std::string_view prefix, const KeyRange& range, std::string* key, std::string* end) {
  KeyRange whole = WithPrefix(prefix, range);
  *key = std::move(whole.begin);
  *end = std::move(whole.end);
}

template <class Message>
Message EncodePut(std::string_view prefix, PutRequest request) {
  Message to;
  if (!prefix.empty()) request.key.insert(0, prefix);
  to.set_key(std::move(request.key));
  to.set_value(std::move(request.value));
  to.set_lease(Signed(request.lease.value()));
  to.set_prev_kv(request.previous);
  to.set_ignore_value(request.ignore_value);
  to.set_ignore_lease(request.ignore_lease);
  return to;
}

}  // namespace

Header ToHeader(const etcdserverpb::ResponseHeader& from) {
  return {.cluster_id = from.cluster_id(),
          .member = NodeId(from.member_id()),
          .revision = ToRevision(from.revision()),
          .term = Term(from.raft_term()),
          .predecessor_id = from.predecessor_id()};
}

KeyValue ToKeyValue(std::string_view prefix, mvccpb::KeyValue* from) {
  return {.key = WithoutPrefix(prefix, from->mutable_key()),
          .value = std::move(*from->mutable_value()),
          .create_revision = ToRevision(from->create_revision()),
          .mod_revision = ToRevision(from->mod_revision()),
          .version = static_cast<uint64_t>(from->version()),
          .lease = LeaseId(static_cast<uint64_t>(from->lease())),
          .expires_at_ms = static_cast<uint64_t>(from->expires_at_ms())};
}

Event ToEvent(std::string_view prefix, mvccpb::Event* from) {
  Event event{
      .kind = from->type() == mvccpb::Event::DELETE ? Event::Kind::kDelete : Event::Kind::kPut,
      .kv = ToKeyValue(prefix, from->mutable_kv())};
  if (from->has_prev_kv()) event.previous = ToKeyValue(prefix, from->mutable_prev_kv());
  return event;
}

KeyRange WithPrefix(std::string_view prefix, const KeyRange& range) {
  if (prefix.empty()) return range;
  KeyRange whole;
  const bool everything = range.begin == std::string_view("\0", 1) && !range.end.empty();
  whole.begin = std::string(prefix) + (everything ? std::string() : range.begin);
  if (range.end.empty()) return whole;
  const bool endless = range.end == std::string_view("\0", 1);
  whole.end = endless ? KeyRange::Prefix(prefix).end : std::string(prefix) + range.end;
  return whole;
}

// ---- requests ----

etcdserverpb::RangeRequest Encode(const GetEncoding& how, const GetRequest& request) {
  etcdserverpb::RangeRequest to;
  SetRange(how.prefix, request.range, to.mutable_key(), to.mutable_range_end());
  to.set_limit(Signed(request.limit));
  to.set_revision(Signed(request.revision.value()));
  to.set_sort_order(static_cast<etcdserverpb::RangeRequest::SortOrder>(request.order));
  to.set_sort_target(static_cast<etcdserverpb::RangeRequest::SortTarget>(request.order_by));
  to.set_serializable(how.serializable);
  to.set_keys_only(request.keys_only);
  to.set_count_only(request.count_only);
  to.set_skip_count(request.limit != 0 && !request.with_count);
  to.set_min_mod_revision(Signed(request.mod_revision_min.value()));
  to.set_max_mod_revision(Signed(request.mod_revision_max.value()));
  to.set_min_create_revision(Signed(request.create_revision_min.value()));
  to.set_max_create_revision(Signed(request.create_revision_max.value()));
  return to;
}

etcdserverpb::PutRequest Encode(std::string_view prefix, PutRequest request) {
  return EncodePut<etcdserverpb::PutRequest>(prefix, std::move(request));
}

etcdserverpb::DeleteRangeRequest Encode(std::string_view prefix, const DeleteRequest& request) {
  etcdserverpb::DeleteRangeRequest to;
  SetRange(prefix, request.range, to.mutable_key(), to.mutable_range_end());
  to.set_prev_kv(request.previous);
  return to;
}

namespace {

// On the wire, 0 means that the key stays for ever.
int64_t EncodeTtl(const std::optional<Milliseconds>& ttl) {
  if (!ttl.has_value()) return 0;
  return ttl->count() == 0 ? 1 : ttl->count();
}

template <class Message>
void EncodeReferences(const std::vector<FieldReference>& references, Message* to) {
  for (const FieldReference& each : references) {
    api::Reference* const reference = to->add_references();
    reference->set_field(each.field);
    reference->set_insert(each.insert);
  }
}

void EncodeQuery(std::string_view prefix, const QueryRequest& query, api::QueryRequest* to) {
  if (query.range.has_value()) {
    SetRange(prefix, *query.range, to->mutable_key(), to->mutable_range_end());
  } else {
    to->set_table(std::string(prefix) + query.table);
  }
  to->set_equal(query.equal);
  to->set_order_by(query.order_by);
  to->set_at_least(query.at_least);
  to->set_above(query.above);
  to->set_at_most(query.at_most);
  to->set_below(query.below);
  to->set_reverse(query.descending);
  to->set_limit(query.limit == kLimitOfServer ? -1
                                              : Signed(std::min<uint64_t>(query.limit, INT64_MAX)));
  to->set_cursor(query.cursor);
  to->set_revision(Signed(query.revision.value()));
  EncodeReferences(query.references, to);
  for (const std::string& field : query.fields) to->add_fields(field);
  to->set_count_only(query.count_only);
  to->set_is_row(query.is_row);
  if (query.digest.has_value()) to->set_digest(*query.digest);
}

void EncodeCompare(std::string_view prefix, const Compare& compare, api::Compare* to) {
  SetRange(prefix, compare.range, to->mutable_key(), to->mutable_range_end());
  to->set_result(static_cast<etcdserverpb::Compare::CompareResult>(compare.relation));
  to->set_target(static_cast<api::Compare::CompareTarget>(compare.subject));
  switch (compare.subject) {
    case Compare::Subject::kVersion:
      return to->set_version(Signed(compare.number));
    case Compare::Subject::kCreateRevision:
      return to->set_create_revision(Signed(compare.number));
    case Compare::Subject::kModRevision:
      return to->set_mod_revision(Signed(compare.number));
    case Compare::Subject::kValue:
      return to->set_value(compare.value);
    case Compare::Subject::kLease:
      return to->set_lease(Signed(compare.number));
    case Compare::Subject::kNumber:
      to->set_target(api::Compare::NUMBER);
      return to->set_number(Signed(compare.number));
    case Compare::Subject::kCount:
      to->set_target(api::Compare::COUNT);
      return to->set_count(Signed(compare.number));
  }
}

// Stores a step in the field of RequestOp that matches its type.
struct StepEncoder {
  std::string_view prefix;
  api::RequestOp* to;

  void operator()(const GetRequest& get) const {
    *to->mutable_request_range() = Encode(GetEncoding{.prefix = prefix}, get);
  }
  void operator()(const PutRequest& put) const {
    api::PutRequest* const message = to->mutable_request_put();
    *message = EncodePut<api::PutRequest>(prefix, put);
    message->set_ttl_ms(EncodeTtl(put.ttl));
    message->set_expires_at_ms(Signed(put.expires_at_ms));
    message->set_create_only(put.create_only);
  }
  void operator()(const AddRequest& add) const {
    api::AddRequest* const message = to->mutable_request_add();
    message->set_key(std::string(prefix) + add.key);
    message->set_delta(add.delta);
    if (add.min.has_value()) message->set_min(*add.min);
    if (add.max.has_value()) message->set_max(*add.max);
  }
  void operator()(const DeleteRequest& remove) const {
    *to->mutable_request_delete_range() = Encode(prefix, remove);
  }
  void operator()(const Txn& txn) const { *to->mutable_request_txn() = Encode(prefix, txn); }
  void operator()(const InsertRequest& insert) const {
    api::InsertRequest* const message = to->mutable_request_insert();
    message->set_table(std::string(prefix) + insert.table);
    message->set_value(insert.value);
    message->set_id(insert.id);
    message->set_ttl_ms(EncodeTtl(insert.ttl));
    EncodeReferences(insert.references, message);
  }
  void operator()(const UpdateRequest& update) const {
    api::UpdateRequest* const message = to->mutable_request_update();
    message->set_table(std::string(prefix) + update.table);
    message->set_id(update.id);
    message->set_expected(update.expected);
    message->set_set(update.set);
    message->set_base(update.base);
    message->set_returns_row(update.returns_row);
    for (const std::string& field : update.remove) message->add_remove(field);
    for (const FieldAdd& each : update.add) {
      api::UpdateRequest::Add* const add = message->add_add();
      add->set_field(each.field);
      add->set_delta(each.delta);
      add->set_initial(each.initial);
      if (each.min.has_value()) add->set_min(*each.min);
      if (each.max.has_value()) add->set_max(*each.max);
    }
    EncodeReferences(update.references, message);
  }
  void operator()(const QueryRequest& query) const {
    EncodeQuery(prefix, query, to->mutable_request_query());
  }
  void operator()(const EnqueueRequest& enqueue) const {
    api::EnqueueRequest* const message = to->mutable_request_enqueue();
    message->set_queue(std::string(prefix) + enqueue.queue);
    message->set_body(enqueue.body);
    message->set_delay_ms(enqueue.delay.count());
    EncodeReferences(enqueue.references, message);
  }
  void operator()(const SettleRequest& settle) const {
    api::SettleRequest* const message = to->mutable_request_settle();
    message->set_queue(std::string(prefix) + settle.queue);
    message->set_number(settle.number);
    message->set_claim(settle.claim);
    message->set_action(static_cast<api::SettleRequest::Action>(settle.action));
    message->set_duration_ms(settle.duration.count());
    // Protobuf takes only UTF-8, but the text of an error may quote any bytes.
    const std::string& error = settle.error;
    message->set_error(IsUtf8(error) ? error : ToPrintable(error, error.size()));
  }
};

}  // namespace

api::TxnRequest Encode(std::string_view prefix, const Txn& txn) {
  api::TxnRequest to;
  to.set_mode(static_cast<api::TxnRequest::Mode>(txn.mode()));
  for (const Compare& compare : txn.compares()) EncodeCompare(prefix, compare, to.add_compare());
  for (const Txn::Step& step : txn.then_steps()) {
    std::visit(StepEncoder{.prefix = prefix, .to = to.add_success()}, step);
  }
  for (const Txn::Step& step : txn.else_steps()) {
    std::visit(StepEncoder{.prefix = prefix, .to = to.add_failure()}, step);
  }
  return to;
}

bool NeedsKeel(const PutRequest& request) {
  return request.ttl.has_value() || request.expires_at_ms != 0 || request.create_only;
}

bool NeedsKeel(const Txn& txn) {
  const auto is_keel_compare = [](const Compare& compare) {
    return compare.subject == Compare::Subject::kNumber ||
           compare.subject == Compare::Subject::kCount;
  };
  const auto is_keel_step = [](const Txn::Step& step) {
    if (const auto* nested = std::get_if<Txn>(&step)) return NeedsKeel(*nested);
    if (const auto* put = std::get_if<PutRequest>(&step)) return NeedsKeel(*put);
    return !std::holds_alternative<GetRequest>(step) &&
           !std::holds_alternative<DeleteRequest>(step);
  };
  return txn.mode() != Txn::Mode::kBranches ||
         std::ranges::any_of(txn.compares(), is_keel_compare) ||
         std::ranges::any_of(txn.then_steps(), is_keel_step) ||
         std::ranges::any_of(txn.else_steps(), is_keel_step);
}

// ---- responses ----

GetResult Decode(std::string_view prefix, etcdserverpb::RangeResponse* from) {
  GetResult result{.header = ToHeader(from->header()),
                   .more = from->more(),
                   .count = static_cast<uint64_t>(from->count())};
  result.kvs.reserve(static_cast<size_t>(from->kvs_size()));
  for (auto& kv : *from->mutable_kvs()) result.kvs.push_back(ToKeyValue(prefix, &kv));
  return result;
}

PutResult Decode(std::string_view prefix, etcdserverpb::PutResponse* from) {
  PutResult result{.header = ToHeader(from->header())};
  if (from->has_prev_kv()) result.previous = ToKeyValue(prefix, from->mutable_prev_kv());
  return result;
}

DeleteResult Decode(std::string_view prefix, etcdserverpb::DeleteRangeResponse* from) {
  DeleteResult result{.header = ToHeader(from->header()),
                      .deleted = static_cast<uint64_t>(from->deleted())};
  for (auto& kv : *from->mutable_prev_kvs()) result.previous.push_back(ToKeyValue(prefix, &kv));
  return result;
}

namespace {

QueryResult DecodeQuery(std::string_view prefix, const Header& header, api::QueryResponse* from) {
  QueryResult result{
      .header = header, .cursor = from->cursor(), .digest = from->digest(), .count = from->count()};
  result.rows.reserve(static_cast<size_t>(from->rows_size()));
  for (auto& kv : *from->mutable_rows()) result.rows.push_back(ToKeyValue(prefix, &kv));
  for (const api::QueryResponse::PendingField& each : from->pending_fields()) {
    result.pending_fields[each.row()].push_back(
        {.field = each.reference().field(), .insert = each.reference().insert()});
  }
  return result;
}

}  // namespace

TxnResult Decode(std::string_view prefix, api::TxnResponse* from) {
  TxnResult result{.header = ToHeader(from->header()), .succeeded = from->succeeded()};
  for (auto& answer : *from->mutable_responses()) {
    switch (answer.response_case()) {
      case api::ResponseOp::kResponseRange:
        result.answers.emplace_back(Decode(prefix, answer.mutable_response_range()));
        break;
      case api::ResponseOp::kResponsePut:
        result.answers.emplace_back(Decode(prefix, answer.mutable_response_put()));
        break;
      case api::ResponseOp::kResponseDeleteRange:
        result.answers.emplace_back(Decode(prefix, answer.mutable_response_delete_range()));
        break;
      case api::ResponseOp::kResponseTxn:
        result.answers.emplace_back(Decode(prefix, answer.mutable_response_txn()));
        break;
      case api::ResponseOp::kResponseAdd:
        result.answers.emplace_back(
            AddResult{.header = result.header, .value = answer.response_add().value()});
        break;
      case api::ResponseOp::kResponseInsert:
        result.answers.emplace_back(
            InsertResult{.header = result.header, .number = answer.response_insert().number()});
        break;
      case api::ResponseOp::kResponseUpdate:
        result.answers.emplace_back(
            UpdateResult{.header = result.header, .value = answer.response_update().value()});
        break;
      case api::ResponseOp::kResponseQuery:
        result.answers.emplace_back(
            DecodeQuery(prefix, result.header, answer.mutable_response_query()));
        break;
      case api::ResponseOp::kResponseSettle:
        result.answers.emplace_back(
            SettleResult{.header = result.header, .is_dead = answer.response_settle().is_dead()});
        break;
      case api::ResponseOp::kResponseClaim:  // a Txn has no such step
      case api::ResponseOp::RESPONSE_NOT_SET:
        break;
    }
  }
  return result;
}

Status WithoutKeyPrefix(std::string_view prefix, const Status& status) {
  const std::string mark = ": key \"";
  const std::string shown = ToPrintable(prefix, prefix.size());
  std::string message(status.message());
  const size_t at = message.rfind(mark + shown);
  if (at != std::string::npos) message.erase(at + mark.size(), shown.size());
  if (status.details() == nullptr) return status.WithMessage(std::move(message));
  ErrorDetails details = *status.details();
  if (details.key.starts_with(prefix)) details.key.erase(0, prefix.size());
  return WithDetails(status.WithMessage(std::move(message)), std::move(details));
}

Status MissingAnswerError() {
  return OutcomeUnknown(Internal("the reply to a transaction does not match its steps"));
}

}  // namespace keel
