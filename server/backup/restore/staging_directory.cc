#include "server/backup/restore/staging_directory.h"

#include <algorithm>
#include <filesystem>

#include "base/result.h"
#include "server/node/storage/member_files.h"

namespace keel::restore {

namespace {

constexpr char kVersionName[] = "VERSION";

// Removes a slash at the end, and follows all links.
std::string Resolved(const std::string& path) {
  std::error_code error;
  const std::filesystem::path resolved = std::filesystem::weakly_canonical(path, error);
  if (error) return path;
  return (resolved.has_filename() ? resolved : resolved.parent_path()).string();
}

}  // namespace

void RemoveTree(FileSystem* files, const std::string& path) {
  // This comes first, because a listing would follow a link.
  if (files->Remove(path).ok()) return;
  if (const auto names = files->List(path); names.ok()) {
    for (const std::string& name : *names) RemoveTree(files, path + "/" + name);
    (void)files->RemoveDirectory(path);
  }
}

StagingDirectory::StagingDirectory(FileSystem* files, const std::string& directory)
    : files_(files),
      directory_(Resolved(directory)),
      path_(directory_ + "/" + node::kRestoringName) {}

StagingDirectory::~StagingDirectory() {
  while (!moved_.empty()) {  // removes VERSION first
    RemoveTree(files_, directory_ + "/" + moved_.back());
    moved_.pop_back();
  }
  if (has_made_path_) RemoveTree(files_, path_);
  if (has_made_directory_) (void)files_->RemoveDirectory(directory_);
}

Status StagingDirectory::Begin() {
  const Status made = files_->CreateDirectory(directory_);
  if (made.code() == Code::kNotFound)
    return made.WithContext("create the parent of the data directory first");
  if (!made.ok() && made.code() != Code::kAlreadyExists) return made;
  has_made_directory_ = made.ok();
  KEEL_ASSIGN_OR_RETURN(auto names, files_->List(directory_));
  // Even an empty file system has the first, and a join that has failed leaves the others.
  std::erase_if(names, [](const std::string& name) {
    return name == "lost+found" || name == "LOCK" || name.starts_with(node::kSetAsidePrefix);
  });
  const auto has = [&names](std::string_view name) { return std::ranges::count(names, name) > 0; };
  if (has(node::kRestoringName) && !has(kVersionName)) {
    return FailedPrecondition(
        directory_ +
        " holds an unfinished restore: another restore runs, or one was "
        "killed; if none runs, remove what is in the directory, except any folder before-TIME");
  }
  if (!names.empty()) {
    return FailedPrecondition(directory_ +
                              " is not empty: a restore never touches data that is there; give "
                              "another --data-dir, or move it away");
  }
  KEEL_RETURN_IF_ERROR(files_->CreateDirectory(path_));
  has_made_path_ = true;
  return files_->SyncDirectory(directory_);
}

Status StagingDirectory::Move(const std::string& name) {
  moved_.push_back(name);
  return files_->Rename({.from = path_ + "/" + name, .to = directory_ + "/" + name});
}

Status StagingDirectory::Complete() {
  KEEL_RETURN_IF_ERROR(files_->SyncDirectory(path_));
  KEEL_ASSIGN_OR_RETURN(const auto names, files_->List(path_));
  for (const std::string& name : names) {
    if (name != kVersionName) KEEL_RETURN_IF_ERROR(Move(name));
  }
  KEEL_RETURN_IF_ERROR(files_->SyncDirectory(directory_));
  KEEL_RETURN_IF_ERROR(Move(kVersionName));
  KEEL_RETURN_IF_ERROR(files_->SyncDirectory(directory_));
  KEEL_RETURN_IF_ERROR(node::SyncParentOf(files_, directory_));
  (void)files_->RemoveDirectory(path_);
  moved_.clear();
  has_made_path_ = has_made_directory_ = false;
  return {};
}

}  // namespace keel::restore
