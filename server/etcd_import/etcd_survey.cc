#include "server/etcd_import/etcd_survey.h"

#include <algorithm>
#include <string_view>
#include <utility>
#include <vector>

#include "api/etcdserverpb/files.pb.h"
#include "base/checksum.h"
#include "base/document/value.h"
#include "server/backup/etcd/log_reader.h"

namespace keel::restore {

namespace {

using etcdserverpb::RaftEntry;
using etcdserverpb::RaftSnapshot;

// The v2 store keeps the keys of clients below this path.
constexpr std::string_view kV2Root = "/1";
constexpr document::JsonLimits kV2Limits{.depth_max = 512, .values_max = SIZE_MAX};

// Like etcd, it passes over a file that a crash has torn. Returns an empty snapshot if there is
// none.
Result<RaftSnapshot> ReadNewestSnapshot(FileSystem* files, const std::string& directory) {
  KEEL_ASSIGN_OR_RETURN(const std::vector<std::string> names, files->List(directory));
  for (auto name = names.rbegin(); name != names.rend(); ++name) {
    if (!name->ends_with(".snap")) continue;
    KEEL_ASSIGN_OR_RETURN(const std::string bytes,
                          backup::ReadEtcdFile(files, directory + "/" + *name));
    etcdserverpb::SnapFile file;
    RaftSnapshot snapshot;
    if (file.ParseFromString(bytes) && file.crc() == Crc32c(file.snapshot()) &&
        snapshot.ParseFromString(file.snapshot()) && snapshot.has_metadata()) {
      return snapshot;
    }
  }
  return RaftSnapshot();
}

// A directory has a map of children, and a key has none.
void CollectV2Keys(const document::Value& node, const std::string& path,
                   std::set<std::string>* keys) {
  const document::Value* const children = node.Find("Children");
  if (children == nullptr || children->kind != document::Value::Kind::kMap) {
    if (path.starts_with(std::string(kV2Root) + "/")) keys->insert(path.substr(kV2Root.size()));
    return;
  }
  for (const document::Member& child : children->members)
    CollectV2Keys(child.value, path + "/" + child.name, keys);
}

bool IsV2Request(const RaftEntry& entry, etcdserverpb::V2Request* request) {
  return entry.type() == RaftEntry::REQUEST && request->ParseFromString(entry.data()) &&
         !request->method().empty() && request->path().starts_with(std::string(kV2Root) + "/");
}

void ApplyV2Request(const RaftEntry& entry, std::set<std::string>* keys) {
  etcdserverpb::V2Request request;
  if (!IsV2Request(entry, &request)) return;
  const std::string path = request.path().substr(kV2Root.size());
  if (request.method() == "PUT" && !request.dir()) keys->insert(path);
  // etcd names the new key by a counter of its v2 store, so only a recursive delete matches it.
  if (request.method() == "POST") keys->insert(path + "/...");
  if (request.method() != "DELETE" || !request.prev_value().empty() || request.prev_index() != 0)
    return;
  keys->erase(path);
  // '0' follows '/'.
  if (request.recursive())
    keys->erase(keys->lower_bound(path + '/'), keys->lower_bound(path + '0'));
}

Status ApplyMemberChange(const RaftEntry& entry, std::set<uint64_t>* members) {
  using etcdserverpb::ConfChange;
  if (entry.type() == RaftEntry::REQUEST) return {};
  ConfChange change;
  if (entry.type() != RaftEntry::MEMBER_CHANGE || !change.ParseFromString(entry.data())) {
    return DataLoss("entry " + std::to_string(entry.index()) +
                    " of etcd's log changes the members in an unknown way");
  }
  if (change.type() == ConfChange::REMOVE) members->erase(change.member());
  if (change.type() == ConfChange::ADD || change.type() == ConfChange::ADD_LEARNER)
    members->insert(change.member());
  return {};
}

}  // namespace

std::string EtcdSurvey::DescribeV2Keys() const {
  return (v2_keys.size() == 1 ? "a key of the v2 API, "
                              : std::to_string(v2_keys.size()) + " keys of the v2 API, such as ") +
         document::QuoteName(*v2_keys.begin());
}

Result<EtcdSurvey> SurveyEtcd(FileSystem* files, const std::string& directory,
                              const backup::EtcdDatabase::Facts& database) {
  KEEL_ASSIGN_OR_RETURN(const RaftSnapshot snapshot,
                        ReadNewestSnapshot(files, directory + kEtcdSnapPath));
  KEEL_ASSIGN_OR_RETURN(const Index log_base,
                        backup::FindEtcdLogBase(files, directory + kEtcdLogPath));
  const Index snapshot_index(snapshot.metadata().index());
  // The log since the snapshot may be far larger than the database.
  const auto matters = [](const RaftEntry& entry) {
    etcdserverpb::V2Request request;
    return entry.type() != RaftEntry::REQUEST || IsV2Request(entry, &request);
  };
  KEEL_ASSIGN_OR_RETURN(const backup::EtcdLog log,
                        backup::ReadEtcdLog(files, directory + kEtcdLogPath,
                                            std::max(snapshot_index, log_base), matters));
  EtcdSurvey survey{.own_id = log.member, .members = database.members};
  if (snapshot.has_metadata() && snapshot_index >= log_base) {
    const RaftSnapshot::Members& members = snapshot.metadata().members();
    survey.members = {members.voters().begin(), members.voters().end()};
    survey.members.insert(members.learners().begin(), members.learners().end());
  }
  if (!snapshot.v2_store().empty()) {
    const Result<document::Value> store = document::ParseJson(snapshot.v2_store(), kV2Limits);
    if (!store.ok()) return store.status().WithContext("the v2 store in etcd's snapshot");
    if (const auto* const root = store->Find("Root")) CollectV2Keys(*root, "", &survey.v2_keys);
  }
  for (const RaftEntry& entry : log.entries) {
    KEEL_RETURN_IF_ERROR(ApplyMemberChange(entry, &survey.members));
    ApplyV2Request(entry, &survey.v2_keys);
  }
  return survey;
}

}  // namespace keel::restore
