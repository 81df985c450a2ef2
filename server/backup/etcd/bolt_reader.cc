#include "server/backup/etcd/bolt_reader.h"

#include <algorithm>
#include <bit>
#include <optional>
#include <utility>

#include "base/coding.h"
#include "server/backup/bolt_format.h"

namespace keel::backup {

namespace {

constexpr int kTreeDepthMax = 32;
constexpr size_t kMetaPageBytes = bolt::kPageHeaderBytes + bolt::kMetaCheckedBytes + 8;

struct BoltMeta {
  uint64_t page_bytes = 0;
  uint64_t root = 0;
  uint64_t pages = 0;
  uint64_t transaction = 0;
};

std::optional<BoltMeta> DecodeMeta(std::string_view page) {
  if (page.size() < kMetaPageBytes || !IsBoltFile(page)) return std::nullopt;
  const std::string_view meta = page.substr(bolt::kPageHeaderBytes);
  const char* const at = meta.data();
  const uint32_t page_bytes = DecodeFixed32(at + 8);
  if (DecodeFixed32(at + 4) != bolt::kVersion || page_bytes < 512 ||
      !std::has_single_bit(page_bytes) ||
      DecodeFixed64(at + bolt::kMetaCheckedBytes) != bolt::MetaChecksum(meta)) {
    return std::nullopt;
  }
  return BoltMeta{.page_bytes = page_bytes,
                  .root = DecodeFixed64(at + 16),
                  .pages = DecodeFixed64(at + 40),
                  .transaction = DecodeFixed64(at + 48)};
}

uint32_t KindOfPage(std::string_view page) { return DecodeFixed32(page.data() + 8) & 0xffff; }
size_t ElementsOfPage(std::string_view page) { return DecodeFixed32(page.data() + 8) >> 16; }

Status CheckElementCount(std::string_view page) {
  if (page.size() >= bolt::kPageHeaderBytes &&
      bolt::kPageHeaderBytes + ElementsOfPage(page) * bolt::kElementBytes <= page.size()) {
    return {};
  }
  return DataLoss("it claims more elements than fit into it");
}

}  // namespace

Result<std::unique_ptr<BoltReader>> BoltReader::Open(std::unique_ptr<ReadableFile> file) {
  std::unique_ptr<BoltReader> reader(new BoltReader(std::move(file)));
  KEEL_ASSIGN_OR_RETURN(const uint64_t root, reader->FindRoot());
  const Visitor add = [&](std::string_view name, std::string_view bucket) {
    if (bucket.size() < bolt::kBucketBytes) return DataLoss("a bucket is too short");
    reader->buckets_.emplace(name, bucket);
    return Status();
  };
  Walk walk{.visit = add, .leaf_flags = bolt::kIsBucket};
  KEEL_RETURN_IF_ERROR(reader->WalkTree(root, 0, &walk));
  return reader;
}

Result<std::string> BoltReader::Read(uint64_t offset, uint64_t size_bytes) const {
  std::string bytes(size_bytes, '\0');
  KEEL_ASSIGN_OR_RETURN(const size_t got, file_->ReadAt(offset, {bytes.data(), bytes.size()}));
  bytes.resize(got);
  return bytes;
}

Result<uint64_t> BoltReader::FindRoot() {
  KEEL_ASSIGN_OR_RETURN(const std::string first, Read(0, kMetaPageBytes));
  std::optional<BoltMeta> meta = DecodeMeta(first);
  KEEL_ASSIGN_OR_RETURN(const std::string second,
                        Read(meta ? meta->page_bytes : bolt::kPageBytes, kMetaPageBytes));
  const std::optional<BoltMeta> other = DecodeMeta(second);
  if (!meta || (other && other->transaction > meta->transaction)) meta = other;
  if (!meta) return DataLoss("pages 0 and 1, at byte 0: neither is a valid meta page");
  page_bytes_ = meta->page_bytes;
  pages_ = meta->pages;
  KEEL_ASSIGN_OR_RETURN(const uint64_t size_bytes, file_->SizeBytes());
  if (size_bytes / page_bytes_ >= pages_) return meta->root;
  return DataLoss("it is cut off at byte " + std::to_string(size_bytes) + " of " +
                  std::to_string(pages_ * page_bytes_));
}

Status BoltReader::AddPage(uint64_t page, const Status& failure) const {
  if (failure.code() != Code::kDataLoss) return failure;
  return failure.WithContext("page " + std::to_string(page) + ", at byte " +
                             std::to_string(page * page_bytes_));
}

Status BoltReader::ForEach(std::string_view bucket, const Visitor& visit) const {
  const auto found = buckets_.find(bucket);
  if (found == buckets_.end()) return {};
  Walk walk{.visit = visit};
  const std::string_view value = found->second;
  if (const uint64_t root = DecodeFixed64(value.data()); root != 0) return WalkTree(root, 0, &walk);
  const Status walked = WalkLeaf(value.substr(bolt::kBucketBytes), &walk);
  return walked.code() == Code::kDataLoss ? walked.WithContext("bucket " + found->first) : walked;
}

Status BoltReader::WalkTree(uint64_t number, int depth, Walk* walk) const {
  const auto damaged = [&](const char* what) { return AddPage(number, DataLoss(what)); };
  if (number < 2 || number >= pages_) return damaged("a bucket begins outside the file");
  if (depth > kTreeDepthMax || ++walk->pages > pages_) return damaged("it is part of a cycle");
  KEEL_ASSIGN_OR_RETURN(std::string page, Read(number * page_bytes_, page_bytes_));
  if (page.size() < page_bytes_ || DecodeFixed64(page.data()) != number) {
    return damaged("it has the number of another page");
  }
  const uint64_t further = DecodeFixed32(page.data() + 12);
  if (number + further >= pages_) return damaged("it ends outside the file");
  KEEL_ASSIGN_OR_RETURN(const std::string rest,
                        Read((number + 1) * page_bytes_, further * page_bytes_));
  page += rest;
  if (KindOfPage(page) != bolt::kBranch) return AddPage(number, WalkLeaf(page, walk));
  KEEL_RETURN_IF_ERROR(AddPage(number, CheckElementCount(page)));
  for (size_t i = 0; i < ElementsOfPage(page); ++i) {
    const uint64_t child =
        DecodeFixed64(page.data() + bolt::kPageHeaderBytes + i * bolt::kElementBytes + 8);
    if (child < 2 || child >= pages_) return damaged("it points outside the file");
    KEEL_RETURN_IF_ERROR(WalkTree(child, depth + 1, walk));
  }
  return {};
}

Status BoltReader::WalkLeaf(std::string_view page, Walk* walk) {
  KEEL_RETURN_IF_ERROR(CheckElementCount(page));
  if (KindOfPage(page) != bolt::kLeaf) return DataLoss("it is neither a branch nor a leaf");
  for (size_t i = 0; i < ElementsOfPage(page); ++i) {
    const size_t element = bolt::kPageHeaderBytes + i * bolt::kElementBytes;
    const uint64_t key_at = element + uint64_t{DecodeFixed32(page.data() + element + 4)};
    const uint64_t key_bytes = DecodeFixed32(page.data() + element + 8);
    const uint64_t value_bytes = DecodeFixed32(page.data() + element + 12);
    if (DecodeFixed32(page.data() + element) != walk->leaf_flags ||
        key_at + key_bytes + value_bytes > page.size()) {
      return DataLoss("element " + std::to_string(i) + " is invalid");
    }
    const std::string_view key = page.substr(key_at, key_bytes);
    if (key <= walk->last_key) return DataLoss("its keys are out of order");
    walk->last_key = key;
    KEEL_RETURN_IF_ERROR(walk->visit(key, page.substr(key_at + key_bytes, value_bytes)));
  }
  return {};
}

}  // namespace keel::backup
