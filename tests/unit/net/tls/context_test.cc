// Tests the errors for wrong files and options of TLS.
#include "net/tls/context.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/unit/net/tls/trust.h"

namespace keel::net::tls {
namespace {

using testing::HasSubstr;

Status Try(const Options& options) {
  Result<Files> files = ReadFiles(options);
  return files.ok() ? Context::Make(options, *std::move(files)).status() : files.status();
}

TEST(Context, SaysWhichFileIsWrongAndWhy) {
  const Trust trust;
  const Options good = trust.ServerOptions();
  EXPECT_TRUE(Try(good).ok()) << Try(good);

  Options options = good;
  options.key_file = trust.Path("client.key");
  EXPECT_THAT(Try(options).message(),
              HasSubstr("client.key does not belong to the certificate in"));
  options.key_file = trust.Path("nowhere.key");
  EXPECT_THAT(Try(options).message(), HasSubstr("nowhere.key: No such file or directory"));
  options.key_file.clear();
  EXPECT_THAT(Try(options).message(), HasSubstr("one of the two files is missing"));

  options = good;
  options.certificate_file = trust.Path("server.key");
  EXPECT_THAT(Try(options).message(), HasSubstr("has no certificate in PEM format"));
  const KeyPair other = MustIssue({.common_name = "other", .is_ca = true});
  trust.Write("half.pem", trust.ca.certificate + other.certificate.substr(0, 200));
  options = good;
  options.trusted_ca_file = trust.Path("half.pem");
  EXPECT_THAT(Try(options).message(), HasSubstr("has a damaged certificate"));
  options = good;
  options.crl_file = trust.Path("ca.pem");
  EXPECT_THAT(Try(options).message(), HasSubstr("has no list of revoked certificates"));
}

TEST(Context, TakesCipherSuitesByTheNamesThatGoHas) {
  const Trust trust;
  Options options = trust.ServerOptions();
  options.cipher_suites = {"TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
                           "TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305", "TLS_AES_128_GCM_SHA256"};
  EXPECT_TRUE(Try(options).ok()) << Try(options);
  options.cipher_suites = {"TLS_RSA_WITH_RC4_128_SHA"};
  EXPECT_THAT(Try(options).message(),
              HasSubstr("unknown or unsafe cipher suite TLS_RSA_WITH_RC4_128_SHA"));
  options.cipher_suites = {"TLS_AES_128_GCM_SHA256"};
  EXPECT_TRUE(Try(options).ok()) << Try(options);
  options.version_max = Version::kTls12;
  EXPECT_THAT(Try(options).message(), HasSubstr("only TLS 1.2 is allowed"));
}

TEST(Issue, RefusesWhatIsNoHost) {
  EXPECT_EQ(IssueCertificate({.hosts = {"a.example,IP:1.2.3.4"}}).status().code(),
            Code::kInvalidArgument);
  EXPECT_EQ(IssueCertificate({.common_name = std::string(100, 'a')}).status().code(),
            Code::kInvalidArgument);
}

}  // namespace
}  // namespace keel::net::tls
