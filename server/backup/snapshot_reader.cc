#include "server/backup/snapshot_reader.h"

#include <utility>

#include "base/coding.h"
#include "kv/snapshot/snapshot_format.h"

namespace keel::backup {

Result<std::string> ChunkSplitter::Next() {
  const std::string_view rest = std::string_view(pending_).substr(taken_);
  if (rest.size() < kv::kChunkHeaderBytes) return std::string();
  const size_t body_bytes = DecodeFixed32(rest.data());
  if (body_bytes > kv::kChunkBytesMax - kv::kChunkHeaderBytes) {
    return DataLoss("invalid chunk: its header claims " + std::to_string(body_bytes) + " bytes");
  }
  const size_t size = kv::kChunkHeaderBytes + body_bytes;
  if (rest.size() < size) {
    pending_.erase(0, std::exchange(taken_, 0));
    return std::string();
  }
  taken_ += size;
  return std::string(rest.substr(0, size));
}

Result<std::unique_ptr<SnapshotFileReader>> SnapshotFileReader::Open(const Options& options) {
  KEEL_ASSIGN_OR_RETURN(auto file,
                        options.files->OpenReadable(options.path, AccessPattern::kSequential));
  std::unique_ptr<SnapshotFileReader> reader(new SnapshotFileReader(options.path, std::move(file)));
  KEEL_RETURN_IF_ERROR(ReadAgainIfDamaged([&] { return reader->ReadEnds(options.keys); }));
  return reader;
}

Result<std::unique_ptr<SnapshotFileReader>> SnapshotFileReader::Open(ObjectStore* store,
                                                                     const std::string& name,
                                                                     const Keys& keys) {
  KEEL_ASSIGN_OR_RETURN(auto file, store->Open(name));
  std::unique_ptr<SnapshotFileReader> reader(
      new SnapshotFileReader(store->address() + "/" + name, std::move(file)));
  KEEL_RETURN_IF_ERROR(ReadAgainIfDamaged([&] { return reader->ReadEnds(keys); }));
  return reader;
}

Status SnapshotFileReader::ReadEnds(const Keys& keys) {
  KEEL_ASSIGN_OR_RETURN(const uint64_t size, file_->SizeBytes());
  KEEL_ASSIGN_OR_RETURN(const std::string bytes, Read(0, kFileHeaderBytes));
  auto header = DecodeFileHeader(bytes);
  if (!header.ok()) {
    return header.status().code() == Code::kDataLoss ? Damaged(header.status())
                                                     : header.status().WithContext(path_);
  }
  header_ = *header;
  if (size < kFileHeaderBytes + kFileTrailerBytes) {
    return Damaged(DataLoss("it is cut off after " + std::to_string(size) + " bytes"));
  }
  blocks_end_ = size - kFileTrailerBytes;
  KEEL_ASSIGN_OR_RETURN(const std::string end, Read(blocks_end_, kFileTrailerBytes));
  auto trailer = DecodeFileTrailer(end);
  if (!trailer.ok()) return Damaged(trailer.status());
  trailer_ = *trailer;
  if (trailer_.file_bytes != size) {
    return Damaged(DataLoss("it has " + std::to_string(size) + " bytes, but was written with " +
                            std::to_string(trailer_.file_bytes)));
  }
  ChainStart start{.seed = ChainSeed(bytes)};
  KEEL_ASSIGN_OR_RETURN(start.cipher, keys.OpenCipher(path_, {header_.is_encrypted, header_.salt,
                                                              header_.key_check, header_.key_id}));
  opener_ = std::make_unique<BlockOpener>(std::move(start));
  sum_.Add(bytes);
  offset_ = kFileHeaderBytes;
  summary_ = {.is_encrypted = header_.is_encrypted,
              .cluster_id = header_.cluster_id,
              .member_id = header_.member_id,
              .saved_ms = header_.saved_ms,
              .versions = trailer_.versions,
              .file_bytes = size,
              .raw_bytes = trailer_.raw_bytes,
              .compacted = trailer_.compacted,
              .sum = trailer_.sum};
  return {};
}

Status SnapshotFileReader::Damaged(const Status& why) const {
  if (why.code() != Code::kDataLoss) return why;
  return DataLoss(path_ + " at offset " + std::to_string(offset_) + ": " +
                  std::string(why.message()) +
                  "; use another copy of the file or another snapshot, and check the disk that "
                  "it was on");
}

Result<std::string> SnapshotFileReader::Read(uint64_t offset, size_t size) const {
  std::string bytes(size, '\0');
  KEEL_ASSIGN_OR_RETURN(const size_t got, file_->ReadAt(offset, {bytes.data(), bytes.size()}));
  bytes.resize(got);
  return bytes;
}

Result<std::string> SnapshotFileReader::Next() {
  while (true) {
    auto chunk = splitter_.Next();
    if (!chunk.ok()) return Damaged(chunk.status());
    if (!chunk->empty() || ended_) return chunk;
    const Status read =
        offset_ < blocks_end_ ? ReadAgainIfDamaged([this] { return ReadBlock(); }) : CheckTotals();
    if (!read.ok()) return Damaged(read);
  }
}

Status SnapshotFileReader::ReadBlock() {
  KEEL_ASSIGN_OR_RETURN(std::string block, Read(offset_, kBlockHeaderBytes));
  KEEL_ASSIGN_OR_RETURN(const size_t stored, BlockOpener::StoredBytes(block));
  if (offset_ + kBlockHeaderBytes + stored > blocks_end_) {
    return DataLoss("a block reaches beyond the file's end");
  }
  KEEL_ASSIGN_OR_RETURN(const std::string body, Read(offset_ + kBlockHeaderBytes, stored));
  block += body;
  KEEL_ASSIGN_OR_RETURN(const std::string raw, opener_->Open(block));
  sum_.Add(block);
  offset_ += block.size();
  raw_bytes_ += raw.size();
  splitter_.Add(raw);
  return {};
}

Status SnapshotFileReader::CheckTotals() {
  if (!splitter_.rest().empty()) return DataLoss("it ends in the middle of a chunk");
  if (opener_->count() != trailer_.blocks || raw_bytes_ != trailer_.raw_bytes ||
      opener_->chain() != trailer_.chain) {
    return DataLoss("its blocks do not match its trailer");
  }
  if (sum_.Finish() != trailer_.sum) return DataLoss("its SHA-256 is wrong");
  offset_ += kFileTrailerBytes;
  ended_ = true;
  return {};
}

}  // namespace keel::backup
