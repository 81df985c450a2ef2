// Tests of the parts of the client library that make decisions but send nothing.
#include <gtest/gtest.h>

#include "api/errors/list.h"
#include "client/cpp/core/convert.h"
#include "client/cpp/core/outcome.h"
#include "client/cpp/core/pool.h"
#include "client/cpp/core/session.h"
#include "keel/types.h"
#include "net/rpc/channel.h"
#include "tests/unit/net/manual_executor.h"

namespace keel {
namespace {

TEST(KeyRange, APrefixEndsAtTheNextPrefix) {
  EXPECT_EQ(KeyRange::Prefix("ab").end, "ac");
  EXPECT_EQ(KeyRange::Prefix("a\xff").end, "b");
  EXPECT_EQ(KeyRange::Prefix("\xff\xff").end, std::string(1, '\0'));
  EXPECT_EQ(KeyRange::Prefix(""), KeyRange::All());
}

TEST(KeyRange, StaysWithinThePrefixOfItsView) {
  const KeyRange one = WithPrefix("app/", KeyRange::One("k"));
  EXPECT_EQ(one, (KeyRange{"app/k", ""}));
  EXPECT_EQ(WithPrefix("app/", KeyRange::All()), KeyRange::Prefix("app/"));
  EXPECT_EQ(WithPrefix("app/", KeyRange::From("m")), (KeyRange{"app/m", "app0"}));
  EXPECT_EQ(WithPrefix("app/", KeyRange::Prefix("m")), (KeyRange{"app/m", "app/n"}));
  // Without a prefix, the range of all keys stays unchanged.
  EXPECT_EQ(WithPrefix("", KeyRange::All()), KeyRange::All());
}

net::Metadata Marked(std::string_view mark) {
  net::Metadata trailers;
  trailers.Add({mark, "true"});
  return trailers;
}

TEST(Outcome, DependsOnTheDetailsOfTheError) {
  const std::pair<ApiError, Outcome> cases[] = {
      {ApiError::kNone, Outcome::kFinal},
      {ApiError::kNoLeader, Outcome::kNotDone},
      {ApiError::kLeaderChanged, Outcome::kNotDone},
      {ApiError::kTooManyRequests, Outcome::kNotDone},
      {ApiError::kOneDisk, Outcome::kNotDone},
      {ApiError::kTimeout, Outcome::kUnknown},
      {ApiError::kStopped, Outcome::kUnknown},
      {ApiError::kOtherCluster, Outcome::kUnreachable},
      {ApiError::kFenced, Outcome::kFenced},
      {ApiError::kSessionUnknown, Outcome::kSessionGone},
      {ApiError::kSessionAnswerDropped, Outcome::kAnswerLost},
      {ApiError::kNoSpace, Outcome::kRefused}};
  for (const auto& [error, outcome] : cases)
    EXPECT_EQ(OutcomeOf(StatusOf(error).WithMessage("other words"), {}), outcome)
        << StatusOf(error);
}

TEST(Outcome, IsUnknownWithoutDetailsUnlessTheRequestWasNeverSent) {
  for (int code = 1; code <= static_cast<int>(Code::kUnauthenticated); ++code) {
    const Status failure(static_cast<Code>(code), "etcdserver: no leader");
    EXPECT_EQ(OutcomeOf(failure, {}), Outcome::kUnknown) << failure;
    EXPECT_EQ(OutcomeOf(failure, Marked(net::kNeverSent)), Outcome::kUnreachable) << failure;
  }
  EXPECT_EQ(OutcomeOf(ResourceExhausted("received message larger than max (9 vs. 8)"),
                      Marked(net::kAnswerLost)),
            Outcome::kAnswerLost);
}

TEST(Outcome, OfEtcdFollowsFromItsWords) {
  const auto outcome_of = [](const Status& failure) {
    return OutcomeOf(RecognizeEtcdError(failure), {});
  };
  EXPECT_EQ(outcome_of(Unavailable("etcdserver: no leader")), Outcome::kNotDone);
  EXPECT_EQ(outcome_of(Unavailable("etcdserver: request timed out")), Outcome::kUnknown);
  EXPECT_EQ(outcome_of(Unavailable("etcdserver: an error of a later version")), Outcome::kUnknown);
  EXPECT_EQ(outcome_of(InvalidArgument("etcdserver: an error of a later version")),
            Outcome::kRefused);
  EXPECT_EQ(outcome_of(Unimplemented("unknown service keel.api.KV")), Outcome::kRefused);
  EXPECT_EQ(outcome_of(PermissionDenied("denied by the proxy")), Outcome::kUnknown);
  EXPECT_TRUE(IsTooLarge(
      RecognizeEtcdError(ResourceExhausted("grpc: received message larger than max (9 vs. 8)"))));
}

TEST(Outcome, ThatIsUnknownHidesTheKindOfItsCause) {
  const Status cause = StatusOf(ApiError::kOutOfBounds);
  const Status unknown = OutcomeUnknown(cause).WithContext("selling");
  EXPECT_TRUE(IsOutcomeUnknown(unknown));
  EXPECT_FALSE(IsOutOfBounds(unknown));
  EXPECT_EQ(DetailsOf(unknown).cause, cause);
}

TEST(Session, AcknowledgesUpToTheFirstOpenWrite) {
  Session session(3);
  session.OnOpening();
  session.OnOpened(42);
  const Session::Number first = session.Take();
  const Session::Number second = session.Take();
  EXPECT_EQ(first.sequence, 1U);
  EXPECT_EQ(second.sequence, 2U);
  session.ReleaseSequence(second);
  EXPECT_EQ(session.Acknowledged(session.id()), 0U);
  session.ReleaseSequence(first);
  EXPECT_EQ(session.Acknowledged(session.id()), 2U);
}

TEST(Session, IsFullUntilTheOldestWriteEnds) {
  Session session(2);
  session.OnOpening();
  session.OnOpened(1);
  const Session::Number first = session.Take();
  session.ReleaseSequence(session.Take());
  EXPECT_FALSE(session.HasRoom());
  session.ReleaseSequence(first);
  EXPECT_TRUE(session.HasRoom());
}

TEST(Session, ACloneTakesTheSameSequenceWithAnotherNonce) {
  Session session(1);
  session.OnOpened(1);
  Session clone = session;
  EXPECT_NE(session.Take().nonce, clone.Take().nonce);
}

TEST(Session, TheWritesOfAnOldSessionKeepTheirOwnOrder) {
  Session session(10);
  session.OnOpened(2);
  const Session::Number first = session.Take();
  const Session::Number second = session.Take();
  EXPECT_FALSE(session.AwaitOldest(first, 11));
  EXPECT_TRUE(session.AwaitOldest(second, 12));
  session.OnOpened(1);
  EXPECT_EQ(session.ReleaseSequence(session.Take()), 0U);
  EXPECT_EQ(session.Acknowledged(2), 0U);
  EXPECT_EQ(session.ReleaseSequence(first), 12U);
  EXPECT_EQ(session.Acknowledged(2), 1U);
}

TEST(Session, IgnoresSequenceNumbersOfALostSession) {
  Session session(10);
  session.OnOpening();
  session.OnOpened(1);
  const Session::Number old = session.Take();
  session.OnGone(1);
  EXPECT_EQ(session.state(), Session::State::kNone);
  session.OnOpening();
  session.OnOpened(2);
  (void)session.Take();
  session.ReleaseSequence(old);
  session.OnGone(1);
  EXPECT_EQ(session.Acknowledged(session.id()), 0U);
  EXPECT_EQ(session.state(), Session::State::kOpen);
}

class PoolOfThree : public testing::Test {
 protected:
  PoolOfThree() { options_.endpoints = {"a:1", "b:1", "c:1"}; }

  void Fill() {
    pool_ = std::make_unique<EndpointPool>(EndpointPool::Environment{
        .options = &options_, .executor = &executor_, .clock = &executor_, .seed = 3});
    ASSERT_TRUE(pool_->AddSeeds().ok());
  }
  [[nodiscard]] EndpointPool::Endpoint* At(size_t i) const { return pool_->endpoints()[i].get(); }
  [[nodiscard]] std::map<std::string, int> Spread(const Route& route, int picks) const {
    std::map<std::string, int> spread;
    for (int i = 0; i < picks; ++i) ++spread[pool_->Pick(route)->name];
    return spread;
  }

  Options options_;
  net::ManualExecutor executor_;
  std::unique_ptr<EndpointPool> pool_;
};

TEST_F(PoolOfThree, RoundRobinUsesAllEndpointsEqually) {
  Fill();
  EXPECT_EQ(Spread({}, 9), (std::map<std::string, int>{{"a:1", 3}, {"b:1", 3}, {"c:1", 3}}));
}

TEST_F(PoolOfThree, PicksTheFastestEndpointAsTheNearest) {
  Fill();
  pool_->OnAnswered(At(0), 900);
  pool_->OnAnswered(At(1), 200);
  pool_->OnAnswered(At(2), 500);
  EXPECT_EQ(Spread({.kind = Route::Kind::kNearest}, 4), (std::map<std::string, int>{{"b:1", 4}}));
}

TEST_F(PoolOfThree, TheReadModeSelectsTheEndpoint) {
  Fill();
  pool_->SetLeader(At(1));
  At(2)->learner = true;
  pool_->OnAnswered(At(0), 900);
  pool_->OnAnswered(At(1), 500);
  pool_->OnAnswered(At(2), 200);
  using Counts = std::map<std::string, int>;
  EXPECT_EQ(Spread(Route::Of(ReadMode::kLinearizable), 6), (Counts{{"a:1", 3}, {"b:1", 3}}));
  EXPECT_EQ(Spread(Route::Of(ReadMode::kSerializable), 6),
            (Counts{{"a:1", 2}, {"b:1", 2}, {"c:1", 2}}));
  EXPECT_EQ(Spread(Route::Of(ReadMode::kNearest), 6), (Counts{{"c:1", 6}}));
}

TEST_F(PoolOfThree, AvoidsAnUnreachableEndpointForSomeTime) {
  Fill();
  pool_->OnUnreachable(At(0));
  EXPECT_FALSE(Spread({}, 10).contains("a:1"));
  executor_.Pass(10'000'000);
  EXPECT_TRUE(Spread({}, 10).contains("a:1"));
  for (size_t i = 0; i < 3; ++i) pool_->OnUnreachable(At(i));
  EXPECT_NE(pool_->Pick({}), nullptr);
}

TEST_F(PoolOfThree, WritesPreferTheLeaderWhileItIsUp) {
  Fill();
  const Route route{.kind = Route::Kind::kPreferLeader};
  pool_->SetLeader(At(1));
  EXPECT_EQ(Spread(route, 5), (std::map<std::string, int>{{"b:1", 5}}));
  pool_->OnUnreachable(At(1));
  EXPECT_EQ(pool_->leader(), nullptr);
  EXPECT_FALSE(Spread(route, 5).contains("b:1"));
  EXPECT_EQ(pool_->Pick({.kind = Route::Kind::kLeader}), nullptr);
}

TEST_F(PoolOfThree, SendsOnlySerializableReadsToLearners) {
  Fill();
  At(2)->learner = true;
  EXPECT_FALSE(Spread({}, 6).contains("c:1"));
  EXPECT_TRUE(Spread({.kind = Route::Kind::kMember}, 6).contains("c:1"));
}

TEST_F(PoolOfThree, AddsAnEndpointOnceHoweverItIsWritten) {
  options_.endpoints = {"a", "http://a:2379/", "a:2379", "[::1]:2380"};
  Fill();
  ASSERT_EQ(pool_->endpoints().size(), 2U);
  EXPECT_EQ(At(0)->name, "a:2379");
  EXPECT_EQ(At(1)->name, "[::1]:2380");
}

TEST_F(PoolOfThree, FollowsTheMemberListOfTheCluster) {
  options_.endpoints = {"a:1"};
  Fill();
  pool_->SetListed({"http://a:1", "http://d:1"});
  pool_->Add("d:1")->verified = true;
  EXPECT_EQ(Spread({}, 4), (std::map<std::string, int>{{"a:1", 2}, {"d:1", 2}}));
  pool_->SetListed({"http://a:1"});
  EXPECT_EQ(Spread({}, 4), (std::map<std::string, int>{{"a:1", 4}}));
}

TEST_F(PoolOfThree, AClientWithTlsIgnoresAdvertisedAddressesWithout) {
  options_.endpoints = {"https://a:1"};
  Fill();
  pool_->SetListed({"http://a:2", "https://d:1"});
  EXPECT_EQ(pool_->Names(), "https://a:1,https://d:1");
}

}  // namespace
}  // namespace keel
