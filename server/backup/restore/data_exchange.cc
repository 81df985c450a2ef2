#include "server/backup/restore/data_exchange.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <span>
#include <string_view>
#include <vector>

#include "base/fs/read_file.h"
#include "base/text.h"
#include "base/timestamp.h"
#include "server/node/storage/member_files.h"

namespace keel::restore {

namespace {

constexpr char kVersionFile[] = "VERSION";

// The plan has these lines: the time, and the names of the old entries.
constexpr size_t kPlanHeadLines = 1;

bool EntryExists(const std::string& path) {
  struct stat facts{};
  return ::lstat(path.c_str(), &facts) == 0;
}

// Keel has its self-signed certificates in tls/, and etcd has left its own in fixtures/. They do
// not depend on the cluster, and the operator's certificates may be among them.
bool StaysInPlace(const std::string& name) {
  return name == "next" || name == "LOCK" || name.starts_with(node::kSetAsidePrefix) ||
         name == "lost+found" || name == "tls" || name == "fixtures" ||
         name == node::kOldEtcdName || name == node::kEtcdGuardName;
}

bool BelongsToMember(std::string_view name) {
  constexpr std::string_view kNames =
      "VERSION member vote stopped forced applying wal kv keys backup-keys endpoints rehearsal "
      "disk_was_low start_reserve restoring keel-takeover exchange";
  if (name.ends_with(".new")) name.remove_suffix(4);
  return std::ranges::count(Split(kNames, ' '), name) > 0;
}

Status RefuseForeignFile(const std::string& path) {
  return FailedPrecondition(path +
                            " is not a file of the member, and may be a backup or another server's "
                            "data: move it out of the data directory, and repeat the command");
}

// Returns no lines if the plan is missing, or has a line that is not the name of an entry.
std::vector<std::string> ReadExchangePlan(const std::string& path) {
  std::vector<std::string> lines = Split(ReadFile(path).value_or(""), '\n');
  const bool is_plain = std::ranges::none_of(lines, [](const std::string& line) {
    return line.empty() || line == "." || line == ".." || line.find('/') != std::string::npos;
  });
  return is_plain && lines.size() > kPlanHeadLines ? lines : std::vector<std::string>();
}

std::string AsideFolder(const std::string& directory, const std::vector<std::string>& plan) {
  return directory + "/" + node::kSetAsidePrefix + plan[0];
}

// A rename does not leave its mount, even for another one of the same file system. And it moves a
// link without the data behind it.
bool IsLinkOrMountPoint(const std::string& path) {
  struct statx facts{};
  return ::statx(AT_FDCWD, path.c_str(), AT_SYMLINK_NOFOLLOW, STATX_TYPE, &facts) == 0 &&
         (S_ISLNK(facts.stx_mode) || (facts.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0);
}

// The move of a folder changes its entry "..", and must not fail after the commit.
Status CheckIsWritableIfFolder(const std::string& path) {
  std::error_code ignored;
  const bool is_denied = std::filesystem::is_directory(path, ignored) &&
                         ::faccessat(AT_FDCWD, path.c_str(), W_OK, AT_EACCESS) != 0 &&
                         errno == EACCES;
  return is_denied ? ErrnoStatus(EACCES, "write " + path) : Status();
}

// An exchange removes its folder next/, which could be the operator's own.
Status CheckHasOnlyNewMember(const std::string& next, const FileOwner& owner) {
  KEEL_ASSIGN_OR_RETURN(const std::vector<std::string> names, PosixFileSystem().List(next));
  for (const std::string& name : names) {
    if (name != "LOCK" && StaysInPlace(name)) return RefuseForeignFile(next + "/" + name);
  }
  return ListFilesOfMember(next, owner).status();
}

Status RemoveAllAs(const FileOwner& owner, const std::string& path) {
  return owner.Run([&path] {
    std::error_code error;
    std::filesystem::remove_all(path, error);
    return error ? ErrnoStatus(error.value(), "remove " + path) : Status();
  });
}

}  // namespace

bool HoldsMember(const std::string& directory) {
  std::error_code ignored;
  return EntryExists(directory + "/" + kVersionFile) ||
         std::filesystem::is_regular_file(directory + "/member", ignored);
}

Result<std::vector<std::string>> ListFilesOfMember(const std::string& directory,
                                                   const FileOwner& owner) {
  KEEL_ASSIGN_OR_RETURN(const std::vector<std::string> names, PosixFileSystem().List(directory));
  std::vector<std::string> paths;
  for (const std::string& name : names) {
    const std::string path = directory + "/" + name;
    if (StaysInPlace(name)) continue;
    paths.push_back(path);
    std::error_code ignored;
    // An empty file, such as .gitkeep, has nothing to lose.
    if (BelongsToMember(name) || std::filesystem::file_size(path, ignored) == 0) continue;
    return RefuseForeignFile(path);
  }
  if (const auto other = std::ranges::find_if(paths, IsLinkOrMountPoint); other != paths.end()) {
    return FailedPrecondition(
        *other +
        " is a link or a mount point, so it cannot be set aside: save the member with `keelctl "
        "snapshot save FILE --data-dir`, move its files elsewhere, and restore that file");
  }
  for (const std::string& path : paths)
    KEEL_RETURN_IF_ERROR(owner.Run([&path] { return CheckIsWritableIfFolder(path); }));
  return paths;
}

Status RemoveKilledRestore(const std::string& directory, const FileOwner& owner) {
  if (EntryExists(directory + "/" + kVersionFile) ||
      !EntryExists(directory + "/" + node::kRestoringName))
    return {};
  KEEL_ASSIGN_OR_RETURN(const auto paths, ListFilesOfMember(directory, owner));
  for (const std::string& path : paths) KEEL_RETURN_IF_ERROR(RemoveAllAs(owner, path));
  return {};
}

std::string NameOfNow(const Clock& clock) {
  std::string time = FormatTimestamp(clock.WallMs());
  std::erase_if(time, [](char letter) { return letter == ':' || letter == '-'; });
  return time.substr(0, time.find_first_of(".Z")) + "Z";
}

Result<std::unique_ptr<DataExchange>> DataExchange::Begin(const std::string& directory,
                                                          const FileOwner& owner) {
  std::error_code error;
  std::unique_ptr<DataExchange> exchange(
      new DataExchange(std::filesystem::canonical(directory, error), owner));
  if (error) return ErrnoStatus(error.value(), directory);
  KEEL_RETURN_IF_ERROR(ListFilesOfMember(directory, owner).status());
  auto lock = exchange->files_.Lock(directory + "/LOCK");
  if (lock.status().code() == Code::kUnavailable)
    return FailedPrecondition("keeld or another restore runs on " + directory + ": stop it first");
  // This comes first, because the destructor of an exchange that has the lock removes that folder.
  if (EntryExists(exchange->next()))
    KEEL_RETURN_IF_ERROR(CheckHasOnlyNewMember(exchange->next(), owner));
  KEEL_ASSIGN_OR_RETURN(exchange->lock_, std::move(lock));
  if (exchange->IsCommitted()) KEEL_RETURN_IF_ERROR(exchange->MakeMoves());
  // A crash just before the commit has left an empty folder, which could pass for the old member.
  if (const auto plan = ReadExchangePlan(exchange->PlanPath()); !plan.empty())
    (void)exchange->files_.RemoveDirectory(AsideFolder(exchange->directory_, plan));
  KEEL_RETURN_IF_ERROR(RemoveAllAs(owner, exchange->next()));
  return exchange;
}

Status DataExchange::Finish(const std::string& directory, const FileOwner& owner) {
  return DataExchange(directory, owner).IsCommitted() ? Begin(directory, owner).status() : Status();
}

DataExchange::~DataExchange() {
  if (lock_ != nullptr && !IsCommitted()) (void)RemoveAllAs(owner_, next());
}

// While the old VERSION is in place, keeld may have run again, and the new member may be outdated.
bool DataExchange::IsCommitted() {
  const std::vector<std::string> plan = ReadExchangePlan(PlanPath());
  return !plan.empty() && !EntryExists(directory_ + "/" + kVersionFile);
}

Result<std::string> DataExchange::Commit(const Clock& clock) {
  std::vector<std::string> plan = {NameOfNow(clock)};
  while (EntryExists(AsideFolder(directory_, plan))) plan[0] += "+";
  KEEL_ASSIGN_OR_RETURN(std::vector<std::string> names, files_.List(directory_));
  std::erase_if(names, StaysInPlace);
  std::partition(names.begin(), names.end(),
                 [](const std::string& name) { return name == kVersionFile; });
  plan.insert(plan.end(), names.begin(), names.end());
  if (!EntryExists(next())) KEEL_RETURN_IF_ERROR(files_.CreateDirectory(next()));
  KEEL_ASSIGN_OR_RETURN(const auto file,
                        files_.OpenAppendable(PlanPath() + ".new", OpenMode::kCreateNew));
  KEEL_RETURN_IF_ERROR(file->Append(Join(plan, "\n")));
  KEEL_RETURN_IF_ERROR(file->Sync());
  KEEL_RETURN_IF_ERROR(files_.Rename({.from = PlanPath() + ".new", .to = PlanPath()}));
  KEEL_RETURN_IF_ERROR(files_.SyncDirectory(next()));
  KEEL_RETURN_IF_ERROR(files_.SyncDirectory(directory_));
  KEEL_RETURN_IF_ERROR(MakeMoves());
  return AsideFolder(directory_, plan);
}

Status DataExchange::MakeMoves() {
  const std::vector<std::string> plan = ReadExchangePlan(PlanPath());
  if (plan.empty()) return FailedPrecondition(directory_ + " has a file with an unusual name");
  const std::string aside = AsideFolder(directory_, plan);
  const auto move = [this](const std::string& name, const std::string& from,
                           const std::string& to) {
    KEEL_RETURN_IF_ERROR(files_.Rename({.from = from + "/" + name, .to = to + "/" + name}));
    KEEL_RETURN_IF_ERROR(files_.SyncDirectory(to));
    return files_.SyncDirectory(from);
  };
  if (!EntryExists(aside)) KEEL_RETURN_IF_ERROR(files_.CreateDirectory(aside));
  KEEL_RETURN_IF_ERROR(files_.SyncDirectory(directory_));
  for (const std::string& name : std::span(plan).subspan(kPlanHeadLines)) {
    if (!EntryExists(aside + "/" + name)) KEEL_RETURN_IF_ERROR(move(name, directory_, aside));
  }
  KEEL_ASSIGN_OR_RETURN(std::vector<std::string> names, files_.List(next()));
  std::erase_if(names, [](const auto& name) { return name == kPlanName || name == "LOCK"; });
  std::partition(names.begin(), names.end(),
                 [](const std::string& name) { return name != kVersionFile; });
  for (const std::string& name : names) KEEL_RETURN_IF_ERROR(move(name, next(), directory_));
  (void)RemoveAllAs(owner_, next());  // the next exchange tries again
  return files_.SyncDirectory(directory_);
}

}  // namespace keel::restore
