// render: keeps files and the environment of a program in step with keys.
#include <algorithm>
#include <cctype>
#include <map>
#include <memory>
#include <optional>
#include <thread>
#include <utility>

#include "keel/config_snapshot.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/config/config_files.h"
#include "tools/keelctl/render/supervisor.h"
#include "tools/keelctl/render/template.h"
#include "tools/keelctl/text/file.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/shell_command.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

constexpr std::chrono::milliseconds kRenderPollInterval(20);
constexpr std::chrono::seconds kRenderRetryInterval(1);
constexpr std::chrono::seconds kCheckRetryIntervalMax(30);
// Linux starts no program with a longer variable.
constexpr size_t kVariableBytesMax = (size_t{128} << 10) - 1;

struct RenderTarget {
  std::string source;
  std::string destination;
  templates::Template parsed;
};

struct RenderPlan {
  std::vector<RenderTarget> targets;
  std::vector<std::string> program;
  std::optional<int> signal;
  std::optional<uint32_t> mode;
};

Result<RenderTarget> ReadRenderTarget(const std::string& word) {
  RenderTarget target{.source = word.substr(0, word.find(':'))};
  KEEL_ASSIGN_OR_RETURN(const std::string text, ReadFile(target.source));
  if (target.source != word) {
    target.destination = word.substr(target.source.size() + 1);
  } else if (word.ends_with(".tmpl") || word.ends_with(".tpl") || word.ends_with(".ctmpl")) {
    target.destination = word.substr(0, word.rfind('.'));
  }
  if (target.destination.empty() || target.destination == target.source) {
    return InvalidArgument(target.source + " needs a destination: write " + target.source +
                           ":FILE, or " + target.source + ":- for standard output");
  }
  Result<templates::Template> parsed = templates::Template::Parse(text);
  if (!parsed.ok()) return parsed.status().WithContext(target.source);
  target.parsed = *std::move(parsed);
  return target;
}

Result<RenderPlan> ReadRenderPlan(const Context& context) {
  const FlagValues& flags = context.flags();
  const auto dashes =
      context.words().begin() + static_cast<std::ptrdiff_t>(context.arguments().before_dashes);
  RenderPlan plan{.program = {dashes, context.words().end()}};
  if (flags.IsSet("exec")) {
    if (!plan.program.empty())
      return InvalidArgument("give the program by --exec or after --, not both");
    plan.program = ShellWords(flags.Text("exec"));
  }
  if (plan.program.empty() && (flags.IsSet("env") || flags.IsSet("signal"))) {
    return InvalidArgument("--env and --signal need a program: add --exec COMMAND");
  }
  if (dashes == context.words().begin() && !flags.IsSet("env")) {
    return InvalidArgument("render needs a template or --env; try: keelctl render --help");
  }
  if (flags.IsSet("signal")) {
    KEEL_ASSIGN_OR_RETURN(plan.signal, ParseSignal(flags.Text("signal")));
  }
  if (flags.IsSet("mode")) {
    const uint64_t mode = ParseUint(flags.Text("mode"), 8).value_or(UINT64_MAX);
    if (mode > 0777)
      return InvalidArgument("invalid --mode " + Quote(flags.Text("mode")) + ": want 0 to 0777");
    plan.mode = static_cast<uint32_t>(mode);
  }
  for (auto word = context.words().begin(); word != dashes; ++word) {
    KEEL_ASSIGN_OR_RETURN(RenderTarget target, ReadRenderTarget(*word));
    const auto is_same = [&](const RenderTarget& other) {
      return other.destination == target.destination;
    };
    if (std::ranges::any_of(plan.targets, is_same)) {
      return InvalidArgument("two templates have the destination " + target.destination);
    }
    plan.targets.push_back(std::move(target));
  }
  return plan;
}

// Returns NAME=VALUE for each key: db/host becomes DB_HOST. A later prefix overrides an earlier
// one.
Result<std::vector<std::string>> ReadVariables(const std::vector<std::string>& prefixes,
                                               const templates::Source& source) {
  std::map<std::string, std::string> values;
  for (const std::string& prefix : prefixes) {
    KEEL_ASSIGN_OR_RETURN(const schema::Keys keys, source.list(AsDirectory(prefix)));
    std::map<std::string, std::string> key_by_name;
    for (const auto& [rest, value] : keys) {
      const std::string key = Quote(AsDirectory(prefix) + rest);
      std::string name;
      for (const unsigned char c : rest)
        name += std::isalnum(c) != 0 ? static_cast<char>(std::toupper(c)) : '_';
      if (const auto [first, is_new] = key_by_name.emplace(name, key); !is_new) {
        return InvalidArgument(first->second + " and " + key + " are both " + name +
                               ": rename one");
      }
      if (value.find('\0') != std::string::npos ||
          name.size() + value.size() >= kVariableBytesMax) {
        return InvalidArgument(key + " has a zero byte or more than 128 KiB: use a file for it");
      }
      if (!name.empty()) values[name] = value;
    }
  }
  std::vector<std::string> variables;
  variables.reserve(values.size());
  for (const auto& [name, value] : values) variables.push_back(name + "=" + value);
  return variables;
}

class Renderer {
 public:
  Renderer(Context* context, RenderPlan plan)
      : context_(*context), flags_(context->flags()), plan_(std::move(plan)) {
    if (plan_.program.empty()) return;
    child_.emplace(
        Supervisor::Options{plan_.program, ToMilliseconds(flags_.DurationUs("kill-timeout"))});
  }

  ExitCode Run() {
    const bool is_once = flags_.Switch("once");
    std::chrono::seconds check_delay = kRenderRetryInterval;
    for (bool is_first = true;; is_first = false) {
      client::ConfigSnapshot snapshot(&context_.calls().client());
      const Result<Output> output = RenderAll(&snapshot);
      const Status status = output.ok() ? Install(*output, snapshot.revision()) : output.status();
      if (exit_code_.has_value()) return *exit_code_;
      if (snapshot.status().ok() && status.code() == Code::kCancelled) {
        if (is_once) return context_.Fail(ExitCode::kInterrupted, status.message());
        context_.terminal().Note(std::string(status.message()));
        return AwaitChild();
      }
      // A change of the keys may cure a mistake in them, or a refusal by --check.
      const bool is_refused = snapshot.status().ok() && status.code() == Code::kAborted;
      const bool blames_keys =
          is_refused || (snapshot.status().ok() && status.code() == Code::kInvalidArgument);
      if (!status.ok() &&
          (is_once || (is_first && !blames_keys && !IsCompacted(status.message())))) {
        if (!snapshot.status().ok()) return context_.Fail(snapshot.status());
        return context_.Fail(blames_keys ? ExitCode::kError : ExitCode::kIo, status.message());
      }
      if (is_once) return child_.has_value() ? AwaitChild() : ExitCode::kSuccess;
      if (!status.ok() && status != last_failure_) {
        context_.terminal().Note("not rendered, waiting: " + std::string(status.message()));
      }
      last_failure_ = status;
      const bool watches = status.ok() || blames_keys;
      Clock::time_point due =
          watches ? Clock::time_point::max() : Clock::now() + kRenderRetryInterval;
      // A check may also fail for a reason that passes, such as a name that does not resolve.
      if (is_refused) due = Clock::now() + check_delay;
      check_delay =
          is_refused ? std::min(2 * check_delay, kCheckRetryIntervalMax) : kRenderRetryInterval;
      if (const auto code = AwaitChange(watches ? &snapshot : nullptr, due)) return *code;
    }
  }

 private:
  using Clock = std::chrono::steady_clock;
  struct Output {
    std::vector<std::string> texts;  // one for each target
    std::vector<std::string> variables;
  };

  Result<Output> RenderAll(client::ConfigSnapshot* snapshot) const {
    const templates::Source source{
        .get = [snapshot](const std::string& key) { return snapshot->Get(key); },
        .list = [snapshot](const std::string& prefix) { return snapshot->List(prefix); },
        .variable = [this](const std::string& name) { return context_.Variable(name); }};
    Output output;
    for (const RenderTarget& target : plan_.targets) {
      Result<std::string> text = target.parsed.Render(source);
      if (!text.ok()) return text.status().WithContext(target.source);
      output.texts.push_back(*std::move(text));
    }
    KEEL_ASSIGN_OR_RETURN(output.variables, ReadVariables(flags_.All("env"), source));
    return output;
  }

  // No file is replaced before all of them are written and checked. ABORTED: --check refused one.
  Status Install(const Output& output, Revision revision) {
    std::map<std::string, std::unique_ptr<StagedFile>> staged;
    const std::string* shown = &shown_;
    for (size_t i = 0; i < plan_.targets.size(); ++i) {
      const std::string& path = plan_.targets[i].destination;
      if (path == "-") {
        shown = &output.texts[i];
        continue;
      }
      KEEL_ASSIGN_OR_RETURN(auto file,
                            StagedFile::IfDifferent(path, {output.texts[i], plan_.mode}));
      if (file == nullptr) continue;
      KEEL_ASSIGN_OR_RETURN(const int code, RunHook("check", {"KEEL_FILE=" + file->path(),
                                                              "KEEL_DESTINATION=" + path}));
      if (code != 0)
        return Aborted("--check refused the new " + path + " with exit code " +
                       std::to_string(code));
      staged[path] = std::move(file);
    }
    const std::string at =
        revision.IsNone() ? "" : " at revision " + std::to_string(revision.value());
    for (const auto& [path, file] : staged) {
      // Commit can fail after it has replaced the file.
      must_notify_ = true;
      KEEL_RETURN_IF_ERROR(file->Commit());
      context_.terminal().Note("wrote " + path + at);
    }
    if (*shown != shown_) context_.Out(shown_ = *shown);
    return Notify(output.variables);
  }

  // Runs the command of a flag, and returns its exit code.
  Result<int> RunHook(std::string_view flag, const std::vector<std::string>& variables) const {
    if (!flags_.IsSet(flag)) return 0;
    const Result<int> code = RunUntilStopped(ShellWords(flags_.Text(flag)), variables);
    if (!code.ok()) return code.status().WithContext("--" + std::string(flag));
    return *code;
  }

  Status Notify(const std::vector<std::string>& variables) {
    const bool files_changed = std::exchange(must_notify_, false);
    const bool can_reload = plan_.signal.has_value() || flags_.IsSet("reload");
    if (child_.has_value() &&
        (!child_->is_started() || variables != variables_ || (files_changed && !can_reload))) {
      if (child_->is_started()) context_.terminal().Note("restarting the program");
      child_->Stop();
      variables_ = variables;
      if (interrupt::StopRequested()) return {};
      const Status started = child_->Start(variables);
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

  // Waits until it is time to render again: at `due`, or after a change if there is a snapshot.
  // Returns an exit code if keelctl must end instead.
  std::optional<ExitCode> AwaitChange(client::ConfigSnapshot* snapshot, Clock::time_point due) {
    do {
      if (interrupt::StopRequested()) return AwaitChild();
      if (const auto code = child_ ? child_->Poll() : std::nullopt)
        return static_cast<ExitCode>(*code);
      if (snapshot == nullptr) {
        interrupt::SleepUntil(std::min(due, Clock::now() + kRenderPollInterval));
      } else if (snapshot->WaitForChange(kRenderPollInterval)) {
        due = Clock::now() + ToMilliseconds(flags_.DurationUs("wait"));
        snapshot = nullptr;
      }
    } while (Clock::now() < due || interrupt::StopRequested());
    return std::nullopt;
  }

  ExitCode AwaitChild() {
    while (child_.has_value() && child_->is_started()) {
      if (const std::optional<int> code = child_->Poll()) return static_cast<ExitCode>(*code);
      std::this_thread::sleep_for(kRenderPollInterval);
    }
    return ExitCode::kSuccess;
  }

  Context& context_;
  const FlagValues& flags_;
  const RenderPlan plan_;
  std::optional<Supervisor> child_;
  std::vector<std::string> variables_;  // of the running program
  std::string shown_;                   // the last text for standard output
  bool must_notify_ = false;            // a file has changed since the last Notify
  Status last_failure_;
  std::optional<ExitCode> exit_code_;
};

}  // namespace

ExitCode RunRender(Context& context) {
  Result<RenderPlan> plan = ReadRenderPlan(context);
  if (!plan.ok()) {
    const bool is_input = plan.status().code() == Code::kInvalidArgument;
    return context.Fail(is_input ? ExitCode::kBadArguments : ExitCode::kIo,
                        plan.status().message());
  }
  return Renderer(&context, *std::move(plan)).Run();
}

}  // namespace keel::ctl
