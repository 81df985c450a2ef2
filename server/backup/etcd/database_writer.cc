#include "server/backup/etcd/database_writer.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "api/authpb/auth.pb.h"
#include "api/etcdserverpb/files.pb.h"
#include "api/mvccpb/kv.pb.h"
#include "base/coding.h"
#include "kv/lease/lease_table.h"
#include "server/backup/etcd/schema.h"

namespace keel::backup {

namespace {

using SmallBucket = std::map<std::string, std::string, std::less<>>;

// Returns the size of the version as a message, or a little more.
uint64_t MessageBytes(std::string_view key, Revision mod, const kv::DataRecord& record) {
  uint64_t bytes = key.size() + record.value_bytes();
  for (const uint64_t number : {key.size(), record.create.value(), mod.value(), record.version,
                                record.value_bytes(), record.lease.value()}) {
    bytes += 1 + VarintLength(number);
  }
  return record.expires_at_ms == 0 ? bytes : bytes + 2 + VarintLength(record.expires_at_ms);
}

SmallBucket MetaOf(const kv::ReadView& view) {
  SmallBucket meta;
  meta.emplace(etcd::kIndexKey, etcd::EncodeNumber(view.applied().value()));
  meta.emplace(etcd::kTermKey, etcd::EncodeNumber(view.applied_term().value()));
  if (view.compacted().IsNone()) return meta;
  meta.emplace(etcd::kScheduledCompactionKey, etcd::RevisionKey(view.compacted(), 0));
  meta.emplace(etcd::kFinishedCompactionKey, etcd::RevisionKey(view.compacted(), 0));
  return meta;
}

SmallBucket LeasesOf(const kv::LeaseTable& table) {
  SmallBucket leases;
  for (const auto& [id, lease] : table.leases()) {
    etcdserverpb::StoredLease stored;
    stored.set_id(static_cast<int64_t>(id.value()));
    stored.set_ttl(static_cast<int64_t>(lease.ttl_s));
    stored.set_remainingttl(static_cast<int64_t>(lease.remaining_s));
    leases.emplace(etcd::EncodeNumber(id.value()), stored.SerializeAsString());
  }
  return leases;
}

SmallBucket UsersOf(const kv::AuthState& auth) {
  SmallBucket users;
  for (const auto& [name, user] : auth.users()) {
    authpb::User stored;
    stored.set_name(name);
    // etcd knows only the first form of an application's password.
    stored.set_password(user.password_hash.substr(0, user.password_hash.find(' ')));
    for (const std::string& role : user.roles) stored.add_roles(role);
    stored.mutable_options()->set_no_password(user.password_hash.empty());
    users.emplace(name, stored.SerializeAsString());
  }
  return users;
}

SmallBucket RolesOf(const kv::AuthState& auth) {
  SmallBucket roles;
  for (const auto& [name, role] : auth.roles()) {
    authpb::Role stored;
    stored.set_name(name);
    for (const kv::Permission& permission : role.permissions) {
      authpb::Permission* added = stored.add_keypermission();
      added->set_permtype(static_cast<authpb::Permission::Type>(permission.kind));
      added->set_key(permission.keys.begin);
      added->set_range_end(permission.keys.end);
    }
    roles.emplace(name, stored.SerializeAsString());
  }
  return roles;
}

}  // namespace

EtcdDatabaseWriter::EtcdDatabaseWriter(std::shared_ptr<const kv::ReadView> view)
    : view_(std::move(view)),
      history_(view_,
               {.on_found = [this](std::string_view key, Revision mod, const kv::DataRecord& data) {
                 versions_.Add(etcd::kRevisionKeyBytes + 1, MessageBytes(key, mod, data));
               }}) {}

Result<std::string> EtcdDatabaseWriter::Next() {
  if (history_.done()) {
    bolt_->WriteEnd();
    return bolt_->Take();
  }
  KEEL_RETURN_IF_ERROR(history_.Step(
      [this](kv::KeyValue version, uint32_t sub) { return AddVersion(std::move(version), sub); }));
  if (history_.done()) {
    if (!bolt_.has_value()) KEEL_RETURN_IF_ERROR(Begin());
    EndBuckets();
  }
  return bolt_.has_value() ? bolt_->Take() : std::string();
}

Status EtcdDatabaseWriter::Begin() {
  kv::LeaseTable leases;
  KEEL_RETURN_IF_ERROR(leases.Load(view_->Iterate(false).get()));
  const kv::AuthState& auth = view_->auth();
  small_buckets_ = {
      {etcd::kMetaBucket, MetaOf(*view_)},
      {etcd::kLeaseBucket, LeasesOf(leases)},
      {etcd::kAuthBucket,
       {{std::string(etcd::kAuthEnabledKey), std::string(1, auth.enabled() ? 1 : 0)},
        {std::string(etcd::kAuthRevisionKey), etcd::EncodeNumber(auth.revision().value())}}},
      {etcd::kUsersBucket, UsersOf(auth)},
      {etcd::kRolesBucket, RolesOf(auth)},
      {etcd::kAlarmBucket, {}},
      {etcd::kMembersBucket, {}},
      {"members_removed", {}},
      {"cluster", {}}};
  versions_.Add(etcd::kRevisionKeyBytes + 1, 0);  // see EndBuckets
  std::vector<BoltWriter::BucketSize> sizes = {versions_};
  for (const auto& [name, bucket] : small_buckets_) {
    sizes.emplace_back();
    for (const auto& [key, value] : bucket) sizes.back().Add(key.size(), value.size());
  }
  bolt_.emplace(sizes);
  return {};
}

Status EtcdDatabaseWriter::AddVersion(kv::KeyValue version, uint32_t sub) {
  if (!bolt_.has_value()) KEEL_RETURN_IF_ERROR(Begin());
  last_ = version.mod;
  std::string key = etcd::RevisionKey(version.mod, sub);
  mvccpb::KeyValue stored;
  stored.set_key(std::move(version.key));
  if (version.version == 0) {
    key += etcd::kDeletionMark;
  } else {
    stored.set_create_revision(static_cast<int64_t>(version.create.value()));
    stored.set_mod_revision(static_cast<int64_t>(version.mod.value()));
    stored.set_version(static_cast<int64_t>(version.version));
    stored.set_value(std::move(version.value));
    stored.set_lease(static_cast<int64_t>(version.lease.value()));
    stored.set_expires_at_ms(static_cast<int64_t>(version.expires_at_ms));
  }
  bolt_->Add(key, stored.SerializeAsString());
  return {};
}

void EtcdDatabaseWriter::EndBuckets() {
  // etcd takes its revision from the last record. After a restore, that revision may have no
  // change. Then it gets the deletion of the empty key, which no client can see.
  if (last_ < view_->revision()) {
    bolt_->Add(etcd::RevisionKey(view_->revision(), 0) + etcd::kDeletionMark, {});
  }
  bolt_->EndBucket(etcd::kKeyBucket);
  for (const auto& [name, bucket] : std::exchange(small_buckets_, {})) {
    for (const auto& [key, value] : bucket) bolt_->Add(key, value);
    bolt_->EndBucket(name);
  }
}

}  // namespace keel::backup
