#include "server/backup/s3/aws_settings.h"

#include <utility>

#include "base/text.h"

namespace keel::backup {

namespace {

constexpr size_t kSettingsBytesMax = size_t{1} << 20;

// A missing file is empty. So is a default file that cannot be read, as in a service without a
// home directory.
Result<std::string> ReadProfiles(FileSystem* files, const std::string& chosen,
                                 const std::string& home_file) {
  if (chosen.empty()) return ReadSettingsFile(files, home_file).value_or("");
  Result<std::string> text = ReadSettingsFile(files, chosen);
  if (text.status().code() == Code::kNotFound) return std::string();
  return text;
}

}  // namespace

Result<std::string> ReadSettingsFile(FileSystem* files, const std::string& path) {
  if (path == "/dev/null") return std::string();
  KEEL_ASSIGN_OR_RETURN(const auto file, files->OpenReadable(path, AccessPattern::kSequential));
  std::string text(kSettingsBytesMax, '\0');
  KEEL_ASSIGN_OR_RETURN(const size_t size, file->ReadAt(0, {text.data(), text.size()}));
  return text.substr(0, size);
}

Result<AwsSettings> AwsSettings::Load(FileSystem* files, GetVariable get_variable) {
  AwsSettings settings;
  settings.get_variable_ = std::move(get_variable);
  settings.profile_ = settings.Variable("AWS_PROFILE");
  if (settings.profile_.empty()) settings.profile_ = "default";
  const std::string& profile = settings.profile_;
  const std::string folder = settings.Variable("HOME") + "/.aws/";
  KEEL_ASSIGN_OR_RETURN(
      const std::string config,
      ReadProfiles(files, settings.Variable("AWS_CONFIG_FILE"), folder + "config"));
  KEEL_ASSIGN_OR_RETURN(const std::string credentials,
                        ReadProfiles(files, settings.Variable("AWS_SHARED_CREDENTIALS_FILE"),
                                     folder + "credentials"));
  bool is_known = settings.ReadSection(config, "profile " + profile);
  is_known |= settings.ReadSection(config, profile);
  if (const std::string services = settings.Value("services"); !services.empty()) {
    settings.ReadSection(config, "services " + services);
  }
  is_known |= settings.ReadSection(credentials, profile);
  if (is_known || profile == "default") return settings;
  return FailedPrecondition("AWS's config and credentials files have no profile \"" + profile +
                            "\": correct AWS_PROFILE, AWS_CONFIG_FILE or "
                            "AWS_SHARED_CREDENTIALS_FILE");
}

// The files look like INI files, but a name without a value begins a group of indented lines.
bool AwsSettings::ReadSection(const std::string& text, const std::string& section) {
  bool is_inside = false;
  bool is_found = false;
  std::string group;
  for (const std::string& whole : Split(text, '\n')) {
    const std::string_view line = Trim(whole);
    if (line.starts_with('[')) {
      is_inside = Trim(line.substr(1, line.find(']') - 1)) == section;
      is_found |= is_inside;
      group.clear();
    }
    const size_t equals = line.find('=');
    if (!is_inside || equals == std::string_view::npos || line[0] == '#' || line[0] == ';')
      continue;
    const std::string name = LowerCase(Trim(line.substr(0, equals)));
    const std::string_view value = Trim(line.substr(equals + 1));
    if (!IsSpace(whole[0])) group = value.empty() ? name + "." : "";
    if (!value.empty()) values_[group + name] = value;
  }
  return is_found;
}

std::string AwsSettings::Value(const std::string& name) const {
  const auto found = values_.find(name);
  return found == values_.end() ? "" : found->second;
}

std::string AwsSettings::VariableOrValue(const char* variable, const std::string& name) const {
  const std::string value = Variable(variable);
  return value.empty() ? Value(name) : value;
}

std::string AwsSettings::Region() const {
  std::string region = Variable("AWS_REGION");
  if (region.empty()) region = VariableOrValue("AWS_DEFAULT_REGION", "region");
  return region.empty() ? "us-east-1" : region;
}

std::string AwsSettings::CustomEndpoint(const std::string& service) const {
  std::string url = Variable(("AWS_ENDPOINT_URL_" + UpperCase(service)).c_str());
  if (url.empty()) url = VariableOrValue("AWS_ENDPOINT_URL", service + ".endpoint_url");
  return url.empty() ? Value("endpoint_url") : url;
}

Result<std::string> AwsSettings::Endpoint(const std::string& service) const {
  const std::string region = Region();
  if (LowerCase(region).find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_") !=
      std::string::npos) {
    return FailedPrecondition("invalid region \"" + region +
                              "\": set AWS_REGION to a name such as eu-central-1");
  }
  std::string url = CustomEndpoint(service);
  if (url.empty()) {
    return "https://" + service + "." + region + ".amazonaws.com" +
           (region.starts_with("cn-") ? ".cn" : "");
  }
  while (url.ends_with('/')) url.pop_back();
  if ((url.starts_with("http://") || url.starts_with("https://")) &&
      url.find_first_of("@?# ") == std::string::npos) {
    return url;
  }
  // A URL with one of these characters may contain a password.
  const bool may_be_secret = url.find_first_of("@?") != std::string::npos;
  return FailedPrecondition("invalid endpoint " +
                            (may_be_secret ? "with an @ or a ?" : '"' + url + '"') +
                            ": set AWS_ENDPOINT_URL to http://HOST[:PORT] or https://HOST[:PORT]");
}

}  // namespace keel::backup
