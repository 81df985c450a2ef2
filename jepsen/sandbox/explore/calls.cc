#include "jepsen/sandbox/explore/calls.h"

#include <algorithm>
#include <map>
#include <vector>

#include "api/etcdserverpb/lease.pb.h"
#include "api/etcdserverpb/watch.pb.h"
#include "api/keel/kv.pb.h"
#include "api/v3electionpb/v3election.pb.h"
#include "api/v3lockpb/v3lock.pb.h"
#include "base/bytes.h"
#include "base/text.h"

namespace keel::jepsen::explore {
namespace {

using Texts = std::vector<std::string>;
using Operations = google::protobuf::RepeatedPtrField<api::RequestOp>;

constexpr std::string_view kEtcdTxnPath = "/etcdserverpb.KV/Txn";
constexpr std::string_view kLocksPrefix = "__keel/locks/";
constexpr size_t kShownItemsMax = 6;

template <class Message>
Message Parse(const std::string& bytes) {
  Message message;
  if (!message.ParseFromString(bytes)) message.Clear();
  return message;
}

std::string ShowKey(const std::string& key, const std::string& range_end = "") {
  return ToPrintable(key, 80) + (range_end.empty() ? "" : "...");
}

std::string ShowValue(const std::string& value) {
  return value.empty() ? "\"\"" : ToPrintable(value, 60);
}

std::string ShowList(Texts items) {
  if (items.size() > kShownItemsMax) {
    items[kShownItemsMax] = "and " + std::to_string(items.size() - kShownItemsMax) + " more";
    items.resize(kShownItemsMax + 1);
  }
  return Join(items, ", ");
}

Request Make(Access access, const std::string& name, const std::string& key,
             const std::string& more = "") {
  const std::string keys = key.empty() ? name : name + " " + key;
  return {access, name, keys, more.empty() ? keys : keys + " " + more};
}

template <class Put>
Request ReadPut(const Put& put) {
  return Make(Access::kWrite, "put", ShowKey(put.key()),
              "= " + ShowValue(put.value()) + (put.lease() == 0 ? "" : " with a lease"));
}

Request ReadRange(const etcdserverpb::RangeRequest& range) {
  return Make(Access::kRead, range.count_only() ? "count" : "get",
              ShowKey(range.key(), range.range_end()));
}

Request ReadDelete(const etcdserverpb::DeleteRangeRequest& range) {
  return Make(Access::kWrite, "delete", ShowKey(range.key(), range.range_end()));
}

Request ReadQuery(const api::QueryRequest& query) {
  const std::string name = query.has_digest() ? "verify" : query.table().empty() ? "get" : "query";
  if (query.table().empty()) {
    return Make(Access::kRead, name, ShowKey(query.key(), query.range_end()));
  }
  return Make(Access::kRead, name, query.table(),
              query.equal().empty() ? "" : ShowValue(query.equal()));
}

Request ReadTxn(const api::TxnRequest& txn);

Request ReadOperation(const api::RequestOp& op) {
  constexpr Access kWrite = Access::kWrite;
  switch (op.request_case()) {
    case api::RequestOp::kRequestRange:
      return ReadRange(op.request_range());
    case api::RequestOp::kRequestPut: {
      const api::PutRequest& put = op.request_put();
      const bool renews = put.ignore_value() && put.ttl_ms() != 0;
      return renews ? Make(Access::kRenewal, "renew", ShowKey(put.key())) : ReadPut(put);
    }
    case api::RequestOp::kRequestDeleteRange:
      return ReadDelete(op.request_delete_range());
    case api::RequestOp::kRequestTxn:
      return ReadTxn(op.request_txn());
    case api::RequestOp::kRequestAdd:
      return Make(kWrite, "add", ShowKey(op.request_add().key()),
                  std::to_string(op.request_add().delta()));
    case api::RequestOp::kRequestInsert:
      return Make(kWrite, "insert", op.request_insert().table(),
                  ShowValue(op.request_insert().value()));
    case api::RequestOp::kRequestUpdate:
      return Make(kWrite, "update",
                  ShowKey(op.request_update().table() + "/" + op.request_update().id()),
                  op.request_update().set().empty() ? "" : ShowValue(op.request_update().set()));
    case api::RequestOp::kRequestQuery:
      return ReadQuery(op.request_query());
    case api::RequestOp::kRequestEnqueue:
      return Make(kWrite, "enqueue", op.request_enqueue().queue(),
                  ShowValue(op.request_enqueue().body()));
    case api::RequestOp::kRequestClaim:
      return Make(kWrite, "claim", op.request_claim().queue());
    case api::RequestOp::kRequestSettle: {
      const api::SettleRequest& settle = op.request_settle();
      return Make(settle.action() == api::SettleRequest::EXTEND ? Access::kRenewal : kWrite,
                  LowerCase(api::SettleRequest::Action_Name(settle.action())),
                  settle.queue() + "/" + std::to_string(settle.number()));
    }
    case api::RequestOp::REQUEST_NOT_SET:
      break;
  }
  return Make(Access::kRead, "nothing", "");
}

Request ReadOperations(const Operations& operations) {
  Request all{.access = Access::kRead};
  Texts names;
  Texts keys;
  Texts texts;
  size_t front = 0;
  for (const api::RequestOp& op : operations) {
    Request one = ReadOperation(op);
    if (operations.size() == 1) return one;
    if (one.access != Access::kRead) all.access = Access::kWrite;
    if (std::ranges::count(names, one.name) == 0) names.push_back(one.name);
    // A list may be cut, so the checks of a commit's reads come after its writes.
    const auto place =
        static_cast<ptrdiff_t>(op.request_query().has_digest() ? keys.size() : front++);
    keys.insert(keys.begin() + place, one.keys);
    texts.insert(texts.begin() + place, one.text);
  }
  if (names.empty()) return Make(Access::kRead, "nothing", "");
  return {all.access, Join(names, "+"), ShowList(keys), ShowList(texts)};
}

// A bare key would read as "if the key exists", which may be the opposite of the condition.
std::string ShowCondition(const api::Compare& compare) {
  const std::string key = ShowKey(compare.key(), compare.range_end());
  const bool is_with_zero =
      (compare.target() == api::Compare::VERSION && compare.version() == 0) ||
      (compare.target() == api::Compare::CREATE && compare.create_revision() == 0) ||
      (compare.target() == api::Compare::MOD && compare.mod_revision() == 0);
  if (is_with_zero && compare.range_end().empty()) {
    if (compare.result() == etcdserverpb::Compare::EQUAL) return key + " is missing";
    if (compare.result() != etcdserverpb::Compare::LESS) return key + " exists";
  }
  return "a condition on " + key;
}

Request ReadTxn(const api::TxnRequest& txn) {
  Request all = ReadOperations(txn.success());
  if (txn.mode() == api::TxnRequest::PREVIEW) {
    return {Access::kRead, "preview", "preview " + all.keys, "preview " + all.text};
  }
  if (txn.compare().empty()) return all;
  Texts compared;
  Texts conditions;
  for (const api::Compare& each : txn.compare()) {
    compared.push_back(ShowKey(each.key(), each.range_end()));
    conditions.push_back(ShowCondition(each));
  }
  // Runs are compared by `keys`, so it must not depend on a revision that the program has read.
  all = {all.access, "if+" + all.name, "if (a condition on " + ShowList(compared) + ") " + all.keys,
         "if (" + ShowList(conditions) + ") " + all.text};
  if (txn.failure().empty()) return all;
  const Request other = ReadOperations(txn.failure());
  return {other.access == Access::kRead ? all.access : Access::kWrite, all.name,
          all.keys + "; else " + other.keys, all.text + "; else " + other.text};
}

// A library reads and watches single keys of a lock on its own schedule, as it renews a lease.
template <class Range>
Request UnlessOfLock(const Range& range, Request request) {
  if (range.key().starts_with(kLocksPrefix) && range.range_end().empty())
    request.access = Access::kBackground;
  return request;
}

Request ReadWatch(const etcdserverpb::WatchRequest& message) {
  const etcdserverpb::WatchCreateRequest& create = message.create_request();
  if (!message.has_create_request()) return {};
  Request request = Make(Access::kWatch, "watch", ShowKey(create.key(), create.range_end()));
  request.start_revision = create.start_revision();
  return UnlessOfLock(create, request);
}

Request Blocking(Request request) {
  request.may_block = true;
  return request;
}

// Calls of these methods show only their name.
Request ReadOtherRequest(std::string_view path) {
  static const std::map<std::string_view, std::pair<Access, const char*>> kMethods = {
      {kKeepAlivePath, {Access::kRenewal, "renew"}},
      {kRevokePath, {Access::kWrite, "revoke-lease"}},
      {"/etcdserverpb.Lease/LeaseTimeToLive", {Access::kRead, "get-lease"}},
      {"/etcdserverpb.Lease/LeaseLeases", {Access::kRead, "list-leases"}},
      {"/etcdserverpb.KV/Compact", {Access::kWrite, "compact"}},
      {"/v3lockpb.Lock/Unlock", {Access::kWrite, "unlock"}},
      {"/v3electionpb.Election/Proclaim", {Access::kWrite, "proclaim"}},
      {"/v3electionpb.Election/Resign", {Access::kWrite, "resign"}},
      {"/v3electionpb.Election/Leader", {Access::kRead, "get-leader"}},
      {"/keel.api.Tables/List", {Access::kRead, "list-tables"}},
      {"/keel.api.Tables/Verify", {Access::kRead, "verify-table"}},
      {"/keel.api.History/Changes", {Access::kRead, "history"}},
      {"/keel.api.History/RevisionAt", {Access::kRead, "revision-at"}},
      {"/keel.api.Releases/Describe", {Access::kRead, "get-release"}},
      {"/keel.api.Releases/TakeStep", {Access::kWrite, "release-step"}}};
  const auto found = kMethods.find(path);
  if (found == kMethods.end()) return {.may_block = path == "/keel.api.Tables/AwaitTask"};
  return Make(found->second.first, found->second.second, "");
}

std::string DescribeRows(const google::protobuf::RepeatedPtrField<mvccpb::KeyValue>& rows,
                         int64_t count) {
  if (rows.size() == 1) return ShowValue(rows[0].value());
  count = std::max<int64_t>(count, rows.size());
  return count == 0 ? "nothing" : std::to_string(count) + (count == 1 ? " key" : " keys");
}

std::string DescribeTxnReply(const api::TxnResponse& txn) {
  if (!txn.succeeded()) return "the condition is false";
  Texts results;
  for (const api::ResponseOp& op : txn.responses()) {
    if (op.has_response_range()) {
      results.push_back(DescribeRows(op.response_range().kvs(), op.response_range().count()));
    } else if (op.has_response_query()) {
      results.push_back(DescribeRows(op.response_query().rows(), op.response_query().count()));
    } else if (op.has_response_add()) {
      results.push_back(std::to_string(op.response_add().value()));
    } else if (op.has_response_claim()) {
      const api::ClaimResponse& claim = op.response_claim();
      results.push_back(claim.has_task() ? "task " + std::to_string(claim.task().number())
                                         : "no task");
    }
  }
  return ShowList(results);
}

}  // namespace

Request ReadRequest(std::string_view path, const std::string& bytes) {
  constexpr Access kWrite = Access::kWrite;
  // Keel's transactions extend etcd's, so one message reads both.
  if (path == kKeelTxnPath || path == kEtcdTxnPath) {
    const auto txn = Parse<api::TxnRequest>(bytes);
    const Request request = ReadTxn(txn);
    if (request.access != Access::kRead || txn.success().empty()) return request;
    return UnlessOfLock(txn.success(0).request_range(), request);
  }
  if (path == kRangePath || path == "/etcdserverpb.KV/RangeStream") {
    const auto range = Parse<etcdserverpb::RangeRequest>(bytes);
    return UnlessOfLock(range, ReadRange(range));
  }
  if (path == "/etcdserverpb.KV/Put") return ReadPut(Parse<etcdserverpb::PutRequest>(bytes));
  if (path == "/etcdserverpb.KV/DeleteRange") {
    return ReadDelete(Parse<etcdserverpb::DeleteRangeRequest>(bytes));
  }
  if (path == kWatchPath) return ReadWatch(Parse<etcdserverpb::WatchRequest>(bytes));
  if (path == kGrantPath) {
    const int64_t ttl_s = Parse<etcdserverpb::LeaseGrantRequest>(bytes).ttl();
    return Make(kWrite, "grant-lease", "", "for " + std::to_string(ttl_s) + " s");
  }
  if (path == kLockPath) {
    return Blocking(Make(kWrite, "lock", ShowKey(Parse<v3lockpb::LockRequest>(bytes).name())));
  }
  if (path == "/v3electionpb.Election/Campaign") {
    const std::string name = Parse<v3electionpb::CampaignRequest>(bytes).name();
    return Blocking(Make(kWrite, "campaign", ShowKey(name)));
  }
  if (path == "/keel.api.Tables/Create") {
    return Make(kWrite, "create-table", ShowKey(Parse<api::CreateTableRequest>(bytes).name()));
  }
  if (path == "/keel.api.Tables/Drop") {
    return Make(kWrite, "drop-table", ShowKey(Parse<api::DropTableRequest>(bytes).name()));
  }
  return ReadOtherRequest(path);
}

std::string DescribeReply(std::string_view path, const std::string& bytes) {
  if (path == kKeelTxnPath || path == kEtcdTxnPath) {
    return DescribeTxnReply(Parse<api::TxnResponse>(bytes));
  }
  if (path != kRangePath) return "";
  const auto range = Parse<etcdserverpb::RangeResponse>(bytes);
  return DescribeRows(range.kvs(), range.count());
}

bool HasFoundNoTask(std::string_view path, const std::string& reply) {
  if (path != kKeelTxnPath) return false;
  const auto txn = Parse<api::TxnResponse>(reply);
  return txn.responses_size() == 1 && txn.responses(0).has_response_claim() &&
         !txn.responses(0).response_claim().has_task();
}

}  // namespace keel::jepsen::explore
