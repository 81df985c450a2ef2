#include "server/api/request/request_summary.h"

#include <google/protobuf/reflection.h>

#include <algorithm>

#include "api/etcdserverpb/kv.pb.h"
#include "api/keel/kv.pb.h"
#include "api/keel/releases.pb.h"
#include "api/releases/records.h"
#include "base/numbers.h"
#include "kv/command/traits.h"
#include "server/api/translate/table_messages.h"
#include "server/api/translate/translate.h"

namespace keel::server_api {

namespace {

using Field = google::protobuf::FieldDescriptor;

constexpr RequestClass kReadClass = {RequestKind::kRead, Lane::kReads, true};
constexpr RequestClass kWriteClass = {RequestKind::kWrite, Lane::kWrites, true};
constexpr RequestClass kDeleteClass = {RequestKind::kWrite, Lane::kUrgent, true};
// A rate limit must not keep a client from finding the leader, or from keeping or ending a lease.
constexpr RequestClass kStatusClass = {RequestKind::kRead, Lane::kLocal, false};
constexpr RequestClass kMembersClass = {RequestKind::kRead, Lane::kUrgent, false};
constexpr RequestClass kReleaseClass = {RequestKind::kWrite, Lane::kUrgent, false};
// Logins do not use the urgent lane, because any client could flood it with login attempts.
constexpr RequestClass kLoginClass = {RequestKind::kAdmin, Lane::kReads, false};

// All other methods are administrative and urgent.
constexpr std::pair<std::string_view, RequestClass> kMethodClasses[] = {
    {"KV/Range", kReadClass},
    {"KV/RangeStream", kReadClass},
    {"KV/Put", kWriteClass},
    {"KV/Txn", kWriteClass},
    {"KV/DeleteRange", kDeleteClass},
    {"Watch/Watch", kReadClass},
    {"Lease/LeaseGrant", kWriteClass},
    {"Lease/LeaseRevoke", kReleaseClass},
    {"Lease/LeaseKeepAlive", kReleaseClass},
    {"Lease/LeaseTimeToLive", kReadClass},
    {"Lease/LeaseLeases", kReadClass},
    {"Lock/Lock", kWriteClass},
    {"Lock/Unlock", kDeleteClass},
    {"Election/Campaign", kWriteClass},
    {"Election/Proclaim", kWriteClass},
    {"Election/Resign", kDeleteClass},
    {"Election/Leader", kReadClass},
    {"Election/Observe", kReadClass},
    {"Tables/Create", kWriteClass},
    {"Tables/Drop", kDeleteClass},
    {"Tables/List", kReadClass},
    {"Tables/Verify", kReadClass},
    {"Tables/AwaitTask", kReadClass},
    {"Releases/Describe", kReadClass},
    {"Releases/TakeStep", kWriteClass},
    {"Session/Open", kWriteClass},
    {"Session/Close", kReleaseClass},
    {"History/Changes", kReadClass},
    {"History/RevisionAt", kReadClass},
    {"History/ListKept", kReadClass},
    {"Admin/ListSettings", kMembersClass},
    {"Standby/Status", kReadClass},
    {"Standby/Copy", kWriteClass},
    {"Cluster/MemberList", kMembersClass},
    {"Maintenance/Status", kStatusClass},
    {"Console/GetCluster", kStatusClass},
    {"Console/ListSlowRequests", kStatusClass},
    {"Console/ListArchive", kStatusClass},
    {"Auth/AuthStatus", kReadClass},
    {"Auth/Authenticate", kLoginClass},
    {"Setup/GetCa", kStatusClass},
    {"Setup/Join", kLoginClass},
};

// Only these fields are copied, so that a new field with a secret cannot reach the audit log.
constexpr std::string_view kArgumentFields[] = {
    "name",     "user",     "role",      "permType", "ID",           "targetID",
    "memberID", "peerURLs", "isLearner", "action",   "alarm",        "TTL",
    "prefix",   "for_ms",   "versions",  "replaces", "read_replica", "token_id"};

RequestClass ClassOfTxn(const api::TxnRequest& txn) {
  if (txn.mode() == api::TxnRequest::PREVIEW) return kReadClass;
  const kv::Effect effect = FindEffect(txn);
  if (effect == kv::Effect::kNone) return kReadClass;
  return effect == kv::Effect::kDelete ? kDeleteClass : kWriteClass;
}

// Returns null if the request has another type.
template <class Request>
const Request* CastRequest(const google::protobuf::Message& request) {
  if (request.GetDescriptor() != Request::descriptor()) return nullptr;
  return static_cast<const Request*>(&request);
}

void ReadDeclaredKeys(const kv::Operation& operation, RequestSummary* summary) {
  kv::ForEachPart(kv::TraitsOfCommand(operation), [summary](const kv::OpTraits& part) {
    summary->keys.push_back(
        {.keys = part.keys.ToRange(), .reads = part.reads, .writes = part.Writes()});
  });
}

// The translation empties the request, so it gets a copy. An invalid one touches no key.
void ReadTxnKeys(api::TxnRequest copy, RequestSummary* summary) {
  if (Result<kv::TxnOp> txn = ToTxn(&copy); txn.ok()) ReadDeclaredKeys(*std::move(txn), summary);
}

// A lock, an election, a table and a queue keep their keys below their names.
bool NamesPrefix(const Field& field) {
  if (field.file() == api::Table::descriptor()->file())
    return field.name() == "name" || field.name() == "queue";
  return field.name() == "name" && field.type() == Field::TYPE_BYTES;
}

std::string ArgumentText(const google::protobuf::Message& message, const Field* field) {
  const google::protobuf::Reflection& read = *message.GetReflection();
  const auto number = [&](auto value) {
    return field->name().ends_with("ID") ? HexNumber(value) : std::to_string(value);
  };
  if (field->is_repeated()) {
    std::string list;
    for (const std::string& one : read.GetRepeatedFieldRef<std::string>(message, field)) {
      list += (list.empty() ? "" : ",") + one;
    }
    return list;
  }
  switch (field->cpp_type()) {
    case Field::CPPTYPE_STRING:
      return read.GetString(message, field);
    case Field::CPPTYPE_INT64:
      return number(read.GetInt64(message, field));
    case Field::CPPTYPE_UINT64:
      return number(read.GetUInt64(message, field));
    case Field::CPPTYPE_BOOL:
      return read.GetBool(message, field) ? "true" : "false";
    case Field::CPPTYPE_ENUM: {
      const auto* known = field->enum_type()->FindValueByNumber(read.GetEnumValue(message, field));
      return known != nullptr ? known->name() : "invalid";
    }
    default:
      return {};
  }
}

// A release names its keys only by the prefix of its config.
void ReadReleaseStep(const api::ReleaseStepRequest& request, RequestSummary* summary) {
  using Step = api::ReleaseStepRequest;
  const std::string& prefix = request.prefix();
  summary->arguments = {{"prefix", prefix}, {"step", Step::Step_Name(request.step())}};
  if (request.dry_run()) summary->arguments.emplace_back("dry_run", "true");
  if (!request.overruled().empty()) summary->arguments.emplace_back("overrules", "true");
  if (!releases::CheckReleasePrefix(prefix).ok()) return;
  const auto add = [&](kv::KeyRange keys, bool writes) {
    summary->keys.push_back({.keys = std::move(keys), .reads = true, .writes = writes});
  };
  const Step::Step step = request.step();
  add({.begin = releases::ReleaseKey(prefix)}, true);
  add(kv::PrefixRange(releases::CandidatePrefix(prefix)), step != Step::WIDEN);
  if (step == Step::ABORT) return;
  add(kv::PrefixRange(prefix), step == Step::PROMOTE);
  add(kv::PrefixRange(releases::ReportsPrefix(prefix)), false);
  if (step != Step::START) return;
  add(kv::PrefixRange(releases::ReleaseKey(prefix)), false);
  for (const std::string& outer : releases::ListOuterPrefixes(prefix))
    add({.begin = releases::ReleaseKey(outer)}, false);
}

void ReadReleaseDescription(const api::DescribeReleaseRequest& request, RequestSummary* summary) {
  const std::string& prefix = request.prefix();
  summary->arguments = {{"prefix", prefix}};
  if (!releases::CheckReleasePrefix(prefix).ok()) return;
  for (const std::string& part : {prefix, releases::CandidatePrefix(prefix)})
    summary->keys.push_back({.keys = kv::PrefixRange(part), .reads = true});
  summary->keys.push_back({.keys = {.begin = releases::ReleaseKey(prefix)}, .reads = true});
  // The reports need no permission, so they come last, where no denial blames them.
  summary->keys.push_back(
      {.keys = kv::PrefixRange(releases::ReportsPrefix(prefix)), .reads = true});
}

}  // namespace

MethodInfo MethodInfo::Of(std::string_view path) {
  MethodInfo method{.path = std::string(path),
                    .is_txn = path.ends_with(".KV/Txn"),
                    .is_range = path == "/etcdserverpb.KV/Range"};
  for (const auto& [name, request_class] : kMethodClasses) {
    if (path.ends_with(name)) method.usual = request_class;
  }
  return method;
}

RequestClass MethodInfo::Classify(const google::protobuf::Message& request) const {
  if (is_range && static_cast<const etcdserverpb::RangeRequest&>(request).serializable()) {
    return {RequestKind::kRead, Lane::kLocal, true};
  }
  return is_txn ? ClassOfTxn(static_cast<const api::TxnRequest&>(request)) : usual;
}

bool KeyAccess::Touches(std::string_view prefix) const {
  return keys.begin.starts_with(prefix) || keys.Contains(prefix);
}

void RequestSummary::Read(const google::protobuf::Message& request) {
  if (const auto* txn = CastRequest<api::TxnRequest>(request)) return ReadTxnKeys(*txn, this);
  if (const auto* create = CastRequest<api::CreateTableRequest>(request))
    return ReadDeclaredKeys(ToTableOp(*create), this);
  if (const auto* drop = CastRequest<api::DropTableRequest>(request))
    return ReadDeclaredKeys(ToTableOp(*drop), this);
  if (const auto* step = CastRequest<api::ReleaseStepRequest>(request))
    return ReadReleaseStep(*step, this);
  if (const auto* describe = CastRequest<api::DescribeReleaseRequest>(request))
    return ReadReleaseDescription(*describe, this);
  const google::protobuf::Descriptor& type = *request.GetDescriptor();
  const google::protobuf::Reflection& read = *request.GetReflection();
  const bool is_admin = request_class.kind == RequestKind::kAdmin;
  KeyAccess access{.reads = request_class.kind == RequestKind::kRead,
                   .writes = request_class.kind == RequestKind::kWrite};
  bool has_key = false;
  for (int i = 0; i < type.field_count(); ++i) {
    const Field* const field = type.field(i);
    const std::string_view name = field->name();
    if (field->message_type() != nullptr && field->is_repeated()) {
      for (int at = 0; at < read.FieldSize(request, field); ++at) {
        Read(read.GetRepeatedMessage(request, field, at));
      }
    } else if (field->message_type() != nullptr) {
      if (read.HasField(request, field)) Read(read.GetMessage(request, field));
    } else if (name == "key" && !(has_key && read.GetString(request, field).empty())) {
      has_key = true;
      access.keys = {.begin = read.GetString(request, field)};
      const Field* const end = type.FindFieldByName("range_end");
      if (end != nullptr) access.keys.end = read.GetString(request, end);
    } else if (NamesPrefix(*field)) {
      if (!std::exchange(has_key, true))
        access.keys = kv::PrefixRange(read.GetString(request, field) + "/");
    } else if (name == "new_value") {
      // A wrong address of an archive may contain credentials.
      const std::string text = read.GetString(request, field);
      const bool is_safe = text.starts_with('/') || text.find_first_of("@?") == std::string::npos;
      arguments.emplace_back(name, is_safe ? text : "(hidden)");
    } else if (name == "prev_kv") {
      access.reads |= read.GetBool(request, field);
    } else if ((is_admin && name == "revision") ||
               std::count(std::begin(kArgumentFields), std::end(kArgumentFields), name) != 0) {
      arguments.emplace_back(name, ArgumentText(request, field));
    }
  }
  if (has_key) keys.push_back(std::move(access));
}

}  // namespace keel::server_api
