#include "server/storage/encryption/encrypted_file.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <span>
#include <string_view>
#include <utility>

namespace keel::encryption {

namespace {

Result<uint64_t> ContentBytesOf(const ReadableFile& stored) {
  KEEL_ASSIGN_OR_RETURN(const uint64_t stored_bytes, stored.SizeBytes());
  return ContentBytes(stored_bytes);
}

// Returns whether the word that contains `offset` is stored as zeros. `part` has the bytes of this
// word that the caller has already read; they nearly always decide without another read.
Result<bool> IsInZeroWord(const ReadableFile& stored, uint64_t offset, std::span<const char> part) {
  if (part.empty() || !IsZero({part.data(), part.size()})) return false;
  std::array<char, kWordBytes> word;
  KEEL_ASSIGN_OR_RETURN(const size_t count,
                        stored.ReadAt(kHeaderBytes + offset - offset % kWordBytes, word));
  return count == word.size() && IsZero({word.data(), word.size()});
}

Result<size_t> ReadContent(const ReadableFile& stored, const FileCipher& cipher, uint64_t offset,
                           std::span<char> buffer,
                           decltype(&ReadableFile::ReadAt) read = &ReadableFile::ReadAt) {
  KEEL_ASSIGN_OR_RETURN(const size_t count, (stored.*read)(kHeaderBytes + offset, buffer));
  size_t begin = 0;
  size_t end = count;
  if (cipher.kind() == FileKind::kPreallocated) {
    // The range may begin and end inside a word.
    const size_t head = std::min<size_t>(count, (kWordBytes - offset % kWordBytes) % kWordBytes);
    const size_t tail = count - (count - head) % kWordBytes;
    KEEL_ASSIGN_OR_RETURN(const bool is_head_zero,
                          IsInZeroWord(stored, offset, buffer.first(head)));
    KEEL_ASSIGN_OR_RETURN(const bool is_tail_zero,
                          IsInZeroWord(stored, offset + tail, buffer.subspan(tail, count - tail)));
    if (is_head_zero) begin = head;
    if (is_tail_zero) end = tail;
  }
  cipher.Decrypt(offset + begin, buffer.subspan(begin, end - begin));
  return count;
}

class EncryptedReadable final : public ReadableFile {
 public:
  EncryptedReadable(std::unique_ptr<ReadableFile> stored, std::optional<FileCipher> cipher)
      : stored_(std::move(stored)), cipher_(std::move(cipher)) {}

  Result<size_t> ReadAt(uint64_t offset, std::span<char> buffer) const override {
    if (!cipher_.has_value()) return size_t{0};
    return ReadContent(*stored_, *cipher_, offset, buffer);
  }
  Result<size_t> ReadCachedAt(uint64_t offset, std::span<char> buffer) const override {
    if (!cipher_.has_value()) return size_t{0};
    return ReadContent(*stored_, *cipher_, offset, buffer, &ReadableFile::ReadCachedAt);
  }
  void Prefetch(uint64_t offset, size_t size_bytes) const override {
    stored_->Prefetch(kHeaderBytes + offset, size_bytes);
  }
  Result<uint64_t> SizeBytes() const override {
    if (!cipher_.has_value()) return uint64_t{0};
    return ContentBytesOf(*stored_);
  }
  Result<uint64_t> FindEndOfData() const override {
    if (!cipher_.has_value()) return uint64_t{0};
    KEEL_ASSIGN_OR_RETURN(const uint64_t stored_end, stored_->FindEndOfData());
    return ContentBytes(stored_end);
  }

 private:
  const std::unique_ptr<ReadableFile> stored_;
  const std::optional<FileCipher> cipher_;
};

class EncryptedAppendable final : public AppendableFile {
 public:
  EncryptedAppendable(std::unique_ptr<AppendableFile> stored, FileCipher cipher)
      : stored_(std::move(stored)), cipher_(std::move(cipher)) {}

  Status Append(std::string_view bytes) override {
    KEEL_RETURN_IF_ERROR(failure_);
    const auto encrypted = std::make_unique_for_overwrite<char[]>(bytes.size());
    cipher_.Encrypt(end_, bytes, encrypted.get());
    failure_ = stored_->Append({encrypted.get(), bytes.size()});
    end_ += bytes.size();
    return failure_;
  }
  Status Sync() override { return stored_->Sync(); }
  Status Close() override { return stored_->Close(); }

 private:
  const std::unique_ptr<AppendableFile> stored_;
  const FileCipher cipher_;
  uint64_t end_ = 0;
  // After a failed append the end of the file is unknown, so all later appends fail too.
  Status failure_;
};

// Returns the length of `bytes`, a multiple of kWordBytes, without the words of zeros at its end.
size_t LengthWithoutPadding(std::string_view bytes) {
  constexpr std::array<char, kWordBytes> kZeros = {};
  size_t end = bytes.size();
  while (end > 0 && std::memcmp(&bytes[end - kWordBytes], kZeros.data(), kWordBytes) == 0) {
    end -= kWordBytes;
  }
  return end;
}

class EncryptedWritable final : public WritableFile {
 public:
  EncryptedWritable(std::unique_ptr<WritableFile> stored, FileCipher cipher, std::string path)
      : stored_(std::move(stored)), cipher_(std::move(cipher)), path_(std::move(path)) {}

  Result<size_t> ReadAt(uint64_t offset, std::span<char> buffer) const override {
    return ReadContent(*stored_, cipher_, offset, buffer);
  }
  Result<uint64_t> SizeBytes() const override { return ContentBytesOf(*stored_); }

  Status WriteAt(uint64_t offset, std::span<const std::string_view> pieces) override {
    std::string bytes;
    for (const std::string_view piece : pieces) bytes += piece;
    KEEL_RETURN_IF_ERROR(CheckWritable(offset));
    KEEL_RETURN_IF_ERROR(CheckWritable(offset + bytes.size()));
    KEEL_ASSIGN_OR_RETURN(const bool is_unchanged, TakeStoredIfEqual(offset, &bytes));
    // The log pads each write with zeros, which its next write replaces. Encrypted, they would
    // reveal the key stream of that next write.
    if (!is_unchanged) {
      cipher_.Encrypt(offset, {bytes.data(), LengthWithoutPadding(bytes)}, bytes.data());
    }
    const std::string_view piece = bytes;
    return stored_->WriteAt(kHeaderBytes + offset, {&piece, 1});
  }
  Status WriteZeros(uint64_t offset, uint64_t size_bytes) override {
    KEEL_RETURN_IF_ERROR(CheckWritable(offset));
    return stored_->WriteZeros(kHeaderBytes + offset, size_bytes);
  }
  Status Preallocate(uint64_t size_bytes) override {
    KEEL_RETURN_IF_ERROR(CheckWritable(size_bytes));
    return stored_->Preallocate(kHeaderBytes + size_bytes);
  }
  Status Truncate(uint64_t size_bytes) override {
    KEEL_ASSIGN_OR_RETURN(const uint64_t before_bytes, SizeBytes());
    const bool cuts_appended = cipher_.kind() == FileKind::kAppended && size_bytes <= before_bytes;
    if (!cuts_appended) KEEL_RETURN_IF_ERROR(CheckWritable(size_bytes));
    return stored_->Truncate(kHeaderBytes + size_bytes);
  }
  Status Sync() override { return stored_->Sync(); }
  Status Close() override { return stored_->Close(); }

 private:
  [[nodiscard]] Status CheckWritable(uint64_t offset) const {
    if (cipher_.kind() == FileKind::kAppended) {
      return InvalidArgument(path_ + " is encrypted for appending, so it can only be shortened");
    }
    if (offset % kWordBytes == 0) return {};
    return InvalidArgument(path_ + " is encrypted: invalid offset " + std::to_string(offset) +
                           ": want a multiple of 8");
  }

  // At a start, the log opens its last segment and writes the last batch again. Zeros can be stored
  // in two forms, and a torn write must not mix them. So if the first write changes nothing, this
  // function replaces `bytes` by their stored form and returns true.
  [[nodiscard]] Result<bool> TakeStoredIfEqual(uint64_t offset, std::string* bytes) {
    if (std::exchange(has_written_, true)) return false;
    std::string stored(bytes->size(), '\0');
    KEEL_ASSIGN_OR_RETURN(const size_t count, stored_->ReadAt(kHeaderBytes + offset, stored));
    std::string content = stored.substr(0, count);
    cipher_.Decrypt(offset, content);
    if (content != *bytes) return false;
    *bytes = std::move(stored);
    return true;
  }

  const std::unique_ptr<WritableFile> stored_;
  const FileCipher cipher_;
  const std::string path_;
  bool has_written_ = false;
};

}  // namespace

std::unique_ptr<ReadableFile> WrapReadable(std::unique_ptr<ReadableFile> stored,
                                           std::optional<FileCipher> cipher) {
  return std::make_unique<EncryptedReadable>(std::move(stored), std::move(cipher));
}

std::unique_ptr<AppendableFile> WrapAppendable(std::unique_ptr<AppendableFile> stored,
                                               FileCipher cipher) {
  return std::make_unique<EncryptedAppendable>(std::move(stored), std::move(cipher));
}

std::unique_ptr<WritableFile> WrapWritable(std::unique_ptr<WritableFile> stored, FileCipher cipher,
                                           std::string path) {
  return std::make_unique<EncryptedWritable>(std::move(stored), std::move(cipher), std::move(path));
}

}  // namespace keel::encryption
