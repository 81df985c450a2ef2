// watch: shows the events of a key or a range, or runs a program for each event. In interactive
// mode, there can be any number of watches.
#include <algorithm>
#include <atomic>
#include <memory>
#include <thread>

#include "base/mutex.h"
#include "base/text.h"
#include "keel/watch.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/program.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/requests.h"
#include "tools/keelctl/history/moment.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

struct WatchCommand {
  keel::WatchRequest request;
  std::vector<std::string> program;  // runs for each event; may be empty
};

// Returns the variable KEELCTL_`name` or, if it is not set, ETCDCTL_`name`.
std::string VariableOf(const CommandContext& context, const std::string& name) {
  const std::string own = context.Variable("KEELCTL_" + name);
  return own.empty() ? context.Variable("ETCDCTL_" + name) : own;
}

Result<WatchCommand> WatchRequestOf(CommandContext& context, const FlagValues& flags,
                                    const Arguments& arguments) {
  const std::string key = VariableOf(context, "WATCH_KEY");
  const std::string end = VariableOf(context, "WATCH_RANGE_END");
  if (key.empty() && !end.empty()) {
    return InvalidArgument("ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END=" +
                           Quote(end));
  }
  const auto split = arguments.words.begin() + static_cast<std::ptrdiff_t>(arguments.before_dashes);
  std::vector<std::string> words(arguments.words.begin(), split);
  WatchCommand command;
  command.program.assign(split, arguments.words.end());
  if (arguments.has_dashes && command.program.empty()) {
    return InvalidArgument("bad number of arguments (found separator --, but no commands)");
  }
  if (!key.empty()) {
    if (!words.empty()) {
      return InvalidArgument("bad number of arguments (found conflicting environment key)");
    }
    words.push_back(key);
    if (!end.empty()) words.push_back(end);
  }
  if (words.empty() || words.size() > 2) return InvalidArgument("bad number of arguments");
  const bool prefix = flags.Switch("prefix");
  if (words.size() == 2 && prefix) {
    return InvalidArgument("`range_end` and `--prefix` are mutually exclusive");
  }
  keel::WatchRequest& request = command.request;
  request.range.begin = words[0].empty() ? std::string(1, '\0') : words[0];
  if (words.size() == 2) request.range.end = words[1];
  if (prefix) request.range.end = PrefixEnd(words[0]);
  KEEL_ASSIGN_OR_RETURN(const int64_t revision, FindRevisionAt(context, flags.Text("rev")));
  if (revision < 0) return InvalidArgument("--rev must not be negative");
  // The revision at a time was written before that time.
  const bool is_time = !ParseInt(flags.Text("rev"), 10).ok();
  request.start = Revision(static_cast<uint64_t>(revision) + (is_time ? 1 : 0));
  request.previous = flags.Switch("prev-kv");
  request.progress = flags.Switch("progress-notify");
  // Like etcdctl, print only the reports that the server sends without a request.
  if (request.progress) request.progress_interval = keel::Milliseconds(0);
  return command;
}

void Fill(const keel::KeyValue& from, mvccpb::KeyValue* to) {
  to->set_key(from.key);
  to->set_value(from.value);
  to->set_create_revision(static_cast<int64_t>(from.create_revision.value()));
  to->set_mod_revision(static_cast<int64_t>(from.mod_revision.value()));
  to->set_version(static_cast<int64_t>(from.version));
  to->set_lease(static_cast<int64_t>(from.lease.value()));
  to->set_expires_at_ms(static_cast<int64_t>(from.expires_at_ms));
}

// Converts a batch back to the server's message, which the printer takes.
pb::WatchResponse ToResponse(int64_t number, const keel::WatchBatch& batch) {
  pb::WatchResponse response;
  response.set_watch_id(number);
  response.mutable_header()->set_cluster_id(batch.header.cluster_id);
  response.mutable_header()->set_member_id(batch.header.member.value());
  response.mutable_header()->set_revision(static_cast<int64_t>(batch.header.revision.value()));
  response.mutable_header()->set_raft_term(batch.header.term.value());
  for (const keel::Event& from : batch.events) {
    mvccpb::Event* event = response.add_events();
    const bool is_put = from.kind == keel::Event::Kind::kPut;
    event->set_type(is_put ? mvccpb::Event::PUT : mvccpb::Event::DELETE);
    Fill(from.kv, event->mutable_kv());
    if (from.previous) Fill(*from.previous, event->mutable_prev_kv());
  }
  return response;
}

// Returns whether the server has cancelled the watch.
bool IsCanceledByServer(const Status& status) {
  return status.code() == Code::kOutOfRange || status.code() == Code::kFailedPrecondition ||
         status.code() == Code::kPermissionDenied;
}

// The watches of one command. Show runs on one thread; the other functions may run on another.
class Watches {
 public:
  explicit Watches(CommandContext* context) : context_(*context) {}

  void Add(WatchCommand command) {
    const MutexLock lock(&mutex_);
    watches_.push_back(
        std::make_shared<Watch>(++last_number_, context_.calls().client(), std::move(command)));
  }
  void RequestProgress() {
    for (const auto& watch : List()) watch->watcher.RequestProgress();
  }
  // Makes Show() return soon.
  void Stop() { stopped_ = true; }

  // Shows events until all watches have ended or, if more of them may be added, until Stop() is
  // called.
  ExitCode Show(bool more_may_be_added) {
    while (!stopped_) {
      const auto watches = List();
      if (watches.empty() && !more_may_be_added) {
        return context_.Fail(ExitCode::kInterrupted, "watch is canceled by the server");
      }
      if (interrupt::StopRequested()) return ExitCode::kInterrupted;
      if (watches.empty()) std::this_thread::sleep_for(kWatchPollInterval);
      for (const auto& watch : watches) {
        const auto batch = watch->watcher.NextFor(kWatchPollInterval / watches.size());
        ExitCode code = ExitCode::kSuccess;
        if (!batch.ok()) {
          code = ShowEnd(*watch, batch.status());
        } else if (batch->has_value()) {
          code = ShowBatch(*watch, **batch);
        }
        if (code != ExitCode::kSuccess) return code;
      }
    }
    return ExitCode::kSuccess;
  }

 private:
  static constexpr keel::Milliseconds kWatchPollInterval{50};

  struct Watch {
    Watch(int64_t with_number, const keel::Client& client, WatchCommand command)
        : number(with_number),
          program(std::move(command.program)),
          watcher(client, std::move(command.request)) {}

    const int64_t number;
    const std::vector<std::string> program;
    keel::Watcher watcher;
  };

  std::vector<std::shared_ptr<Watch>> List() {
    const MutexLock lock(&mutex_);
    return watches_;
  }

  ExitCode ShowEnd(const Watch& watch, const Status& status) {
    if (!IsCanceledByServer(status)) return context_.Fail(status);
    {
      const MutexLock lock(&mutex_);
      std::erase_if(watches_, [&](const auto& each) { return each.get() == &watch; });
    }
    pb::WatchResponse response = ToResponse(watch.number, {.header = watch.watcher.end_header()});
    response.set_canceled(true);
    response.set_compact_revision(static_cast<int64_t>(watch.watcher.compact_revision().value()));
    const std::string words = response.compact_revision() != 0
                                  ? "etcdserver: mvcc: required revision has been compacted"
                                  : std::string(status.message());
    context_.terminal().Note("watch was canceled (" + words + ")");
    context_.ExplainError(status);
    return context_.Print(PrintWatch(context_.style(), response));
  }

  ExitCode ShowBatch(const Watch& watch, const keel::WatchBatch& batch) {
    if (batch.events.empty()) {
      context_.Out("progress notify: " + std::to_string(batch.header.revision.value()) + "\n");
    }
    const pb::WatchResponse response = ToResponse(watch.number, batch);
    const ExitCode code = context_.Print(PrintWatch(context_.style(), response));
    return code == ExitCode::kSuccess ? RunPrograms(watch.program, response) : code;
  }

  ExitCode RunPrograms(const std::vector<std::string>& program, const pb::WatchResponse& answer) {
    if (program.empty()) return ExitCode::kSuccess;
    for (const mvccpb::Event& event : answer.events()) {
      const bool put = event.type() == mvccpb::Event::PUT;
      const auto ended = RunProgram(
          program, {"ETCD_WATCH_REVISION=" + std::to_string(answer.header().revision()),
                    std::string("ETCD_WATCH_EVENT_TYPE=") + (put ? "\"PUT\"" : "\"DELETE\""),
                    "ETCD_WATCH_KEY=" + Quote(event.kv().key()),
                    "ETCD_WATCH_VALUE=" + Quote(event.kv().value())});
      if (ended.ok() && *ended == 0) continue;
      const std::string why = ended.ok() ? "exit status " + std::to_string(*ended)
                                         : std::string(ended.status().message());
      std::vector<std::string> quoted;
      for (const std::string& word : program) quoted.push_back(Quote(word));
      context_.terminal().Note("command [" + Join(quoted, " ") + "] error (" + why + ")");
      return ExitCode::kError;
    }
    return ExitCode::kSuccess;
  }

  CommandContext& context_;
  std::atomic<bool> stopped_ = false;
  Mutex mutex_;
  std::vector<std::shared_ptr<Watch>> watches_ KEEL_GUARDED_BY(mutex_);
  int64_t last_number_ KEEL_GUARDED_BY(mutex_) = 0;
};

// Handles one line of the interactive mode.
void HandleLine(CommandContext& context, const std::string& line, Watches* watches) {
  const auto refuse = [&](const std::string& words) { context.terminal().Note(words); };
  const auto words = SplitWords(line);
  if (!words.ok() || words->empty()) {
    return refuse("Invalid command: " + line + " (watch and progress supported)");
  }
  if (words->front() == "progress") return watches->RequestProgress();
  if (words->front() != "watch") {
    return refuse("Invalid command " + line + " (only support watch)");
  }
  FlagValues flags;
  flags.Declare(context.command().flags);
  const auto arguments = TakeFlags(std::span(*words).subspan(1), &flags);
  if (!arguments.ok()) {
    return refuse("Invalid command " + line + " (" + std::string(arguments.status().message()) +
                  ")");
  }
  auto command = WatchRequestOf(context, flags, *arguments);
  if (!command.ok()) {
    return refuse("Invalid command " + line + " (" + std::string(command.status().message()) + ")");
  }
  watches->Add(*std::move(command));
}

// Reads the lines on this thread and shows the events on another one.
ExitCode RunInteractive(CommandContext& context) {
  Watches watches(&context);
  ExitCode shown = ExitCode::kSuccess;
  std::atomic<bool> failed = false;
  std::thread show([&] {
    shown = watches.Show(/*more_may_be_added=*/true);
    failed = shown != ExitCode::kSuccess;
  });
  while (const auto line = context.terminal().ReadLine()) {
    if (failed) break;
    HandleLine(context, *line, &watches);
  }
  watches.Stop();
  show.join();
  if (failed) return shown;
  if (interrupt::StopRequested()) return ExitCode::kInterrupted;
  return context.Fail(ExitCode::kInvalidInput, "error reading watch request line: EOF");
}

ExitCode RunWatch(CommandContext& context) {
  WatchCommand command;
  const bool is_interactive = context.flags().Switch("interactive");
  if (!is_interactive) {
    auto parsed = WatchRequestOf(context, context.flags(), context.arguments());
    if (parsed.status().code() == Code::kInvalidArgument) {
      return context.Fail(ExitCode::kBadArguments, parsed.status().message());
    }
    if (!parsed.ok()) return context.Fail(parsed.status());
    command = *std::move(parsed);
  }
  // Fail now if there is no leader. Later, the watch waits for one without a timeout.
  if (const Status status = context.calls().AwaitLeader(); !status.ok()) {
    return context.Fail(status);
  }
  if (is_interactive) return RunInteractive(context);
  Watches watches(&context);
  watches.Add(std::move(command));
  return watches.Show(/*more_may_be_added=*/false);
}

constexpr Flag kWatchFlags[] = {
    {"interactive", 'i', FlagKind::kSwitch, "false", "read what to watch from standard input"},
    {"prefix", 0, FlagKind::kSwitch, "false", "watch all keys that begin with the key"},
    {"rev", 0, FlagKind::kText, "0",
     "start at this revision or moment, such as 15m (0: only new changes)"},
    {"prev-kv", 0, FlagKind::kSwitch, "false", "also show the previous value of each key"},
    {"progress-notify", 0, FlagKind::kSwitch, "false",
     "ask the server for regular progress reports"},
};
constexpr std::string_view kWatchDetails =
    "If there is a program after --, it runs for each event, with ETCD_WATCH_REVISION,\n"
    "ETCD_WATCH_EVENT_TYPE, ETCD_WATCH_KEY and ETCD_WATCH_VALUE in its environment.\n"
    "ETCDCTL_WATCH_KEY and ETCDCTL_WATCH_RANGE_END replace the arguments. With --interactive,\n"
    "each line of standard input is `watch [options] KEY [RANGE_END] [-- PROGRAM]` or\n"
    "`progress`. If the member fails, the watch continues on another one.\n";

const Registration kWatchCommand(
    heading::kKeys, 70,
    {{"watch", "[options] [key or prefix] [range_end] [--] [exec-command arg1 arg2 ...]",
      "Shows changes of keys as they happen", RunWatch, kWatchDetails, kWatchFlags}});

}  // namespace
}  // namespace keel::ctl
