// A TLS handshake through a wire that an input damages: it cuts, changes, drops, repeats and delays
// what passes between a real client and a real server. Every other input speaks to the server
// without any client.
//
// Whatever happens on the way, neither end may accept a byte that the other has not sent, and no
// handshake may outlive its time limit. For the fuzzer net_tls, and for a test that runs without
// libFuzzer.
#pragma once

#include <stdlib.h>

#include <array>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <string_view>

#include "base/check.h"
#include "net/tls/acceptor.h"
#include "net/tls/client.h"
#include "net/tls/issue.h"
#include "tests/unit/net/manual_executor.h"
#include "tests/unit/net/tls/memory_stream.h"

namespace keel::net::tls {

inline constexpr std::string_view kGreeting = "hello from the client";

// The certificates of both ends, made once.
struct FuzzedEnds {
  FuzzedEnds() {
    std::string directory = "/tmp/keel_fuzz_tls_XXXXXX";
    KEEL_CHECK(::mkdtemp(directory.data()) != nullptr);
    const KeyPair pair = *IssueCertificate({.common_name = "both", .hosts = {"localhost"}});
    std::ofstream(directory + "/pair.pem") << pair.certificate;
    std::ofstream(directory + "/pair.key") << pair.key;
    contexts = *ContextSource::Open({.certificate_file = directory + "/pair.pem",
                                     .key_file = directory + "/pair.key",
                                     .trusted_ca_file = directory + "/pair.pem",
                                     .requires_certificate = true,
                                     .protocols = {"h2"}},
                                    nullptr);
    std::filesystem::remove_all(directory);  // the last valid context stays in use
  }
  std::unique_ptr<ContextSource> contexts;
};

class FuzzInput {
 public:
  explicit FuzzInput(std::string_view rest) : rest_(rest) {}

  [[nodiscard]] bool empty() const { return rest_.empty(); }
  uint8_t Byte() {
    if (rest_.empty()) return 0;
    const auto byte = static_cast<uint8_t>(rest_[0]);
    rest_.remove_prefix(1);
    return byte;
  }
  std::string_view All() { return std::exchange(rest_, {}); }

 private:
  std::string_view rest_;
};

inline std::string ReadAll(ByteStream* stream) {
  std::string all;
  std::array<char, 2000> buffer;
  while (true) {
    const ByteStream::Outcome outcome = stream->Read(buffer);
    if (outcome.kind != ByteStream::Outcome::Kind::kDone) return all;
    all.append(buffer.data(), outcome.bytes);
  }
}

inline void Write(ByteStream* stream, std::string_view bytes) {
  if (!bytes.empty()) (void)stream->Write({&bytes, 1});
}

// Forwards the bytes that one end has sent, with the damage that the fuzzer's input selects.
inline void Forward(ByteStream* from, ByteStream* to, FuzzInput* input) {
  std::string bytes = ReadAll(from);
  if (bytes.empty()) return;
  const uint8_t choice = input->Byte();
  const size_t at = (size_t{input->Byte()} << 8 | input->Byte()) % bytes.size();
  switch (choice % 8) {
    case 0:
      bytes[at] = static_cast<char>(bytes[at] ^ (choice | 1));
      break;
    case 1:
      bytes.erase(at, choice);
      break;
    case 2:
      bytes.insert(at, bytes.substr(0, choice));
      break;
    case 3:
      Write(to, std::string_view(bytes).substr(0, at));
      bytes.erase(0, at);
      break;
    default:
      break;
  }
  Write(to, bytes);
}

inline void FuzzHandshake(FuzzInput input) {
  static const FuzzedEnds ends;
  ManualExecutor executor;
  std::unique_ptr<ByteStream> accepted;
  Acceptor acceptor(&executor, &executor, {.contexts = ends.contexts.get()},
                    [&](std::unique_ptr<ByteStream> stream) { accepted = std::move(stream); });
  auto [near_server, server] = MemoryStream::MakePair(&executor);
  acceptor.Accept(std::move(server));
  if (input.Byte() % 2 == 0) {
    Write(near_server.get(), input.All());
    executor.Run();
    KEEL_CHECK(accepted == nullptr) << "a client without a key was accepted";
  } else {
    auto [client_end, near_client] = MemoryStream::MakePair(&executor);
    Client client(ends.contexts.get());
    std::unique_ptr<ByteStream> connected;
    const auto handshake = client.Connect(&executor, std::move(client_end), "localhost", "",
                                          [&](Result<std::unique_ptr<ByteStream>> opened) {
                                            if (!opened.ok()) return;
                                            connected = *std::move(opened);
                                            Write(connected.get(), kGreeting);
                                          });
    for (int turn = 0; turn < 12; ++turn) {
      executor.Run();
      Forward(near_client.get(), near_server.get(), &input);
      executor.Run();
      Forward(near_server.get(), near_client.get(), &input);
    }
    if (accepted != nullptr) {
      KEEL_CHECK(kGreeting.starts_with(ReadAll(accepted.get()))) << "the server read other bytes";
    }
  }
  executor.Pass(20'000'000);
  KEEL_CHECK(acceptor.handshakes() == 0) << "a handshake has no end";
}

}  // namespace keel::net::tls
