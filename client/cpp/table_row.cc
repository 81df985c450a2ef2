// Turns the queries and updates of keel/query.h into the steps of a transaction.
#include "keel/table_row.h"

#include <algorithm>

#include "base/bytes.h"
#include "base/numbers.h"
#include "base/text.h"

namespace keel {

namespace {

bool IsCanonicalNumber(std::string_view text) {
  const int64_t number = ParseNumber<int64_t>(text).value_or(-1);
  return number >= 0 && std::to_string(number) == text;
}

// Returns true for "42", "=42", "==42" and so on.
bool IsNumberAfterEqualSigns(std::string_view text) {
  return IsCanonicalNumber(text.substr(std::min(text.find_first_not_of('='), text.size())));
}

void KeepFirstError(Status* first, Status next) {
  if (first->ok()) *first = std::move(next);
}

}  // namespace

// ---- ids ----

std::optional<int64_t> internal::KeyPartToNumber(std::string_view key_part) {
  // KeyPart writes a negative number as its two's complement, so that it sorts correctly.
  if (key_part.size() > kNumberDigits && key_part.front() == '-') {
    return ParseNumber<uint64_t>(key_part.substr(1));
  }
  return ParseNumber<int64_t>(key_part);
}

std::string internal::KeyPartToId(std::string_view key_part) {
  const int64_t number = KeyPartToNumber(key_part).value_or(-1);
  if (number >= 0 && KeyPart(number).text() == key_part) return std::to_string(number);
  return (IsNumberAfterEqualSigns(key_part) ? "=" : "") + std::string(key_part);
}

std::string internal::IdToKeyPart(std::string_view id) {
  if (IsCanonicalNumber(id)) return KeyPart(KeyPartToNumber(id).value_or(0)).text();
  return std::string(id.substr(IsNumberAfterEqualSigns(id) ? 1 : 0));
}

int64_t internal::RequireNumber(std::optional<int64_t> number, std::string_view id) {
  if (number.has_value()) return *number;
  throw Error(FailedPrecondition("the id " + QuoteValue(id) +
                                 " is no number below 2^63: use the id instead of number()"));
}

bool RowId::is_number() const { return reference_ ? !is_negative() : IsCanonicalNumber(text()); }

bool RowId::is_negative() const {
  return reference_ ? !reference_->is_pending() && reference_->number() < 0 : is_negative_;
}

int64_t RowId::number() const {
  return internal::RequireNumber(is_number() ? internal::KeyPartToNumber(key_part()) : std::nullopt,
                                 text());
}

std::string RowId::key_part() const {
  return reference_ ? RowId(reference_->number()).key_part_ : key_part_;
}

namespace internal {

// ---- queries and updates ----

Status CheckFieldNames(const std::vector<std::string>& names) {
  if (std::ranges::none_of(names, &std::string::empty)) return {};
  return InvalidArgument("a field has no name: use only the members that KEEL_JSON stores");
}

Status FieldValues::Set(const std::string& name, JsonSource value) {
  KEEL_RETURN_IF_ERROR(CheckFieldNames({name}));
  if (values.contains(name) || references.contains(name)) {
    return InvalidArgument("the field '" + name + "' is given twice");
  }
  const std::pair member(std::string_view(name), value);
  const auto write = [](const void* from, JsonWriter* out) {
    const auto& [key, source] = *static_cast<decltype(member)*>(from);
    out->Open('{');
    out->Name(key);
    source.write(source.value, out);
  };
  const Result<std::string> json = EncodeJson({&member, write}, &references);
  if (!json.ok()) return json.status().WithContext("the field '" + name + "'");
  if (!references.contains(name)) values[name] = json->substr(1);
  return {};
}

std::string FieldValues::Print() const {
  std::string json;
  for (const auto& [name, member] : values) json.append(json.empty() ? "{" : ",").append(member);
  return json.empty() ? json : json + "}";
}

QueryParts::QueryParts() = default;
QueryParts::QueryParts(const QueryParts& other) = default;
QueryParts& QueryParts::operator=(const QueryParts& other) = default;
QueryParts::~QueryParts() = default;

void QueryParts::Where(const std::string& name, JsonSource value) {
  KeepFirstError(&status, equal.Set(name, value));
}

void QueryParts::OrderBy(const std::string& name) {
  KeepFirstError(&status, CheckFieldNames({name}));
  if (!request.order_by.empty() && request.order_by != name) {
    KeepFirstError(
        &status, InvalidArgument("the order and the bounds of a query must have one field, not '" +
                                 request.order_by + "' and '" + name + "'"));
  }
  request.order_by = name;
}

void QueryParts::Bound(std::string QueryRequest::* bound, const std::string& name,
                       JsonSource value) {
  OrderBy(name);
  if (!(request.*bound).empty())
    KeepFirstError(&status, InvalidArgument("a bound of the field '" + name + "' is given twice"));
  const Result<std::string> json = EncodeJson(value);
  KeepFirstError(&status, json.status());
  request.*bound = json.ok() && *json != "null" ? *json : "";
}

void UpdateParts::Set(FieldValues UpdateParts::* list, const std::string& name, JsonSource value) {
  KeepFirstError(&status, (this->*list).Set(name, value));
  if (expected.references.empty()) return;
  KeepFirstError(&status, InvalidArgument("an update cannot expect the number of a new row"));
}

// ---- reads ----

void AppendQueries(const ReadRequest& more, ReadRequest* request) {
  if (!more.ok()) *request = more.status();
  if (request->ok()) (*request)->insert((*request)->end(), more->begin(), more->end());
}

Result<std::string> TableCalls::ToKeyPart(const Transaction& txn, const RowId& id) {
  if (id.is_negative())
    return InvalidArgument("invalid id " + id.text() + ": want a number from 0, or a text");
  if (!id.reference() || !id.reference()->is_pending()) return id.key_part();
  KEEL_ASSIGN_OR_RETURN(const uint32_t insert, txn.FindInsert(*id.reference()));
  return '\0' + std::to_string(insert);
}

ReadRequest TableCalls::PlanGets(const Transaction& txn, const std::vector<RowId>& ids,
                                 const std::vector<std::string>& fields) const {
  KEEL_RETURN_IF_ERROR(CheckFieldNames(fields));
  std::vector<QueryRequest> queries;
  for (const RowId& id : ids) {
    KEEL_ASSIGN_OR_RETURN(const std::string key_part, ToKeyPart(txn, id));
    queries.push_back(
        {.range = KeyRange::One(name_ + "/" + key_part), .fields = fields, .is_row = true});
  }
  return queries;
}

ReadRequest TableCalls::PlanQuery(const Transaction& txn, const QueryParts& query,
                                  bool count_only) const {
  KEEL_RETURN_IF_ERROR(query.status);
  KEEL_RETURN_IF_ERROR(CheckFieldNames(query.request.fields));
  // A cursor often comes from a URL, and Protobuf takes only UTF-8.
  if (!IsUtf8(query.request.cursor))
    return InvalidArgument("invalid cursor: use that of the previous page");
  QueryRequest request = query.request;
  request.table = name_;
  request.equal = query.equal.Print();
  request.count_only = count_only;
  KEEL_ASSIGN_OR_RETURN(request.references, txn.FindInserts(query.equal.references));
  return std::vector{std::move(request)};
}

std::vector<StoredRow> TableCalls::RowsOf(const QueryResult& answer,
                                          const std::vector<Number>& inserts) const {
  std::vector<StoredRow> rows;
  for (const KeyValue& kv : answer.rows) {
    const std::string key_part = kv.key.substr(name_.size() + 1);
    RowId id = KeyPartToId(key_part);
    if (key_part.starts_with('\0')) {
      const size_t insert = ParseNumber<size_t>(key_part.substr(1)).value_or(SIZE_MAX);
      if (insert < inserts.size()) id = Reference(inserts[insert]);
    }
    rows.push_back({.id = std::move(id), .json = kv.value});
  }
  for (const auto& [row, fields] : answer.pending_fields) {
    for (const auto& [field, insert] : fields) {
      if (row >= rows.size() || insert >= inserts.size()) continue;
      rows[row].references[field] = Reference(inserts[insert]);
    }
  }
  return rows;
}

Status TableCalls::NameRowIn(const Status& error, const RowId& id) const {
  const bool is_new = id.reference() && id.reference()->is_pending();
  ErrorDetails details = DetailsOf(error);
  if (!is_new) details.key = name_ + "/" + id.key_part();
  return WithDetails(error, std::move(details))
      .WithContext((is_new ? "a new row" : "the row '" + id.text() + "'") + " of the table '" +
                   name_ + "'");
}

// ---- writes ----

Number TableCalls::Insert(Transaction& txn, const RowId* id, EncodedRow row,
                          InsertOptions options) const {
  const auto plan = [&]() -> Result<Txn::Step> {
    InsertRequest insert{.table = name_, .ttl = options.ttl};
    if (id != nullptr) {
      KEEL_ASSIGN_OR_RETURN(insert.id, ToKeyPart(txn, *id));
      if (insert.id.empty())
        return InvalidArgument("the id of a new row of '" + name_ + "' is empty");
    }
    KEEL_ASSIGN_OR_RETURN(insert.value, std::move(row.json));
    KEEL_ASSIGN_OR_RETURN(insert.references, txn.FindInserts(row.references));
    return Txn::Step(std::move(insert));
  };
  return txn.Log(plan());
}

Number TableCalls::Update(Transaction& txn, const RowId& id, UpdateParts update,
                          bool returns_row) const {
  const auto plan = [&]() -> Result<Txn::Step> {
    UpdateRequest& request = update.request;
    KEEL_RETURN_IF_ERROR(update.status);
    KEEL_RETURN_IF_ERROR(CheckFieldNames(request.remove));
    for (const FieldAdd& add : request.add) KEEL_RETURN_IF_ERROR(CheckFieldNames({add.field}));
    request.table = name_;
    request.expected = update.expected.Print();
    request.set = update.set.Print();
    request.returns_row = returns_row;
    KEEL_ASSIGN_OR_RETURN(request.id, ToKeyPart(txn, id));
    KEEL_ASSIGN_OR_RETURN(request.references, txn.FindInserts(update.set.references));
    return Txn::Step(std::move(request));
  };
  return txn.Log(plan());
}

Status TableCalls::Replace(Transaction& txn, const RowId& id, EncodedRow before,
                           EncodedRow after) const {
  UpdateRequest update{.table = name_};
  KEEL_ASSIGN_OR_RETURN(update.id, ToKeyPart(txn, id));
  KEEL_ASSIGN_OR_RETURN(update.base, std::move(before.json));
  KEEL_ASSIGN_OR_RETURN(update.set, std::move(after.json));
  KEEL_ASSIGN_OR_RETURN(update.references, txn.FindInserts(after.references));
  txn.Log(std::move(update));
  return {};
}

void TableCalls::Delete(Transaction& txn, const RowId& id) const {
  const Result<std::string> key_part = ToKeyPart(txn, id);
  key_part.ok() ? txn.Delete(name_ + "/" + *key_part) : (void)txn.Log(key_part.status());
}

Number TableCalls::Enqueue(Transaction& txn, EncodedRow body, Milliseconds delay) const {
  const auto plan = [&]() -> Result<Txn::Step> {
    EnqueueRequest enqueue{.queue = name_, .delay = delay};
    KEEL_ASSIGN_OR_RETURN(enqueue.body, std::move(body.json));
    KEEL_ASSIGN_OR_RETURN(enqueue.references, txn.FindInserts(body.references));
    return Txn::Step(std::move(enqueue));
  };
  return txn.Log(plan());
}

void TableCalls::Settle(Transaction& txn, SettleRequest request) const {
  request.queue = name_;
  txn.Log(std::move(request));
}

}  // namespace internal
}  // namespace keel
