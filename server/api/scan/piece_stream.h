// A call with one request whose response is sent in pieces. The pieces are read one at a time on an
// executor that may block, at most 1 MiB plus two pieces ahead of the client.
//
// A PieceSource produces the pieces. The class belongs to the client thread.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <string_view>
#include <vector>

#include "net/rpc/rpc.h"
#include "server/api/call/accounting.h"
#include "server/api/call/context.h"
#include "server/api/call/stream_registry.h"

namespace keel::server_api {

// Produces the pieces of a response on the reading executor. Only one call runs at a time, so it
// needs no lock.
class PieceSource {
 public:
  PieceSource() = default;
  PieceSource(const PieceSource&) = delete;
  PieceSource& operator=(const PieceSource&) = delete;
  virtual ~PieceSource() = default;

  struct Piece {
    std::vector<Payload> messages;
    bool last = false;
  };
  // Must not be called after the last piece or after an error.
  [[nodiscard]] virtual Result<Piece> Next() = 0;
};

class PieceStream final : public net::CallHandler, public OpenStream {
 public:
  using SourceDone = OnceCallback<Result<std::unique_ptr<PieceSource>>>;
  // Creates the source for a request. Calls `done` on the client thread, now or later.
  using Begin = std::function<void(google::protobuf::Message& request, SourceDone done)>;
  struct Options {
    Caller caller;
    const google::protobuf::Message* prototype = nullptr;  // has the type of the request
    Begin begin;
    Executor* reads = nullptr;  // the executor on which the pieces are read
  };
  PieceStream(ContextPtr context, std::shared_ptr<StreamRegistry> streams, net::ServerCall call,
              Options options);
  ~PieceStream() override;

  net::Flow OnMessage(std::string_view bytes) override;
  void OnHalfClose() override;
  void OnWritable() override;
  void End(const Status& why) override;
  [[nodiscard]] bool requires_leader() const override { return options_.caller.requires_leader; }
  [[nodiscard]] bool ends_at_fence() const override { return false; }

 private:
  // Only root may open these streams, so they all count as one consumer.
  static constexpr char kConsumer[] = "";

  void OnSource(Result<std::unique_ptr<PieceSource>> source);
  void ReadAhead();
  void OnPiece(Result<PieceSource::Piece> piece);
  void Flush();
  // Ends the call if the client takes nothing for two minutes.
  void WatchProgress();

  const ContextPtr context_;
  const std::shared_ptr<StreamRegistry> streams_;
  const net::ServerCall call_;
  const Options options_;
  Accounting accounting_;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  // Used only on the executor that reads the pieces.
  struct Work {
    Reservation memory;
    std::unique_ptr<PieceSource> source;
    bool ended = false;  // the source has returned its last piece or an error
  };
  Reservation memory_ = context_->Reserve(Account::kScans, kConsumer);  // until work_ has it
  std::shared_ptr<Work> work_;
  std::deque<Payload> outbox_;
  size_t outbox_bytes_ = 0;
  TimerId stall_timer_;
  bool requested_ = false;
  bool writable_ = true;
  int reads_ = 0;  // reads that have been posted and have not returned yet
  bool last_ = false;
  bool ended_ = false;
};

}  // namespace keel::server_api
