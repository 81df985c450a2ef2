#include "server/backup/etcd/database.h"

#include <algorithm>
#include <charconv>
#include <map>
#include <set>
#include <utility>

#include "api/etcdserverpb/files.pb.h"
#include "api/mvccpb/kv.pb.h"
#include "base/checksum.h"
#include "base/crypto/crypt.h"
#include "server/backup/bolt_format.h"
#include "server/backup/etcd/schema.h"
#include "server/backup/etcd/stream_sum.h"

namespace keel::backup {

namespace {

constexpr size_t kSummedAtOnceBytes = size_t{1} << 20;
constexpr size_t kSectorBytes = 512;

Status ParseRecord(std::string_view bytes, google::protobuf::Message* message) {
  if (message->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return {};
  return DataLoss("a record is no valid " + message->GetTypeName());
}

}  // namespace

kv::Permission ToPermission(const authpb::Permission& permission) {
  kv::Permission converted{.kind = static_cast<kv::PermissionKind>(permission.permtype()),
                           .keys = {permission.key(), permission.range_end()}};
  // Old versions wrote the beginning of all keys as the empty key.
  if (converted.keys.begin.empty() && !converted.keys.IsSingle()) converted.keys.begin.assign(1, 0);
  return converted;
}

kv::AlarmOp ToAlarm(etcdserverpb::AlarmType type, uint64_t member, bool raise) {
  return {.raise = raise,
          .kind = type == etcdserverpb::NOSPACE ? kv::AlarmKind::kNoSpace : kv::AlarmKind::kCorrupt,
          .member = NodeId(member)};
}

bool EtcdDatabase::Recognises(FileSystem* files, const std::string& path) {
  const auto file = files->OpenReadable(path, AccessPattern::kRandom);
  std::string begin(2 * bolt::kPageBytes, '\0');
  if (!file.ok() || !(*file)->ReadAt(0, {begin.data(), begin.size()}).ok()) return false;
  return IsBoltFile(begin) || IsBoltFile(std::string_view(begin).substr(bolt::kPageBytes));
}

Result<std::unique_ptr<EtcdDatabase>> EtcdDatabase::Open(const Options& options) {
  std::unique_ptr<EtcdDatabase> database(new EtcdDatabase(options.path));
  KEEL_RETURN_IF_ERROR(database->AddPath(database->Load(options)));
  return database;
}

Status EtcdDatabase::AddPath(const Status& failure) const {
  if (failure.code() != Code::kDataLoss) return failure;
  return DataLoss(path_ + " is damaged: " + std::string(failure.message()) +
                  "; use another copy of the file or another snapshot");
}

Status EtcdDatabase::Load(const Options& options) {
  KEEL_ASSIGN_OR_RETURN(auto file, options.files->OpenReadable(path_, AccessPattern::kMixed));
  KEEL_ASSIGN_OR_RETURN(facts_.file_bytes, file->SizeBytes());
  KEEL_ASSIGN_OR_RETURN(bolt_, BoltReader::Open(std::move(file)));
  KEEL_RETURN_IF_ERROR(ReadNumbers());
  KEEL_RETURN_IF_ERROR(ReadLeasesAndAlarms());
  KEEL_RETURN_IF_ERROR(ReadAuth());
  KEEL_RETURN_IF_ERROR(CheckSum(options.requires_sum));
  if (bolt_->buckets().contains(etcd::kKeyBucket)) return {};
  return FailedPrecondition(path_ + " is a bbolt file, but not one of etcd: it has no keys");
}

Status EtcdDatabase::CheckSum(bool is_required) {
  const uint64_t extra_bytes = facts_.file_bytes % kSectorBytes;
  if (extra_bytes == 0 && !is_required) return {};
  if (extra_bytes == 0) {
    return FailedPrecondition(
        path_ + " has no checksum after byte " + std::to_string(facts_.file_bytes) +
        ". If it is from a data directory, restore the whole directory, which may have later "
        "writes, or add --skip-hash-check");
  }
  if (extra_bytes != kSumBytes) {
    return DataLoss("it ends at byte " + std::to_string(facts_.file_bytes) +
                    ", which is not the end of a checksum");
  }
  StreamSum sum;
  std::string bytes(kSummedAtOnceBytes, '\0');
  for (size_t got = bytes.size(); got == bytes.size();) {
    KEEL_ASSIGN_OR_RETURN(got,
                          bolt_->file().ReadAt(sum.size_bytes(), {bytes.data(), bytes.size()}));
    (void)sum.Add(std::string_view(bytes).substr(0, got));
  }
  if (sum.Check().ok()) return {};
  KEEL_RETURN_IF_ERROR(ReadVersions([](const kv::KeyValue&) { return Status(); }).status());
  return DataLoss("its bytes do not match the checksum at byte " +
                  std::to_string(facts_.file_bytes - kSumBytes) +
                  ". All pages are well-formed, so a key, a value or unused space has changed");
}

Status EtcdDatabase::ReadNumbers() {
  facts_.auth.revision = Revision(1);
  const auto read = [this](std::string_view key, std::string_view value) {
    if (key == etcd::kAuthEnabledKey) is_auth_enabled_ = value == "\1";
    const uint64_t number = value.size() < 8 ? 0 : kv::DecodeBigEndian64(value);
    if (key == etcd::kIndexKey) facts_.applied = Index(number);
    if (key == etcd::kTermKey) facts_.applied_term = Term(number);
    if (key == etcd::kAuthRevisionKey && number != 0) facts_.auth.revision = Revision(number);
    if (key == etcd::kScheduledCompactionKey || key == etcd::kFinishedCompactionKey) {
      facts_.compacted = std::max(facts_.compacted, Revision(number));
    }
    return Status();
  };
  KEEL_RETURN_IF_ERROR(bolt_->ForEach(etcd::kMetaBucket, read));
  KEEL_RETURN_IF_ERROR(bolt_->ForEach(etcd::kAuthBucket, read));
  return bolt_->ForEach(etcd::kMembersBucket, [this](std::string_view key, std::string_view) {
    uint64_t id = 0;
    std::from_chars(key.data(), key.data() + key.size(), id, 16);
    facts_.members.insert(id);
    return Status();
  });
}

Status EtcdDatabase::ReadLeasesAndAlarms() {
  const auto add_lease = [this](std::string_view, std::string_view value) {
    etcdserverpb::StoredLease lease;
    KEEL_RETURN_IF_ERROR(ParseRecord(value, &lease));
    facts_.leases.push_back(
        {.id = kv::LeaseId(static_cast<uint64_t>(lease.id())),
         .ttl_s = static_cast<uint64_t>(std::max<int64_t>(lease.ttl(), 1)),
         .remaining_s = static_cast<uint64_t>(std::max<int64_t>(lease.remainingttl(), 0))});
    return Status();
  };
  KEEL_RETURN_IF_ERROR(bolt_->ForEach(etcd::kLeaseBucket, add_lease));
  return bolt_->ForEach(etcd::kAlarmBucket, [this](std::string_view key, std::string_view) {
    etcdserverpb::AlarmMember alarm;
    KEEL_RETURN_IF_ERROR(ParseRecord(key, &alarm));
    facts_.alarms.push_back(ToAlarm(alarm.alarm(), alarm.memberid(), true));
    return Status();
  });
}

// Old versions accepted ranges without keys and roles that do not exist. Neither permits anything.
Status EtcdDatabase::ReadAuth() {
  using Action = kv::AuthAction;
  std::vector<kv::AuthOp>& ops = facts_.auth.ops;
  std::set<std::string> roles = {"root"};
  const auto add_role = [&](std::string_view, std::string_view value) {
    authpb::Role role;
    KEEL_RETURN_IF_ERROR(ParseRecord(value, &role));
    roles.insert(role.name());
    ops.push_back({.action = Action::kRoleAdd, .role = role.name()});
    std::map<std::pair<std::string, std::string>, kv::PermissionKind> kinds;
    for (const authpb::Permission& stored : role.keypermission()) {
      kv::Permission permission = ToPermission(stored);
      const kv::KeyRange& keys = permission.keys;
      if (keys.begin.empty() || !keys.Contains(keys.begin)) continue;
      // A role of etcd can have the same range twice, and then permits both kinds of access.
      const auto kind = kinds.try_emplace({keys.begin, keys.end}, permission.kind).first;
      if (kind->second != permission.kind)
        permission.kind = kind->second = kv::PermissionKind::kReadWrite;
      ops.push_back({Action::kRoleGrantPermission, {}, role.name(), {}, permission});
    }
    return Status();
  };
  KEEL_RETURN_IF_ERROR(bolt_->ForEach(etcd::kRolesBucket, add_role));
  const auto add_user = [&](std::string_view, std::string_view value) {
    authpb::User user;
    KEEL_RETURN_IF_ERROR(ParseRecord(value, &user));
    ops.push_back({.action = Action::kUserAdd,
                   .user = user.name(),
                   .password_hash = user.options().no_password() ? "" : user.password()});
    for (const std::string& role : user.roles()) {
      if (!roles.contains(role)) continue;
      ops.push_back({.action = Action::kUserGrantRole, .user = user.name(), .role = role});
    }
    return Status();
  };
  KEEL_RETURN_IF_ERROR(bolt_->ForEach(etcd::kUsersBucket, add_user));
  if (is_auth_enabled_) ops.push_back({.action = Action::kEnable});
  return {};
}

Result<Revision> EtcdDatabase::ReadVersions(const Visitor& visit) const {
  Revision last(1);
  mvccpb::KeyValue stored;
  const auto read = [&](std::string_view key, std::string_view value) {
    const bool is_deletion =
        key.size() == etcd::kRevisionKeyBytes + 1 && key.back() == etcd::kDeletionMark;
    if ((key.size() != etcd::kRevisionKeyBytes && !is_deletion) || key[8] != '_') {
      return DataLoss("a key is no revision");
    }
    last = Revision(kv::DecodeBigEndian64(key));
    KEEL_RETURN_IF_ERROR(ParseRecord(value, &stored));
    if (stored.key().empty()) return Status();  // it only marks the revision after a restore
    if (is_deletion) return visit({.key = std::move(*stored.mutable_key()), .mod = last});
    if (static_cast<uint64_t>(stored.mod_revision()) != last.value() || stored.version() < 1) {
      return DataLoss("a version does not match its revision " + std::to_string(last.value()));
    }
    return visit({.key = std::move(*stored.mutable_key()),
                  .value = std::move(*stored.mutable_value()),
                  .create = Revision(static_cast<uint64_t>(stored.create_revision())),
                  .mod = last,
                  .version = static_cast<uint64_t>(stored.version()),
                  .lease = kv::LeaseId(static_cast<uint64_t>(stored.lease())),
                  .expires_at_ms = static_cast<uint64_t>(stored.expires_at_ms())});
  };
  KEEL_RETURN_IF_ERROR(bolt_->ForEach(etcd::kKeyBucket, read));
  return std::max(last, facts_.compacted);
}

Result<Revision> EtcdDatabase::ForEachVersion(const Visitor& visit) const {
  Status of_visitor;  // its failures are not those of the file
  const Result<Revision> revision = ReadVersions([&](kv::KeyValue version) {
    of_visitor = visit(std::move(version));
    return of_visitor;
  });
  KEEL_RETURN_IF_ERROR(of_visitor);
  KEEL_RETURN_IF_ERROR(AddPath(revision.status()));
  return *revision;
}

Result<uint32_t> EtcdDatabase::Hash() const {
  uint32_t hash = 0;
  for (const auto& [name, bucket] : bolt_->buckets()) {
    hash = Crc32c(name, hash);
    KEEL_RETURN_IF_ERROR(
        AddPath(bolt_->ForEach(name, [&](std::string_view key, std::string_view value) {
          hash = Crc32c(value, Crc32c(key, hash));
          return Status();
        })));
  }
  return hash;
}

}  // namespace keel::backup
