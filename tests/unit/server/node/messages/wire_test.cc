#include "server/node/messages/wire.h"

#include <gtest/gtest.h>

#include "base/prng.h"
#include "server/node/messages/wire_entries.h"
#include "tests/support/node/wire_samples.h"

namespace keel::node {
namespace {

using wire_samples::Bytes;
using wire_samples::Core;
using wire_samples::EveryKind;

TEST(Wire, DecodesEveryKindOfMessage) {
  for (const PeerMessage& message : EveryKind()) {
    const std::string bytes = Bytes(message);
    const std::optional<PeerMessage> back = DecodeFrame(Payload::Of(bytes));
    ASSERT_TRUE(back.has_value()) << message.index();
    EXPECT_EQ(back->index(), message.index());
    // The bytes contain every field, so equal bytes mean equal messages.
    EXPECT_EQ(Bytes(*back), bytes) << message.index();
    if (const auto* core = std::get_if<CoreMessage>(&message)) {
      const auto& same = std::get<CoreMessage>(*back);
      EXPECT_EQ(raft::ToString(same.message), raft::ToString(core->message));
      EXPECT_EQ(same.clock, core->clock);
      EXPECT_EQ(same.version_max, core->version_max);
      EXPECT_EQ(same.voided, core->voided);
    }
  }
}

// Protobuf ignores field 15 of a frame, but it makes DecodeFrame use the generated code.
std::optional<PeerMessage> DecodeWithProtobuf(const std::string& bytes) {
  return DecodeFrame(Payload::Of(bytes + "\x78\x01"));
}

// Returns numbers of every length, and often zero, which Protobuf leaves out.
uint64_t AnyNumber(Prng& prng) { return prng.OneIn(4) ? 0 : prng.Next() >> prng.Below(64); }

CoreMessage AnyAppend(Prng& prng) {
  raft::AppendRequest append{.prev = {Index(AnyNumber(prng)), Term(AnyNumber(prng))},
                             .commit = Index(AnyNumber(prng))};
  append.is_commit_notice = prng.OneIn(4);
  for (uint64_t count = prng.Below(4); count > 0; --count) {
    const size_t size_bytes = prng.OneIn(4) ? 0 : prng.Below(prng.OneIn(8) ? 20'000 : 200);
    const std::string payload(size_bytes, static_cast<char>(prng.Next()));
    append.entries.push_back({.term = Term(AnyNumber(prng)),
                              .index = Index(AnyNumber(prng)),
                              .kind = static_cast<raft::EntryKind>(prng.Below(3)),
                              .payload = Payload::Of(payload)});
  }
  return {.message = {.from = NodeId(AnyNumber(prng)),
                      .to = NodeId(AnyNumber(prng)),
                      .term = Term(AnyNumber(prng)),
                      .body = std::move(append)},
          .voided = std::vector(prng.Below(3), raft::Position{Index(AnyNumber(prng)), Term(7)})};
}

TEST(Wire, EncodesAndDecodesEntriesAsProtobufDoes) {
  Prng prng(5);
  for (int i = 0; i < 5'000; ++i) {
    const CoreMessage sent = AnyAppend(prng);
    std::string bytes = Bytes(sent);
    const std::optional<PeerMessage> parsed = DecodeWithProtobuf(bytes);
    ASSERT_TRUE(parsed.has_value());
    const auto& same = std::get<CoreMessage>(*parsed);
    EXPECT_EQ(raft::ToString(same.message), raft::ToString(sent.message));
    EXPECT_EQ(std::get<raft::AppendRequest>(same.message.body).entries,
              std::get<raft::AppendRequest>(sent.message.body).entries);

    const bool is_damaged = prng.OneIn(2);
    if (is_damaged) bytes[prng.Below(bytes.size())] = static_cast<char>(prng.Next());
    const std::optional<CoreMessage> decoded = DecodeEntriesFrame(Payload::Of(bytes));
    ASSERT_TRUE(decoded.has_value() || is_damaged);
    if (!decoded.has_value()) continue;
    const std::optional<PeerMessage> wanted = DecodeWithProtobuf(bytes);
    ASSERT_TRUE(wanted.has_value());
    EXPECT_EQ(Bytes(*decoded), Bytes(*wanted));
  }
}

TEST(Wire, ALargeEntryIsEncodedWithoutACopy) {
  const Payload large = Payload::Of(std::string(100'000, 'x'));
  EncodedEntries last;
  const std::vector<Payload> pieces =
      EncodeFrame(Core(raft::AppendRequest{.entries = {{.payload = large}}}), &last);
  ASSERT_EQ(pieces.size(), 3u);
  EXPECT_TRUE(pieces[1].view().data() == large.view().data());
}

TEST(Wire, FollowersShareTheBytesOfTheSameEntriesAndOfNoOthers) {
  EncodedEntries last;
  const auto encode = [&last](Term term, Index first, size_t count, NodeId to) {
    raft::AppendRequest append{.commit = Index(to.value())};
    for (size_t i = 0; i < count; ++i) {
      const std::string value(1'000, static_cast<char>(term.value()));
      append.entries.push_back({.term = term, .index = first + i, .payload = Payload::Of(value)});
    }
    const CoreMessage core{.message = {.to = to, .term = term, .body = std::move(append)}};
    std::vector<Payload> pieces = EncodeFrame(core, &last);
    std::string bytes;
    for (const Payload& piece : pieces) bytes.append(piece.view());
    EXPECT_EQ(bytes, Bytes(core));
    return pieces;
  };
  const std::vector<Payload> one = encode(Term(2), Index(5), 20, NodeId(2));
  encode(Term(2), Index(25), 0, NodeId(2));
  const std::vector<Payload> other = encode(Term(2), Index(5), 20, NodeId(3));
  EXPECT_TRUE(one.at(1).view().data() == other.at(1).view().data());
  encode(Term(3), Index(5), 20, NodeId(3));
  encode(Term(3), Index(6), 20, NodeId(3));
  encode(Term(3), Index(6), 21, NodeId(3));
}

TEST(Wire, EntriesShareTheMemoryOfTheirFrame) {
  raft::AppendRequest append;
  append.entries.push_back({.term = Term(2), .index = Index(5), .payload = Payload::Of("value")});
  Payload frame = Payload::Of(Bytes(Core(append)));
  const char* const place = frame.view().data() + frame.view().find("value");
  const std::optional<PeerMessage> decoded = DecodeFrame(frame);
  frame = Payload();
  ASSERT_TRUE(decoded.has_value());
  const auto& back = std::get<raft::AppendRequest>(std::get<CoreMessage>(*decoded).message.body);
  EXPECT_EQ(back.entries, append.entries);
  EXPECT_TRUE(back.entries.at(0).payload.view().data() == place);
}

TEST(Wire, RefusesFramesOfAnotherVersion) {
  const std::string bytes = Bytes(SnapshotAck{.transfer = 1});
  EXPECT_TRUE(DecodeFrame(Payload::Of(bytes)).has_value());
  std::string newer = bytes;
  newer[1] = 2;
  EXPECT_FALSE(DecodeFrame(Payload::Of(newer)).has_value());
  EXPECT_FALSE(DecodeFrame(Payload::Of("")).has_value());
}

TEST(Wire, SurvivesDamagedBytes) {
  Prng prng(11);
  for (const PeerMessage& message : EveryKind()) {
    const std::string bytes = Bytes(message);
    for (int i = 0; i < 2'000; ++i) {
      std::string damaged = bytes.substr(0, prng.Below(bytes.size() + 1));
      for (uint64_t flips = prng.Below(4); flips > 0 && !damaged.empty(); --flips) {
        damaged[prng.Below(damaged.size())] = static_cast<char>(prng.Next());
      }
      const std::optional<PeerMessage> decoded = DecodeFrame(Payload::Of(damaged));
      if (!decoded.has_value()) continue;
      const auto* core = std::get_if<CoreMessage>(&*decoded);
      if (core != nullptr) (void)raft::IsWellFormed(core->message);
    }
  }
}

}  // namespace
}  // namespace keel::node
