#include "server/process/start/other_data.h"

#include <fnmatch.h>

#include <algorithm>
#include <deque>
#include <filesystem>
#include <string_view>
#include <vector>

#include "base/magic.h"
#include "server/backup/bolt_format.h"
#include "server/etcd_import/etcd_survey.h"
#include "server/node/storage/member_files.h"

namespace keel::server {

namespace {

// The limit also ends a loop of symbolic links.
constexpr size_t kOtherEntriesMax = 1'000;

// The last one is the file CURRENT of a LevelDB.
constexpr std::string_view kBeginsOfData[] = {
    magic::kDirectory,     magic::kMember,          magic::kLog,
    magic::kKeyRing,       magic::kSnapshotFile,    magic::kArchiveSegment,
    magic::kEncryptedFile, magic::kArchiveManifest, "MANIFEST-"};

bool IsDataDirectory(FileSystem* disk, const std::string& path) {
  const auto has = [&](const char* name) { return disk->Exists(path + name).value_or(false); };
  return has(restore::kEtcdSnapPath) || has(restore::kEtcdLogPath) ||
         (has("/VERSION") && has("/vote"));
}

Result<bool> IsDataFile(FileSystem* disk, const std::string& path) {
  // A socket or a pipe has no size, and must not be opened.
  const Result<uint64_t> size_bytes = disk->SizeBytes(path);
  if (size_bytes.status().code() == Code::kNotFound) return false;
  KEEL_RETURN_IF_ERROR(size_bytes.status());
  if (*size_bytes == 0) return false;
  if (path.ends_with(".wal") || path.ends_with(".snap")) return true;  // etcd's have no magic
  KEEL_ASSIGN_OR_RETURN(const auto file, disk->OpenReadable(path, AccessPattern::kRandom));
  std::string begin(32, '\0');
  KEEL_RETURN_IF_ERROR(file->ReadAt(0, begin).status());
  return backup::IsBoltFile(begin) || magic::IsPrerelease(begin) ||
         std::ranges::any_of(kBeginsOfData, [&](auto magic) { return begin.starts_with(magic); });
}

Status RefuseOtherData(const std::string& directory, const std::string& why) {
  return FailedPrecondition("Keel does not start empty in " + directory + ", because " + why +
                            ". It has changed nothing");
}

Status RefuseOtherDirectory(const std::string& directory, const std::string& other) {
  if (other.ends_with(std::string("/") + node::kOldEtcdName)) {
    return RefuseOtherData(directory,
                           "it has had a member, and " + other +
                               " still has etcd's data from before that: restore a backup, or move "
                               "that directory away if this member joins a cluster");
  }
  return RefuseOtherData(directory, other +
                                        " is a data directory of etcd or Keel: if it has your "
                                        "newest data, set --data-dir to it");
}

// keelctl moves a member to before-TIME when the operator lets its host join anew.
bool WasSetAside(const std::string& name) {
  const std::string pattern = std::string(node::kSetAsidePrefix) + "????????T??????Z*";
  return ::fnmatch(pattern.c_str(), name.c_str(), 0) == 0;
}

}  // namespace

Status CheckNoOtherData(FileSystem* disk, const std::string& directory) {
  std::error_code ignored;
  for (auto above = (std::filesystem::absolute(directory, ignored) / "..").lexically_normal();
       above.has_relative_path(); above = above.parent_path()) {
    if (IsDataDirectory(disk, above)) return RefuseOtherDirectory(directory, above);
  }
  std::deque<std::string> paths = {directory};
  for (size_t count = 0; !paths.empty(); paths.pop_front()) {
    const std::string& path = paths.front();
    const Result<std::vector<std::string>> names = disk->List(path);
    if (!names.ok()) {
      KEEL_ASSIGN_OR_RETURN(const bool is_data, IsDataFile(disk, path));
      if (!is_data) continue;
      return RefuseOtherData(directory,
                             path +
                                 " holds data of etcd or Keel: restore it with `keelctl "
                                 "restore`, or move it away if it is not this cluster's");
    }
    if (count > 0 && IsDataDirectory(disk, path)) return RefuseOtherDirectory(directory, path);
    for (const std::string& name : *names) {
      const bool is_own =
          path == directory && (node::IsPartOfFirstStart(name) || WasSetAside(name));
      if (name != "lost+found" && !is_own) paths.push_back(path + "/" + name);
    }
    count += names->size();
    if (count > kOtherEntriesMax) {
      return RefuseOtherData(directory, "it has more than " + std::to_string(kOtherEntriesMax) +
                                            " other files, which may hold data: check --data-dir");
    }
  }
  return {};
}

}  // namespace keel::server
