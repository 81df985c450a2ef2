// A client of one HTTP/1.1 server, with or without TLS. Each request has its own connection.
//
// Send blocks; one thread at a time may call it. Boost.Beast parses the reply. A reply
// that is cut short is an error, and so is a body of more than 16 MiB.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "base/result.h"
#include "net/io/event_loop.h"
#include "net/io/system_clock.h"
#include "net/io/tcp.h"
#include "net/rpc/metadata.h"
#include "net/tls/context_source.h"

namespace keel::net {

class HttpClient {
 public:
  struct Request {
    std::string_view method = "GET";
    std::string_view path;
    std::string_view headers;  // lines that each end in "\r\n"
    std::string_view body;
    uint64_t timeout_us = 0;
  };
  struct Reply {
    int code = 0;
    Metadata headers;
    std::string body;

    // Returns the value of a header, or an empty string. `name` is lower case.
    [[nodiscard]] std::string Header(std::string_view name) const;
  };

  // Fails if the address has TLS and a file of `tls` is invalid.
  [[nodiscard]] static Result<std::unique_ptr<HttpClient>> Open(Address address, tls::Options tls);

  // Returns the reply, whatever its code is, or the reason why none arrived.
  [[nodiscard]] Result<Reply> Send(const Request& request);
  // After the delay, the current request and all later ones fail with CANCELLED. Any thread may
  // call it.
  void CloseAfter(uint64_t delay_us);

 private:
  explicit HttpClient(Address address) : address_(std::move(address)) {}

  const Address address_;
  const SystemClock clock_;
  std::unique_ptr<tls::ContextSource> contexts_;
  std::unique_ptr<tls::Client> tls_;
  EventLoop executor_{&clock_};
  bool is_closed_ = false;
};

}  // namespace keel::net
