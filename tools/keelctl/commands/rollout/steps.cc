// rollout propose, withdraw, start, widen, promote and abort.
#include <algorithm>
#include <chrono>
#include <utility>

#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/commands/config/input.h"
#include "tools/keelctl/commands/rollout/common.h"
#include "tools/keelctl/output/print_changes.h"
#include "tools/keelctl/rollout/describe.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

using RolloutClock = std::chrono::steady_clock;
using Reports = std::vector<StoredReport>;

// The report of an instance that has died stays for ten seconds.
constexpr std::chrono::seconds kSilenceMax(15);
// In a longer outage, running instances may lose their leases, and then they make new reports too.
constexpr std::chrono::seconds kHarmlessOutageMax(5);

void PrintStep(Context& context, const std::string& text, const JsonObject& json) {
  context.Out((WantsJson(context) ? json.End() : text) + "\n");
}

JsonObject StepJson(const Rollout& rollout, const std::string& version, Revision revision) {
  return JsonObject()
      .Text("prefix", rollout.prefix())
      .Text("version", version)
      .Unsigned("revision", revision.value());
}

// Returns the config as `apply` would leave it.
client::ConfigValues MergeFiles(const Context& context, const RolloutState& state,
                                client::ConfigValues files) {
  if (!context.flags().Switch("prune"))
    files.insert(state.promoted.values.begin(), state.promoted.values.end());
  return files;
}

Result<client::ConfigValues> ReadCandidateFiles(const Context& context) {
  KEEL_ASSIGN_OR_RETURN(const schema::Keys keys, ReadConfigFiles(context));
  if (keys.contains("")) return InvalidArgument("a config cannot have an empty name at the top");
  return client::ConfigValues(keys.begin(), keys.end());
}

Result<client::Release::Target> TargetOf(const FlagValues& flags) {
  client::Release::Target target{.percent = 100};
  for (const std::string& label : flags.All("label"))
    KEEL_RETURN_IF_ERROR(client::AddLabels(label, &target.labels));
  if (!flags.IsSet("percent")) {
    if (target.labels.empty())
      return InvalidArgument("choose the instances with --percent N, --label NAME=VALUE or both");
    return target;
  }
  if (flags.Integer("percent") < 1 || flags.Integer("percent") > 100) {
    return InvalidArgument("--percent must be a whole number from 1 to 100");
  }
  target.percent = static_cast<int>(flags.Integer("percent"));
  return target;
}

// A program that crashes is usually started again, so a new report does not make up for a lost one.
uint64_t CountStopped(const client::Release& release, const Uptake& uptake) {
  return release.chosen - std::min<uint64_t>(release.chosen, uptake.chosen - uptake.newcomers);
}

// An instance that crashes cannot report a rejection. A few may stop for other reasons.
bool HaveManyStopped(const client::Release& release, const Uptake& uptake) {
  return release.chosen > 0 && 2 * CountStopped(release, uptake) >= release.chosen;
}

// Returns why the candidate should not go further, or "".
std::string FindObjection(const client::Release& release, const Uptake& uptake) {
  if (!uptake.rejecting.empty()) {
    return CountInstances(uptake.rejecting.size()) +
           " rejected the candidate:" + DescribeRejections(uptake);
  }
  if (HaveManyStopped(release, uptake)) {
    return std::to_string(CountStopped(release, uptake)) + " of " + std::to_string(release.chosen) +
           " chosen instances have stopped, perhaps because of the candidate";
  }
  if (uptake.silent.empty()) return "";
  return "these chosen instances do not run the candidate: " + ListSomeNames(uptake.silent);
}

struct UptakeWait {
  RolloutClock::duration timeout;
  RolloutClock::duration soak = {};   // counts from the first time that all run the candidate
  std::optional<Revision> step = {};  // instances that start after it replace no stopped ones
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

// Reads the reports until the candidate has passed or failed. It outlasts failures of the cluster
// within the timeout.
Result<Uptake> AwaitUptake(const Context& context, const Rollout& rollout,
                           const client::Release& release, const UptakeWait& wait) {
  const auto start = RolloutClock::now();
  std::optional<RolloutClock::time_point> soak_end;
  auto deadline = start + wait.timeout;
  Disruptions disruptions;
  bool has_printed = false;
  auto last_read = start;
  std::optional<Revision> step = wait.step;
  while (!interrupt::StopRequested()) {
    const auto began = RolloutClock::now();
    const Result<Reports> reports = rollout.ReadReports();
    const Result<Term> term = reports.ok() ? rollout.ReadTerm() : Result<Term>(reports.status());
    const auto now = RolloutClock::now();
    const bool is_over = now >= std::max(deadline, soak_end.value_or(start));
    if (term.ok()) {
      const RolloutClock::duration gap = now - std::exchange(last_read, now);
      if (gap > kHarmlessOutageMax) step.reset();
      Uptake uptake = rollout.CountUptake(release, *reports, step);
      if (!uptake.rejecting.empty() || HaveManyStopped(release, uptake)) return uptake;
      if (is_over && !uptake.silent.empty()) return uptake;
      const auto settled = now + std::min<RolloutClock::duration>(wait.soak, kSilenceMax);
      if (disruptions.OnRead(*term, gap) && soak_end.has_value() && *soak_end < settled) {
        if (now >= deadline)
          return Unavailable("the cluster was too unsteady to show a crash within --timeout");
        context.terminal().Note("A failover or a pause can hide a crash. Watching for longer.");
        soak_end = settled;
      }
      if (uptake.silent.empty()) {
        if (!soak_end.has_value() && wait.soak > std::chrono::seconds(1)) {
          context.terminal().Note(
              "The chosen instances run it. Watching them until --soak is over.");
        }
        if (!soak_end.has_value()) {
          soak_end = now + wait.soak;
          deadline = *soak_end + wait.timeout;
        }
        if (now >= *soak_end) return uptake;
      } else if (now - start > std::chrono::seconds(1) && !std::exchange(has_printed, true)) {
        context.terminal().Note("Waiting for " + ListSomeNames(uptake.silent) +
                                " to report the candidate.");
      }
    } else if (is_over || term.status().code() == Code::kPermissionDenied) {
      return term.status();
    }
    // Thousands of reports take a while to read, and the cluster has other work.
    const RolloutClock::duration pause = std::chrono::milliseconds(soak_end.has_value() ? 250 : 50);
    interrupt::SleepUntil(now + std::clamp<RolloutClock::duration>(4 * (now - began), pause,
                                                                   std::chrono::seconds(1)));
  }
  return Cancelled("interrupted");
}

// Returns the state after the instances have had their say.
Result<RolloutState> ReadIfAccepted(const Context& context, const Rollout& rollout) {
  KEEL_ASSIGN_OR_RETURN(RolloutState state, rollout.Read());
  KEEL_RETURN_IF_ERROR(state.CheckPromotable());
  if (context.flags().Switch("force")) return state;
  KEEL_ASSIGN_OR_RETURN(const Uptake uptake,
                        AwaitUptake(context, rollout, *state.release, {kSilenceMax}));
  const std::string objection = FindObjection(*state.release, uptake);
  if (!objection.empty()) {
    return FailedPrecondition(objection +
                              "\nNothing was written. Abort the release, or add --force.");
  }
  if (uptake.chosen == 0)
    context.terminal().Note("Warning: no running instance has tried the candidate.");
  return state;
}

// Returns how many instances the release chooses. --wait would prove nothing without one.
Result<uint64_t> CountChosen(const Context& context, const Rollout& rollout,
                             const client::Release& release) {
  KEEL_ASSIGN_OR_RETURN(const Reports reports, rollout.ReadReports());
  const uint64_t chosen = rollout.CountUptake(release, reports).chosen;
  if (chosen > 0) return chosen;
  const std::string words =
      reports.empty() ? "no running instance has loaded the prefix " + Quote(rollout.prefix())
                      : "these flags choose none of the " + std::to_string(reports.size()) +
                            " that keelctl instances lists";
  if (context.flags().Switch("wait")) {
    return FailedPrecondition("nothing was written, because --wait needs a chosen instance: " +
                              words);
  }
  context.terminal().Note("Warning: no instance gets the candidate now: " + words + ".");
  return chosen;
}

struct StepRevisions {
  Revision started;  // of the release
  Revision step;
};

// Follows --wait for a release that has just been written, and prints the result.
Status FinishStep(Context& context, const Rollout& rollout, const client::Release& release,
                  StepRevisions revisions) {
  JsonObject json = StepJson(rollout, release.version, revisions.step);
  const std::string text = "The candidate " + release.version + " goes to " +
                           DescribeTargets(release) + ": " + CountInstances(release.chosen) +
                           " now.";
  if (!context.flags().Switch("wait")) {
    PrintStep(context, text, json.Unsigned("chosen", release.chosen));
    return {};
  }
  if (!WantsJson(context)) context.Out(text + "\n");
  const Result<Uptake> uptake =
      AwaitUptake(context, rollout, release,
                  {.timeout = ToMilliseconds(context.flags().DurationUs("timeout")),
                   .soak = ToMilliseconds(context.flags().DurationUs("soak")),
                   .step = revisions.step});
  if (!uptake.ok()) {
    context.terminal().Note("The release goes on: see keelctl rollout status.");
    return uptake.status();
  }
  const std::string objection = FindObjection(release, *uptake);
  if (!objection.empty()) {
    const Status aborted = rollout.Abort(revisions.started, "aborted by --wait").status();
    if (WantsJson(context)) {
      PrintStep(context, "",
                json.Raw("instances", UptakeJson(*uptake).End()).Bool("aborted", aborted.ok()));
    }
    return FailedPrecondition(objection + "\n" +
                              (aborted.ok() ? "The release was aborted."
                               : aborted.code() == Code::kAborted
                                   ? "Somebody else has ended the release."
                                   : "The release could not be aborted (" +
                                         DescribeFailure(aborted) +
                                         "): run keelctl rollout abort."));
  }
  if (const uint64_t stopped = CountStopped(release, *uptake); stopped > 0) {
    context.terminal().Note("Warning: " + CountInstances(stopped) + " stopped meanwhile.");
  }
  PrintStep(context,
            "It runs on " + CountInstances(uptake->running) + ", and none has rejected it.",
            json.Raw("instances", UptakeJson(*uptake).End()).Bool("aborted", false));
  return {};
}

// Fills in the note and the proposer, if the draft is the one that the releaser has named.
Status TakeDraft(const Context& context, const Rollout& rollout, const RolloutState& state,
                 const StoredConfig& draft, client::Release* release) {
  KEEL_RETURN_IF_ERROR(state.CheckDraft(draft));
  const std::string& id = context.flags().Text("draft");
  if (id != client::ConfigFingerprint(draft.values)) {
    return FailedPrecondition(
        "the draft does not have the id " + Quote(id) +
        ", so it may have been replaced: keelctl rollout status shows its changes and its id");
  }
  const client::Draft parsed = *client::Draft::Parse(draft.head->value);
  release->proposer = rollout.FindAuthor(draft.prefix, draft.head->mod_revision, parsed.proposer);
  if (release->note.empty() && parsed.note.size() <= kNoteBytesMax) release->note = parsed.note;
  return {};
}

// `values` is empty if the candidate comes from the draft.
Status StartRelease(Context& context, const Rollout& rollout, const client::Release::Target& target,
                    client::ConfigValues values) {
  KEEL_ASSIGN_OR_RETURN(const RolloutState state, rollout.Read());
  client::Txn unused;
  KEEL_RETURN_IF_ERROR(rollout.CheckNoOtherRelease(state, &unused));
  if (!state.promoted.temporary_key.empty()) {
    return FailedPrecondition(
        Quote(state.promoted.temporary_key) +
        " has a lease or a TTL, which a release cannot keep: move such keys out of the config");
  }
  client::Release release{.base = state.promoted.version(),
                          .base_revision = state.promoted.read_at,
                          .targets = {target},
                          .note = context.calls().options().note,
                          .releaser = context.calls().options().user};
  std::optional<StoredConfig> draft;
  if (values.empty()) {
    KEEL_ASSIGN_OR_RETURN(draft, rollout.ReadDraft());
    KEEL_RETURN_IF_ERROR(TakeDraft(context, rollout, state, *draft, &release));
  }
  values = draft.has_value() ? draft->values : MergeFiles(context, state, std::move(values));
  release.version = client::ConfigVersion(values);
  const std::vector<client::Change> changes = state.ChangesTo(values);
  if (changes.empty()) {
    PrintStep(context, "no changes, so no release was started",
              StepJson(rollout, release.version, Revision()));
    return {};
  }
  // Versions are short enough for a proposer to make two alike, and instances would not switch.
  if (release.version == release.base) {
    return FailedPrecondition(
        "the candidate has the version of the promoted keys: change any value");
  }
  if (!WantsJson(context)) context.Out(DiffText(context.terminal(), changes));
  KEEL_RETURN_IF_ERROR(rollout.CheckSchemas(state, values));
  KEEL_ASSIGN_OR_RETURN(release.chosen, CountChosen(context, rollout, release));
  if (context.flags().Switch("dry-run")) {
    PrintStep(context,
              "The candidate would go to " + CountInstances(release.chosen) +
                  " (dry run: nothing was written).",
              StepJson(rollout, release.version, Revision())
                  .Unsigned("chosen", release.chosen)
                  .Raw("changes", ChangesJson(changes)));
    return {};
  }
  KEEL_ASSIGN_OR_RETURN(
      const Revision started,
      rollout.Start(state, release, values, draft.has_value() ? &*draft : nullptr));
  return FinishStep(context, rollout, release, {.started = started, .step = started});
}

bool Includes(const client::Release::Target& wide, const client::Release::Target& narrow) {
  return wide.percent >= narrow.percent && std::ranges::includes(narrow.labels, wide.labels);
}

Status WidenRelease(Context& context, const Rollout& rollout,
                    const client::Release::Target& target) {
  KEEL_ASSIGN_OR_RETURN(const RolloutState state, ReadIfAccepted(context, rollout));
  client::Release release = *state.release;
  const auto is_wider = [&](const auto& old) { return Includes(old, target) && old != target; };
  if (std::ranges::any_of(release.targets, is_wider)) {
    return FailedPrecondition("the candidate already goes to " + DescribeTargets(release) +
                              ": to give it to fewer, abort the release and start again");
  }
  std::erase_if(release.targets, [&](const auto& old) { return Includes(target, old); });
  release.targets.push_back(target);
  KEEL_ASSIGN_OR_RETURN(release.chosen, CountChosen(context, rollout, release));
  KEEL_ASSIGN_OR_RETURN(const Revision revision, rollout.Widen(state, release));
  return FinishStep(context, rollout, release,
                    {.started = state.release_key->create_revision, .step = revision});
}

Status ProposeDraft(Context& context, const Rollout& rollout, client::ConfigValues files) {
  KEEL_ASSIGN_OR_RETURN(const RolloutState state, rollout.Read());
  KEEL_ASSIGN_OR_RETURN(const StoredConfig old_draft, rollout.ReadDraft());
  KEEL_RETURN_IF_ERROR(rollout.CheckNoOuterDraft());
  const client::ConfigValues values = MergeFiles(context, state, std::move(files));
  const CallsOptions& options = context.calls().options();
  const client::Draft draft{.version = client::ConfigVersion(values),
                            .base = state.promoted.version(),
                            .note = options.note,
                            .proposer = options.user};
  const std::vector<client::Change> changes = state.ChangesTo(values);
  if (changes.empty()) {
    PrintStep(context, "no changes, so no draft was written",
              StepJson(rollout, draft.version, Revision()));
    return {};
  }
  const auto old =
      old_draft.head.has_value() ? client::Draft::Parse(old_draft.head->value) : std::nullopt;
  const bool is_own = old.has_value() ? old->proposer == draft.proposer : old_draft.values.empty();
  if (!is_own && !context.flags().Switch("force")) {
    return FailedPrecondition("a draft" + (old.has_value() ? " by " + Quote(old->proposer) : "") +
                              " exists: see it with keelctl rollout status --prefix " +
                              Printable(rollout.prefix()) + ", or replace it with --force");
  }
  if (!WantsJson(context)) context.Out(DiffText(context.terminal(), changes));
  // Only a user who may write the keys can have them checked.
  const Status checked = rollout.CheckSchemas(state, values);
  if (checked.code() != Code::kPermissionDenied) KEEL_RETURN_IF_ERROR(checked);
  KEEL_ASSIGN_OR_RETURN(const Revision revision, rollout.Propose(old_draft, draft, values));
  const std::string id = client::ConfigFingerprint(values);
  PrintStep(context,
            "No instance reads the draft. A releaser can start it, and the schemas check it "
            "then:\n  keelctl rollout start --prefix " +
                Printable(rollout.prefix()) + " --draft " + id + " --percent 10 --wait",
            StepJson(rollout, draft.version, revision).Text("id", id));
  return {};
}

Status PromoteRelease(Context& context, const Rollout& rollout) {
  KEEL_ASSIGN_OR_RETURN(const RolloutState state, ReadIfAccepted(context, rollout));
  client::Release release = *state.release;
  const CallsOptions& options = context.calls().options();
  if (!options.note.empty()) release.note = options.note;
  // A user who logs in by certificate does not know the name that the server sees.
  if (release.releaser.empty()) {
    release.releaser =
        rollout.FindAuthor(state.release_key->key, state.release_key->create_revision, "");
  }
  KEEL_ASSIGN_OR_RETURN(const Revision revision,
                        rollout.Promote(state, MakePromotionNote(release)));
  PrintStep(context,
            "Promoted " + release.version + " at revision " + std::to_string(revision.value()) +
                ": " + CountChanges(state.ChangesTo(state.candidate.values)) + ".",
            StepJson(rollout, release.version, revision));
  return {};
}

Status AbortRelease(Context& context, const Rollout& rollout) {
  KEEL_ASSIGN_OR_RETURN(const RolloutState state, rollout.Read());
  if (!state.release_key.has_value()) return state.CheckPromotable();
  KEEL_ASSIGN_OR_RETURN(const Revision revision, rollout.Abort(state.release_key->create_revision,
                                                               context.calls().options().note));
  PrintStep(
      context,
      "Aborted the release. All instances return to version " + state.promoted.version() + ".",
      StepJson(rollout, state.promoted.version(), revision));
  return {};
}

Status WithdrawDraft(Context& context, const Rollout& rollout) {
  KEEL_ASSIGN_OR_RETURN(const StoredConfig draft, rollout.ReadDraft());
  if (!draft.head.has_value()) return FailedPrecondition(Quote(rollout.prefix()) + " has no draft");
  KEEL_ASSIGN_OR_RETURN(const Revision revision, rollout.Withdraw(draft));
  PrintStep(context, "Deleted the draft.", StepJson(rollout, draft.version(), revision));
  return {};
}

ExitCode RunStep(Context& context, const std::function<Status(Context&, const Rollout&)>& step) {
  return RunWithRollout(context, PrefixNeed::kRequired,
                        [&](const Rollout& rollout, const client::Client& /*client*/) {
                          return step(context, rollout);
                        });
}

}  // namespace

ExitCode RunRolloutPropose(Context& context) {
  if (!context.flags().IsSet("file")) {
    return context.Fail(ExitCode::kBadArguments, "rollout propose takes its files by -f");
  }
  const Result<client::ConfigValues> files = ReadCandidateFiles(context);
  if (!files.ok()) return FailToReadFile(context, files.status());
  return RunStep(context, [&](Context& /*same*/, const Rollout& rollout) {
    return ProposeDraft(context, rollout, *files);
  });
}

ExitCode RunRolloutStart(Context& context) {
  const FlagValues& flags = context.flags();
  if (flags.IsSet("file") == flags.IsSet("draft")) {
    return context.Fail(
        ExitCode::kBadArguments,
        "choose one of -f FILE and --draft ID; keelctl rollout status shows the id of a draft");
  }
  const Result<client::Release::Target> target = TargetOf(flags);
  if (!target.ok()) return context.Fail(ExitCode::kBadArguments, target.status().message());
  const Result<client::ConfigValues> files =
      flags.IsSet("file") ? ReadCandidateFiles(context) : client::ConfigValues();
  if (!files.ok()) return FailToReadFile(context, files.status());
  return RunStep(context, [&](Context& /*same*/, const Rollout& rollout) {
    return StartRelease(context, rollout, *target, *files);
  });
}

ExitCode RunRolloutWiden(Context& context) {
  const Result<client::Release::Target> target = TargetOf(context.flags());
  if (!target.ok()) return context.Fail(ExitCode::kBadArguments, target.status().message());
  return RunStep(context, [&](Context& /*same*/, const Rollout& rollout) {
    return WidenRelease(context, rollout, *target);
  });
}

ExitCode RunRolloutPromote(Context& context) { return RunStep(context, PromoteRelease); }
ExitCode RunRolloutAbort(Context& context) { return RunStep(context, AbortRelease); }
ExitCode RunRolloutWithdraw(Context& context) { return RunStep(context, WithdrawDraft); }

}  // namespace keel::ctl
