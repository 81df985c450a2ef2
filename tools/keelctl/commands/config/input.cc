#include "tools/keelctl/commands/config/input.h"

#include <algorithm>

#include "tools/keelctl/config/config_files.h"

namespace keel::ctl {

Result<document::Keys> ReadConfigFiles(const CommandContext& context) {
  const FlagValues& flags = context.flags();
  if (flags.Integer("depth") < 0) return InvalidArgument("--depth must not be negative");
  const auto depth = static_cast<size_t>(flags.Integer("depth"));
  const bool reads_input = std::ranges::count(flags.All("file"), "-") != 0;
  ConfigFiles files(
      {.format = reads_input && !flags.IsSet("format") ? "yaml" : flags.Text("format"),
       .depth = depth == 0 ? SIZE_MAX : depth,
       .refuses_empty = flags.Switch("prune")});
  for (const std::string& path : flags.All("file")) {
    if (path != "-") {
      KEEL_RETURN_IF_ERROR(files.AddPath(path));
      continue;
    }
    KEEL_ASSIGN_OR_RETURN(const std::string text, context.terminal().ReadAll());
    KEEL_RETURN_IF_ERROR(files.AddFile({"standard input", text}));
  }
  if (files.keys().empty()) {
    return InvalidArgument("the files have no keys; to delete all keys, use keelctl del --prefix");
  }
  return files.keys();
}

ExitCode FailToReadFile(const CommandContext& context, const Status& status) {
  const bool is_content = status.code() == Code::kInvalidArgument;
  return context.Fail(is_content ? ExitCode::kInvalidInput : ExitCode::kIo, status.message());
}

}  // namespace keel::ctl
