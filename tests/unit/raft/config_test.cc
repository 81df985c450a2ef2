#include "raft/config.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "base/prng.h"
#include "tests/support/raft/builders.h"

namespace keel::raft {
namespace {

using Kind = ConfigOpKind;

Config::Change Change(const Config& config, const std::vector<ConfigOp>& ops,
                      bool caught_up = true) {
  return config.Apply(ops, [=](NodeId) { return caught_up; });
}

std::string Outcome(const Config::Change& change) {
  return change.config ? change.config->ToString() : std::string(ToString(change.refusal));
}

ConfigOp Op(Kind kind, uint64_t id) { return {.kind = kind, .id = NodeId(id)}; }

Config WithLearner4() { return *Change(Voters({1, 2, 3}), {Op(Kind::kAddLearner, 4)}).config; }

TEST(Config, ToStringListsVotersAndLearners) {
  EXPECT_EQ(Config().ToString(), "nobody");
  EXPECT_EQ(Voters({3, 1, 2}).ToString(), "1 2 3");
  EXPECT_EQ(WithLearner4().ToString(), "1 2 3 learn 4");
  EXPECT_EQ(Voters({0xcc60d8e3d54d5194, 10}).ToString(), "a cc60d8e3d54d5194");
}

TEST(Config, ANewVoterJoinsAsALearner) {
  const auto change = Change(Voters({1, 2, 3}), AddVoter(NodeId(4)));
  ASSERT_EQ(Outcome(change), "1 2 3 learn 4");
  EXPECT_FALSE(change.config->IsJoint());
  EXPECT_TRUE(change.config->Find(NodeId(4))->promote_when_caught_up);
  EXPECT_FALSE(change.config->IsVoter(NodeId(4)));
}

TEST(Config, PromotionGoesThroughAJointConfig) {
  const auto change = Change(WithLearner4(), {Op(Kind::kPromote, 4)});
  ASSERT_EQ(Outcome(change), "1 2 3 -> 1 2 3 4");
  EXPECT_TRUE(change.config->IsJoint());
  EXPECT_EQ(change.config->LeaveJoint()->ToString(), "1 2 3 4");
}

TEST(Config, ALearnerThatLagsIsNotPromoted) {
  EXPECT_EQ(Change(WithLearner4(), {Op(Kind::kPromote, 4)}, /*caught_up=*/false).refusal,
            ConfigRefusal::kLearnerBehind);
}

TEST(Config, RemovedVoterGetsATombstoneWhenTheJointConfigEnds) {
  const auto change = Change(Voters({1, 2, 3}), {Op(Kind::kRemove, 3)});
  ASSERT_EQ(Outcome(change), "1 2 3 -> 1 2");
  EXPECT_FALSE(change.config->WasRemoved(NodeId(3)));
  const auto after = change.config->LeaveJoint();
  EXPECT_EQ(after->ToString(), "1 2");
  EXPECT_TRUE(after->WasRemoved(NodeId(3)));
}

TEST(Config, RemovedLearnerGetsATombstoneAtOnce) {
  const auto change = Change(WithLearner4(), {Op(Kind::kRemove, 4)});
  ASSERT_EQ(Outcome(change), "1 2 3");
  EXPECT_TRUE(change.config->WasRemoved(NodeId(4)));
}

TEST(Config, IdOfARemovedMemberIsRefused) {
  const auto without = Change(WithLearner4(), {Op(Kind::kRemove, 4)}).config;
  EXPECT_EQ(Change(*without, {Op(Kind::kAddLearner, 4)}).refusal, ConfigRefusal::kIdUsedBefore);
}

TEST(Config, ReplacingALearnerTakesOneEntry) {
  const auto change = Change(WithLearner4(), {Op(Kind::kRemove, 4), Op(Kind::kAddLearner, 5)});
  ASSERT_EQ(Outcome(change), "1 2 3 learn 5");
  EXPECT_TRUE(change.config->WasRemoved(NodeId(4)));
}

TEST(Config, SeveralChangesFitIntoOneJointConfig) {
  const auto change =
      Change(WithLearner4(), {Op(Kind::kPromote, 4), Op(Kind::kRemove, 1), Op(Kind::kRemove, 2)});
  ASSERT_EQ(Outcome(change), "1 2 3 -> 3 4");
}

TEST(Config, MarkingALearnerForPromotionNeedsNoJointConfig) {
  const auto change = Change(WithLearner4(), {Op(Kind::kPromoteWhenCaughtUp, 4)});
  ASSERT_EQ(Outcome(change), "1 2 3 learn 4");
  EXPECT_TRUE(change.config->Find(NodeId(4))->promote_when_caught_up);
  EXPECT_FALSE(change.config->IsJoint());
}

TEST(Config, PrioritiesNeedNoJointConfig) {
  ConfigOp priority = Op(Kind::kSetPriority, 2);
  priority.priority = 7;
  const auto change = Change(Voters({1, 2, 3}), {priority});
  ASSERT_EQ(Outcome(change), "1 2 3");
  EXPECT_FALSE(change.config->IsJoint());
  EXPECT_EQ(change.config->Find(NodeId(2))->priority, 7u);
}

TEST(Config, RefusesInvalidChangesWithAReason) {
  const Config config = WithLearner4();
  const std::pair<std::vector<ConfigOp>, ConfigRefusal> cases[] = {
      {{}, ConfigRefusal::kEmptyChange},
      {{Op(Kind::kPromoteWhenCaughtUp, 2)}, ConfigRefusal::kNotLearner},
      {{Op(Kind::kSetPriority, 2)}, ConfigRefusal::kEmptyChange},
      {{Op(Kind::kAddLearner, 0)}, ConfigRefusal::kBadId},
      {{Op(Kind::kAddLearner, 1)}, ConfigRefusal::kAlreadyMember},
      {{Op(Kind::kAddLearner, 4)}, ConfigRefusal::kAlreadyMember},
      {{Op(Kind::kRemove, 9)}, ConfigRefusal::kUnknownMember},
      {{Op(Kind::kPromote, 9)}, ConfigRefusal::kUnknownMember},
      {{Op(Kind::kRemove, 2), Op(Kind::kPromoteWhenCaughtUp, 2)}, ConfigRefusal::kNotLearner},
      {{Op(Kind::kPromote, 1)}, ConfigRefusal::kNotLearner},
      {{Op(Kind::kRemove, 1), Op(Kind::kRemove, 2), Op(Kind::kRemove, 3)},
       ConfigRefusal::kNoVoterLeft},
  };
  for (const auto& [ops, refusal] : cases) {
    EXPECT_EQ(Change(config, ops).refusal, refusal) << ToString(refusal);
  }
}

TEST(Config, NumbersOfMembersAndTombstonesAreLimited) {
  Config config = Voters({1});
  for (uint64_t id = 2; id <= Config::kMembersMax; ++id) {
    config = *Change(config, {Op(Kind::kAddLearner, id)}).config;
  }
  EXPECT_EQ(Change(config, {Op(Kind::kAddLearner, 1'000)}).refusal, ConfigRefusal::kTooManyMembers);

  // Each change copies all tombstones, so the changes begin shortly before the limit.
  std::vector<NodeId> ids;
  uint64_t id = 1;
  while (id < Config::kTombstonesMax - 10) ids.emplace_back(id++);
  config = Config::OfVoters(ids).WithOnlyVoter(NodeId(1));
  Config::Change change;
  for (; id < 2 * Config::kTombstonesMax; ++id) {
    change = Change(config, {Op(Kind::kAddLearner, id)});
    if (!change.config) break;
    change = Change(*change.config, {Op(Kind::kRemove, id)});
    if (!change.config) break;
    config = *change.config;
  }
  EXPECT_EQ(change.refusal, ConfigRefusal::kTooManyTombstones);
  EXPECT_EQ(config.tombstones().size(), id - 2);
  EXPECT_NE(Config::Decode(config.Encode()).config, nullptr);
}

TEST(ConfigDeathTest, JointConfigCannotBeChanged) {
  const auto joint = Change(WithLearner4(), {Op(Kind::kPromote, 4)}).config;
  EXPECT_DEATH((void)Change(*joint, {Op(Kind::kRemove, 1)}), "joint");
  EXPECT_DEATH((void)WithLearner4().LeaveJoint(), "joint");
}

// ---- encoding ----

// Returns the config after a long series of random changes.
Config RandomConfig(Prng* prng) {
  Config config = Voters({1, 2, 3});
  for (int step = 0; step < 30; ++step) {
    ConfigOp op{
        .kind = static_cast<Kind>(prng->Below(static_cast<uint64_t>(kLastConfigOpKind) + 1)),
        .id = NodeId(prng->Between(1, 20)),
        .priority = static_cast<uint32_t>(prng->Next())};
    const auto change = Change(config, {op}, prng->OneIn(2));
    if (!change.config) continue;
    config = *change.config;
    if (step == 29) break;  // the last config may stay joint
    if (config.IsJoint()) config = *config.LeaveJoint();
  }
  return config;
}

TEST(Config, DecodeReturnsTheEncodedConfigAndContext) {
  for (uint64_t seed = 1; seed <= 300; ++seed) {
    Prng prng(seed);
    const Config config = RandomConfig(&prng);
    const std::string context(prng.Below(20), 'c');
    const std::string bytes = config.Encode(context);
    const auto decoded = Config::Decode(bytes);
    ASSERT_NE(decoded.config, nullptr) << seed;
    EXPECT_EQ(*decoded.config, config) << seed;
    EXPECT_EQ(decoded.context, context) << seed;
    EXPECT_EQ(decoded.config->Encode(context), bytes) << "equal configs have equal bytes";
  }
}

TEST(Config, DecodeRefusesTruncatedBytes) {
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    Prng prng(seed);
    const std::string bytes = RandomConfig(&prng).Encode("context");
    for (size_t size = 0; size < bytes.size(); ++size) {
      EXPECT_EQ(Config::Decode(std::string_view(bytes).substr(0, size)).config, nullptr)
          << seed << " cut to " << size;
    }
    EXPECT_EQ(Config::Decode(bytes + '\0').config, nullptr)
        << "extra bytes after the config must be refused";
  }
}

TEST(Config, DecodeRefusesContradictions) {
  const auto bytes_of = [](std::vector<Member> members) {
    return Config::OfMembers(std::move(members)).Encode();
  };
  const auto accepts = [](const std::string& bytes) {
    return Config::Decode(bytes).config != nullptr;
  };
  const Member one{.id = NodeId(1), .votes = true};
  const NodeId two(2);
  ASSERT_TRUE(accepts(bytes_of({one, {.id = two, .learns = true}})));
  EXPECT_FALSE(accepts(bytes_of({one, {.id = two, .votes = true, .learns = true}})))
      << "a voter must not be a learner";
  EXPECT_FALSE(accepts(bytes_of({{.id = two, .learns = true}}))) << "a config needs a voter";
  EXPECT_FALSE(accepts(bytes_of({{.id = two, .votes_outgoing = true}})))
      << "the new config needs a voter";
  EXPECT_FALSE(accepts(bytes_of({one, {.id = two, .votes = true, .promote_when_caught_up = true}})))
      << "a voter must not be marked for promotion";
  EXPECT_FALSE(accepts(bytes_of({one, {.id = two, .votes_outgoing = true, .learns = true}})))
      << "a voter that leaves must not be a learner";
  EXPECT_FALSE(accepts(bytes_of({one, one}))) << "a member must not appear twice";
  std::string joint = Config::OfMembers({one}).Encode();
  joint[1] = 1;  // Sets the joint flag, although no member leaves.
  EXPECT_FALSE(accepts(joint)) << "a joint config needs old voters";
}

TEST(Config, TombstoneMustNotBeAMemberOrZero) {
  const Config config =
      *Change(*Change(Voters({1}), {Op(Kind::kAddLearner, 2)}).config, {Op(Kind::kRemove, 2)})
           .config;
  ASSERT_TRUE(config.WasRemoved(NodeId(2)));
  const std::string bytes = config.Encode();
  ASSERT_NE(Config::Decode(bytes).config, nullptr);
  // In the encoded config the tombstone comes directly before the length of the context.
  const auto with_tombstone = [&](char id) {
    std::string changed = bytes;
    changed[changed.size() - 9] = id;
    return changed;
  };
  ASSERT_EQ(with_tombstone(2), bytes);
  EXPECT_NE(Config::Decode(with_tombstone(3)).config, nullptr);
  EXPECT_EQ(Config::Decode(with_tombstone(1)).config, nullptr) << "id 1 belongs to a member";
  EXPECT_EQ(Config::Decode(with_tombstone(0)).config, nullptr);
}

TEST(Config, EveryAcceptedEncodingIsTheCanonicalOne) {
  Prng prng(5);
  size_t accepted = 0;
  for (int round = 0; round < 20'000; ++round) {
    std::string bytes = RandomConfig(&prng).Encode();
    for (uint64_t flips = prng.Between(1, 3); flips > 0; --flips) {
      bytes[prng.Below(bytes.size())] ^= static_cast<char>(1u << prng.Below(8));
    }
    const auto decoded = Config::Decode(bytes);
    if (!decoded.config) continue;
    ++accepted;
    ASSERT_EQ(decoded.config->Encode(decoded.context), bytes);
    for (const Member& member : decoded.config->members()) {
      ASSERT_FALSE(member.id.IsNone());
      ASSERT_TRUE(member.IsVoter() || member.learns);
    }
  }
  EXPECT_GT(accepted, 400u) << "too few changed encodings were accepted to test anything";
}

}  // namespace
}  // namespace keel::raft
