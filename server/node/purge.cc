#include "server/node/purge.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "server/node/storage/member_files.h"

namespace keel::node {

namespace {

// member_files.h describes these directories.
Result<std::vector<std::string>> ListOtherCopies(FileSystem* files, std::string directory) {
  while (directory.size() > 1 && directory.ends_with('/')) directory.pop_back();
  std::vector<std::string> paths;
  KEEL_ASSIGN_OR_RETURN(const std::vector<std::string> names, files->List(directory));
  for (const std::string& name : names) {
    if (name == "next" || name == kRestoringName || name == kOldEtcdName ||
        name.starts_with(kSetAsidePrefix))
      paths.push_back(directory + "/" + name);
  }
  // The Helm chart keeps a removed member beside the directory. After a second takeover, the files
  // of the first one are in the parent.
  const std::string parent = DirectoryOf(directory);
  const auto exists = [files](const std::string& path) {
    return files->Exists(path).value_or(false);
  };
  std::vector<std::string> outside = {directory + ".removed"};
  if (parent != directory && exists(parent + "/vote") && exists(parent + "/" + kEtcdGuardName))
    outside.insert(outside.end(), {parent + "/kv", parent + "/wal", parent + "/" + kOldEtcdName});
  std::ranges::copy_if(outside, std::back_inserter(paths), exists);
  return paths;
}

}  // namespace

PurgeProgress Purge::Request(Index index) {
  const bool is_rewriting =
      progress_.stage == Stage::kCompacting || progress_.stage == Stage::kCopying;
  if (index > began_at_ && !is_rewriting) {
    if (is_in_step_ || applied() < index) return {};
    BeginFreshLog();
  }
  if (progress_.stage == Stage::kCopying) progress_.copied_bytes = rewrite_.copied_bytes();
  return progress_;
}

void Purge::Advance() {
  if (is_in_step_) return;
  switch (progress_.stage) {
    case Stage::kCatchingUp:
      // The store links the segments from which it applies large values.
      if (applied() >= last_stale_ && options_.installation->Lend()) RewriteStore();
      return;
    case Stage::kAwaitingReaders:
      return RemoveOldStores();
    case Stage::kAwaitingArchive:
    case Stage::kDroppingLog:
      return DropStaleLog();
    case Stage::kAwaitingRehearsal:
      return FindOtherCopies();
    case Stage::kFailed:
      // A reader may have kept the old store of an earlier purge.
      if (rewrite_.has_old_stores()) rewrite_.RemoveOldStores([](const Result<bool>&) {});
      return;
    case Stage::kCompacting:
    case Stage::kCopying:
    case Stage::kDone:
      return;
  }
}

void Purge::Finish(const Status& status, Stage next) {
  is_in_step_ = false;
  progress_.failure = status;
  progress_.stage = status.ok() ? next : Stage::kFailed;
}

void Purge::BeginFreshLog() {
  is_in_step_ = true;
  began_at_ = applied();
  progress_ = {};
  options_.rewrite.log->BeginFreshSegment([this](const Result<Index>& last) {
    if (last.ok()) last_stale_ = *last;
    Finish(last.status(), Stage::kCatchingUp);
  });
}

void Purge::RewriteStore() {
  is_in_step_ = true;
  progress_.stage = Stage::kCompacting;
  const auto finish = [this](const Status& status) {
    options_.installation->TakeBack();
    Finish(status, Stage::kAwaitingReaders);
  };
  options_.maintenance->AwaitCompaction([this, finish](const Status& compacted) {
    if (!compacted.ok()) return finish(compacted);
    progress_.stage = Stage::kCopying;
    rewrite_.Begin(finish);
  });
}

// This comes before the log, because a member that gets a snapshot of the old store needs the log.
void Purge::RemoveOldStores() {
  is_in_step_ = true;
  rewrite_.RemoveOldStores([this](const Result<bool>& is_removed) {
    Finish(is_removed.status(),
           is_removed.value_or(false) ? Stage::kDroppingLog : Stage::kAwaitingReaders);
  });
}

// LogRetention decides when the entries may go.
void Purge::DropStaleLog() {
  is_in_step_ = true;
  options_.retention->DropEarly(last_stale_);
  options_.rewrite.log->HasStaleSegments([this](bool has_stale) {
    if (!has_stale) return Finish({}, Stage::kAwaitingRehearsal);
    Finish({}, options_.is_archived(last_stale_) ? Stage::kDroppingLog : Stage::kAwaitingArchive);
  });
}

// A rehearsal deletes its copy by itself.
void Purge::FindOtherCopies() {
  is_in_step_ = true;
  options_.rewrite.roles.transfer->Post([this] {
    const Result<bool> rehearses = options_.files->Exists(options_.directory + "/rehearsal");
    const auto copies = ListOtherCopies(options_.files, options_.directory);
    options_.rewrite.roles.node->Post([this, rehearses, copies] {
      if (copies.ok()) progress_.other_copies = *copies;
      Finish(rehearses.ok() ? copies.status() : rehearses.status(),
             rehearses.value_or(true) ? Stage::kAwaitingRehearsal : Stage::kDone);
    });
  });
}

}  // namespace keel::node
