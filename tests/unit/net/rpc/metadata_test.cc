#include "net/rpc/metadata.h"

#include <gtest/gtest.h>

namespace keel::net {
namespace {

TEST(Metadata, KeepsFieldsInOrderWithDuplicates) {
  Metadata fields;
  fields.Add({"a", "1"});
  fields.Add({"b", ""});
  fields.Add({"a", "2"});
  ASSERT_EQ(fields.size(), 3u);
  EXPECT_EQ(fields[2].name, "a");
  EXPECT_EQ(fields[2].value, "2");
  EXPECT_EQ(fields.Find("a"), "1");
  EXPECT_EQ(fields.Find("b"), "");
  EXPECT_EQ(fields.Find("c"), std::nullopt);
  EXPECT_EQ(fields.ListBytes(), 5 + 3 * 32u);
  fields.Clear();
  EXPECT_TRUE(fields.empty());
}

TEST(Metadata, ChecksWhichFieldsAProgramMaySend) {
  EXPECT_TRUE(Metadata::MaySend({"keel-session", "42"}));
  EXPECT_TRUE(Metadata::MaySend({"token", "a.b:c~"}));
  const Metadata::Field bad[] = {
      {"", "x"},      {":path", "/x"},     {"grpc-status", "0"},    {"content-type", "x"},
      {"Upper", "x"}, {"with space", "x"}, {"name", "line\nbreak"}, {"name", "\xc3\xa9"},
      {"te", "x"},    {"name", " x"},      {"name", "x "},          {"connection", "x"}};
  for (const Metadata::Field& field : bad) EXPECT_FALSE(Metadata::MaySend(field)) << field.name;
}

}  // namespace
}  // namespace keel::net
