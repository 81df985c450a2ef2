#include "server/storage/encryption/data_directory.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "base/check.h"
#include "server/storage/encryption/file_cipher.h"

namespace keel::encryption {

namespace {

constexpr std::string_view kDraftSuffix = ".encrypting";
constexpr size_t kCopyStepBytes = size_t{1} << 20;

Result<std::optional<FileHeader>> ReadHeaderAt(FileSystem* disk, const std::string& path) {
  KEEL_ASSIGN_OR_RETURN(const auto file, disk->OpenReadable(path, AccessPattern::kRandom));
  return ReadHeader(*file);
}

// Replaces each plain file of the log and the store by an encrypted copy. Each rename is atomic,
// and the header tells which files are done.
class FirstEncryption {
 public:
  FirstEncryption(FileSystem* disk, const KeyRing& ring) : disk_(disk), ring_(ring) {}

  Status Run(const std::string& data_directory, const OnProgress& on_progress) {
    const std::vector<std::string> roots = EncryptedDirectories(data_directory);
    KEEL_RETURN_IF_ERROR(FindPlainFiles(roots[0], FileKind::kPreallocated));
    KEEL_RETURN_IF_ERROR(FindPlainFiles(roots[1], FileKind::kAppended));
    for (PlainFile& file : files_) {
      if (file.is_done) continue;
      KEEL_RETURN_IF_ERROR(on_progress(progress_));
      KEEL_RETURN_IF_ERROR(Encrypt(file));
      MarkDone(&file);
      if (file.is_linked && file.kind == FileKind::kPreallocated) {
        KEEL_RETURN_IF_ERROR(RestoreLink(file.path));
      }
    }
    // This also covers the renames of an earlier start that was killed.
    for (const std::string& directory : directories_) {
      KEEL_RETURN_IF_ERROR(disk_->SyncDirectory(directory));
    }
    return {};
  }

 private:
  struct PlainFile {
    std::string path;
    FileKind kind = FileKind::kAppended;
    uint64_t size_bytes = 0;
    bool is_linked = false;
    bool is_done = false;
  };

  Status FindPlainFiles(const std::string& directory, FileKind kind) {
    KEEL_ASSIGN_OR_RETURN(const bool exists, disk_->Exists(directory));
    if (!exists) return {};
    directories_.push_back(directory);
    KEEL_ASSIGN_OR_RETURN(const auto names, disk_->List(directory));
    for (const std::string& name : names) {
      const std::string path = directory + "/" + name;
      if (name == "lost+found") continue;
      if (name.ends_with(kDraftSuffix)) {
        KEEL_RETURN_IF_ERROR(disk_->Remove(path));
      } else if (disk_->List(path).ok()) {
        KEEL_RETURN_IF_ERROR(FindPlainFiles(path, kind));
      } else {
        KEEL_RETURN_IF_ERROR(AddIfPlain(path, kind));
      }
    }
    return {};
  }

  Status AddIfPlain(const std::string& path, FileKind kind) {
    KEEL_ASSIGN_OR_RETURN(const uint64_t size_bytes, disk_->SizeBytes(path));
    if (size_bytes == 0) return {};
    // A user's value may look like a header, but it cannot name a key that was drawn later.
    KEEL_ASSIGN_OR_RETURN(const std::optional<FileHeader> header, ReadHeaderAt(disk_, path));
    if (header.has_value() && ring_.Find(header->key_id) != nullptr) return {};
    KEEL_ASSIGN_OR_RETURN(const bool is_linked, disk_->IsLinked(path));
    files_.push_back({path, kind, size_bytes, is_linked});
    progress_.total_bytes += size_bytes;
    return {};
  }

  void MarkDone(PlainFile* file) {
    file->is_done = true;
    progress_.done_bytes += file->size_bytes;
  }

  Status Encrypt(const PlainFile& file) {
    const std::string draft = file.path + std::string(kDraftSuffix);
    if (const Status copied = WriteEncryptedCopy(file, draft); !copied.ok()) {
      (void)disk_->Remove(draft);
      return copied.WithContext("cannot encrypt " + file.path);
    }
    return disk_->Rename({.from = draft, .to = file.path});
  }

  Status WriteEncryptedCopy(const PlainFile& file, const std::string& draft) {
    KEEL_ASSIGN_OR_RETURN(const auto in,
                          disk_->OpenReadable(file.path, AccessPattern::kSequential));
    KEEL_ASSIGN_OR_RETURN(const auto out, disk_->OpenAppendable(draft, OpenMode::kCreateNew));
    KEEL_ASSIGN_OR_RETURN(const FileHeader header, NewHeader(ring_, file.kind));
    KEEL_RETURN_IF_ERROR(out->Append(EncodeHeader(header)));
    const FileCipher cipher(ring_.keys.back(), header);
    for (uint64_t offset = 0; offset < file.size_bytes; offset += kCopyStepBytes) {
      std::string bytes(std::min<uint64_t>(kCopyStepBytes, file.size_bytes - offset), '\0');
      KEEL_ASSIGN_OR_RETURN(const size_t count, in->ReadAt(offset, bytes));
      if (count != bytes.size()) return DataLoss("the file became shorter while it was read");
      cipher.Encrypt(offset, bytes, bytes.data());
      KEEL_RETURN_IF_ERROR(out->Append(bytes));
    }
    KEEL_RETURN_IF_ERROR(out->Sync());
    return out->Close();
  }

  // The store may have a hard link to a segment of the log. It is the file that has lost its other
  // name when the segment was replaced. After a crash here, the two names are separate copies.
  Status RestoreLink(const std::string& segment) {
    for (PlainFile& file : files_) {
      if (file.is_done || !file.is_linked) continue;
      KEEL_ASSIGN_OR_RETURN(const bool is_still_linked, disk_->IsLinked(file.path));
      if (is_still_linked) continue;
      const std::string draft = file.path + std::string(kDraftSuffix);
      KEEL_RETURN_IF_ERROR(disk_->Link({.from = segment, .to = draft}));
      KEEL_RETURN_IF_ERROR(disk_->Rename({.from = draft, .to = file.path}));
      MarkDone(&file);
    }
    return {};
  }

  FileSystem* const disk_;
  const KeyRing& ring_;
  std::vector<PlainFile> files_;  // the log's files come first
  std::vector<std::string> directories_;
  Progress progress_;
};

Status CheckPlain(FileSystem* disk, const std::string& data_directory) {
  for (const std::string& directory : EncryptedDirectories(data_directory)) {
    KEEL_ASSIGN_OR_RETURN(const bool is_encrypted, HasEncryptedFiles(disk, directory));
    if (!is_encrypted) continue;
    return DataLoss(directory + " is encrypted, but " + KeyRingPath(data_directory) +
                    " is missing: put it back, or replace this member (keelctl member replace)");
  }
  return {};
}

// Returns a ring without keys for a plain directory. `has_rotated` is set if the ring was read with
// the previous key.
Result<PreparedDirectory> UnlockRing(FileSystem* disk, const DirectoryOptions& options) {
  const std::string path = KeyRingPath(options.data_directory);
  KEEL_ASSIGN_OR_RETURN(const bool exists, disk->Exists(path));
  if (!exists) {
    KEEL_RETURN_IF_ERROR(CheckPlain(disk, options.data_directory));
    return PreparedDirectory();
  }
  if (options.key.empty()) {
    return Unauthenticated(options.data_directory +
                           " is encrypted: give its key with --encryption-key-file or "
                           "--encryption-key-command");
  }
  for (const std::string* key : {&options.key, &options.previous_key}) {
    if (key->empty()) continue;
    Result<KeyRing> ring = ReadKeyRing(disk, {.path = path, .master_key = *key});
    if (ring.ok()) return PreparedDirectory{std::move(*ring), key == &options.previous_key};
    if (ring.status().code() != Code::kUnauthenticated) return ring.status();
  }
  return Unauthenticated(options.data_directory +
                         " is encrypted with another key: give that key with --encryption-key-file "
                         "or --encryption-key-command, or, to replace it, with "
                         "--encryption-previous-key-file or --encryption-previous-key-command");
}

}  // namespace

std::vector<std::string> EncryptedDirectories(const std::string& data_directory) {
  return {data_directory + "/wal", data_directory + "/kv"};
}

std::string KeyRingPath(const std::string& data_directory) { return data_directory + "/keys"; }

Result<bool> HasEncryptedFiles(FileSystem* disk, const std::string& directory) {
  KEEL_ASSIGN_OR_RETURN(const bool exists, disk->Exists(directory));
  if (!exists) return false;
  KEEL_ASSIGN_OR_RETURN(const auto names, disk->List(directory));
  for (const std::string& name : names) {
    const std::string path = directory + "/" + name;
    // The log and the store report files that they cannot read, with better advice.
    const Result<uint64_t> size_bytes = disk->SizeBytes(path);
    if (!size_bytes.ok() || *size_bytes <= kHeaderBytes) continue;
    const Result<std::optional<FileHeader>> header = ReadHeaderAt(disk, path);
    if (header.ok()) return header->has_value();
  }
  return false;
}

Status CheckKeys(FileSystem* disk, const DirectoryOptions& options) {
  // Without a list, the directory does not exist yet, or its opening reports what is wrong with it.
  if (!disk->List(options.data_directory).ok()) return {};
  return UnlockRing(disk, options).status();
}

Result<PreparedDirectory> PrepareDirectory(FileSystem* disk, const DirectoryOptions& options,
                                           const OnProgress& on_progress) {
  KEEL_CHECK(!options.key.empty());
  KEEL_ASSIGN_OR_RETURN(PreparedDirectory prepared, UnlockRing(disk, options));
  KeyRing& ring = prepared.ring;
  const KeyRingFile file = {.path = KeyRingPath(options.data_directory), .master_key = options.key};
  if (ring.keys.empty() || prepared.has_rotated) {
    KEEL_RETURN_IF_ERROR(ring.AddRandomKey());
    KEEL_RETURN_IF_ERROR(WriteKeyRing(disk, file, ring));
  } else {
    // An earlier start may have been killed before the name of the new ring was durable.
    KEEL_RETURN_IF_ERROR(disk->SyncDirectory(options.data_directory));
  }
  if (ring.is_complete) return prepared;
  KEEL_RETURN_IF_ERROR(FirstEncryption(disk, ring).Run(options.data_directory, on_progress));
  ring.is_complete = true;
  KEEL_RETURN_IF_ERROR(WriteKeyRing(disk, file, ring));
  return prepared;
}

}  // namespace keel::encryption
