#include "server/backup/store/directory_store.h"

#include <utility>

#include "base/mutant.h"

namespace keel::backup {

namespace {

const std::string kStaging = ".staging-";

class StagedFile final : public ObjectWriter {
 public:
  StagedFile(FileSystem* files, FileSystem::RenameOptions paths,
             std::unique_ptr<AppendableFile> file)
      : files_(files), paths_(std::move(paths)), file_(std::move(file)) {}
  ~StagedFile() override {
    file_.reset();
    // After a failure, a later RemoveUnfinished() finds the file.
    if (!is_named_) (void)files_->Remove(paths_.from);
  }

  Status Append(std::string_view bytes) override { return file_->Append(bytes); }
  Status Complete() override {
    if (!KEEL_MUTANT(kArchiveBytesUnsynced)) KEEL_RETURN_IF_ERROR(file_->Sync());
    KEEL_RETURN_IF_ERROR(file_->Close());
    KEEL_RETURN_IF_ERROR(files_->Rename(paths_));
    is_named_ = true;
    if (KEEL_MUTANT(kArchiveNameUnsynced)) return {};
    return files_->SyncDirectory(DirectoryOf(paths_.to));
  }

 private:
  FileSystem* const files_;
  const FileSystem::RenameOptions paths_;
  std::unique_ptr<AppendableFile> file_;
  bool is_named_ = false;
};

}  // namespace

std::unique_ptr<ObjectStore> DirectoryStore::Folder(const std::string& name) const {
  return std::make_unique<DirectoryStore>(
      Options{.files = options_.files, .directory = name.empty() ? address() : PathOf(name)});
}

// Creates the directory and makes its name durable. Another member may have created it and crashed
// before that sync; a later crash could then remove the directory with all its objects.
Status DirectoryStore::Prepare() {
  KEEL_ASSIGN_OR_RETURN(const bool exists, options_.files->Exists(options_.directory));
  if (!exists) {
    const Status made = options_.files->CreateDirectory(options_.directory);
    if (made.code() == Code::kNotFound) {
      return NotFound("the directory " + DirectoryOf(options_.directory) +
                      " does not exist: mount or create it");
    }
    if (!made.ok() && made.code() != Code::kAlreadyExists) return made;
  }
  return exists && KEEL_MUTANT(kArchiveParentUnsynced) ? Status() : SyncNamesAbove();
}

// Only the parent must be synced. Directories above it existed before, and this user may have no
// permission to open them.
Status DirectoryStore::SyncNamesAbove() {
  bool is_parent = true;
  for (size_t slash = options_.directory.rfind('/'); slash != std::string::npos;) {
    const std::string above = slash == 0 ? "/" : options_.directory.substr(0, slash);
    const Status synced = options_.files->SyncDirectory(above);
    if (is_parent) KEEL_RETURN_IF_ERROR(synced);
    is_parent = false;
    slash = slash == 0 ? std::string::npos : options_.directory.rfind('/', slash - 1);
  }
  return {};
}

Result<std::vector<std::string>> DirectoryStore::ListNames() {
  return options_.files->List(options_.directory);
}

Result<std::vector<ObjectInfo>> DirectoryStore::ListAfter(const std::string& after) {
  KEEL_ASSIGN_OR_RETURN(const auto names, ListNames());
  std::vector<ObjectInfo> objects;
  for (const std::string& name : names) {
    if (name.starts_with('.') || name <= after) continue;
    const auto size = options_.files->SizeBytes(PathOf(name));
    if (size.status().code() == Code::kNotFound) continue;  // deleted after List
    KEEL_RETURN_IF_ERROR(size.status());
    objects.push_back({.name = name, .size_bytes = *size});
  }
  return objects;
}

Result<std::unique_ptr<ReadableFile>> DirectoryStore::Open(const std::string& name) {
  return options_.files->OpenReadable(PathOf(name), AccessPattern::kSequential);
}

Result<std::string> DirectoryStore::Get(const std::string& name) {
  KEEL_ASSIGN_OR_RETURN(const auto file, Open(name));
  KEEL_ASSIGN_OR_RETURN(const uint64_t size, file->SizeBytes());
  std::string bytes(size, '\0');
  KEEL_ASSIGN_OR_RETURN(const size_t got, file->ReadAt(0, {bytes.data(), bytes.size()}));
  bytes.resize(got);
  return bytes;
}

Result<std::unique_ptr<ObjectWriter>> DirectoryStore::Create(const std::string& name) {
  FileSystem::RenameOptions paths{.from = PathOf(kStaging + name), .to = PathOf(name)};
  KEEL_ASSIGN_OR_RETURN(auto file,
                        options_.files->OpenAppendable(paths.from, OpenMode::kCreateOrEmpty));
  return std::make_unique<StagedFile>(options_.files, std::move(paths), std::move(file));
}

Status DirectoryStore::Put(const std::string& name, std::string_view bytes) {
  KEEL_ASSIGN_OR_RETURN(const auto writer, Create(name));
  if (!bytes.empty()) KEEL_RETURN_IF_ERROR(writer->Append(bytes));
  return writer->Complete();
}

Status DirectoryStore::Remove(std::span<const std::string> names) {
  if (names.empty()) return {};
  Status failure;
  for (const std::string& name : names) {
    const Status removed = options_.files->Remove(PathOf(name));
    if (failure.ok() && removed.code() != Code::kNotFound) failure = removed;
  }
  KEEL_RETURN_IF_ERROR(options_.files->SyncDirectory(options_.directory));
  return failure;
}

Status DirectoryStore::RemoveUnfinished(const IsAbandoned& is_abandoned) {
  KEEL_ASSIGN_OR_RETURN(auto names, ListNames());
  std::erase_if(names, [&](const std::string& name) {
    return !name.starts_with(kStaging) || !is_abandoned({.name = name.substr(kStaging.size())});
  });
  return Remove(names);
}

}  // namespace keel::backup
