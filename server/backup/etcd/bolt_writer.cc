#include "server/backup/etcd/bolt_writer.h"

#include <algorithm>

#include "base/check.h"
#include "base/coding.h"
#include "server/backup/bolt_format.h"

namespace keel::backup {

namespace {

constexpr uint64_t kLeafBytesMin = uint64_t{64} << 10;
constexpr uint64_t kChildrenMax = 100;
constexpr uint64_t kPaddingPagesAtOnce = 64;
constexpr uint64_t kNoFreeList = UINT64_MAX;

uint64_t DivideUp(uint64_t number, uint64_t divisor) { return (number + divisor - 1) / divisor; }

uint64_t PagesAtMost(const BoltWriter::BucketSize& bucket) {
  const uint64_t bytes = bucket.bytes + bucket.records * bolt::kElementBytes;
  uint64_t nodes = bytes / kLeafBytesMin + 1;
  // Each leaf may leave up to a page unused.
  uint64_t pages = (bytes + nodes * bolt::kPageHeaderBytes) / bolt::kPageBytes + nodes;
  const uint64_t branch_bytes =
      bolt::kPageHeaderBytes + kChildrenMax * (bolt::kElementBytes + bucket.key_bytes_max);
  while (nodes > 1) {
    nodes = DivideUp(nodes, kChildrenMax);
    pages += nodes * DivideUp(branch_bytes, bolt::kPageBytes);
  }
  return pages;
}

std::string MetaPage(uint64_t number, uint64_t pages) {
  std::string page;
  AppendFixed64(&page, number);
  AppendFixed64(&page, bolt::kMeta);
  for (const uint32_t field : {bolt::kMagic, bolt::kVersion, uint32_t{bolt::kPageBytes}, 0u}) {
    AppendFixed32(&page, field);
  }
  for (const uint64_t field : {pages - 1, uint64_t{0}, kNoFreeList, pages, number}) {
    AppendFixed64(&page, field);
  }
  AppendFixed64(&page, bolt::MetaChecksum(std::string_view(page).substr(bolt::kPageHeaderBytes)));
  page.resize(bolt::kPageBytes);
  return page;
}

}  // namespace

void BoltWriter::BucketSize::Add(uint64_t key_bytes, uint64_t value_bytes) {
  ++records;
  bytes += key_bytes + value_bytes;
  key_bytes_max = std::max(key_bytes_max, key_bytes);
}

BoltWriter::BoltWriter(const std::vector<BucketSize>& buckets) : pages_(3), next_page_(2) {
  for (const BucketSize& bucket : buckets) pages_ += PagesAtMost(bucket);
  out_ = MetaPage(0, pages_) + MetaPage(1, pages_);
}

uint64_t BoltWriter::rest_bytes() const { return (pages_ - next_page_) * bolt::kPageBytes; }

void BoltWriter::AddElement(std::string_view key, std::string_view value,
                            uint64_t value_bytes_or_page) {
  elements_.push_back({.offset = static_cast<uint32_t>(data_.size()),
                       .key_bytes = static_cast<uint32_t>(key.size()),
                       .value_bytes_or_page = value_bytes_or_page});
  data_.append(key).append(value);
}

void BoltWriter::Add(std::string_view key, std::string_view value) {
  AddElement(key, value, value.size());
  if (data_.size() + elements_.size() * bolt::kElementBytes < kLeafBytesMin) return;
  leaves_.push_back(WritePage(bolt::kLeaf));
}

BoltWriter::Child BoltWriter::WritePage(uint32_t kind, uint32_t leaf_flags) {
  const size_t count = elements_.size();
  const uint64_t pages = DivideUp(
      bolt::kPageHeaderBytes + count * bolt::kElementBytes + data_.size(), bolt::kPageBytes);
  KEEL_CHECK(next_page_ + pages <= pages_) << "a bucket is larger than announced";
  Child child{data_.substr(0, count == 0 ? 0 : elements_.front().key_bytes), next_page_};
  const size_t end = out_.size() + pages * bolt::kPageBytes;
  AppendFixed64(&out_, next_page_);
  AppendFixed32(&out_, kind | static_cast<uint32_t>(count) << 16);
  AppendFixed32(&out_, static_cast<uint32_t>(pages - 1));
  for (size_t i = 0; i < count; ++i) {
    const Element& element = elements_[i];
    if (kind == bolt::kLeaf) AppendFixed32(&out_, leaf_flags);
    AppendFixed32(&out_, static_cast<uint32_t>((count - i) * bolt::kElementBytes) + element.offset);
    AppendFixed32(&out_, element.key_bytes);
    kind == bolt::kLeaf ? AppendFixed32(&out_, static_cast<uint32_t>(element.value_bytes_or_page))
                        : AppendFixed64(&out_, element.value_bytes_or_page);
  }
  out_.append(data_).resize(end);
  next_page_ += pages;
  elements_.clear();
  data_.clear();
  return child;
}

void BoltWriter::EndBucket(std::string_view name) {
  if (!elements_.empty() || leaves_.empty()) leaves_.push_back(WritePage(bolt::kLeaf));
  std::vector<Child> level = std::exchange(leaves_, {});
  while (level.size() > 1) {
    // The children are spread evenly, because bbolt panics at a branch with a single one.
    std::vector<Child> parents(DivideUp(level.size(), kChildrenMax));
    for (size_t parent = 0, child = 0; parent < parents.size(); ++parent) {
      for (; child < (parent + 1) * level.size() / parents.size(); ++child) {
        AddElement(level[child].first_key, {}, level[child].page);
      }
      parents[parent] = WritePage(bolt::kBranch);
    }
    level = std::move(parents);
  }
  roots_.emplace(name, level.front().page);
}

void BoltWriter::WriteEnd() {
  KEEL_CHECK(next_page_ < pages_) << "a bucket is larger than announced";
  const uint64_t padding = std::min(pages_ - 1 - next_page_, kPaddingPagesAtOnce);
  out_.append(padding * bolt::kPageBytes, '\0');
  next_page_ += padding;
  if (next_page_ + 1 < pages_) return;
  for (const auto& [name, root] : roots_) {
    std::string bucket;
    AppendFixed64(&bucket, root);
    AppendFixed64(&bucket, 0);
    AddElement(name, bucket, bucket.size());
  }
  (void)WritePage(bolt::kLeaf, bolt::kIsBucket);
}

}  // namespace keel::backup
