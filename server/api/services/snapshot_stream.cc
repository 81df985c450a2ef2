// Maintenance.Snapshot: sends the complete state at one revision, while writes continue.
//
// etcd's clients get a database of etcd in blobs of 32 KiB, and then its SHA-256 hash. A client
// that requests chunks gets Keel's format (docs/design/kv_layout.md): one chunk per message and no
// hash, since the chunks have their own checksums. The data is read on an executor with low
// priority, at most 1 MiB ahead of the client. Belongs to the client thread.
#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "api/etcdserverpb/maintenance.pb.h"
#include "api/version.h"
#include "base/coding.h"
#include "base/crypto/crypt.h"
#include "kv/snapshot/snapshot_format.h"
#include "kv/snapshot/snapshot_reader.h"
#include "net/services/proto_call.h"
#include "server/api/scan/piece_stream.h"
#include "server/api/services/add_services.h"
#include "server/api/translate/errors.h"
#include "server/backup/etcd/database_writer.h"

namespace keel::server_api {

namespace pb = etcdserverpb;

namespace {

constexpr size_t kBlobBytes = size_t{32} << 10;
// The Protobuf tag of the blob: field number and wire type "length-delimited".
constexpr char kBlobTag = pb::SnapshotResponse::kBlobFieldNumber << 3 | 2;

class SnapshotSource : public PieceSource {
 public:
  SnapshotSource(ContextPtr context, Revision revision)
      : context_(std::move(context)), began_us_(context_->clock().MonotonicUs()) {
    *first_.mutable_header() = context_->Header(revision);
  }

  [[nodiscard]] Result<Piece> Next() override {
    Piece piece;
    if (const Status read = Read(&piece); !read.ok()) return ReadFailure(read);
    if (piece.last) {
      context_->counts().snapshots.Add(context_->clock().MonotonicUs() - began_us_);
      context_->counts().snapshot_served_ms = context_->clock().WallMs();
    }
    return piece;
  }

 protected:
  virtual Status Read(Piece* piece) = 0;

  [[nodiscard]] Payload Message(std::string_view blob, uint64_t remaining_bytes) {
    pb::SnapshotResponse response;
    std::swap(response, first_);
    response.set_remaining_bytes(remaining_bytes);
    // Append the blob by hand; Protobuf would copy it twice. The fields stay in the order of their
    // numbers, because JSON shows them as they come, and scripts match etcd's order.
    std::string bytes = response.SerializeAsString();
    response.Clear();
    response.set_version(std::string(kEtcdVersion));
    bytes.reserve(bytes.size() + 1 + kVarint64BytesMax + blob.size() + response.ByteSizeLong());
    bytes.push_back(kBlobTag);
    AppendLengthPrefixed(&bytes, blob);
    response.AppendToString(&bytes);
    return Payload::Of(std::move(bytes));
  }

 private:
  const ContextPtr context_;
  const uint64_t began_us_;
  pb::SnapshotResponse first_;
};

class EtcdSource final : public SnapshotSource {
 public:
  EtcdSource(ContextPtr context, const ViewPtr& view)
      : SnapshotSource(std::move(context), view->revision()), writer_(view) {}

 private:
  Status Read(Piece* piece) override {
    KEEL_ASSIGN_OR_RETURN(const std::string bytes, writer_.Next());
    sum_.Add(bytes);
    for (std::string_view rest = bytes; !rest.empty();) {
      const std::string_view blob = rest.substr(0, kBlobBytes);
      rest.remove_prefix(blob.size());
      piece->messages.push_back(Message(blob, rest.size() + writer_.rest_bytes() + kSumBytes));
    }
    piece->last = writer_.done();
    if (piece->last) piece->messages.push_back(Message(sum_.Finish(), 0));
    return {};
  }

  backup::EtcdDatabaseWriter writer_;
  Sha256 sum_;
};

class ChunkedSource final : public SnapshotSource {
 public:
  ChunkedSource(const ContextPtr& context, const ViewPtr& view)
      : SnapshotSource(context, view->revision()),
        reader_(view, {}),
        left_bytes_(context->node().StateBytes()) {}

 private:
  Status Read(Piece* piece) override {
    KEEL_ASSIGN_OR_RETURN(const std::string chunk, reader_.Next());
    piece->last = kv::KindOf(chunk) == kv::ChunkBody::Kind::kEnd;
    left_bytes_ -= std::min<uint64_t>(left_bytes_, chunk.size());
    piece->messages.push_back(Message(chunk, piece->last ? 0 : std::max<uint64_t>(left_bytes_, 1)));
    return {};
  }

  kv::SnapshotReader reader_;
  uint64_t left_bytes_;  // an estimate
};

Result<std::unique_ptr<PieceSource>> MakeSnapshotSource(const PartsPtr& parts, const ViewPtr& view,
                                                        Caller caller) {
  // The chunks also have the join tokens and the sealed CA, which a standby does not need.
  const Access access = caller.wants_chunks ? Access::kRoot : Access::kStandby;
  KEEL_RETURN_IF_ERROR(parts->authoriser.Authorise(*view, access, &caller));
  KEEL_RETURN_IF_ERROR(StatusOf(view->CheckRevision(view->revision())));
  if (caller.wants_chunks) return std::make_unique<ChunkedSource>(parts->context, view);
  return std::make_unique<EtcdSource>(parts->context, view);
}

}  // namespace

std::unique_ptr<net::CallHandler> MakeSnapshotStream(const PartsPtr& parts, net::ServerCall call,
                                                     const Caller& caller) {
  auto begin = [parts, caller](google::protobuf::Message& /*request*/,
                               PieceStream::SourceDone done) {
    const ViewPtr now = parts->context->view();
    if (!now->auth().enabled()) return std::move(done)(MakeSnapshotSource(parts, now, caller));
    // The caller may have lost the role root in an entry that this member has not applied.
    parts->reads.Add([parts, caller, done = std::move(done)](const Result<ViewPtr>& view) mutable {
      if (!view.ok()) return std::move(done)(view.status());
      std::move(done)(MakeSnapshotSource(parts, *view, caller));
    });
  };
  return std::make_unique<PieceStream>(
      parts->context, parts->streams, call,
      PieceStream::Options{.caller = caller,
                           .prototype = &pb::SnapshotRequest::default_instance(),
                           .begin = std::move(begin),
                           .reads = &parts->context->bulk()});
}

}  // namespace keel::server_api
