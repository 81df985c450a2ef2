// KV.RangeStream: sends a range in pieces, all at one revision, while writes continue.
//
// The merged pieces equal the response of Range, but without its size limit. As in etcd, only the
// last piece has the header, `more` and `count`. Custom sort orders and revision filters need the
// complete result and are refused with etcd's messages. Belongs to the transport's executor.
#include <utility>

#include "api/etcdserverpb/kv.pb.h"
#include "kv/mvcc/range.h"
#include "net/services/proto_call.h"
#include "server/api/piece_stream.h"
#include "server/api/translate.h"

namespace keel::api {

namespace pb = etcdserverpb;

namespace {

// Small enough that a slow reader costs little memory, and large enough that a fast reader waits
// only for the disk.
constexpr uint64_t kPieceBytes = uint64_t{128} << 10;

// Reads the range piece by piece, in the order of the keys.
class RangeSource final : public PieceSource {
 public:
  RangeSource(const ViewPtr& view, kv::RangeRequest request, pb::ResponseHeader header)
      : stream_(view, std::move(request)), header_(std::move(header)) {}

  [[nodiscard]] Result<Piece> Next() override {
    Result<kv::RangeStream::Piece> read = stream_.Next(kPieceBytes);
    if (!read.ok()) return Unmapped(read.status());
    kv::RangeStream::Piece& piece = *read;
    if (piece.result.error != kv::KvError::kNone) return StatusOf(piece.result.error);
    pb::RangeStreamResponse message;
    Write(std::move(piece.result), message.mutable_range_response());
    if (piece.last) message.mutable_range_response()->mutable_header()->Swap(&header_);
    Piece encoded{.messages = {}, .last = piece.last};
    encoded.messages.push_back(net::SerializeMessage(message));
    return encoded;
  }

 private:
  kv::RangeStream stream_;
  pb::ResponseHeader header_;
};

// Serves other sort orders. Sorting needs the complete result, which is read at once and then
// split.
class SortedSource final : public PieceSource {
 public:
  SortedSource(ViewPtr view, kv::RangeRequest request, pb::ResponseHeader header)
      : view_(std::move(view)), request_(std::move(request)), header_(std::move(header)) {}

  [[nodiscard]] Result<Piece> Next() override {
    if (!is_read_) {
      Result<kv::RangeResult> whole = view_->Range(request_);
      if (!whole.ok()) return Unmapped(whole.status());
      if (whole->error != kv::KvError::kNone) return StatusOf(whole->error);
      whole_ = std::move(*whole);
      is_read_ = true;
    }
    kv::RangeResult part;
    uint64_t bytes = 0;
    for (; next_ < whole_.kvs.size() && bytes < kPieceBytes; ++next_) {
      part.kvs.push_back(std::move(whole_.kvs[next_]));
      bytes += part.kvs.back().key.size() + part.kvs.back().value.size();
    }
    pb::RangeStreamResponse message;
    const bool last = next_ == whole_.kvs.size();
    if (last) {
      part.count = whole_.count;
      part.more = whole_.more;
    }
    Write(std::move(part), message.mutable_range_response());
    if (last) message.mutable_range_response()->mutable_header()->Swap(&header_);
    Piece piece{.messages = {}, .last = last};
    piece.messages.push_back(net::SerializeMessage(message));
    return piece;
  }

 private:
  const ViewPtr view_;
  const kv::RangeRequest request_;
  pb::ResponseHeader header_;
  bool is_read_ = false;
  kv::RangeResult whole_;
  size_t next_ = 0;  // index in whole_ of the next key to send
};

std::unique_ptr<PieceSource> MakeSource(const CorePtr& core, const ViewPtr& view,
                                        kv::RangeRequest request) {
  pb::ResponseHeader header = core->Header(view->revision());
  if (request.sort_target == kv::SortTarget::kKey) {
    return std::make_unique<RangeSource>(view, std::move(request), std::move(header));
  }
  request.bytes_max = core->options().max_response_bytes;
  return std::make_unique<SortedSource>(view, std::move(request), std::move(header));
}

Status CheckStream(const kv::RangeRequest& request) {
  if (const kv::KvError bad = kv::CheckRange(request); bad != kv::KvError::kNone) {
    return StatusOf(bad);
  }
  const bool by_key =
      request.sort_order == kv::SortOrder::kAscend && request.sort_target == kv::SortTarget::kKey;
  if (request.sort_order != kv::SortOrder::kNone && !by_key) {
    return Unimplemented("RangeStream does not support custom sort orders");
  }
  if (!request.min_mod.IsNone() || !request.max_mod.IsNone() || !request.min_create.IsNone() ||
      !request.max_create.IsNone()) {
    return Unimplemented("RangeStream does not support revision filters");
  }
  return {};
}

void Begin(const CorePtr& core, const Caller& caller, pb::RangeRequest* message,
           PieceStream::SourceDone done) {
  const bool serializable = message->serializable();
  if (!serializable) {
    if (Status why = core->CheckCaller(caller, Core::Learners::kRefused); !why.ok()) {
      return std::move(done)(std::move(why));
    }
  }
  Result<kv::RangeRequest> request = ToRange(message);
  if (!request.ok()) return std::move(done)(request.status());
  if (Status bad = CheckStream(*request); !bad.ok()) return std::move(done)(std::move(bad));
  auto start = [core, request = std::move(*request), origin = caller.origin,
                done = std::move(done)](const Result<ViewPtr>& view) mutable {
    if (!view.ok()) return std::move(done)(view.status());
    const kv::KvError refused =
        (*view)->auth().CheckKeys(origin, request.keys, kv::AuthState::Access::kRead);
    if (refused != kv::KvError::kNone) return std::move(done)(StatusOf(refused));
    std::move(done)(MakeSource(core, *view, std::move(request)));
  };
  if (serializable) return start(core->view());
  core->Read(Core::Where::kTransport, std::move(start));
}

}  // namespace

std::unique_ptr<net::CallHandler> MakeRangeStream(const CorePtr& core, net::ServerCall call,
                                                  const Caller& caller) {
  auto begin = [core, caller](google::protobuf::Message& request, PieceStream::SourceDone done) {
    Begin(core, caller, static_cast<pb::RangeRequest*>(&request), std::move(done));
  };
  return std::make_unique<PieceStream>(
      core, call,
      PieceStream::Options{.caller = caller,
                           .prototype = &pb::RangeRequest::default_instance(),
                           .begin = std::move(begin),
                           .reads = &core->pool()});
}

}  // namespace keel::api
