#include "backup/archive/merger.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace keel::backup {

namespace {

constexpr size_t kMergedBytesMax = size_t{8} << 20;

}  // namespace

std::vector<SegmentDraft> SegmentMerger::Add(SegmentDraft draft, const ArchivePosition& last) {
  Run part{.draft = std::move(draft), .last = last};
  for (const ArchivedEntry& entry : part.draft.entries) {
    part.size_bytes += sizeof(entry) + entry.payload.size();
  }
  std::vector<SegmentDraft> merged;
  AddToTier(0, std::move(part), &merged);
  return merged;
}

void SegmentMerger::AddToTier(size_t tier, Run part, std::vector<SegmentDraft>* merged) {
  Run& run = runs_[tier];
  if (part.draft.begins_chain || part.draft.previous != run.last) run = {};
  if (run.parts == parts_max_ || run.size_bytes + part.size_bytes > kMergedBytesMax) {
    Run full = std::exchange(run, {});
    if (full.parts >= std::max<size_t>(parts_max_ / 4, 2)) {
      merged->push_back(full.draft);
      if (tier + 1 < runs_.size()) AddToTier(tier + 1, std::move(full), merged);
    }
  }
  if (part.size_bytes > kMergedBytesMax) return;
  run.last = part.last;
  run.size_bytes += part.size_bytes;
  if (run.parts++ == 0) return void(run.draft = std::move(part.draft));
  run.draft.revision = part.draft.revision;
  std::ranges::move(part.draft.entries, std::back_inserter(run.draft.entries));
}

}  // namespace keel::backup
