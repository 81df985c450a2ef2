// Finds the session of a call by its number, so that a late reply to a closed connection has no
// effect instead of using freed memory. This is the CallSink of a server.
//
// Sessions add and remove themselves. The registry lives on one executor, as long as its server,
// and outlives every ServerCall.
#pragma once

#include <cstdint>
#include <string>

#include "net/rpc/http.h"
#include "net/rpc/rpc.h"
#include "net/slot_table.h"
#include "net/token_bucket.h"

namespace keel::net {

class CallRegistry final : public CallSink, public HttpSink {
 public:
  CallRegistry() = default;

  // `sink` finds its calls by their stream number. The caller must remove it before destroying it.
  [[nodiscard]] ConnectionId Add(CallSink* sink);
  [[nodiscard]] ConnectionId Add(HttpSink* sink);
  void Remove(ConnectionId connection);

  // Compressing takes up to 60 ms for a megabyte, so all connections of an executor share a limit.
  // Returns false if a reply must be sent as it is.
  [[nodiscard]] bool MayCompress(size_t size_bytes, uint64_t now_us) {
    return compression_.Take(now_us, size_bytes);
  }

  [[nodiscard]] WriteResult Write(CallId call, Payload message) override;
  void Finish(CallId call, Ending ending) override;
  void ResumeReads(CallId call) override;
  [[nodiscard]] bool IsOpen(CallId call) const override;
  [[nodiscard]] bool IsSending(CallId call) const override;
  [[nodiscard]] bool CheckClientReads(CallId call) override;
  void SetOnWritable(CallId call, std::function<void()> on_writable) override;
  [[nodiscard]] bool TakesParts(CallId call) const override;
  void BeginParts(CallId call, size_t message_bytes) override;
  [[nodiscard]] bool CheckRoom(CallId call) override;
  void SetHandlerBytes(CallId call, size_t size_bytes) override;
  void SetUser(CallId call, std::string_view user) override;

  void Respond(CallId call, HttpResponse response) override;
  void Subscribe(CallId call, HttpStreamEvents events) override;
  void BeginStream(CallId call, HttpResponse head) override;
  [[nodiscard]] WriteResult WriteStream(CallId call, std::string_view bytes) override;
  void EndStream(CallId call, std::string_view last) override;

 private:
  struct Slot {
    CallSink* calls = nullptr;
    HttpSink* http = nullptr;
  };

  // Returns an empty slot if the connection is gone.
  [[nodiscard]] Slot SlotOf(ConnectionId connection) const;
  [[nodiscard]] CallSink* Find(CallId call) const;
  [[nodiscard]] HttpSink* FindHttp(CallId call) const;
  [[nodiscard]] CallAccount* FindAccount(CallId call) const;

  SlotTable<ConnectionId, Slot> slots_;
  TokenBucket compression_{{.burst = 256 << 10, .per_second = 2 << 20}};  // in bytes
};

}  // namespace keel::net
