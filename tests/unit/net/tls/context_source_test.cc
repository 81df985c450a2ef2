// Tests changes of the files of a TLS context.
#include "net/tls/context_source.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include "tests/unit/net/tls/trust.h"

namespace keel::net::tls {
namespace {

using testing::HasSubstr;

class ContextSourceTest : public testing::Test {
 protected:
  ContextSourceTest() {
    auto source = ContextSource::Open(
        trust_.ServerOptions(),
        [this](const Status& status, const Context&) { changes_.push_back(status); });
    EXPECT_TRUE(source.ok()) << source.status();
    source_ = *std::move(source);
  }
  [[nodiscard]] KeyPair NewPair() const {
    return MustIssue({.common_name = "server", .hosts = {"localhost"}}, &trust_.ca);
  }

  const Trust trust_;
  std::vector<Status> changes_;
  std::unique_ptr<ContextSource> source_;
};

TEST_F(ContextSourceTest, UsesNewFilesAtOnceAndOldOnesNoMore) {
  const auto before = source_->Current();
  EXPECT_EQ(source_->Current(), before);
  // The new file has the same size, and is written within one tick of the file system's clock.
  for (int i = 0; i < 20; ++i) {
    const KeyPair pair = NewPair();
    trust_.Save("server", pair);
    ASSERT_EQ(source_->Current()->files().certificate, pair.certificate) << i;
  }
  EXPECT_EQ(changes_.size(), 20u);
  EXPECT_NE(source_->Current(), before);
}

TEST_F(ContextSourceTest, KeepsTheOldPairWhileTheNewOneIsIncomplete) {
  const auto before = source_->Current();
  const KeyPair next = NewPair();
  trust_.Write("server.pem", next.certificate);
  EXPECT_EQ(source_->Current(), before);
  EXPECT_EQ(source_->Current(), before);
  ASSERT_EQ(changes_.size(), 1u) << "told once";
  EXPECT_THAT(changes_[0].message(), HasSubstr("does not belong to the certificate"));
  trust_.Write("server.key", next.key);
  EXPECT_EQ(source_->Current()->files().key, next.key);
  ASSERT_EQ(changes_.size(), 2u);
  EXPECT_TRUE(changes_[1].ok());
}

TEST_F(ContextSourceTest, KeepsTheOldFilesWhereTheyAreRemoved) {
  const auto before = source_->Current();
  std::filesystem::remove(trust_.Path("ca.pem"));
  EXPECT_EQ(source_->Current(), before);
  EXPECT_EQ(source_->Current(), before);
  EXPECT_EQ(changes_.size(), 1u);
}

TEST_F(ContextSourceTest, KeepsTheOldFilesWhenAReadFails) {
  const auto before = source_->Current();
  std::filesystem::remove(trust_.Path("ca.pem"));
  std::filesystem::create_directory(trust_.Path("ca.pem"));
  EXPECT_EQ(source_->Current(), before);
  ASSERT_EQ(changes_.size(), 1u);
  EXPECT_THAT(changes_[0].message(), HasSubstr("ca.pem: Is a directory"));
}

TEST_F(ContextSourceTest, DoesNotWaitForAPipe) {
  const auto before = source_->Current();
  std::filesystem::remove(trust_.Path("server.key"));
  ASSERT_EQ(mkfifo(trust_.Path("server.key").c_str(), 0600), 0);
  EXPECT_EQ(source_->Current(), before);
  ASSERT_EQ(changes_.size(), 1u);
  EXPECT_THAT(changes_[0].message(), HasSubstr("server.key is a pipe"));
}

}  // namespace
}  // namespace keel::net::tls
