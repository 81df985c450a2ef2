// One end of a TLS connection: a ByteStream on top of the stream that carries the encrypted bytes.
//
// Call Handshake until it is done; after kWouldBlock, WaitReadable waits for the event that the
// handshake needs, in either direction. OpenSSL reads from and writes to the lower stream directly,
// without another buffer. One executor.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "base/executor.h"
#include "net/byte_stream.h"
#include "net/lifetime_token.h"
#include "net/tls/context.h"
#include "net/tls/peer_certificate.h"

struct ssl_session_st;
struct ssl_st;

namespace keel::net::tls {

class Stream final : public ByteStream, private StreamOwner {
 public:
  using OnSession = std::function<void(ssl_session_st*)>;
  struct ClientEnd {
    // The server's certificate must be valid for this DNS name or IP address.
    std::string host;
    // An earlier session with the same server, to resume; may be null.
    ssl_session_st* session = nullptr;
    // Receives ownership of each session that the server offers for later; may be empty.
    OnSession on_session;
  };

  // Creates the server's end.
  Stream(Executor* executor, std::unique_ptr<ByteStream> inner,
         std::shared_ptr<const Context> context);
  Stream(Executor* executor, std::unique_ptr<ByteStream> inner,
         std::shared_ptr<const Context> context, ClientEnd client);
  ~Stream() override;

  // Continues the handshake. Returns kDone, with 0 bytes, when it is complete.
  [[nodiscard]] Outcome Handshake();
  // Whether the handshake resumed an earlier session.
  [[nodiscard]] bool is_resumed() const;
  // Returns the lower stream after a failed handshake, so that the caller can still use it.
  [[nodiscard]] std::unique_ptr<ByteStream> TakeInner();

  void SetOwner(StreamOwner* owner) override { owner_ = owner; }
  [[nodiscard]] Outcome Read(std::span<char> into) override;
  [[nodiscard]] Outcome Write(std::span<const std::string_view> spans) override;
  [[nodiscard]] Outcome Peek(std::span<char> into) override;
  void WaitReadable() override;
  void WaitWritable() override;
  void Close() override;
  [[nodiscard]] std::string_view peer() const override { return peer_; }
  [[nodiscard]] const PeerCertificate* certificate() const override { return certificate_.get(); }
  [[nodiscard]] std::string_view protocol() const override;

  // ---- for the context's callbacks ----
  [[nodiscard]] static Stream* Of(const ssl_st* ssl);
  void SetRefusal(Status why) { refusal_ = std::move(why); }
  static int OnNewSession(ssl_st* ssl, ssl_session_st* session);

 private:
  enum class Event : uint8_t { kReadable, kWritable };
  struct Io;

  void OnReadable() override { Notify(Event::kReadable); }
  void OnWritable() override { Notify(Event::kWritable); }
  void Notify(Event ready);
  void WaitFor(Event event);
  // Returns the outcome of an incomplete OpenSSL operation, and sets the event that it waits for.
  [[nodiscard]] Outcome Explain(int result, Event* lacks);
  [[nodiscard]] Status CheckExpiry() const;
  [[nodiscard]] Outcome Closed() const;

  Executor* const executor_;
  const std::shared_ptr<const Context> context_;
  const std::string peer_;
  std::unique_ptr<ByteStream> inner_;
  ssl_st* const ssl_;
  StreamOwner* owner_ = nullptr;
  std::unique_ptr<PeerCertificate> certificate_;
  OnSession on_session_;
  Status refusal_;       // why the peer's certificate was refused
  Status inner_closed_;  // why the lower stream ended
  Status failure_;       // why this connection ended
  // The size of the data in an encrypted record that was sent only in part.
  size_t write_bytes_ = 0;
  bool inner_is_empty_ = false;
  // There may be data to read although the lower stream has none.
  bool has_more_ = false;
  bool waits_readable_ = false;
  bool waits_writable_ = false;
  // The events of the lower stream that reading and writing wait for.
  Event read_lacks_ = Event::kReadable;
  Event write_lacks_ = Event::kWritable;
  bool is_open_ = false;  // the handshake is done
  LifetimeToken alive_;
  bool is_orderly_end_ = false;
};

}  // namespace keel::net::tls
