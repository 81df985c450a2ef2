// Fuzzes the TLS handshake; see tests/unit/net/tls/fuzz_handshake.h.
#include <cstddef>
#include <cstdint>

#include "tests/unit/net/tls/fuzz_handshake.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  keel::net::tls::FuzzHandshake(
      keel::net::tls::FuzzInput({reinterpret_cast<const char*>(data), size}));
  return 0;
}
