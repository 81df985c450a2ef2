#include "server/auth/password_hasher.h"

#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace keel::auth {
namespace {

// An executor that runs its tasks only when the test calls RunAll.
class HeldPool final : public Executor {
 public:
  void Post(Task task) override { tasks_.push_back(std::move(task)); }
  TimerId PostAfter(uint64_t /*delay_us*/, Task task) override {
    Post(std::move(task));
    return TimerId(1);
  }
  bool Cancel(TimerId /*timer*/) override { return false; }
  [[nodiscard]] bool IsCurrent() const override { return true; }

  size_t RunAll() {
    auto tasks = std::exchange(tasks_, {});
    for (Task& task : tasks) std::move(task)();
    return tasks.size();
  }

 private:
  std::vector<Task> tasks_;
};

class PasswordHasherTest : public testing::Test {
 protected:
  HeldPool pool_;
  // Uses the cheapest strong hash, because these tests do not depend on its cost.
  PasswordHasher hasher_{{.executor = &pool_, .method = "$2b$", .cost = 4}};
};

TEST_F(PasswordHasherTest, HashesOnThePoolWithARandomSalt) {
  std::vector<std::string> hashes;
  const auto keep = [&hashes](Result<std::string> hash) { hashes.push_back(hash.value()); };
  hasher_.Hash("secret", keep);
  hasher_.Hash("secret", keep);
  EXPECT_TRUE(hashes.empty());
  pool_.RunAll();
  ASSERT_EQ(hashes.size(), 2u);
  EXPECT_NE(hashes[0], hashes[1]);
  EXPECT_TRUE(PasswordHasher::VerifyNow({.password = "secret", .hash = hashes[0]}));
  EXPECT_FALSE(PasswordHasher::VerifyNow({.password = "Secret", .hash = hashes[0]}));
  EXPECT_FALSE(PasswordHasher::VerifyNow({.password = "", .hash = ""}))
      << "a user without a password must not be able to log in";
}

TEST_F(PasswordHasherTest, CachesCorrectPasswordsUntilTheHashChanges) {
  const std::string hash = hasher_.HashNow("secret").value();
  std::optional<bool> right;
  const auto note = [&right](bool verdict) { right = verdict; };
  hasher_.Verify({.password = "secret", .hash = hash}, note);
  EXPECT_EQ(right, std::nullopt);
  EXPECT_EQ(pool_.RunAll(), 1u);
  EXPECT_EQ(right, true);
  right.reset();
  hasher_.Verify({.password = "secret", .hash = hash}, note);
  EXPECT_EQ(right, true) << "a cached password must be verified without the pool";
  right.reset();
  hasher_.Verify({.password = "wrong", .hash = hash}, note);
  EXPECT_EQ(right, std::nullopt);
  pool_.RunAll();
  EXPECT_EQ(right, false);
  right.reset();
  hasher_.Verify({.password = "secret", .hash = hasher_.HashNow("other").value()}, note);
  pool_.RunAll();
  EXPECT_EQ(right, false) << "the old password must fail after a change";
}

TEST_F(PasswordHasherTest, RefusesAPasswordThatIsTooLong) {
  EXPECT_EQ(hasher_.HashNow(std::string(512, 'p')).status().code(), Code::kInvalidArgument);
}

TEST_F(PasswordHasherTest, TheEndOfAPasswordCountsBeyondTheLimitOfBcrypt) {
  const std::string begin(72, 'p');
  const std::string hash = hasher_.HashNow(begin + "a").value();
  EXPECT_TRUE(PasswordHasher::VerifyNow({.password = begin + "a", .hash = hash}));
  EXPECT_FALSE(PasswordHasher::VerifyNow({.password = begin + "b", .hash = hash}));
}

TEST_F(PasswordHasherTest, RefusesPasswordsWithAZeroByte) {
  EXPECT_FALSE(hasher_.HashNow(std::string("a\0b", 3)).ok());
}

}  // namespace
}  // namespace keel::auth
