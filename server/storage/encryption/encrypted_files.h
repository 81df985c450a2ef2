// A FileSystem that encrypts the files below some directories, and passes all else to another one.
//
// Each file carries its own header, so renames and hard links need no bookkeeping. The cipher is
// AES-CTR, in which each byte stands alone: a torn write harms no neighbour, and a reader needs no
// lock against a writer. In return, two different contents at one offset of a file must not use the
// same key, or two copies of the disk would reveal their XOR. So callers keep these rules:
//
// - Write each offset once, even if that write has failed. It is safe to write the same bytes
//   again, and to replace zeros that were preallocated, came from WriteZeros, or ended a WriteAt.
// - A file gets a new key when it is opened for writing while it is empty, and when a spare segment
//   of the log is renamed. The spare loses its content then.
// - A file from OpenWritable takes only offsets and sizes that are multiples of 8.
// - OpenAppendable takes only a new or empty file. Later the file can only be shortened, through
//   OpenWritable. After a failed Append, all later ones fail.
//
// Threads and ownership are as in base/file_system.h; the base must outlive this object.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/file_system.h"
#include "server/storage/encryption/file_cipher.h"
#include "server/storage/encryption/key_ring.h"

namespace keel::encryption {

class EncryptedFiles final : public FileSystem {
 public:
  // Encrypts nothing until Enable is called.
  explicit EncryptedFiles(FileSystem* base) : base_(base) {}

  // Encrypts the files whose paths begin with one of `directories` and a slash. Must be called
  // before another thread uses this object.
  void Enable(KeyRing ring, const std::vector<std::string>& directories);
  // The same for temporary files, with a key that exists only in this object. So nobody can read
  // what a killed process leaves behind.
  Status EnableWithRandomKey(const std::string& directory);

  // Opening returns DATA_LOSS if a file has content, but no valid header or an unknown key.
  Result<std::unique_ptr<ReadableFile>> OpenReadable(const std::string& path,
                                                     AccessPattern pattern) override;
  Result<std::unique_ptr<AppendableFile>> OpenAppendable(const std::string& path,
                                                         OpenMode mode) override;
  Result<std::unique_ptr<WritableFile>> OpenWritable(const std::string& path,
                                                     OpenMode mode) override;
  Result<uint64_t> SizeBytes(const std::string& path) override;
  // Rename and Link fail if only one of the two paths is in an encrypted directory.
  Status Rename(const RenameOptions& options) override;
  Status Link(const RenameOptions& options) override;

  Result<std::vector<std::string>> List(const std::string& directory) override {
    return base_->List(directory);
  }
  Result<bool> Exists(const std::string& path) override { return base_->Exists(path); }
  Status CreateDirectory(const std::string& directory) override {
    return base_->CreateDirectory(directory);
  }
  Status RemoveDirectory(const std::string& directory) override {
    return base_->RemoveDirectory(directory);
  }
  Status Remove(const std::string& path) override { return base_->Remove(path); }
  Result<bool> IsLinked(const std::string& path) override { return base_->IsLinked(path); }
  Status SyncDirectory(const std::string& directory) override {
    return base_->SyncDirectory(directory);
  }
  Result<std::unique_ptr<FileLock>> Lock(const std::string& path) override {
    return base_->Lock(path);
  }
  Result<DiskSpace> Space(const std::string& path) override { return base_->Space(path); }

 private:
  struct Opened {
    std::unique_ptr<WritableFile> stored;
    FileCipher cipher;
    uint64_t content_bytes = 0;
  };

  [[nodiscard]] bool IsEncrypted(const std::string& path) const;
  [[nodiscard]] Status CheckSameSide(const RenameOptions& options) const;
  // Returns nothing for a file that counts as empty because it has no header.
  [[nodiscard]] Result<std::optional<FileCipher>> ReadCipher(const ReadableFile& stored,
                                                             const std::string& path) const;
  [[nodiscard]] Result<FileCipher> WriteNewHeader(WritableFile* stored, FileKind kind) const;
  [[nodiscard]] Result<Opened> OpenForWriting(const std::string& path, OpenMode mode,
                                              FileKind kind_if_empty);
  [[nodiscard]] Status RenewKey(const std::string& spare);

  FileSystem* const base_;
  KeyRing ring_;
  std::vector<std::string> prefixes_;
};

}  // namespace keel::encryption
