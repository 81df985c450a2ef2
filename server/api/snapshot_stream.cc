// Maintenance.Snapshot: sends the complete state at one revision, while writes continue.
//
// The data is in Keel's snapshot format (docs/kv_layout.md), in blobs of 32 KiB, padded with zeros
// to a multiple of 512 bytes. A last blob of 32 bytes is the SHA-256 hash of everything before it.
// A client that requests chunks gets one chunk per message and no hash, since the chunks have their
// own checksums. The data is read on an executor with low priority, at most 1 MiB ahead of the
// client. Belongs to the transport's executor.
#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "api/etcdserverpb/maintenance.pb.h"
#include "api/version.h"
#include "backup/crypt.h"
#include "base/coding.h"
#include "kv/snapshot/snapshot_format.h"
#include "kv/snapshot/snapshot_reader.h"
#include "net/services/proto_call.h"
#include "server/api/piece_stream.h"

namespace keel::api {

namespace pb = etcdserverpb;

namespace {

constexpr size_t kBlobBytes = size_t{32} << 10;
constexpr size_t kPaddedTo = 512;
using backup::kSumBytes;
// The Protobuf tag of the blob: field number and wire type "length-delimited".
constexpr char kBlobTag = pb::SnapshotResponse::kBlobFieldNumber << 3 | 2;

class SnapshotSource : public PieceSource {
 public:
  SnapshotSource(CorePtr core, ViewPtr view, pb::SnapshotResponse first)
      : core_(std::move(core)),
        began_us_(core_->clock().MonotonicUs()),
        reader_(std::move(view), {}),
        left_(core_->node().StateBytes()),
        first_(std::move(first)) {}

  [[nodiscard]] Result<Piece> Next() override {
    Result<std::string> chunk = reader_.Next();
    if (!chunk.ok()) return ReadFailure(chunk.status());
    Piece piece;
    piece.last = chunk->empty();
    Add(*chunk, &piece);
    if (piece.last) core_->counts().snapshots.Add(core_->clock().MonotonicUs() - began_us_);
    return piece;
  }

 protected:
  // Adds messages to `piece` as soon as they are full. The last call has an empty chunk.
  virtual void Add(std::string_view chunk, Piece* piece) = 0;

  // Builds the next message. Near the end, `known` is the exact number of bytes that follow this
  // blob. Before that, the message has an estimate, which never grows and leaves room for the final
  // hash.
  [[nodiscard]] Payload Message(std::string_view blob, std::optional<uint64_t> known = {}) {
    left_ = std::max<uint64_t>(left_ - std::min<uint64_t>(left_, blob.size()), kSumBytes);
    if (known.has_value()) left_ = std::min(left_, *known);
    pb::SnapshotResponse response;
    std::swap(response, first_);
    response.set_version(std::string(kEtcdVersion));
    response.set_remaining_bytes(left_);
    // Append the blob by hand; Protobuf would copy it twice.
    const std::string rest = response.SerializeAsString();
    std::string bytes;
    bytes.reserve(rest.size() + 1 + kVarint64BytesMax + blob.size());
    bytes.append(rest);
    bytes.push_back(kBlobTag);
    AppendLengthPrefixed(&bytes, blob);
    return Payload::Of(std::move(bytes));
  }

 private:
  const CorePtr core_;
  const uint64_t began_us_;
  kv::SnapshotReader reader_;
  uint64_t left_ = 0;
  pb::SnapshotResponse first_;
};

// The format that etcd's clients save: blobs of equal size, then the SHA-256 hash.
class PlainSource final : public SnapshotSource {
 public:
  using SnapshotSource::SnapshotSource;

 private:
  void Add(std::string_view chunk, Piece* piece) override {
    pending_ += chunk;
    const bool last = piece->last;
    if (last) {
      const size_t total = sent_bytes_ + pending_.size();
      pending_.append((kPaddedTo - total % kPaddedTo) % kPaddedTo, '\0');
    }
    size_t at = 0;
    while (pending_.size() - at >= kBlobBytes || (last && at < pending_.size())) {
      const std::string_view blob = std::string_view(pending_).substr(at, kBlobBytes);
      at += blob.size();
      sent_bytes_ += blob.size();
      sum_.Add(blob);
      std::optional<uint64_t> known;
      if (last) known = pending_.size() - at + kSumBytes;
      piece->messages.push_back(Message(blob, known));
    }
    pending_.erase(0, at);
    if (last) piece->messages.push_back(Message(sum_.Finish(), 0));
  }

  backup::Sha256 sum_;
  std::string pending_;
  uint64_t sent_bytes_ = 0;
};

// The format that keelctl requests: one chunk per message. Each chunk has a checksum that includes
// the previous one, so no hash of the whole is needed.
class ChunkedSource final : public SnapshotSource {
 public:
  using SnapshotSource::SnapshotSource;

 private:
  void Add(std::string_view chunk, Piece* piece) override {
    if (chunk.empty()) return;
    const bool ends = kv::KindOf(chunk) == kv::ChunkBody::Kind::kEnd;
    piece->messages.push_back(Message(chunk, ends ? std::optional<uint64_t>(0) : std::nullopt));
  }
};

}  // namespace

std::unique_ptr<net::CallHandler> MakeSnapshotStream(const CorePtr& core, net::ServerCall call,
                                                     const Caller& caller) {
  auto begin = [core, in_chunks = caller.wants_chunks](google::protobuf::Message& /*request*/,
                                                       PieceStream::SourceDone done) {
    const ViewPtr view = core->view();
    pb::SnapshotResponse first;
    *first.mutable_header() = core->Header(view->revision());
    if (in_chunks) {
      return std::move(done)(std::make_unique<ChunkedSource>(core, view, std::move(first)));
    }
    std::move(done)(std::make_unique<PlainSource>(core, view, std::move(first)));
  };
  return std::make_unique<PieceStream>(
      core, call,
      PieceStream::Options{.caller = caller,
                           .prototype = &pb::SnapshotRequest::default_instance(),
                           .begin = std::move(begin),
                           .reads = &core->bulk()});
}

}  // namespace keel::api
