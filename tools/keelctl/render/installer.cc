#include "tools/keelctl/render/installer.h"

#include <unistd.h>

#include <cerrno>
#include <map>
#include <memory>
#include <thread>
#include <utility>

#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/text/file.h"
#include "tools/keelctl/text/shell_command.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

// Returns the last lines of a command's output as one line that fits into a report.
std::string LastLinesOf(std::string_view output) {
  constexpr size_t kLastLinesBytesMax = 600;
  output = output.substr(0, output.find_last_not_of(" \t\r\n") + 1);
  if (output.size() > kLastLinesBytesMax) {
    output.remove_prefix(output.size() - kLastLinesBytesMax);
    // A part of a line stays only if there is no whole one.
    output.remove_prefix(output.find('\n') + 1);
  }
  std::string line;
  for (const char byte : output) {
    if (byte == '\n') line += " |";
    line += static_cast<unsigned char>(byte) < ' ' ? ' ' : byte;
  }
  return line;
}

}  // namespace

Installer::Installer(CommandContext* context, const RenderPlan* plan)
    : context_(*context), flags_(context->flags()), plan_(*plan) {
  if (plan_.program.empty()) return;
  child_.emplace(
      Supervisor::Options{plan_.program, ToMilliseconds(flags_.DurationUs("kill-timeout"))});
}

Status Installer::Install(const RenderOutput& output, const Origin& origin) {
  origin_variable_ = origin.is_cache ? "KEEL_FROM_CACHE=true" : "KEEL_FROM_CACHE=false";
  std::map<std::string, std::unique_ptr<StagedFile>> staged;
  const std::string* shown = &shown_;
  for (size_t i = 0; i < plan_.targets.size(); ++i) {
    const std::string& path = plan_.targets[i].destination;
    if (path == "-") {
      shown = &output.texts[i];
      continue;
    }
    KEEL_ASSIGN_OR_RETURN(auto file, StagedFile::IfDifferent(path, {output.texts[i], plan_.mode}));
    if (file == nullptr) continue;
    KEEL_RETURN_IF_ERROR(Check(file->path(), path));
    staged[path] = std::move(file);
  }
  const std::string at =
      origin.revision.IsNone() ? "" : " at revision " + std::to_string(origin.revision.value());
  for (const auto& [path, file] : staged) {
    // Commit can fail after it has replaced the file.
    must_notify_ = true;
    KEEL_RETURN_IF_ERROR(file->Commit());
    context_.terminal().Note("wrote " + path + at);
  }
  if (*shown != shown_) context_.Out(shown_ = *shown);
  return Notify(output.variables);
}

Status Installer::StartWithExistingFiles() {
  origin_variable_ = "KEEL_FROM_CACHE=true";
  for (const RenderTarget& target : plan_.targets) {
    const std::string& path = target.destination;
    if (path == "-") continue;
    if (access(path.c_str(), F_OK) != 0) return ErrnoStatus(errno, path);
    KEEL_RETURN_IF_ERROR(Check(path, path));
  }
  return Notify({});
}

Status Installer::Check(const std::string& file, const std::string& destination) const {
  std::string output;
  KEEL_ASSIGN_OR_RETURN(
      const int code,
      RunHook("check", {"KEEL_FILE=" + file, "KEEL_DESTINATION=" + destination}, &output));
  if (code == 0) return {};
  const std::string lines = LastLinesOf(output);
  return Aborted("--check refused the " + std::string(file == destination ? "existing " : "new ") +
                 destination + " with exit code " + std::to_string(code) +
                 (lines.empty() ? "" : ": ") + lines);
}

Result<int> Installer::RunHook(std::string_view flag, std::vector<std::string> variables,
                               std::string* output) const {
  if (!flags_.IsSet(flag)) return 0;
  variables.push_back(origin_variable_);
  const Result<int> code = RunUntilStopped(ShellWords(flags_.Text(flag)), variables, output);
  if (!code.ok()) return code.status().WithContext("--" + std::string(flag));
  return *code;
}

Status Installer::Notify(const std::vector<std::string>& variables) {
  const bool files_changed = std::exchange(must_notify_, false);
  const bool can_reload = plan_.signal.has_value() || flags_.IsSet("reload");
  if (child_.has_value() &&
      (!child_->is_started() || variables != variables_ || (files_changed && !can_reload))) {
    if (child_->is_started()) context_.terminal().Note("restarting the program");
    child_->Stop();
    variables_ = variables;
    if (interrupt::StopRequested()) return {};
    std::vector<std::string> environment = variables;
    environment.push_back(origin_variable_);
    const Status started = child_->Start(environment);
    if (!started.ok()) exit_code_ = context_.Fail(ExitCode::kError, started.message());
    return {};
  }
  if (!files_changed) return {};
  if (plan_.signal.has_value()) child_->Signal(*plan_.signal);
  KEEL_ASSIGN_OR_RETURN(const int code, RunHook("reload", {}));
  if (code == 0) return {};
  context_.terminal().Note("--reload failed with exit code " + std::to_string(code));
  if (flags_.Switch("once")) exit_code_ = static_cast<ExitCode>(code);
  return {};
}

std::optional<ExitCode> Installer::PollExit() {
  if (!exit_code_.has_value() && child_.has_value()) {
    if (const std::optional<int> code = child_->Poll()) exit_code_ = static_cast<ExitCode>(*code);
  }
  return exit_code_;
}

ExitCode Installer::AwaitExit() {
  constexpr std::chrono::milliseconds kExitPollInterval(20);
  while (!PollExit().has_value() && child_.has_value() && child_->is_started()) {
    std::this_thread::sleep_for(kExitPollInterval);
  }
  return exit_code_.value_or(ExitCode::kSuccess);
}

}  // namespace keel::ctl
