#include "server/backup/s3/credentials.h"

#include <algorithm>
#include <pugixml.hpp>

#include "base/document/value.h"
#include "base/process/command_output.h"
#include "base/text.h"
#include "base/timestamp.h"

namespace keel::backup {

namespace {

// Credentials without an end are read again this often, so that a changed file takes effect.
constexpr uint64_t kRereadMs = 300'000;
constexpr uint64_t kRenewalPauseMsMin = 1'000;
constexpr size_t kCredentialsBytesMax = size_t{64} << 10;

// Ignores fractions of a second, of which some services write more than ParseTimestamp() takes.
uint64_t ParseExpiration(std::string text) {
  if (const size_t dot = text.find('.'); dot != std::string::npos) {
    text.erase(dot, text.find_first_not_of("0123456789", dot + 1) - dot);
  }
  return ParseTimestamp(text).value_or(0);
}

// Commands, containers and the metadata service all give this JSON.
Result<Credentials> ParseCredentials(const std::string& text, const std::string& source) {
  const document::Value object = document::ParseJson(text).value_or(document::Value());
  const auto field = [&](const char* name) {
    const document::Value* const found = object.Find(name);
    return found != nullptr && found->kind == document::Value::Kind::kString ? found->text : "";
  };
  if (field("AccessKeyId").empty() || field("SecretAccessKey").empty()) {
    return FailedPrecondition(source + " gave no JSON with AccessKeyId and SecretAccessKey");
  }
  return Credentials{
      .key_id = field("AccessKeyId"),
      .secret = field("SecretAccessKey"),
      .token = field("SessionToken").empty() ? field("Token") : field("SessionToken"),
      .expires_ms = ParseExpiration(field("Expiration")),
      .source = source};
}

class CredentialFinder {
 public:
  CredentialFinder(const CredentialCache::Options& options, AwsSettings settings)
      : options_(options), settings_(std::move(settings)) {}

  Result<Credentials> Find() {
    if (!settings_.Variable("AWS_ACCESS_KEY_ID").empty()) {
      return Credentials{.key_id = settings_.Variable("AWS_ACCESS_KEY_ID"),
                         .secret = settings_.Variable("AWS_SECRET_ACCESS_KEY"),
                         .token = settings_.Variable("AWS_SESSION_TOKEN"),
                         .source = "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"};
    }
    const std::string token_file =
        settings_.VariableOrValue("AWS_WEB_IDENTITY_TOKEN_FILE", "web_identity_token_file");
    if (!token_file.empty()) return AssumeRole(token_file);
    const std::string profile = "the profile \"" + settings_.profile() + "\"";
    if (!settings_.Value("role_arn").empty() || !settings_.Value("sso_account_id").empty()) {
      return FailedPrecondition(
          profile +
          " assumes a role or uses single sign-on, which Keel cannot do itself: use another "
          "profile with credential_process = aws configure export-credentials --profile " +
          settings_.profile());
    }
    if (!settings_.Value("aws_access_key_id").empty()) {
      return Credentials{.key_id = settings_.Value("aws_access_key_id"),
                         .secret = settings_.Value("aws_secret_access_key"),
                         .token = settings_.Value("aws_session_token"),
                         .source = profile};
    }
    if (!settings_.Value("credential_process").empty()) return RunCommand(profile);
    if (const std::string url = ContainerUrl(); !url.empty()) return AskContainer(url);
    if (const std::string url = MetadataUrl(); !url.empty()) return AskMetadataService(url);
    return Unauthenticated(
        "there are no credentials for S3: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or "
        "AWS_SHARED_CREDENTIALS_FILE; for the role of this machine, set "
        "AWS_EC2_METADATA_DISABLED=false");
  }

 private:
  Result<std::string> Ask(const std::string& source, HttpRequest request) {
    request.reply_bytes_max = kCredentialsBytesMax;
    const Result<HttpReply> reply = options_.http->Send(request);
    if (!reply.ok()) return reply.status().WithContext(source);
    if (reply->is_success()) return reply->body;
    const std::string words = source + " gave no credentials (HTTP " +
                              std::to_string(reply->status) + "): check the role and its token";
    return reply->status >= 500 || reply->status == 429 ? Unavailable(words)
                                                        : Unauthenticated(words);
  }

  Result<Credentials> RunCommand(const std::string& profile) {
    const std::string source = "the credential_process of " + profile;
    const Result<std::string> output =
        ReadCommandOutput({.command = settings_.Value("credential_process"),
                           .output_bytes_max = kCredentialsBytesMax,
                           .shows_errors = false,
                           .must_stop = [this] { return options_.http->MustStop(); }});
    if (output.ok()) return ParseCredentials(*output, source);
    if (output.status().code() == Code::kCancelled) return output.status();
    return Unauthenticated(source + ": " + std::string(output.status().message()));
  }

  // This is how a pod of Kubernetes gets the role of its service account.
  Result<Credentials> AssumeRole(const std::string& token_file) {
    const std::string source = "the role in AWS_ROLE_ARN";
    KEEL_ASSIGN_OR_RETURN(const std::string endpoint, settings_.Endpoint("sts"));
    KEEL_ASSIGN_OR_RETURN(const std::string token, ReadToken(token_file));
    const std::string name =
        settings_.VariableOrValue("AWS_ROLE_SESSION_NAME", "role_session_name");
    const std::string form = "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=" +
                             EscapeForUrl(settings_.VariableOrValue("AWS_ROLE_ARN", "role_arn")) +
                             "&RoleSessionName=" + EscapeForUrl(name.empty() ? "keel" : name) +
                             "&WebIdentityToken=" + EscapeForUrl(token);
    KEEL_ASSIGN_OR_RETURN(const std::string reply,
                          Ask(source, {.method = "POST", .url = endpoint + "/", .body = form}));
    pugi::xml_document document;
    document.load_buffer(reply.data(), reply.size());
    const pugi::xml_node found =
        document.document_element().child("AssumeRoleWithWebIdentityResult").child("Credentials");
    return Credentials{.key_id = found.child_value("AccessKeyId"),
                       .secret = found.child_value("SecretAccessKey"),
                       .token = found.child_value("SessionToken"),
                       .expires_ms = ParseExpiration(found.child_value("Expiration")),
                       .source = source};
  }

  // A missing token must not look like a missing object.
  Result<std::string> ReadToken(const std::string& path) {
    const Result<std::string> text = ReadSettingsFile(options_.files, path);
    if (text.ok()) return std::string(Trim(*text));
    return Unauthenticated("the token for S3 cannot be read: " +
                           std::string(text.status().message()));
  }

  [[nodiscard]] std::string ContainerUrl() const {
    const std::string path = settings_.Variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
    return path.empty() ? settings_.Variable("AWS_CONTAINER_CREDENTIALS_FULL_URI")
                        : "http://169.254.170.2" + path;
  }

  Result<Credentials> AskContainer(const std::string& url) {
    const std::string source = "the credentials endpoint of the container";
    std::string token = settings_.Variable("AWS_CONTAINER_AUTHORIZATION_TOKEN");
    const std::string file = settings_.Variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
    if (!file.empty()) {
      KEEL_ASSIGN_OR_RETURN(token, ReadToken(file));
    }
    HttpRequest request{.url = url, .bypasses_proxy = true};
    if (!token.empty()) request.headers.push_back("Authorization: " + token);
    KEEL_ASSIGN_OR_RETURN(const std::string reply, Ask(source, std::move(request)));
    return ParseCredentials(reply, source);
  }

  // Returns an empty text unless the user wants the role of the machine.
  [[nodiscard]] std::string MetadataUrl() const {
    const std::string disabled = LowerCase(settings_.Variable("AWS_EC2_METADATA_DISABLED"));
    if (disabled == "true") return "";
    std::string url = settings_.VariableOrValue("AWS_EC2_METADATA_SERVICE_ENDPOINT",
                                                "ec2_metadata_service_endpoint");
    if (url.ends_with('/')) url.pop_back();
    return url.empty() && disabled == "false" ? "http://169.254.169.254" : url;
  }

  Result<Credentials> AskMetadataService(const std::string& url) {
    const std::string source = "the metadata service of the machine";
    KEEL_ASSIGN_OR_RETURN(const std::string token,
                          Ask(source, {.method = "PUT",
                                       .url = url + "/latest/api/token",
                                       .headers = {"X-aws-ec2-metadata-token-ttl-seconds: 300"},
                                       .bypasses_proxy = true}));
    HttpRequest request{.url = url + "/latest/meta-data/iam/security-credentials/",
                        .headers = {"X-aws-ec2-metadata-token: " + std::string(Trim(token))},
                        .bypasses_proxy = true};
    KEEL_ASSIGN_OR_RETURN(const std::string roles, Ask(source, request));
    request.url += Trim(Split(roles, '\n').front());
    KEEL_ASSIGN_OR_RETURN(const std::string reply, Ask(source, request));
    return ParseCredentials(reply, source);
  }

  const CredentialCache::Options& options_;
  const AwsSettings settings_;
};

Result<Credentials> FindCredentials(const CredentialCache::Options& options) {
  KEEL_ASSIGN_OR_RETURN(AwsSettings settings,
                        AwsSettings::Load(options.files, options.get_variable));
  KEEL_ASSIGN_OR_RETURN(Credentials found, CredentialFinder(options, std::move(settings)).Find());
  // Secrets of Kubernetes often end with a newline.
  for (std::string* part : {&found.key_id, &found.secret, &found.token}) {
    *part = std::string(Trim(*part));
  }
  if (found.key_id.empty() || found.secret.empty() ||
      std::ranges::any_of(found.key_id + found.token, IsSpace)) {
    return Unauthenticated("the credentials for S3 are incomplete or malformed: check " +
                           found.source);
  }
  return found;
}

}  // namespace

Result<Credentials> CredentialCache::Get() {
  const MutexLock lock(&mutex_);
  const uint64_t now_ms = options_.clock->MonotonicMs();
  if (current_.has_value() && now_ms < renew_at_ms_) return *current_;
  const Result<Credentials> found = FindCredentials(options_);
  if (found.ok()) current_ = *found;
  if (!current_.has_value()) return found;
  // Each renewal comes after half of the time that is left.
  const uint64_t wall_ms = options_.clock->WallMs();
  const uint64_t left_ms = current_->expires_ms == 0
                               ? 2 * kRereadMs
                               : current_->expires_ms - std::min(current_->expires_ms, wall_ms);
  if (!found.ok() && left_ms == 0) return found;
  renew_at_ms_ = now_ms + std::max(left_ms / 2, kRenewalPauseMsMin);
  return *current_;
}

void CredentialCache::Invalidate() {
  const MutexLock lock(&mutex_);
  current_.reset();
}

}  // namespace keel::backup
