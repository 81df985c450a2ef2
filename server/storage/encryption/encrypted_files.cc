#include "server/storage/encryption/encrypted_files.h"

#include <algorithm>
#include <string_view>

#include "base/check.h"
#include "server/storage/encryption/encrypted_file.h"
#include "wal/format.h"

namespace keel::encryption {

namespace {

bool IsSpareSegment(std::string_view path) {
  return wal::ParseSpareName(path.substr(path.rfind('/') + 1)).has_value();
}

Status Undecryptable(const std::string& path, std::string_view reason) {
  return DataLoss(path + " cannot be decrypted, because " + std::string(reason) +
                  ": replace this member (keelctl member replace)");
}

}  // namespace

void EncryptedFiles::Enable(KeyRing ring, const std::vector<std::string>& directories) {
  KEEL_CHECK(!ring.keys.empty());
  ring_ = std::move(ring);
  prefixes_.clear();
  for (const std::string& directory : directories) prefixes_.push_back(directory + "/");
}

Status EncryptedFiles::EnableWithRandomKey(const std::string& directory) {
  KeyRing ring;
  KEEL_RETURN_IF_ERROR(ring.AddRandomKey());
  Enable(std::move(ring), {directory});
  return {};
}

bool EncryptedFiles::IsEncrypted(const std::string& path) const {
  return std::any_of(prefixes_.begin(), prefixes_.end(),
                     [&](const std::string& prefix) { return path.starts_with(prefix); });
}

Result<std::optional<FileCipher>> EncryptedFiles::ReadCipher(const ReadableFile& stored,
                                                             const std::string& path) const {
  // The size is read first: if the file had content then, its header was complete.
  KEEL_ASSIGN_OR_RETURN(const uint64_t stored_bytes, stored.SizeBytes());
  KEEL_ASSIGN_OR_RETURN(const std::optional<FileHeader> header, ReadHeader(stored));
  const DataKey* const key = header.has_value() ? ring_.Find(header->key_id) : nullptr;
  if (key != nullptr) return std::optional(FileCipher(*key, *header));
  // A crash can tear the header of a new file, and that of a spare in RenewKey.
  if (ContentBytes(stored_bytes) == 0 || IsSpareSegment(path)) return std::optional<FileCipher>();
  return Undecryptable(path, header.has_value() ? "its key is not in this member's file \"keys\""
                                                : "its header is damaged or it is not encrypted");
}

// The header is synced before any content is written, so a file with content always has one.
Result<FileCipher> EncryptedFiles::WriteNewHeader(WritableFile* stored, FileKind kind) const {
  KEEL_ASSIGN_OR_RETURN(const FileHeader header, NewHeader(ring_, kind));
  const std::string page = EncodeHeader(header);
  const std::string_view piece = page;
  KEEL_RETURN_IF_ERROR(stored->WriteAt(0, {&piece, 1}));
  KEEL_RETURN_IF_ERROR(stored->Sync());
  return FileCipher(ring_.keys.back(), header);
}

Result<EncryptedFiles::Opened> EncryptedFiles::OpenForWriting(const std::string& path,
                                                              OpenMode mode,
                                                              FileKind kind_if_empty) {
  KEEL_ASSIGN_OR_RETURN(const bool existed, base_->Exists(path));
  KEEL_ASSIGN_OR_RETURN(auto stored, base_->OpenWritable(path, mode));
  KEEL_ASSIGN_OR_RETURN(const uint64_t content_bytes, SizeBytes(path));
  if (content_bytes > 0) {
    KEEL_ASSIGN_OR_RETURN(std::optional<FileCipher> cipher, ReadCipher(*stored, path));
    if (!cipher.has_value()) return Undecryptable(path, "its header is damaged");
    return Opened{std::move(stored), std::move(*cipher), content_bytes};
  }
  // The truncation must be durable first, or a crash could leave old content behind a torn header.
  if (existed) KEEL_RETURN_IF_ERROR(stored->Sync());
  Result<FileCipher> cipher = WriteNewHeader(stored.get(), kind_if_empty);
  if (cipher.ok()) return Opened{std::move(stored), std::move(*cipher)};
  // The file is removed, so that a full disk does not collect empty files.
  if (!existed) (void)base_->Remove(path);
  return cipher.status();
}

Result<std::unique_ptr<ReadableFile>> EncryptedFiles::OpenReadable(const std::string& path,
                                                                   AccessPattern pattern) {
  if (!IsEncrypted(path)) return base_->OpenReadable(path, pattern);
  KEEL_ASSIGN_OR_RETURN(auto stored, base_->OpenReadable(path, pattern));
  KEEL_ASSIGN_OR_RETURN(std::optional<FileCipher> cipher, ReadCipher(*stored, path));
  return WrapReadable(std::move(stored), std::move(cipher));
}

Result<std::unique_ptr<AppendableFile>> EncryptedFiles::OpenAppendable(const std::string& path,
                                                                       OpenMode mode) {
  if (!IsEncrypted(path)) return base_->OpenAppendable(path, mode);
  KEEL_ASSIGN_OR_RETURN(Opened opened, OpenForWriting(path, mode, FileKind::kAppended));
  KEEL_RETURN_IF_ERROR(opened.stored->Close());
  // A crash or a truncation may have removed bytes from the end, whose key stream is used up.
  if (opened.content_bytes > 0) {
    return InvalidArgument(path + " is encrypted and not empty, so it takes no more appends");
  }
  KEEL_ASSIGN_OR_RETURN(auto stored, base_->OpenAppendable(path, OpenMode::kExisting));
  return WrapAppendable(std::move(stored), std::move(opened.cipher));
}

Result<std::unique_ptr<WritableFile>> EncryptedFiles::OpenWritable(const std::string& path,
                                                                   OpenMode mode) {
  if (!IsEncrypted(path)) return base_->OpenWritable(path, mode);
  KEEL_ASSIGN_OR_RETURN(Opened opened, OpenForWriting(path, mode, FileKind::kPreallocated));
  return WrapWritable(std::move(opened.stored), std::move(opened.cipher), path);
}

Result<uint64_t> EncryptedFiles::SizeBytes(const std::string& path) {
  KEEL_ASSIGN_OR_RETURN(const uint64_t stored_bytes, base_->SizeBytes(path));
  return IsEncrypted(path) ? ContentBytes(stored_bytes) : stored_bytes;
}

// The log is about to overwrite the spare. The new key also ends the use of an old data key.
Status EncryptedFiles::RenewKey(const std::string& spare) {
  // Only a spare may have a torn header, so this name must be durable first.
  KEEL_RETURN_IF_ERROR(base_->SyncDirectory(DirectoryOf(spare)));
  KEEL_ASSIGN_OR_RETURN(const auto stored, base_->OpenWritable(spare, OpenMode::kExisting));
  KEEL_RETURN_IF_ERROR(WriteNewHeader(stored.get(), FileKind::kPreallocated).status());
  return stored->Close();
}

Status EncryptedFiles::CheckSameSide(const RenameOptions& options) const {
  if (IsEncrypted(options.from) == IsEncrypted(options.to)) return {};
  return InvalidArgument(options.from + " cannot get the name " + options.to +
                         ": only one of the two directories is encrypted");
}

Status EncryptedFiles::Rename(const RenameOptions& options) {
  KEEL_RETURN_IF_ERROR(CheckSameSide(options));
  if (IsEncrypted(options.from) && IsSpareSegment(options.from)) {
    KEEL_RETURN_IF_ERROR(RenewKey(options.from));
  }
  return base_->Rename(options);
}

Status EncryptedFiles::Link(const RenameOptions& options) {
  KEEL_RETURN_IF_ERROR(CheckSameSide(options));
  return base_->Link(options);
}

}  // namespace keel::encryption
