#include "tools/keelctl/rows/row_file.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <system_error>

#include "base/text.h"
#include "kv/table/json.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {

Result<RowFormat> ChooseRowFormat(const FlagValues& flags, const std::string& path) {
  const std::string& named = flags.Text("format");
  const std::string name = named.empty() ? LowerCase(path.substr(path.rfind('.') + 1)) : named;
  if (name == "csv") return RowFormat::kCsv;
  if (name == "jsonl" || name == "ndjson" || name == "json" || name == "-")
    return RowFormat::kJsonLines;
  return InvalidArgument("the format of " + Quote(named.empty() ? path : named) +
                         " is unknown: use --format csv or --format jsonl");
}

size_t RankIdColumn(std::string_view name) {
  const size_t underscores = std::min(name.find_first_not_of('_'), name.size());
  name.remove_prefix(underscores);
  return name.size() == 2 && LowerCase(name) == "id" ? underscores + 1 : 0;
}

bool IsExactJson(std::string_view text) { return kv::ParseJsonValue(text) == text; }

bool IsNestedJson(std::string_view text) {
  return (text.starts_with('{') || text.starts_with('[')) && IsExactJson(text);
}

Status LastFileError(const std::string& words) {
  return FailedPrecondition(words + ": " + std::generic_category().message(errno));
}

Status WriteWhole(int descriptor, std::string_view bytes) {
  while (!bytes.empty()) {
    if (interrupt::StopRequested()) return Cancelled("interrupted");
    const ssize_t count = write(descriptor, bytes.data(), bytes.size());
    if (count < 0 && errno != EINTR) return LastFileError("could not write");
    bytes.remove_prefix(static_cast<size_t>(std::max<ssize_t>(count, 0)));
  }
  return {};
}

}  // namespace keel::ctl
