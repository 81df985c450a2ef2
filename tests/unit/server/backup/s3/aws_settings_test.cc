// Tests addresses, and the settings and credentials that need no network.
#include "server/backup/s3/aws_settings.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <string>

#include "base/timestamp.h"
#include "server/backup/s3/address.h"
#include "server/backup/s3/credentials.h"
#include "tests/support/node/world.h"
#include "tests/support/simfs/simulated_file_system.h"
#include "tests/unit/server/backup/backup_world.h"

namespace keel::backup {
namespace {

using testing::HasSubstr;

TEST(Address, APathOrAnAddressOfS3IsValid) {
  for (const char* path : {"", "backups", "/disk/a:b", "./s3://b", "2026-11-21T12:00.keel", "-"}) {
    EXPECT_FALSE(IsUrl(path)) << path;
    EXPECT_TRUE(CheckAddress(path).ok()) << path;
  }
  for (const char* url : {"s3://b", "s3://b/", "s3://my.bucket-1/a b/ü/"}) {
    EXPECT_TRUE(IsUrl(url)) << url;
    EXPECT_TRUE(CheckAddress(url).ok()) << url;
  }
}

TEST(Address, AMisspelledUrlIsNotTakenForAPath) {
  for (const char* url : {"s3:b", "s3:/b", "S3://b", "gs://b/a", "https://h/b", "s3://", "s3:///a",
                          "s3://h:9000/b", "s3://id:hush@b/a", "s3://b/a?secret=hush", "s3://b//a",
                          "s3://b/../a", "s3://b/a\nb", "s3://b/\xff"}) {
    const Status status = CheckAddress(url);
    EXPECT_EQ(status.code(), Code::kInvalidArgument) << url;
    EXPECT_THAT(status.ToString(), HasSubstr("s3://BUCKET/PREFIX"));
    EXPECT_THAT(status.ToString(), testing::Not(HasSubstr("hush")));
  }
}

TEST(Address, AFileNeedsAName) {
  for (const char* address : {"s3://b", "s3://b/", "s3://b/a/", "/disk/"}) {
    EXPECT_THAT(OpenPlaceOf(address, {}).status().ToString(), HasSubstr("names no file"));
  }
}

class AwsTest : public testing::Test {
 protected:
  static constexpr uint64_t kMinuteUs = 60'000'000;

  AwsTest() {
    EXPECT_TRUE(files_.CreateDirectory("/ann").ok() && files_.CreateDirectory("/ann/.aws").ok());
  }
  void Write(const std::string& name, const std::string& text) {
    WriteBytes(&files_, "/ann/.aws/" + name, text);
  }
  void WriteKey(const std::string& id) {
    Write("credentials", "[default]\naws_access_key_id=" + id + "\naws_secret_access_key=hush\n");
  }
  // The command gives credentials for an hour.
  void WriteCommand(const std::string& id) {
    std::string end = FormatTimestamp(clock_.WallMs() + 3'600'000);
    end.insert(end.size() - 1, "456789");
    Write("config", R"([default]
credential_process = echo '{"Version": 1, "SecretAccessKey": "hush", "SessionToken": "t", )"
                    R"("AccessKeyId": ")" +
                        id + R"(", "Expiration": ")" + end + "\"}'\n");
  }
  Result<AwsSettings> Load() { return AwsSettings::Load(&files_, get_variable_); }
  // Returns the id of the key, or the error.
  std::string KeyId() {
    const Result<Credentials> got = cache_.Get();
    EXPECT_THAT(got.status().ToString(), testing::Not(HasSubstr("hush")));
    return got.ok() ? got->key_id : got.status().ToString();
  }

  simfs::SimulatedFileSystem files_;
  node_test::World world_{1};
  node_test::SimClock clock_{&world_, 0};
  std::map<std::string, std::string> variables_{{"HOME", "/ann"}};
  const GetVariable get_variable_ = [this](const char* name) { return variables_[name]; };
  HttpClient http_{{.must_stop = [this] { return must_stop_; }}};
  bool must_stop_ = false;
  CredentialCache cache_{{&files_, &clock_, get_variable_, &http_}};
};

TEST_F(AwsTest, TheRegionDecidesTheEndpointOfAws) {
  EXPECT_EQ(Load()->Endpoint("s3").value(), "https://s3.us-east-1.amazonaws.com");
  Write("config", "[default]\nregion = eu-west-1\n");
  EXPECT_EQ(Load()->Region(), "eu-west-1");
  variables_["AWS_DEFAULT_REGION"] = "eu-west-2";
  EXPECT_EQ(Load()->Region(), "eu-west-2");
  variables_["AWS_REGION"] = "cn-north-1";
  EXPECT_EQ(Load()->Endpoint("sts").value(), "https://sts.cn-north-1.amazonaws.com.cn");
  variables_["AWS_REGION"] = "evil.example/";
  EXPECT_THAT(Load()->Endpoint("s3").status().ToString(), HasSubstr("AWS_REGION"));
}

TEST_F(AwsTest, TheMostSpecificEndpointCounts) {
  Write("config",
        "[default]\nendpoint_url = http://profile\nservices = own\n"
        "[services own]\ns3 =\n  endpoint_url = http://service/\n");
  EXPECT_EQ(Load()->Endpoint("sts").value(), "http://profile");
  EXPECT_EQ(Load()->Endpoint("s3").value(), "http://service");
  variables_["AWS_ENDPOINT_URL"] = "http://all";
  EXPECT_EQ(Load()->Endpoint("s3").value(), "http://all");
  variables_["AWS_ENDPOINT_URL_S3"] = "https://one:9000";
  EXPECT_EQ(Load()->Endpoint("s3").value(), "https://one:9000");
  for (const char* wrong : {"one:9000", "http://id:hush@one", "http://one?token=hush"}) {
    variables_["AWS_ENDPOINT_URL_S3"] = wrong;
    const std::string error = Load()->Endpoint("s3").status().ToString();
    EXPECT_THAT(error, HasSubstr("AWS_ENDPOINT_URL"));
    EXPECT_THAT(error, testing::Not(HasSubstr("hush")));
  }
  variables_["AWS_ENDPOINT_URL_S3"] = "https://one # a comment";
  EXPECT_THAT(Load()->Endpoint("s3").status().ToString(), HasSubstr("\"https://one # a comment\""));
}

TEST_F(AwsTest, ReadsOnlyTheChosenProfile) {
  Write("config",
        "[default]\nonly = default\n[ profile p ]\r\n# a = comment\r\ns3 =\r\n"
        "  addressing_style = path\r\nRegion = a=b\r\nboth = config\r\n[profile q]\nboth = q\n");
  Write("elsewhere", "[p]\nboth = credentials");
  variables_["AWS_SHARED_CREDENTIALS_FILE"] = "/ann/.aws/elsewhere";
  variables_["AWS_PROFILE"] = "p";
  const AwsSettings settings = Load().value();
  EXPECT_EQ(settings.Value("only") + settings.Value("# a"), "");
  EXPECT_EQ(settings.Value("s3.addressing_style"), "path");
  EXPECT_EQ(settings.Value("region"), "a=b");
  EXPECT_EQ(settings.Value("both"), "credentials");
  variables_["AWS_PROFILE"] = "r";
  EXPECT_THAT(Load().status().ToString(), HasSubstr("no profile \"r\""));
}

TEST_F(AwsTest, VariablesComeBeforeAKeyInAFileAndThatBeforeACommand) {
  EXPECT_THAT(KeyId(), HasSubstr("there are no credentials"));
  WriteCommand("command");
  EXPECT_EQ(KeyId(), "command");
  EXPECT_EQ(cache_.Get()->token, "t");
  WriteKey("file");
  cache_.Invalidate();
  EXPECT_EQ(KeyId(), "file");
  variables_["AWS_ACCESS_KEY_ID"] = "variable\n";
  cache_.Invalidate();
  EXPECT_THAT(KeyId(), HasSubstr("incomplete"));
  variables_["AWS_SECRET_ACCESS_KEY"] = "hush\n";
  EXPECT_EQ(KeyId(), "variable");
  EXPECT_EQ(cache_.Get()->secret, "hush");
}

TEST_F(AwsTest, AChangedFileTakesEffectWithinFiveMinutes) {
  WriteKey("old");
  EXPECT_EQ(KeyId(), "old");
  WriteKey("new");
  world_.RunFor(4 * kMinuteUs);
  EXPECT_EQ(KeyId(), "old");
  world_.RunFor(kMinuteUs);
  EXPECT_EQ(KeyId(), "new");
}

TEST_F(AwsTest, CredentialsAreRenewedAfterHalfOfTheirTime) {
  WriteCommand("old");
  EXPECT_EQ(KeyId(), "old");
  world_.RunFor(29 * kMinuteUs);
  WriteCommand("new");
  EXPECT_EQ(KeyId(), "old");
  world_.RunFor(kMinuteUs);
  EXPECT_EQ(KeyId(), "new");
}

TEST_F(AwsTest, AfterAFailedRenewalTheOldCredentialsServeUntilTheyExpire) {
  WriteCommand("old");
  EXPECT_EQ(KeyId(), "old");
  Write("config", "[default]\ncredential_process = echo hush; exit 3\n");
  world_.RunFor(59 * kMinuteUs);
  EXPECT_EQ(KeyId(), "old");
  world_.RunFor(kMinuteUs);
  EXPECT_THAT(KeyId(), HasSubstr("credential_process"));
  WriteCommand("new");
  EXPECT_EQ(KeyId(), "new");
}

TEST_F(AwsTest, AnErrorNamesTheSourceOfTheCredentials) {
  Write("config", "[default]\ncredential_process = echo hush\n");
  EXPECT_THAT(KeyId(), HasSubstr("credential_process of the profile \"default\" gave no JSON"));
  Write("config", "[default]\nrole_arn = r\n");
  EXPECT_THAT(KeyId(), HasSubstr("aws configure export-credentials"));
}

TEST_F(AwsTest, StoppingEndsACommandThatHangs) {
  Write("config", "[default]\ncredential_process = exec sleep 50\n");
  must_stop_ = true;
  EXPECT_EQ(cache_.Get().status().code(), Code::kCancelled);
}

}  // namespace
}  // namespace keel::backup
