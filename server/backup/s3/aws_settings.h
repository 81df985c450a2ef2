// Reads the endpoint, the region and related settings from AWS's variables and files.
//
// A variable comes before the profile in ~/.aws/credentials, and that before the one in
// ~/.aws/config. The object is a plain value with the files as Load() has found them.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "base/file_system.h"
#include "base/result.h"

namespace keel::backup {

// Returns an environment variable, or an empty text if it is not set.
using GetVariable = std::function<std::string(const char* name)>;

// Reads a file of at most 1 MiB.
[[nodiscard]] Result<std::string> ReadSettingsFile(FileSystem* files, const std::string& path);

class AwsSettings {
 public:
  [[nodiscard]] static Result<AwsSettings> Load(FileSystem* files, GetVariable get_variable);

  [[nodiscard]] std::string Variable(const char* name) const { return get_variable_(name); }
  // Returns a value of the profile. One that is nested below `s3` has the name "s3.NAME".
  [[nodiscard]] std::string Value(const std::string& name) const;
  [[nodiscard]] std::string VariableOrValue(const char* variable, const std::string& name) const;

  [[nodiscard]] const std::string& profile() const { return profile_; }
  [[nodiscard]] std::string Region() const;
  // Returns the URL that the user has set for "s3" or "sts"; it is empty if there is none.
  [[nodiscard]] std::string CustomEndpoint(const std::string& service) const;
  // Returns that URL, or else AWS's own, without a slash at the end.
  [[nodiscard]] Result<std::string> Endpoint(const std::string& service) const;

 private:
  // Adds the values of one section. Returns whether the text has that section.
  bool ReadSection(const std::string& text, const std::string& section);

  GetVariable get_variable_;
  std::string profile_;
  std::map<std::string, std::string> values_;
};

}  // namespace keel::backup
