// The flags of the keeld on this host: the lines of keeld.flags, and those that the operator adds
// after `--`. keelctl chooses some flags, and keeps all others. A plain value; any thread may use
// it.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace keel::ctl {

class KeeldFlags {
 public:
  void SetFile(std::string_view text);
  // Refuses the flags that keelctl chooses.
  Status SetAdded(std::vector<std::string> flags);

  [[nodiscard]] bool has_file() const { return !lines_.empty(); }
  // Returns whether a flag begins like this.
  [[nodiscard]] bool Has(std::string_view start) const;
  // Returns the value of a flag, or an empty text.
  [[nodiscard]] std::string Value(const std::string& name) const;
  [[nodiscard]] bool HasOperatorsFlags() const;
  // Returns an added flag that the file lacks, or an empty text.
  [[nodiscard]] std::string FindNewFlag() const;

  // Returns a file with these lines of keelctl, and then the operator's flags.
  [[nodiscard]] std::string FormatWith(std::vector<std::string> own_lines) const;
  // Returns the file with other values for some flags. An empty value removes its flag.
  [[nodiscard]] std::string FormatReplacing(const std::map<std::string, std::string>& values) const;

 private:
  std::vector<std::string> lines_;
  std::vector<std::string> added_;
};

}  // namespace keel::ctl
