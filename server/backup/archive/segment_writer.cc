#include "server/backup/archive/segment_writer.h"

#include <algorithm>

#include "base/check.h"
#include "base/mutant.h"

namespace keel::backup {

void SegmentWriter::Add(ArchivedEntry entry) {
  KEEL_CHECK(!must_repeat()) << "the last upload must succeed first";
  Advance(entry, &at_);
  open_bytes_ += sizeof(entry) + entry.payload.size();
  entries_.push_back(std::move(entry));
}

Result<SegmentWriter::Sealed> SegmentWriter::Seal(const Upload& upload, const Run& run) const {
  const bool is_whole = upload.ends_segment || open_bytes_ >= options_.whole_bytes ||
                        run.pieces + 1 >= options_.whole_pieces;
  const auto first = entries_.begin() + static_cast<ptrdiff_t>(is_whole ? 0 : stored_entries_);
  KEEL_ASSIGN_OR_RETURN(SealedSegment segment,
                        SealSegment({.cluster_id = options_.cluster_id,
                                     .member_id = options_.member_id,
                                     .written_ms = upload.written_ms,
                                     .previous = is_whole ? previous_ : run.end,
                                     .begins_chain = begins_chain_ && first == entries_.begin(),
                                     .revision = upload.revision,
                                     .entries = {first, entries_.end()}},
                                    options_.keys));
  const ObjectId piece = run.ObjectAt(run.objects());
  return Sealed{is_whole ? piece.Whole() : piece, std::move(segment.bytes), upload.revision};
}

Status SegmentWriter::Store(const Upload& upload, Run* run) {
  if (entries_.empty() || (unstored_bytes() == 0 && !upload.ends_segment && !must_repeat()))
    return {};
  if (!must_repeat() || KEEL_MUTANT(kArchiveRetryDiffers)) {
    KEEL_ASSIGN_OR_RETURN(sealed_, Seal(upload, *run));
  }
  KEEL_RETURN_IF_ERROR(options_.folder->Put(sealed_->object.Name(), sealed_->bytes));
  const Sealed stored = *std::exchange(sealed_, std::nullopt);
  uploaded_bytes_ += stored.bytes.size();
  run->pieces = stored.object.piece;
  run->end = at_;
  run->revision = std::max(run->revision, stored.revision);
  run->size_bytes += stored.bytes.size();
  run->raw_bytes += unstored_bytes();
  if (stored.object.piece != 0) {
    pieces_size_bytes_ += stored.bytes.size();
  } else {
    ++run->segments;
    run->size_bytes -= std::exchange(pieces_size_bytes_, 0);
    previous_ = at_;
    entries_.clear();
    open_bytes_ = 0;
    begins_chain_ = false;
  }
  stored_entries_ = entries_.size();
  stored_bytes_ = open_bytes_;
  return {};
}

}  // namespace keel::backup
