#include "backup/archive/archive_reader.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"

namespace keel::backup {

namespace {

constexpr size_t kFetchedMax = 8;
constexpr uint64_t kFetchedBytesMax = uint64_t{32} << 20;

Result<Segment> CheckSegment(const SegmentSource& source, const SegmentObject& object,
                             const Result<std::string>& bytes) {
  KEEL_RETURN_IF_ERROR(bytes.status());
  KEEL_ASSIGN_OR_RETURN(Segment segment,
                        OpenSegment({.name = object.name, .bytes = *bytes, .key = source.key}));
  if (segment.header.previous.index.Next() != object.first ||
      segment.trailer.last.index != object.last) {
    return DataLoss(object.name + ": its entries do not match its name");
  }
  if (source.cluster_id != 0 && segment.header.cluster_id != source.cluster_id) {
    return DataLoss(object.name + ": it belongs to another cluster than the base");
  }
  return segment;
}

}  // namespace

Result<Segment> ReadSegment(const SegmentSource& source, const SegmentObject& object) {
  return ReadAgainIfDamaged(
      [&] { return CheckSegment(source, object, source.store->Get(object.name)); });
}

Result<Segment> SegmentQueue::ReadFirst() {
  if (!source_.store->is_remote()) return ReadSegment(source_, chain_.front());
  uint64_t size_bytes = 0;
  for (size_t i = 0; i < std::min(chain_.size(), kFetchedMax) && size_bytes < kFetchedBytesMax;
       ++i) {
    size_bytes += chain_[i].size_bytes;
    if (i < fetched_.size()) continue;
    fetched_.push_back(
        std::async(std::launch::async, &ObjectStore::Get, source_.store, chain_[i].name));
  }
  const Result<std::string> bytes = fetched_.front().get();
  fetched_.pop_front();
  Result<Segment> segment = CheckSegment(source_, chain_.front(), bytes);
  return segment.ok() || !bytes.ok() ? std::move(segment) : ReadSegment(source_, chain_.front());
}

Result<Segment> SegmentQueue::Take(SegmentObject* object) {
  *object = chain_.front();
  Result<Segment> segment = ReadFirst();
  if (segment.status().code() == Code::kNotFound) {
    const Result<Catalogue> now = ListCatalogue(source_.store);
    const auto chain =
        now.ok() ? now->ChainBehind(object->first.Prev()) : std::vector<SegmentObject>();
    if (!chain.empty() && chain.front().name != object->name) {
      fetched_.clear();
      chain_.assign(chain.begin(), chain.end());
      return Take(object);
    }
  }
  chain_.pop_front();
  return segment;
}

Result<std::vector<ArchivedEntry>> Follow(Segment segment, JoinPosition* place) {
  ArchivePosition at = segment.header.previous;
  const ArchivePosition wanted = place->at;
  size_t skipped = 0;
  for (; at.index < wanted.index && skipped < segment.entries.size(); ++skipped) {
    Advance(segment.entries[skipped], &at);
  }
  const bool fits = at.index == wanted.index && at.term == wanted.term &&
                    at.time_ms == wanted.time_ms &&
                    (!place->knows_chain || at.chain == wanted.chain);
  if (!fits) {
    return DataLoss(
        "the segment from index " + std::to_string(segment.header.previous.index.value() + 1) +
        " to " + std::to_string(segment.trailer.last.index.value()) +
        ": its entries do not continue the archive at index " +
        std::to_string(wanted.index.value() + 1) +
        ": they are of another history, so take the segments and the base from one cluster");
  }
  if (!KEEL_MUTANT(kArchiveReplayedTwice)) {
    segment.entries.erase(segment.entries.begin(),
                          segment.entries.begin() + static_cast<ptrdiff_t>(skipped));
  }
  *place = {.at = segment.trailer.last, .knows_chain = true};
  return std::move(segment.entries);
}

ArchiveReader::ArchiveReader(const Options& options)
    : segments_({options.store, options.key, options.cluster_id},
                options.catalogue->ChainBehind(options.base.index)),
      place_{.at = options.base} {}

Result<std::vector<ArchivedEntry>> ArchiveReader::Next() {
  if (segments_.empty()) return std::vector<ArchivedEntry>();
  SegmentObject object;
  KEEL_ASSIGN_OR_RETURN(Segment segment, segments_.Take(&object));
  return Follow(std::move(segment), &place_);
}

}  // namespace keel::backup
