#include "jepsen/network/echo.h"

#include <array>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace keel::jepsen {

struct EchoServer::Connection final : net::StreamOwner {
  std::unique_ptr<net::ByteStream> stream;
  std::function<void()> on_end;
  std::string held;

  void Pump() {
    std::array<char, 65536> buffer;
    while (true) {
      const auto read = stream->Read(buffer);
      if (read.kind == net::ByteStream::Outcome::Kind::kClosed) return on_end();
      if (read.kind == net::ByteStream::Outcome::Kind::kWouldBlock) break;
      held.append(buffer.data(), read.bytes);
    }
    while (!held.empty()) {
      const std::string_view rest = held;
      const auto written = stream->Write(std::span(&rest, 1));
      if (written.kind == net::ByteStream::Outcome::Kind::kClosed) return on_end();
      if (written.kind == net::ByteStream::Outcome::Kind::kWouldBlock) {
        return stream->WaitWritable();
      }
      held.erase(0, written.bytes);
    }
    stream->WaitReadable();
  }
  void OnReadable() override { Pump(); }
  void OnWritable() override { Pump(); }
};

EchoServer::EchoServer() = default;

EchoServer::~EchoServer() { thread_.Stop(); }

Result<net::Address> EchoServer::Listen(const net::Address& address) {
  const auto accept = [this](std::unique_ptr<net::ByteStream> stream) {
    Accept(std::move(stream));
  };
  KEEL_ASSIGN_OR_RETURN(auto listener,
                        net::TcpListener::Listen(thread_.loop(), {.address = address}, accept));
  return listeners_.emplace_back(std::move(listener))->address();
}

void EchoServer::Accept(std::unique_ptr<net::ByteStream> stream) {
  const uint64_t number = ++last_connection_;
  auto connection = std::make_unique<Connection>();
  connection->stream = std::move(stream);
  connection->on_end = [this, number] {
    thread_.loop()->Post([this, number] { connections_.erase(number); });
  };
  connection->stream->SetOwner(connection.get());
  connection->stream->WaitReadable();
  connections_[number] = std::move(connection);
}

}  // namespace keel::jepsen
