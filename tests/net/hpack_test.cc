#include "net/hpack.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "base/prng.h"
#include "tests/net/frames.h"

namespace keel::net {
namespace {

constexpr HeaderDecoder::Limits kHpackLimits = {.kept_bytes_max = 16'384,
                                                .decoded_bytes_max = 65'536};

// Returns one of a few lists, so that lists repeat while the table fills and drops its entries.
Metadata ChooseFields(Prng* prng) {
  Metadata fields;
  fields.Add({":path", prng->OneIn(2) ? "/a.B/Get" : "/a.B/Put"});
  fields.Add({"x-kind", std::to_string(prng->Below(2))});
  if (prng->OneIn(8)) fields.Add({"token", std::string(prng->Below(3) * 200, 't')});
  if (prng->OneIn(20)) fields.Add({"x-new", std::string(prng->Below(3000), 'n')});
  return fields;
}

TEST(Hpack, RememberedBlocksStayRightWhileTheTableChanges) {
  Prng prng(1);
  HeaderEncoder encoder;
  HeaderDecoder decoder(kHpackLimits);
  frames::Inflater forgetful;
  std::shared_ptr<DecodedBlock> kept = std::make_shared<DecodedBlock>();
  Metadata kept_fields;
  for (int i = 0; i < 20'000; ++i) {
    if (prng.OneIn(200)) encoder.LimitTable(prng.Below(3) * 2048);
    const Metadata fields = ChooseFields(&prng);
    const std::string block(encoder.Encode(fields));
    ASSERT_EQ(forgetful.Decode(block), fields) << i;
    const std::shared_ptr<DecodedBlock> decoded = decoder.Decode(block);
    ASSERT_NE(decoded, nullptr) << i;
    ASSERT_EQ(decoded->fields, fields) << i;
    ASSERT_EQ(kept->fields, kept_fields) << "a block that is in use has changed";
    if (!prng.OneIn(10)) continue;
    kept = decoded;
    kept_fields = fields;
  }
}

TEST(Hpack, ARepeatedBlockIsDecodedOnlyUntilTheTableIsStable) {
  HeaderEncoder encoder;
  HeaderDecoder decoder(kHpackLimits);
  const auto pass = [&] { return decoder.Decode(encoder.Encode(frames::GrpcRequest("/a.B/C"))); };
  const auto first = pass();
  const auto second = pass();
  EXPECT_NE(first, second);
  EXPECT_EQ(pass(), second);
}

TEST(Hpack, RefusesEveryTruncationOfAField) {
  const std::string block = frames::Block({{"x-name", std::string(200, 'v')}});
  for (size_t size = 1; size < block.size(); ++size) {
    EXPECT_EQ(HeaderDecoder(kHpackLimits).Decode(block.substr(0, size)), nullptr) << size;
  }
}

}  // namespace
}  // namespace keel::net
