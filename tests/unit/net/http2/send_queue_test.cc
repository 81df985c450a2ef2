#include "net/http2/send_queue.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

namespace keel::net {
namespace {

TEST(SendQueue, ReturnsItsMessagesInPiecesOfAnySize) {
  for (size_t step = 1; step <= 20; ++step) {
    SendQueue queue;
    queue.Push("head", Payload::Of("body"));
    queue.Push("", {});
    queue.Push("alone", {});
    queue.Push("", Payload::Of("part"));
    ASSERT_EQ(queue.size_bytes(), 17u);
    OutputQueue out;
    while (!queue.empty()) queue.MoveTo(std::min(step, queue.size_bytes()), &out);
    std::vector<std::string_view> spans;
    out.Gather(SIZE_MAX, &spans);
    ASSERT_EQ(spans, std::vector<std::string_view>{"headbodyalonepart"}) << step;
  }
}

TEST(SendQueue, DoesNotCopyALargeBody) {
  const Payload body = Payload::Of(std::string(10'000, 'b'));
  SendQueue queue;
  queue.Push("head", body);
  OutputQueue out;
  queue.MoveTo(queue.size_bytes(), &out);
  std::vector<std::string_view> spans;
  out.Gather(SIZE_MAX, &spans);
  ASSERT_EQ(spans.size(), 2u);
  EXPECT_EQ(spans[1].data(), body.view().data());
}

}  // namespace
}  // namespace keel::net
