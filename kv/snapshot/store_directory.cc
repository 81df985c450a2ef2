#include "kv/snapshot/store_directory.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "kv/engine/level_repair.h"

namespace keel::kv {

namespace {

constexpr std::string_view kStorePrefix = "store-";
constexpr char kActiveAdvice[] =
    "; no file was changed: write the name of the store-N directory with the lowest number into "
    "it, as one line";

Status RemoveTree(FileSystem* files, const std::string& directory) {
  KEEL_ASSIGN_OR_RETURN(const auto names, files->List(directory));
  for (const std::string& name : names) {
    KEEL_RETURN_IF_ERROR(files->Remove(directory + "/" + name));
  }
  return files->RemoveDirectory(directory);
}

}  // namespace

Status StoreDirectory::WriteActive(uint64_t number) {
  const std::string path = root_ + "/ACTIVE";
  const std::string fresh = path + ".tmp";
  KEEL_ASSIGN_OR_RETURN(auto file, files_->OpenAppendable(fresh, OpenMode::kCreateOrEmpty));
  KEEL_RETURN_IF_ERROR(file->Append(std::string(kStorePrefix) + std::to_string(number) + "\n"));
  KEEL_RETURN_IF_ERROR(file->Sync());
  KEEL_RETURN_IF_ERROR(file->Close());
  KEEL_RETURN_IF_ERROR(files_->Rename({.from = fresh, .to = path}));
  return files_->SyncDirectory(root_);
}

Result<StoreDirectory> StoreDirectory::Open(FileSystem* files, std::string root) {
  KEEL_ASSIGN_OR_RETURN(StoreDirectory directory, OpenEvenIfDamaged(files, std::move(root)));
  KEEL_RETURN_IF_ERROR(directory.damage_);
  return directory;
}

Result<StoreDirectory> StoreDirectory::OpenEvenIfDamaged(FileSystem* files, std::string root) {
  StoreDirectory directory(files, std::move(root));
  // An operator may have deleted a damaged store.
  KEEL_ASSIGN_OR_RETURN(const bool has_root, files->Exists(directory.root_));
  if (!has_root) {
    KEEL_RETURN_IF_ERROR(files->CreateDirectory(directory.root_));
    KEEL_RETURN_IF_ERROR(files->SyncDirectory(DirectoryOf(directory.root_)));
  }
  KEEL_ASSIGN_OR_RETURN(const auto stores, directory.ListStores());
  KEEL_ASSIGN_OR_RETURN(const bool exists, files->Exists(directory.root_ + "/ACTIVE"));
  if (exists) {
    KEEL_ASSIGN_OR_RETURN(const std::string text,
                          ReadWholeFile(files, directory.root_ + "/ACTIVE"));
    const std::string_view number = std::string_view(text).substr(
        text.starts_with(kStorePrefix) ? kStorePrefix.size() : text.size());
    const auto [end, error] =
        std::from_chars(number.data(), number.data() + number.size(), directory.number_);
    const bool whole = error == std::errc() && end + 1 == number.data() + number.size();
    if (!whole || *end != '\n') {
      directory.damage_ =
          DataLoss(directory.root_ + "/ACTIVE at offset 0: invalid content" + kActiveAdvice);
    }
  }
  // A flipped bit in ACTIVE must not turn the only store into a leftover.
  const bool has_active = exists && std::ranges::count(stores, directory.active()) != 0;
  if (directory.damage_.ok() && !has_active && !stores.empty()) {
    directory.damage_ =
        DataLoss(directory.root_ + "/ACTIVE " + (exists ? "names no store" : "is missing") +
                 " although " + stores.front() + " exists" + kActiveAdvice);
  }
  if (!directory.damage_.ok()) {
    // The next store must replace none of these, and ACTIVE must not name it before it is complete.
    for (const std::string& path : stores) {
      uint64_t number = 0;
      std::from_chars(path.data() + path.rfind('-') + 1, path.data() + path.size(), number);
      directory.number_ = std::max(directory.number_, number);
    }
    return directory;
  }
  for (const std::string& path : stores) {
    if (path != directory.active()) KEEL_RETURN_IF_ERROR(RemoveTree(files, path));
  }
  if (!exists) KEEL_RETURN_IF_ERROR(directory.WriteActive(directory.number_));
  return directory;
}

Result<std::vector<std::string>> StoreDirectory::ListStores() const {
  KEEL_ASSIGN_OR_RETURN(const auto names, files_->List(root_));
  std::vector<std::string> stores;
  for (const std::string& name : names) {
    if (name.starts_with(kStorePrefix)) stores.push_back(root_ + "/" + name);
  }
  return stores;
}

Status StoreDirectory::ClearIncoming() { return Remove(incoming()); }

Status StoreDirectory::Remove(const std::string& store) {
  KEEL_ASSIGN_OR_RETURN(const bool exists, files_->Exists(store));
  return exists ? RemoveTree(files_, store) : Status::Ok();
}

Status StoreDirectory::Activate() {
  KEEL_RETURN_IF_ERROR(WriteActive(number_ + 1));
  ++number_;
  damage_ = Status();
  return Status::Ok();
}

}  // namespace keel::kv
