#include "server/process/replacement_notices.h"

#include <gtest/gtest.h>

namespace keel::server {
namespace {

class Notice : public testing::Test {
 protected:
  const net::tls::KeyPair member_ = *net::tls::IssueCertificate({});
  const std::string text_ =
      *SignNotice(7, {.successor = 8, .ancestors = {6, 7}, .successor_urls = "https://a"}, member_);
};

TEST_F(Notice, NamesTheSuccessorAndTheKeyThatHasSignedIt) {
  const SignedNotice notice = ParseNotice(7, text_).value();
  EXPECT_EQ(notice.proof.successor, 8u);
  EXPECT_EQ(notice.proof.ancestors, (std::set<uint64_t>{6, 7}));
  EXPECT_EQ(notice.proof.successor_urls, "https://a");
  ASSERT_EQ(notice.signers.size(), 1u);
  EXPECT_EQ(notice.signers[0].key_hash, net::tls::ReadVouchers(member_.certificate)[0].key_hash);
}

TEST_F(Notice, CountsForNoOtherClusterAndNotAfterAChange) {
  EXPECT_FALSE(ParseNotice(6, text_).has_value());
  EXPECT_FALSE(ParseNotice(7, "").has_value());
  // Without an ancestor, a cluster that was rejected would pass for a new one.
  EXPECT_FALSE(ParseNotice(7, "https://a 8 7" + text_.substr(text_.find('\n'))).has_value());
}

TEST_F(Notice, AStrangerCannotSignInTheNameOfAMember) {
  const net::tls::KeyPair stranger = *net::tls::IssueCertificate({});
  const size_t line_end = text_.find('\n') + 1;
  const std::string claim = net::tls::ReadVouchers(text_.substr(line_end))[0].name;
  const std::string forged = *net::tls::Vouch(stranger, claim, member_.certificate);
  const SignedNotice notice =
      ParseNotice(7, text_.substr(0, line_end) + forged + member_.certificate).value();
  ASSERT_EQ(notice.signers.size(), 1u);
  EXPECT_EQ(notice.signers[0].key_hash, net::tls::ReadVouchers(stranger.certificate)[0].key_hash);
}

}  // namespace
}  // namespace keel::server
