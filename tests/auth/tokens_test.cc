#include "server/auth/tokens.h"

#include <gtest/gtest.h>

#include <string>

#include "kv/engine/write_batch.h"
#include "server/auth/login_limiter.h"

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
    Do({.action = kv::AuthAction::kUserAdd, .user = "ann", .secret = "hash"});
    Do({.action = kv::AuthAction::kEnable, .secret = "key"});
  }
  void Do(const kv::AuthOp& op) {
    kv::WriteBatch batch;
    ASSERT_EQ(auth_.Apply(op, &state_, &batch), kv::KvError::kNone);
  }
  std::string Login(const std::string& user, Tokens* tokens) {
    return tokens
        ->Make({.user = user, .auth_revision = auth_.revision(), .applied = Index(42)}, auth_)
        .value();
  }

  TestClock clock_;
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
  EXPECT_EQ(Tokens::AppliedAtLogin(token), Index(42));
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
  Do({.action = kv::AuthAction::kUserSetPassword, .user = "ann", .secret = "other"});
  EXPECT_FALSE(tokens_.Check(ann, auth_).has_value());
  EXPECT_TRUE(tokens_.Check(root, auth_).has_value()) << "root has its old password";
  Do({.action = kv::AuthAction::kDisable});
  Do({.action = kv::AuthAction::kEnable, .secret = "another key"});
  EXPECT_FALSE(tokens_.Check(root, auth_).has_value());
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
