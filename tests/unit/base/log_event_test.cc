#include "base/log_event.h"

#include <gtest/gtest.h>

namespace keel {
namespace {

TEST(LogEvent, WritesItsFieldsInOrder) {
  LogEvent event("leader_lost");
  event.Id("leader", NodeId(0x123)).Number("term", Term(123)).Bool("self", true);
  EXPECT_EQ(event.ToString(), "event=leader_lost leader=123 term=123 self=true");
  EXPECT_EQ(event.ToJsonMembers(),
            R"("msg":"leader lost","event":"leader_lost","leader":"123","term":123,"self":true)");
}

TEST(LogEvent, TheFieldMsgIsTheMessageInJson) {
  const LogEvent event = LogEvent("ready").Number("took_ms", 12).Text("msg", "ready to serve");
  EXPECT_EQ(event.ToString(), R"(event=ready took_ms=12 msg="ready to serve")");
  EXPECT_EQ(event.ToJsonMembers(), R"("msg":"ready to serve","event":"ready","took_ms":12)");
}

TEST(LogEvent, AWordStaysOneStringInJsonWhateverItLooksLike) {
  LogEvent event("x");
  event.Word("name", "7").Word("flag", "true").Word("path", "/a b=c").Word("empty", "");
  EXPECT_EQ(event.ToJsonMembers(),
            R"("msg":"x","event":"x","name":"7","flag":"true","path":"/a b=c","empty":"")");
}

TEST(LogEvent, ANumberThatADoubleWouldRoundIsAStringInJson) {
  LogEvent event("x");
  event.Number("a", 999'999'999'999'999).Number("b", 12'345'678'901'234'567);
  EXPECT_EQ(event.ToJsonMembers(),
            R"("msg":"x","event":"x","a":999999999999999,"b":"12345678901234567")");
}

TEST(LogEvent, EscapesTextAndBytes) {
  LogEvent event("x");
  event.Text("reason", "a \"b\" \\ c=d\né\xff").Bytes("key", "a\"\n\xff");
  EXPECT_EQ(event.ToString(), R"(event=x reason="a \"b\" \\ c=d\né)"
                              "\xff"
                              R"(" key="a\x22\x0a\xff")");
  EXPECT_EQ(event.ToJsonMembers(), R"("msg":"x","event":"x","reason":"a \"b\" \\ c=d\né\ufffd",)"
                                   R"("key":"a\\x22\\x0a\\xff")");
}

}  // namespace
}  // namespace keel
