#include "tools/keelctl/setup/keeld_flags.h"

#include <algorithm>
#include <utility>

#include "base/text.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {

namespace {

// keelctl chooses the flags that begin with these words, or leaves them out on purpose.
constexpr std::string_view kOwnFlags[] = {
    "--name=",         "--data-dir",        "--listen-client-urls", "--listen-peer-urls",
    "--advertise-",    "--initial-cluster", "--initial-advertise-", "--ca-dir",
    "--cert-validity", "--restore-",        "--force-new-",         "--moved-",
    "--discovery-"};

bool IsOperatorsFlag(std::string flag) {
  std::ranges::replace(flag, '_', '-');
  return flag.starts_with("--") && flag.find('\n') == std::string::npos &&
         std::ranges::none_of(kOwnFlags,
                              [&](std::string_view own) { return flag.starts_with(own); });
}

}  // namespace

void KeeldFlags::SetFile(std::string_view text) {
  lines_ = Split(text, '\n');
  for (std::string& line : lines_) line = std::string(Trim(line));
}

Status KeeldFlags::SetAdded(std::vector<std::string> flags) {
  added_ = std::move(flags);
  for (const std::string& flag : added_) {
    if (IsOperatorsFlag(flag)) continue;
    if (flag.starts_with("--force-new-cluster"))
      return InvalidArgument("to continue from this member alone, use `keelctl restore --replace`");
    return InvalidArgument("cannot pass " + Quote(flag) +
                           " to keeld: write --NAME=VALUE, and leave the flags for names, "
                           "addresses, the CA and restores to keelctl");
  }
  return {};
}

bool KeeldFlags::Has(std::string_view start) const {
  const auto matches = [start](const std::string& flag) { return flag.starts_with(start); };
  return std::ranges::any_of(lines_, matches) || std::ranges::any_of(added_, matches);
}

std::string KeeldFlags::Value(const std::string& name) const {
  const std::string start = "--" + name + "=";
  std::string value;
  for (const auto* flags : {&lines_, &added_}) {
    for (const std::string& flag : *flags) {
      if (flag.starts_with(start)) value = flag.substr(start.size());
    }
  }
  return value;
}

bool KeeldFlags::HasOperatorsFlags() const {
  return !added_.empty() || std::ranges::any_of(lines_, IsOperatorsFlag);
}

std::string KeeldFlags::FindNewFlag() const {
  const auto found = std::ranges::find_if(
      added_, [this](const std::string& flag) { return std::ranges::count(lines_, flag) == 0; });
  return found == added_.end() ? "" : *found;
}

std::string KeeldFlags::FormatWith(std::vector<std::string> own_lines) const {
  for (const std::string& flag : lines_) {
    if (IsOperatorsFlag(flag) && std::ranges::count(added_, flag) == 0) own_lines.push_back(flag);
  }
  own_lines.insert(own_lines.end(), added_.begin(), added_.end());
  return Join(own_lines, "\n") + "\n";
}

std::string KeeldFlags::FormatReplacing(const std::map<std::string, std::string>& values) const {
  std::vector<std::string> lines = lines_;
  std::erase_if(lines, [&values](const std::string& line) {
    const std::string flag = Split(line, '=').front();
    return flag.empty() || (flag.starts_with("--") && values.contains(flag.substr(2)));
  });
  for (const auto& [name, value] : values) {
    if (!value.empty()) lines.push_back("--" + name + "=" + value);
  }
  return Join(lines, "\n") + "\n";
}

}  // namespace keel::ctl
