// Random inputs for the fuzzer of the handshake, where libFuzzer is not at hand.
#include "tests/unit/net/tls/fuzz_handshake.h"

#include <gtest/gtest.h>

#include "base/prng.h"

namespace keel::net::tls {
namespace {

TEST(TlsHandshake, DetectsAllDamageInTransit) {
  for (uint64_t seed = 0; seed < 500; ++seed) {
    Prng prng(seed);
    std::string input(prng.Below(200), '\0');
    for (char& c : input) c = static_cast<char>(prng.Next());
    FuzzHandshake(FuzzInput(input));
  }
}

}  // namespace
}  // namespace keel::net::tls
