#include "net/rpc/method_table.h"

#include <gtest/gtest.h>

namespace keel::net {
namespace {

void Ignore(ServerCall, const CallContext&, std::string_view) {}

TEST(MethodTable, FindsAMethodByItsFullPath) {
  MethodTable table;
  table.AddUnary("/pkg.Kv/Put", Ignore);
  table.AddStreaming("/pkg.Watch/Watch", [](ServerCall, const CallContext&) { return nullptr; });
  ASSERT_NE(table.Find("/pkg.Kv/Put"), nullptr);
  EXPECT_TRUE(std::holds_alternative<UnaryMethod>(*table.Find("/pkg.Kv/Put")));
  ASSERT_NE(table.Find("/pkg.Watch/Watch"), nullptr);
  for (const char* path :
       {"", "/", "/pkg.Kv", "/pkg.Kv/", "/pkg.Kv/Pu", "/pkg.Kv/Put/", "pkg.Kv/Put"}) {
    EXPECT_EQ(table.Find(path), nullptr) << path;
  }
  EXPECT_EQ(table.Services(), (std::vector<std::string>{"pkg.Kv", "pkg.Watch"}));
}

TEST(MethodTable, DistinguishesUnknownMethodsFromUnknownServices) {
  MethodTable table;
  table.AddUnary("/pkg.Kv/Put", Ignore);
  EXPECT_EQ(table.UnimplementedStatus("/pkg.Kv/Get"),
            Unimplemented("unknown method Get for service pkg.Kv"));
  EXPECT_EQ(table.UnimplementedStatus("/pkg.Nope/Get"), Unimplemented("unknown service pkg.Nope"));
  EXPECT_EQ(table.UnimplementedStatus("nonsense\n"),
            Unimplemented("malformed method name: nonsense\\n"));
  EXPECT_EQ(table.UnimplementedStatus("//x").code(), Code::kUnimplemented);
}

TEST(MethodTableDeathTest, TwoHandlersForOnePathFailACheck) {
  MethodTable table;
  table.AddUnary("/pkg.Kv/Put", Ignore);
  EXPECT_DEATH(table.AddUnary("/pkg.Kv/Put", Ignore), "two handlers");
  EXPECT_DEATH(table.AddUnary("nonsense", Ignore), "invalid method path");
}

}  // namespace
}  // namespace keel::net
