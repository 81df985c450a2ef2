#include "server/api/scan/range_scan.h"

#include <algorithm>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/etcdserverpb/kv.pb.h"
#include "kv/read/range_reader.h"
#include "net/rpc/rpc.h"
#include "server/api/scan/reply_encoding.h"
#include "server/api/translate/errors.h"

namespace keel::server_api {

namespace pb = etcdserverpb;

namespace {

using RangeEntry = kv::RangeReader::Entry;

// A reply of up to this size is read in one pass and sent in one piece.
constexpr size_t kOnePassBytesMax = size_t{1} << 20;
// Without values, the second pass would double the work, so spare memory is used to avoid it.
constexpr size_t kOnePassKeysOnlyBytesMax = size_t{64} << 20;
constexpr size_t kRangePieceBytes = size_t{256} << 10;
// A piece is filled with zeros ahead of its keys, this far at most.
constexpr size_t kPieceGrowthBytesMax = size_t{4} << 10;

// Collects a part of a reply. It encodes keys in place, because appends to a string are slow.
class ReplyPiece {
 public:
  [[nodiscard]] size_t size() const { return size_; }
  void Reserve(size_t size_bytes) { bytes_.reserve(size_bytes); }
  void Append(std::string_view bytes) { bytes.copy(Extend(bytes.size()), bytes.size()); }
  // Appends the entry as a field of a RangeResponse. `value` has entry.value_bytes bytes.
  void AppendKeyValue(const RangeEntry& entry, std::string_view value) {
    PutKeyValueField(Extend(KeyValueFieldBytes(entry)), entry, value);
  }
  // Returns the bytes, and leaves the piece empty.
  [[nodiscard]] std::string Take() {
    bytes_.resize(std::exchange(size_, 0));
    return std::exchange(bytes_, {});
  }

 private:
  // Returns the place of `added_bytes` new bytes at the end.
  [[nodiscard]] char* Extend(size_t added_bytes) {
    size_ += added_bytes;
    if (size_ > bytes_.size()) bytes_.resize(size_ + std::min(size_, kPieceGrowthBytesMax));
    return bytes_.data() + size_ - added_bytes;
  }

  std::string bytes_;  // only the first size_ bytes are in use
  size_t size_ = 0;
};

class RangeScan final : public Scan {
 public:
  RangeScan(ApiContext* context, kv::RangeRequest request, kv::Origin origin, RangeFormat format)
      : context_(context),
        request_(std::move(request)),
        origin_(std::move(origin)),
        format_(format),
        phase_(format == RangeFormat::kStream ? Phase::kSending : Phase::kBuffering) {}

  [[nodiscard]] Status Start(const kv::ReadView& view) override;
  [[nodiscard]] Status Continue(Slice* slice, Output* output) override;
  [[nodiscard]] size_t held_bytes() const override {
    return reader_->held_bytes() + cut_bytes_ + piece_.size();
  }

 private:
  enum class Phase : uint8_t {
    kBuffering,  // keys are encoded, but the size of the message is unknown
    kMeasuring,  // the sizes of the remaining keys are added up
    kSending,    // keys are encoded and sent
  };

  // Handles the reader's entry, and returns the number of bytes that it has read.
  [[nodiscard]] Result<size_t> TakeEntry(const Slice& slice);
  [[nodiscard]] Status TakeEnd(Output* output);
  // Ends piece_ if it is full, and starts the next one.
  void CutFullPiece();
  // Returns the last fields of the RangeResponse.
  [[nodiscard]] std::string EncodeTail() const;

  ApiContext* const context_;
  const kv::RangeRequest request_;
  const kv::Origin origin_;
  const RangeFormat format_;
  Phase phase_;
  std::unique_ptr<kv::RangeReader> reader_;
  std::string header_;        // the first field of the RangeResponse
  std::vector<Payload> cut_;  // full pieces that wait for the output
  size_t cut_bytes_ = 0;
  ReplyPiece piece_;
  bool is_first_piece_ = true;
  uint64_t data_bytes_ = 0;      // of the keys and values that are encoded
  uint64_t measured_bytes_ = 0;  // of the message up to the reader's entry
};

Status RangeScan::Start(const kv::ReadView& view) {
  KEEL_RETURN_IF_ERROR(
      StatusOf(view.auth().CheckKeys(origin_, request_.keys, kv::AuthState::Access::kRead)));
  reader_ = std::make_unique<kv::RangeReader>(view, request_, request_.bytes_max);
  KEEL_RETURN_IF_ERROR(StatusOf(reader_->error()));
  context_->counts().AddRead(1);
  pb::RangeResponse head;
  *head.mutable_header() = context_->Header(view.revision());
  header_ = head.SerializeAsString();
  if (format_ != RangeFormat::kStream) piece_.Append(header_);
  return {};
}

Status RangeScan::Continue(Slice* slice, Output* output) {
  while (!slice->is_over() && !output->is_last) {
    const size_t before_bytes = reader_->held_bytes();
    const kv::RangeReader::Step step = reader_->Next();
    // A sort reads keys and values before it returns any.
    size_t bytes = std::max(reader_->held_bytes(), before_bytes) - before_bytes;
    if (step == kv::RangeReader::Step::kKey) {
      KEEL_ASSIGN_OR_RETURN(bytes, TakeEntry(*slice));
    } else if (step == kv::RangeReader::Step::kEnd) {
      KEEL_RETURN_IF_ERROR(TakeEnd(output));
    }
    slice->CountStep(bytes);
  }
  // The reader limits only the keys and values. With short keys, most of its memory is overhead.
  if (reader_->held_bytes() > request_.bytes_max) return StatusOf(kv::KvError::kAnswerTooLarge);
  if (phase_ == Phase::kSending || output->is_last) {
    output->pieces = std::exchange(cut_, {});
    cut_bytes_ = 0;
  }
  return {};
}

Result<size_t> RangeScan::TakeEntry(const Slice& slice) {
  const RangeEntry& entry = reader_->entry();
  if (phase_ == Phase::kBuffering && format_ == RangeFormat::kParts) {
    const bool saves_a_pass = request_.keys_only && slice.options().has_spare_memory;
    measured_bytes_ = cut_bytes_ + piece_.size();
    if (measured_bytes_ >= (saves_a_pass ? kOnePassKeysOnlyBytesMax : kOnePassBytesMax)) {
      reader_->Mark();
      phase_ = Phase::kMeasuring;
    }
  }
  if (phase_ == Phase::kMeasuring) {
    measured_bytes_ += KeyValueFieldBytes(entry);
    if (measured_bytes_ > net::kMessageBytesMax) return StatusOf(kv::KvError::kAnswerTooLarge);
    return size_t{0};
  }
  const size_t bytes = entry.key.size() + entry.value_bytes;
  data_bytes_ += bytes;
  if (format_ == RangeFormat::kWhole && data_bytes_ > request_.bytes_max) {
    return StatusOf(kv::KvError::kAnswerTooLarge);
  }
  std::string_view value;
  if (entry.value_bytes != 0) {
    const Result<std::string_view> read = reader_->ReadValue();
    if (!read.ok()) return ReadFailure(read.status());
    value = *read;
  }
  CutFullPiece();
  piece_.AppendKeyValue(entry, value);
  return bytes;
}

void RangeScan::CutFullPiece() {
  if (format_ == RangeFormat::kWhole) return;
  const bool may_be_whole = is_first_piece_ && format_ == RangeFormat::kParts;
  if (piece_.size() < (may_be_whole ? kOnePassBytesMax : kRangePieceBytes)) return;
  is_first_piece_ = false;
  cut_bytes_ += piece_.size();
  cut_.push_back(format_ == RangeFormat::kStream ? StreamMessageOf({}, piece_.Take())
                                                 : Payload::Of(piece_.Take()));
  // The last key of a piece exceeds its size.
  piece_.Reserve(kRangePieceBytes + kRangePieceBytes / 8);
}

Status RangeScan::TakeEnd(Output* output) {
  if (!reader_->status().ok()) return ReadFailure(reader_->status());
  KEEL_RETURN_IF_ERROR(StatusOf(reader_->error()));
  if (phase_ == Phase::kMeasuring) {
    output->message_bytes = measured_bytes_ + EncodeTail().size();
    reader_->Rewind();
    phase_ = Phase::kSending;
    const bool fits = output->message_bytes <= net::kMessageBytesMax;
    return fits ? Status() : StatusOf(kv::KvError::kAnswerTooLarge);
  }
  piece_.Append(EncodeTail());
  if (phase_ == Phase::kBuffering && !cut_.empty()) {
    output->message_bytes = cut_bytes_ + piece_.size();
  }
  cut_.push_back(format_ == RangeFormat::kStream ? StreamMessageOf(header_, piece_.Take())
                                                 : Payload::Of(piece_.Take()));
  output->is_last = true;
  return {};
}

std::string RangeScan::EncodeTail() const {
  pb::RangeResponse tail;
  tail.set_more(reader_->more());
  tail.set_count(static_cast<int64_t>(reader_->count()));
  return tail.SerializeAsString();
}

}  // namespace

std::unique_ptr<Scan> MakeRangeScan(ApiContext* context, kv::RangeRequest request,
                                    kv::Origin origin, RangeFormat format) {
  return std::make_unique<RangeScan>(context, std::move(request), std::move(origin), format);
}

}  // namespace keel::server_api
