// rollout start, widen, promote and abort. The server has the rules; these commands only wait for
// the instances, and print.
#include <algorithm>
#include <chrono>
#include <utility>

#include "api/errors/list.h"
#include "base/text.h"
#include "keel/kv.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/config/input.h"
#include "tools/keelctl/commands/rollout/common.h"
#include "tools/keelctl/output/print_changes.h"
#include "tools/keelctl/rollout/describe.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

using Objection = api::ReleaseObjection;
using RolloutClock = std::chrono::steady_clock;
using StepRequest = api::ReleaseStepRequest;
using StepResponse = api::ReleaseStepResponse;

// The report of an instance that has died stays for ten seconds.
constexpr std::chrono::seconds kSilenceMax(15);
// An instance that has restarted counts after 30 seconds.
constexpr std::chrono::seconds kAcceptanceWaitMax(45);
// In a longer outage, running instances may lose their leases, and then they make new reports too.
constexpr std::chrono::seconds kHarmlessOutageMax(5);

// ---- requests ----

Status ReadValues(const CommandContext& context, StepRequest* request) {
  KEEL_ASSIGN_OR_RETURN(const document::Keys keys, ReadConfigFiles(context));
  if (keys.contains("")) return InvalidArgument("a config cannot have an empty name at the top");
  for (const auto& [name, value] : keys) {
    api::ConfigValue* const added = request->add_values();
    added->set_name(name);
    added->set_value(value);
  }
  request->set_prune(context.flags().Switch("prune"));
  return {};
}

Status ReadTarget(const FlagValues& flags, StepRequest* request) {
  releases::Labels labels;
  for (const std::string& label : flags.All("label")) {
    if (!IsUtf8(label)) return InvalidArgument("--label must be UTF-8 text");
    KEEL_RETURN_IF_ERROR(releases::AddLabels(label, &labels));
  }
  if (!flags.IsSet("percent") && labels.empty())
    return InvalidArgument("choose the instances with --percent N, --label NAME=VALUE or both");
  const int64_t percent = flags.IsSet("percent") ? flags.Integer("percent") : 100;
  if (percent < 1 || percent > 100)
    return InvalidArgument("--percent must be a whole number from 1 to 100");
  request->mutable_target()->set_percent(static_cast<int32_t>(percent));
  for (const auto& [name, value] : labels) {
    api::ReleaseTarget::Label* const added = request->mutable_target()->add_labels();
    added->set_name(name);
    added->set_value(value);
  }
  request->set_needs_instance(flags.Switch("wait"));
  return {};
}

Result<StepResponse> TakeStep(CommandContext& context, const StepRequest& request) {
  return context.calls().Any<StepResponse>(method::kTakeReleaseStep, request);
}

// ---- waiting ----

struct AdoptionWait {
  int64_t seen_revision = 0;  // the release had started by then
  RolloutClock::duration timeout;
  RolloutClock::duration soak = {};  // counts from the first time that all run the candidate
  // Right after a step, an instance that restarts has probably crashed because of it.
  bool allows_restarts = false;
};

// Notices failovers and pauses of the cluster. Both prolong the lease of an instance that has died.
class Disruptions {
 public:
  // Returns whether there was one since the last read, which was `gap` ago.
  bool OnRead(Term term, RolloutClock::duration gap) {
    gap_min_ = std::min(gap_min_, gap);
    return std::exchange(term_, term) != term || gap - gap_min_ > kPauseMin;
  }

 private:
  // The leader prolongs leases after a pause of two seconds.
  static constexpr std::chrono::milliseconds kPauseMin{1'500};

  Term term_;
  RolloutClock::duration gap_min_ = RolloutClock::duration::max();
};

// Returns whether waiting is pointless, because an objection will stay or the candidate has failed.
bool IsDecided(const api::ReleaseAdoption& adoption, bool allows_restarts) {
  const auto has_failed = [&](const Objection& objection) {
    return objection.kind() == Objection::REJECTED ||
           (objection.kind() == Objection::STOPPED &&
            !(objection.is_temporary() && allows_restarts));
  };
  const auto& all = adoption.objections();
  return std::ranges::any_of(all, has_failed) ||
         (!all.empty() && std::ranges::none_of(all, &Objection::is_temporary));
}

Result<api::ReleaseAdoption> FindAdoption(const api::DescribeReleaseResponse& config,
                                          int64_t seen_revision) {
  if (!config.has_release() || config.release().start_revision() > seen_revision)
    return FailedPrecondition("somebody else has ended the release");
  if (!config.release().problem().empty()) return FailedPrecondition(config.release().problem());
  if (config.release().has_adoption()) return config.release().adoption();
  return PermissionDenied("you may not read the reports of the instances");
}

// Asks the server until the candidate has passed or failed. It outlasts failures of the cluster
// within the timeout.
Result<api::ReleaseAdoption> AwaitAdoption(CommandContext& context, const std::string& prefix,
                                           AdoptionWait wait) {
  const auto start = RolloutClock::now();
  std::optional<RolloutClock::time_point> soak_end;
  auto deadline = start + wait.timeout;
  Disruptions disruptions;
  bool has_printed = false;
  auto last_read = start;
  while (!interrupt::StopRequested()) {
    const auto began = RolloutClock::now();
    const auto config = DescribeConfig(context, prefix);
    const auto now = RolloutClock::now();
    const bool is_over = now >= std::max(deadline, soak_end.value_or(start));
    if (config.ok()) {
      const RolloutClock::duration gap = now - std::exchange(last_read, now);
      wait.allows_restarts |= gap > kHarmlessOutageMax;
      KEEL_ASSIGN_OR_RETURN(const auto adoption, FindAdoption(*config, wait.seen_revision));
      const bool is_accepted = adoption.objections().empty();
      if (IsDecided(adoption, wait.allows_restarts) || (is_over && !is_accepted)) return adoption;
      const auto settled = now + std::min<RolloutClock::duration>(wait.soak, kSilenceMax);
      const Term term(config->header().raft_term());
      if (disruptions.OnRead(term, gap) && soak_end.has_value() && *soak_end < settled) {
        if (now >= deadline)
          return Unavailable("the cluster was too unstable to show a crash within --timeout");
        context.terminal().Note("A failover or a pause can hide a crash. Watching for longer.");
        soak_end = settled;
      }
      // The soak begins again, so that an instance cannot pass between two bouts of illness.
      if (adoption.unhealthy() > 0 && soak_end.has_value()) {
        if (now >= deadline) return adoption;
        soak_end = now + wait.soak;
      }
      if (is_accepted) {
        if (!soak_end.has_value() && wait.soak > std::chrono::seconds(1)) {
          context.terminal().Note(
              "The chosen instances run it. Watching them until --soak is over.");
        }
        if (!soak_end.has_value()) {
          soak_end = now + wait.soak;
          deadline = *soak_end + wait.timeout;
        }
        if (now >= *soak_end) return adoption;
      } else if (now - start > std::chrono::seconds(1) && !std::exchange(has_printed, true)) {
        context.terminal().Note("Waiting, because " + DescribeObjection(adoption.objections(0)));
      }
    } else if (is_over || config.status().code() == Code::kPermissionDenied ||
               config.status().code() == Code::kFailedPrecondition) {
      return config.status();
    }
    // Thousands of reports take a while to read, and the cluster has other work.
    const RolloutClock::duration pause = std::chrono::milliseconds(soak_end.has_value() ? 250 : 50);
    interrupt::SleepUntil(now + std::clamp<RolloutClock::duration>(4 * (now - began), pause,
                                                                   std::chrono::seconds(1)));
  }
  return Cancelled("interrupted");
}

// These instances cause no objection, but they may be the first signs of a bad candidate.
void WarnOfInstances(const CommandContext& context, const api::ReleaseAdoption& adoption) {
  const auto warn = [&](int64_t count, const std::string& words) {
    if (count == 0) return;
    context.terminal().Note("Warning: " + CountInstances(count) + words +
                            ": see keelctl instances.");
  };
  warn(adoption.stopped(), " stopped since the last step");
  warn(adoption.still_unhealthy(), " stayed unhealthy with the candidate");
}

// Widens or promotes the release after the instances have had their say.
Result<StepResponse> TakeStepIfAccepted(CommandContext& context, StepRequest request) {
  if (context.flags().Switch("force")) {
    for (int kind = Objection::REJECTED; kind <= Objection::Kind_MAX; ++kind)
      request.add_overruled(static_cast<Objection::Kind>(kind));
    return TakeStep(context, request);
  }
  KEEL_ASSIGN_OR_RETURN(const auto config, DescribeConfig(context, request.prefix()));
  request.set_seen_revision(config.header().revision());
  if (!config.has_release()) return TakeStep(context, request);  // for its error
  KEEL_ASSIGN_OR_RETURN(const api::ReleaseAdoption adoption,
                        AwaitAdoption(context, request.prefix(),
                                      {.seen_revision = request.seen_revision(),
                                       .timeout = kAcceptanceWaitMax,
                                       .allows_restarts = true}));
  if (!adoption.objections().empty()) {
    return FailedPrecondition(
        DescribeObjections(adoption) + "Nothing was written. " +
        (adoption.needing_restart() > 0 ? "Restart those instances, a" : "A") +
        "bort the release, or add --force.");
  }
  if (adoption.chosen() == 0)
    context.terminal().Note("Warning: no running instance has tried the candidate.");
  WarnOfInstances(context, adoption);
  return TakeStep(context, request);
}

// ---- steps ----

void PrintStep(CommandContext& context, const std::string& text, const JsonObject& json) {
  context.Out((WantsJson(context) ? json.End() : text) + "\n");
}

JsonObject StepJson(const StepRequest& request, const StepResponse& step) {
  return JsonObject()
      .Text("prefix", request.prefix())
      .Text("version", step.version())
      .Unsigned("revision", step.is_written() ? step.header().revision() : 0);
}

void PrintChanges(CommandContext& context, const StepRequest& request, const StepResponse& step) {
  if (WantsJson(context)) return;
  context.Out(DiffText(context.terminal(), ToChanges(request.prefix(), step.changes())));
}

// Ends the release that had started by this revision. The request cannot hit a later release, so it
// is repeated at another member after a failure.
Result<StepResponse> Abort(const CallsOptions& options, const std::string& prefix,
                           int64_t seen_revision) {
  StepRequest abort;
  abort.set_prefix(prefix);
  abort.set_step(StepRequest::ABORT);
  abort.set_seen_revision(seen_revision);
  const Result<StepResponse> step =
      Calls(options).Any<StepResponse>(method::kTakeReleaseStep, abort, {.is_idempotent = true});
  if (!HasReason(step.status(), ApiError::kNoRelease)) return step;
  return FailedPrecondition(
      "the release has ended, by an earlier attempt of this command or by somebody else");
}

// Aborts a release whose candidate has failed, and returns what became of it.
std::string AbortFailed(CommandContext& context, const std::string& prefix, int64_t seen_revision,
                        bool* is_aborted) {
  CallsOptions options = context.calls().options();
  options.note = "aborted by --wait";
  const Status status = Abort(options, prefix, seen_revision).status();
  *is_aborted = status.ok();
  if (status.ok()) return "The release was aborted.";
  return "The abort has failed (" + DescribeFailure(status) + "): see keelctl rollout status.";
}

// Follows --wait for a release that has just been written, and prints the result.
Status FinishStep(CommandContext& context, const StepRequest& request, const StepResponse& step) {
  if (step.chosen() == 0) {
    context.terminal().Note(
        "Warning: no instance gets the candidate now; keelctl instances lists " +
        CountInstances(step.instances()) + " for this prefix.");
  }
  JsonObject json = StepJson(request, step);
  const std::string text = "The candidate " + step.version() + " goes to " +
                           DescribeTargets(ToTargets(step.targets())) + ": " +
                           CountInstances(step.chosen()) + " now.";
  if (!context.flags().Switch("wait")) {
    PrintStep(context, text, json.Unsigned("chosen", step.chosen()));
    return {};
  }
  if (!WantsJson(context)) context.Out(text + "\n");
  const int64_t revision = step.header().revision();
  const Result<api::ReleaseAdoption> adoption =
      AwaitAdoption(context, request.prefix(),
                    {.seen_revision = revision,
                     .timeout = ToMilliseconds(context.flags().DurationUs("timeout")),
                     .soak = ToMilliseconds(context.flags().DurationUs("soak"))});
  if (!adoption.ok()) {
    context.terminal().Note(
        "This command has not aborted the release: see keelctl rollout status.");
    return adoption.status();
  }
  json.Raw("instances", AdoptionJson(*adoption).End());
  if (adoption->objections().empty()) {
    WarnOfInstances(context, *adoption);
    PrintStep(context,
              "It runs on " + CountInstances(adoption->running()) + ", and none has rejected it.",
              json.Bool("aborted", false));
    return {};
  }
  // An abort would take the candidate away before the instances can try it.
  const bool needs_only_restarts =
      adoption->objections(0).kind() == Objection::NEEDS_RESTART && adoption->unhealthy() == 0;
  bool is_aborted = false;
  const std::string ending =
      needs_only_restarts
          ? "The release goes on. Restart those instances, and then widen or promote it."
          : AbortFailed(context, request.prefix(), revision, &is_aborted);
  if (WantsJson(context)) PrintStep(context, "", json.Bool("aborted", is_aborted));
  return FailedPrecondition(DescribeObjections(*adoption) + ending);
}

Status StartRelease(CommandContext& context, const StepRequest& request) {
  KEEL_ASSIGN_OR_RETURN(const StepResponse step, TakeStep(context, request));
  if (step.changes().empty()) {
    PrintStep(context, "no changes, so no release was started", StepJson(request, step));
    return {};
  }
  PrintChanges(context, request, step);
  if (!request.dry_run()) return FinishStep(context, request, step);
  PrintStep(context,
            "The candidate would go to " + CountInstances(step.chosen()) +
                " (dry run: nothing was written).",
            StepJson(request, step)
                .Unsigned("chosen", step.chosen())
                .Raw("changes", ChangesJson(ToChanges(request.prefix(), step.changes()))));
  return {};
}

Status WidenRelease(CommandContext& context, const StepRequest& request) {
  KEEL_ASSIGN_OR_RETURN(const StepResponse step, TakeStepIfAccepted(context, request));
  return FinishStep(context, request, step);
}

Status PromoteRelease(CommandContext& context, const StepRequest& request) {
  KEEL_ASSIGN_OR_RETURN(const StepResponse step, TakeStepIfAccepted(context, request));
  PrintStep(context,
            "Promoted " + step.version() + " at revision " +
                std::to_string(step.header().revision()) + ": " +
                CountChanges(ToChanges(request.prefix(), step.changes())) + ".",
            StepJson(request, step));
  return {};
}

Status AbortRelease(CommandContext& context, const StepRequest& request) {
  KEEL_ASSIGN_OR_RETURN(const auto release,
                        context.calls().client().Get(releases::ReleaseKey(request.prefix())));
  if (!release.has_value())
    return FailedPrecondition(Quote(request.prefix()) + " has no release in progress");
  KEEL_ASSIGN_OR_RETURN(const StepResponse step,
                        Abort(context.calls().options(), request.prefix(),
                              static_cast<int64_t>(release->create_revision.value())));
  PrintStep(context, "Aborted the release. All instances return to the promoted version.",
            StepJson(request, step));
  return {};
}

ExitCode RunStep(CommandContext& context, StepRequest::Step step,
                 Status (*run)(CommandContext&, const StepRequest&), StepRequest request = {}) {
  request.set_step(step);
  return RunWithRollout(context, PrefixNeed::kRequired,
                        [&](CommandContext& /*same*/, const std::string& prefix) {
                          request.set_prefix(prefix);
                          return run(context, request);
                        });
}

ExitCode RunRolloutStart(CommandContext& context) {
  const FlagValues& flags = context.flags();
  if (!flags.IsSet("file"))
    return context.Fail(ExitCode::kBadArguments, "rollout start takes its files by -f");
  StepRequest request;
  if (const Status bad = ReadTarget(flags, &request); !bad.ok())
    return context.Fail(ExitCode::kBadArguments, bad.message());
  if (const Status bad = ReadValues(context, &request); !bad.ok())
    return FailToReadFile(context, bad);
  request.set_dry_run(flags.Switch("dry-run"));
  return RunStep(context, StepRequest::START, StartRelease, std::move(request));
}

ExitCode RunRolloutWiden(CommandContext& context) {
  StepRequest request;
  if (const Status bad = ReadTarget(context.flags(), &request); !bad.ok())
    return context.Fail(ExitCode::kBadArguments, bad.message());
  return RunStep(context, StepRequest::WIDEN, WidenRelease, std::move(request));
}

ExitCode RunRolloutPromote(CommandContext& context) {
  return RunStep(context, StepRequest::PROMOTE, PromoteRelease);
}

ExitCode RunRolloutAbort(CommandContext& context) {
  return RunStep(context, StepRequest::ABORT, AbortRelease);
}

constexpr Flag kPercentFlag = {"percent", 0, FlagKind::kInteger, "",
                               "choose this share of the instances, from 1 to 100"};
constexpr Flag kChosenLabelFlag = {
    "label", 0, FlagKind::kText, "",
    "choose the instances with this label, such as zone=a or instance=web-1; may be repeated"};
constexpr Flag kRolloutWaitFlag = {
    "wait", 0, FlagKind::kSwitch, "false",
    "wait until the chosen instances run the candidate; abort if one rejects it"};
constexpr Flag kRolloutTimeoutFlag = {"timeout", 0, FlagKind::kDuration, "1m",
                                      "with --wait, also abort after this time"};
constexpr Flag kRolloutSoakFlag = {
    "soak", 0, FlagKind::kDuration, "15s",
    "with --wait, watch the instances for this long; a crash shows after 10s"};
constexpr Flag kDespiteRejectionFlag = {"force", 0, FlagKind::kSwitch, "false",
                                        "continue even if instances reject the candidate, are "
                                        "unhealthy, have stopped, or do not run it"};

constexpr Flag kRolloutStartFlags[] = {
    kRolloutPrefixFlag,
    kConfigFileFlag,
    kPercentFlag,
    kChosenLabelFlag,
    kRolloutWaitFlag,
    kRolloutTimeoutFlag,
    kRolloutSoakFlag,
    kNoteFlag,
    {"dry-run", 0, FlagKind::kSwitch, "false", "show and check the candidate, but write nothing"},
    kConfigPruneFlag,
    kConfigFormatFlag,
    kConfigDepthFlag,
};
constexpr std::string_view kRolloutStartDetails =
    "The new config is called the candidate. It has the keys that `keelctl apply` would leave.\n"
    "An instance is chosen if it falls within --percent and matches every --label; the same\n"
    "flags always choose the same instances. Other clients see the candidate only after `rollout\n"
    "promote`.\n\n"
    "Example:\n"
    "  keelctl rollout start -f shop.yaml --prefix config/shop/ --percent 10 --wait -m 'raise the "
    "limit'\n"
    "  keelctl rollout widen --prefix config/shop/ --percent 50 --wait\n"
    "  keelctl rollout promote --prefix config/shop/\n";
constexpr Flag kRolloutWidenFlags[] = {kRolloutPrefixFlag,   kPercentFlag,        kChosenLabelFlag,
                                       kRolloutWaitFlag,     kRolloutTimeoutFlag, kRolloutSoakFlag,
                                       kDespiteRejectionFlag};
constexpr Flag kRolloutPromoteFlags[] = {kRolloutPrefixFlag, kDespiteRejectionFlag, kNoteFlag};
constexpr Flag kRolloutAbortFlags[] = {
    kRolloutPrefixFlag,
    {"note", 'm', FlagKind::kText, "", "the reason, which the history of __keel/releases/ shows"},
};

const Registration kRolloutCommands(
    heading::kConfig, 30,
    {{"rollout start", "--prefix <prefix> -f <file> [options]",
      "Starts a canary release of a new config to some instances", RunRolloutStart,
      kRolloutStartDetails, kRolloutStartFlags},
     {"rollout widen", "--prefix <prefix> [options]", "Sends the candidate to more instances",
      RunRolloutWiden, "", kRolloutWidenFlags},
     {"rollout promote", "--prefix <prefix> [options]",
      "Makes the candidate the config of all instances", RunRolloutPromote, "",
      kRolloutPromoteFlags},
     {"rollout abort", "--prefix <prefix> [options]",
      "Aborts a release, and rolls its instances back", RunRolloutAbort, "", kRolloutAbortFlags}},
    "Staged releases of config");

}  // namespace
}  // namespace keel::ctl
