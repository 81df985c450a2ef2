#include "tests/sim/crash/key_stream_guard.h"

#include <algorithm>
#include <span>
#include <utility>

#include "server/storage/encryption/file_cipher.h"

namespace keel::crash {

namespace {

class GuardedWritable final : public WritableFile {
 public:
  GuardedWritable(KeyStreamGuard* guard, std::unique_ptr<WritableFile> file, std::string path)
      : guard_(guard), file_(std::move(file)), path_(std::move(path)) {}

  Status WriteAt(uint64_t offset, std::span<const std::string_view> pieces) override {
    std::string bytes;
    for (const std::string_view piece : pieces) bytes += piece;
    guard_->NoteWrite(*file_, path_, offset, bytes);
    return file_->WriteAt(offset, pieces);
  }

  Result<size_t> ReadAt(uint64_t offset, std::span<char> buffer) const override {
    return file_->ReadAt(offset, buffer);
  }
  Result<uint64_t> SizeBytes() const override { return file_->SizeBytes(); }
  Status WriteZeros(uint64_t offset, uint64_t size_bytes) override {
    return file_->WriteZeros(offset, size_bytes);
  }
  Status Preallocate(uint64_t size_bytes) override { return file_->Preallocate(size_bytes); }
  Status Truncate(uint64_t size_bytes) override { return file_->Truncate(size_bytes); }
  Status Sync() override { return file_->Sync(); }
  Status Close() override { return file_->Close(); }

 private:
  KeyStreamGuard* const guard_;
  const std::unique_ptr<WritableFile> file_;
  const std::string path_;
};

class GuardedAppendable final : public AppendableFile {
 public:
  GuardedAppendable(KeyStreamGuard* guard, std::unique_ptr<AppendableFile> file,
                    std::unique_ptr<ReadableFile> reader, std::string path)
      : guard_(guard), file_(std::move(file)), reader_(std::move(reader)), path_(std::move(path)) {}

  Status Append(std::string_view bytes) override {
    KEEL_ASSIGN_OR_RETURN(const uint64_t end, reader_->SizeBytes());
    guard_->NoteWrite(*reader_, path_, end, bytes);
    return file_->Append(bytes);
  }
  Status Sync() override { return file_->Sync(); }
  Status Close() override { return file_->Close(); }

 private:
  KeyStreamGuard* const guard_;
  const std::unique_ptr<AppendableFile> file_;
  const std::unique_ptr<ReadableFile> reader_;
  const std::string path_;
};

}  // namespace

void KeyStreamGuard::NoteWrite(const ReadableFile& file, const std::string& path, uint64_t offset,
                               std::string_view bytes) {
  if (offset < encryption::kHeaderBytes) return;
  const auto header = encryption::ReadHeader(file);
  if (!header.ok() || !header->has_value()) return;
  const bool has_plain_zeros = (*header)->kind == encryption::FileKind::kPreallocated;
  std::vector<int16_t>& written = written_[(*header)->salt];
  written.resize(std::max<size_t>(written.size(), offset + bytes.size()), kUnused);
  for (size_t word = 0; word < bytes.size(); word += encryption::kWordBytes) {
    const std::string_view part = bytes.substr(word, encryption::kWordBytes);
    if (has_plain_zeros && encryption::IsZero(part)) continue;
    bytes_seen_ += part.size();
    for (size_t at = word; at < word + part.size(); ++at) {
      const int16_t now = static_cast<uint8_t>(bytes[at]);
      const int16_t before = std::exchange(written[offset + at], now);
      if (before == kUnused || before == now || !reuse_.empty()) continue;
      reuse_ = path + " uses its key stream twice at offset " + std::to_string(offset + at);
    }
  }
}

Result<std::unique_ptr<AppendableFile>> KeyStreamGuard::OpenAppendable(const std::string& path,
                                                                       OpenMode mode) {
  KEEL_ASSIGN_OR_RETURN(auto file, disk_->OpenAppendable(path, mode));
  KEEL_ASSIGN_OR_RETURN(auto reader, disk_->OpenReadable(path, AccessPattern::kRandom));
  return std::unique_ptr<AppendableFile>(
      std::make_unique<GuardedAppendable>(this, std::move(file), std::move(reader), path));
}

Result<std::unique_ptr<WritableFile>> KeyStreamGuard::OpenWritable(const std::string& path,
                                                                   OpenMode mode) {
  KEEL_ASSIGN_OR_RETURN(auto file, disk_->OpenWritable(path, mode));
  return std::unique_ptr<WritableFile>(
      std::make_unique<GuardedWritable>(this, std::move(file), path));
}

}  // namespace keel::crash
