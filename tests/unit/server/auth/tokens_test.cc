#include "server/auth/tokens.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "kv/engine/write_batch.h"
#include "server/auth/login_limiter.h"
#include "server/auth/secrets.h"

namespace keel::auth {
namespace {

class TestClock final : public Clock {
 public:
  [[nodiscard]] uint64_t MonotonicUs() const override { return now_us; }
  [[nodiscard]] uint64_t WallUs() const override { return kStartUs + now_us; }
  uint64_t now_us = 1'000'000;

 private:
  static constexpr uint64_t kStartUs = 1'700'000'000'000'000;
};

class TokensTest : public testing::Test {
 protected:
  TokensTest() {
    Do({.action = kv::AuthAction::kUserAdd, .user = "root"});
    Do({.action = kv::AuthAction::kUserGrantRole, .user = "root", .role = "root"});
    Do({.action = kv::AuthAction::kUserAdd, .user = "ann", .password_hash = "hash"});
    Do({.action = kv::AuthAction::kEnable});
  }
  void Do(const kv::AuthOp& op) {
    kv::WriteBatch batch;
    ASSERT_EQ(auth_.Apply(op, &state_, &batch), kv::KvError::kNone);
  }
  std::string Login(const std::string& user, Tokens* tokens) {
    if (!tokens->HasKey(auth_)) {
      const Tokens::KeyPair key = tokens->MakeKey();
      Do({.action = kv::AuthAction::kAddTokenKey, .token_key = key.published});
      tokens->UseKey(key);
    }
    return tokens->Make({.user = user, .auth_revision = auth_.revision(), .applied = Index(42)})
        .value();
  }
  // Makes the best token that the replicated state allows.
  std::string ForgeFromBackup() {
    Tokens forger({.clock = &clock_});
    forger.UseKey({.private_key = RandomSecret(), .published = auth_.token_keys().keys.front()});
    return Login("root", &forger);
  }

  TestClock clock_;
  const std::shared_ptr<const Jwt> jwt_ =
      Jwt::Make({.method = "HS256", .private_key = "secret"}).value();
  kv::StoreState state_;
  kv::AuthState auth_;
  Tokens tokens_{{.clock = &clock_, .jwt = nullptr, .ttl_ms = 10'000}};
  Tokens other_member_{{.clock = &clock_, .jwt = nullptr, .ttl_ms = 10'000}};
};

TEST_F(TokensTest, ATokenIsGoodAtEveryMember) {
  const std::string token = Login("ann", &tokens_);
  for (Tokens* member : {&tokens_, &other_member_}) {
    const auto identity = member->Check(token, auth_);
    ASSERT_TRUE(identity.has_value());
    EXPECT_EQ(identity->user, "ann");
  }
  EXPECT_TRUE(other_member_.IsAhead(token, auth_, Index(41)));
  EXPECT_FALSE(other_member_.IsAhead(token, auth_, Index(42)));
  for (size_t at = 0; at < token.size(); ++at) {
    std::string forged = token;
    forged[at] = forged[at] == '1' ? '2' : '1';
    EXPECT_FALSE(tokens_.Check(forged, auth_).has_value()) << at;
  }
}

TEST_F(TokensTest, ATokenExpiresSomeTimeAfterItsLastUse) {
  const std::string used = Login("ann", &tokens_);
  const std::string unused = Login("ann", &other_member_);
  for (int i = 0; i < 5; ++i) {
    ASSERT_TRUE(tokens_.Check(used, auth_).has_value());
    clock_.now_us += 9'000'000;
  }
  EXPECT_FALSE(other_member_.Check(unused, auth_).has_value());
  clock_.now_us += 2'000'000;
  EXPECT_FALSE(tokens_.Check(used, auth_).has_value());
}

TEST_F(TokensTest, ANewPasswordOrANewKeyEndsTheToken) {
  const std::string root = Login("root", &tokens_);
  const std::string ann = Login("ann", &tokens_);
  ASSERT_TRUE(tokens_.Check(ann, auth_).has_value());
  Do({.action = kv::AuthAction::kUserSetPassword, .user = "ann", .password_hash = "other"});
  EXPECT_FALSE(tokens_.Check(ann, auth_).has_value());
  EXPECT_TRUE(tokens_.Check(root, auth_).has_value()) << "root has its old password";
  Do({.action = kv::AuthAction::kDisable});
  Do({.action = kv::AuthAction::kEnable});
  EXPECT_FALSE(tokens_.Check(root, auth_).has_value());
}

// Some clients of etcd log in only once.
TEST_F(TokensTest, ATokenInUseOutlivesAnyNumberOfOtherLogins) {
  Tokens member({.clock = &clock_, .ttl_ms = 10'000, .known_max = 16});
  const std::string token = Login("ann", &member);
  for (int i = 0; i < 100; ++i, clock_.now_us += 9'000'000) {
    ASSERT_TRUE(member.Check(token, auth_).has_value()) << i;
    ASSERT_TRUE(member.Check(Login("root", &member), auth_).has_value()) << i;
  }
  Do({.action = kv::AuthAction::kRevokeTokens});
  EXPECT_FALSE(member.Check(token, auth_).has_value());
}

TEST_F(TokensTest, UseDoesNotExtendAJwt) {
  Tokens member({.clock = &clock_, .jwt = jwt_, .ttl_ms = 10'000});
  const std::string token = Login("ann", &member);
  for (int s = 0; s < 20; s += 3, clock_.now_us += 3'000'000) {
    EXPECT_EQ(member.Check(token, auth_).has_value(), s < 10) << s;
  }
}

TEST_F(TokensTest, TheIssuerCannotChooseALongerLife) {
  Tokens generous({.clock = &clock_, .ttl_ms = 1'000'000'000});
  const std::string old = Login("ann", &generous);
  clock_.now_us += 3'600'000'000;
  EXPECT_FALSE(tokens_.Check(old, auth_).has_value());
  const std::string future = Login("ann", &generous);
  clock_.now_us -= 3'600'000'000;
  EXPECT_FALSE(tokens_.Check(future, auth_).has_value());
}

TEST_F(TokensTest, AnOutsideIssuerCannotChooseALongerLifeOrAFutureRevision) {
  Tokens member({.clock = &clock_, .jwt = jwt_});
  const auto accepts = [&](Revision revision, uint64_t expires_s) {
    const std::string token = jwt_->Sign({"ann", revision.value(), expires_s}).value();
    return member.Check(token, auth_).has_value();
  };
  const Revision now = auth_.revision();
  const uint64_t soon_s = clock_.WallMs() / 1'000 + 60;
  EXPECT_TRUE(accepts(now, soon_s));
  EXPECT_FALSE(accepts(now, 0));
  EXPECT_FALSE(accepts(now, soon_s + 3'600));
  EXPECT_FALSE(accepts(now + 100, soon_s));
  Do({.action = kv::AuthAction::kRevokeTokens});
  EXPECT_FALSE(accepts(now, soon_s));
}

TEST_F(TokensTest, AMemberWaitsForAKeyOnlyIfItIsOfItsCluster) {
  for (const auto& jwt : {jwt_, std::shared_ptr<const Jwt>()}) {
    Tokens member({.clock = &clock_, .jwt = jwt, .cluster_id = 1});
    Tokens stranger({.clock = &clock_, .jwt = jwt, .cluster_id = 2});
    const kv::AuthState before = auth_;
    const std::string token = Login("ann", &member);
    EXPECT_TRUE(member.IsAhead(token, before, Index(41)));
    EXPECT_FALSE(member.Check(token, before).has_value());
    EXPECT_TRUE(member.Check(token, auth_).has_value());
    EXPECT_FALSE(stranger.IsAhead(token, before, Index(41)));
    EXPECT_FALSE(stranger.Check(token, auth_).has_value());
  }
}

TEST_F(TokensTest, TheReplicatedStateCannotSign) {
  Login("ann", &tokens_);
  EXPECT_FALSE(tokens_.Check(ForgeFromBackup(), auth_).has_value());
}

TEST_F(TokensTest, AMemberWhoseKeyWasDroppedAtTheLimitMakesAnother) {
  Login("ann", &tokens_);
  for (size_t i = 0; i < kv::TokenKeys::kKeysMax; ++i) {
    ASSERT_TRUE(tokens_.HasKey(auth_));
    Do({.action = kv::AuthAction::kAddTokenKey, .token_key = other_member_.MakeKey().published});
  }
  EXPECT_FALSE(tokens_.HasKey(auth_));
  EXPECT_TRUE(other_member_.Check(Login("ann", &tokens_), auth_).has_value());
  EXPECT_EQ(auth_.token_keys().keys.size(), kv::TokenKeys::kKeysMax);
}

TEST_F(TokensTest, ReadsEtcdsFlag) {
  Tokens::Options options;
  EXPECT_TRUE(Tokens::ReadFlag("simple", &options).ok());
  EXPECT_EQ(options.jwt, nullptr);
  for (const char* wrong :
       {"simpel", "jwt", "jwt,sign-method=RS256", "jwt,sign-method=HS256,priv-key=/no/file",
        "jwt,sign-method=HS256,ttl=1ms", "jwt,color=red", "jwt,sign-method=HS256,priv-key=/"}) {
    EXPECT_FALSE(Tokens::ReadFlag(wrong, &options).ok()) << wrong;
  }
}

TEST(LoginLimiter, SlowsDownWrongPasswordsOfOneUserAndAddress) {
  LoginLimiter limiter;
  using Attempt = LoginLimiter::Attempt;
  const std::string guess = Attempt{.user = "ann", .address = "10.0.0.1:1000"}.Key();
  for (int i = 0; i < 100; ++i) {
    ASSERT_TRUE(limiter.Begin(guess, 0)) << "right passwords do not count";
    limiter.Succeed(guess);
  }
  int checked = 0;
  for (int i = 0; i < 100; ++i) checked += limiter.Begin(guess, 0) ? 1 : 0;
  EXPECT_EQ(checked, 10);
  EXPECT_FALSE(limiter.Begin(Attempt{.user = "ann", .address = "10.0.0.1:1001"}.Key(), 0));
  EXPECT_TRUE(limiter.Begin(Attempt{.user = "ann", .address = "10.0.0.2:1000"}.Key(), 0));
  EXPECT_TRUE(limiter.Begin(Attempt{.user = "bob", .address = "10.0.0.1:1000"}.Key(), 0));
  EXPECT_TRUE(limiter.Begin(guess, 1'000));
  EXPECT_FALSE(limiter.Begin(guess, 1'000));
}

}  // namespace
}  // namespace keel::auth
