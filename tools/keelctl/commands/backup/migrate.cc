// migrate, standby and switchover: copy another cluster into this one, and take over from it.
// kv/store/switchover.h explains the fence and the held leases.
#include <sys/stat.h>

#include <algorithm>
#include <chrono>
#include <optional>

#include "api/etcdserverpb/kv.pb.h"
#include "api/etcdserverpb/lease.pb.h"
#include "api/etcdserverpb/maintenance.pb.h"
#include "base/text.h"
#include "base/timestamp.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/commands/all.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/standby/comparison.h"
#include "tools/keelctl/standby/copier.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/shell_command.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

// Copies and hashes read and write more at once than other commands.
constexpr uint64_t kCopyTimeoutUsMin = 30'000'000;

CallsOptions TargetOptions(const CommandContext& context) {
  CallsOptions options = context.settings().calls;
  options.command_timeout_us = std::max(options.command_timeout_us, kCopyTimeoutUsMin);
  if (context.flags().IsSet("to")) options.endpoints = Split(context.flags().Text("to"), ',');
  return options;
}

CallsOptions SourceOptions(const CommandContext& context) {
  const FlagValues& flags = context.flags();
  CallsOptions options = TargetOptions(context);
  options.endpoints = Split(flags.Text("from"), ',');
  if (flags.IsSet("from-cacert") || flags.IsSet("from-cert") || flags.IsSet("from-key")) {
    options.tls = {.certificate_file = flags.Text("from-cert"),
                   .key_file = flags.Text("from-key"),
                   .trusted_ca_file = flags.Text("from-cacert")};
  }
  if (const std::string& login = flags.Text("from-user"); !login.empty()) {
    options.user = login.substr(0, login.find(':'));
    options.password = login.substr(std::min(login.size(), options.user.size() + 1));
  }
  return options;
}

Copier::Options CopierOptions(const CommandContext& context) {
  const CallsOptions source = SourceOptions(context);
  return {.target = TargetOptions(context),
          .source_user = source.user,
          .source_password = source.password};
}

// A directory that only its owner can read, because it gets the source's data. It is removed if it
// is empty in the end.
class WorkDirectory {
 public:
  explicit WorkDirectory(const CommandContext& context) : path_(context.flags().Text("work-dir")) {}
  ~WorkDirectory() {
    if (lock_ == nullptr) return;
    (void)files_.Remove(path_ + "/keelctl.lock");
    (void)files_.RemoveDirectory(path_);
  }

  Status Open() {
    ::mkdir(path_.c_str(), S_IRWXU);  // Lock reports a failure
    auto lock = files_.Lock(path_ + "/keelctl.lock");
    if (!lock.ok()) return lock.status().WithContext("--work-dir");
    lock_ = *std::move(lock);
    return {};
  }
  [[nodiscard]] const std::string& path() const { return path_; }

 private:
  const std::string path_;
  PosixFileSystem files_;
  std::unique_ptr<FileLock> lock_;
};

ExitCode FailToCopy(const CommandContext& context, const Status& status) {
  if (status.code() != Code::kCancelled) return context.Fail(status);
  return context.Fail(ExitCode::kInterrupted, "interrupted; the same command continues the copy");
}

ExitCode FollowUntilPromoted(CommandContext& context, Copier* copier) {
  Status status = copier->Copy(Copier::Round::kCatchUp);
  if (status.ok()) {
    context.Out("The standby has caught up, at revision " +
                std::to_string(copier->revision().value()) +
                ". It follows the source until it is promoted or this command is interrupted.\n");
  }
  while (status.ok()) status = copier->Copy(Copier::Round::kFollow);
  if (status.code() != Code::kAlreadyExists) return FailToCopy(context, status);
  context.Out("The standby has been promoted.\n");
  return ExitCode::kSuccess;
}

// Succeeds if the cluster is no standby in the end, even if the reply to the promotion was lost.
Status Promote(Calls& calls, uint64_t bump_revision, bool holds_leases) {
  api::PromoteRequest request;
  request.set_bump_revision(bump_revision);
  request.set_holds_leases(holds_leases);
  const Status promoted =
      calls
          .Any<api::StandbyResponse>(method::kStandbyPromote, request,
                                     {.uninterruptible = true, .is_idempotent = true})
          .status();
  if (promoted.ok()) return {};
  const auto now = ReadStandby(calls);
  return now.ok() && !now->is_standby() ? Status() : promoted;
}

Result<api::StandbyResponse> SetFence(Calls& source, api::FenceStep step, uint64_t target_id) {
  api::FenceRequest request;
  request.set_fence(step);
  request.set_target_id(target_id);
  return source.Any<api::StandbyResponse>(method::kFence, request, {.is_idempotent = true});
}

// Returns a command for the cluster that `options` reach. It asks for the password.
std::string CommandFor(const CallsOptions& options, const std::string& words) {
  std::string command = "keelctl " + words;
  const auto add = [&command](const std::string& flag, const std::string& value) {
    if (!value.empty()) command += " --" + flag + "=" + ShellQuote(value);
  };
  add("endpoints", Join(options.endpoints, ","));
  add("user", options.user);
  if (options.tls.has_value()) {
    add("cacert", options.tls->trusted_ca_file);
    add("cert", options.tls->certificate_file);
    add("key", options.tls->key_file);
  }
  return command;
}

std::string ExplainHeldLeases(const CallsOptions& target) {
  return "The source can still renew leases, so no lease expires at the target until you have "
         "stopped all members of the source, and run:\n  " +
         CommandFor(target, "switchover confirm") + "\n";
}

class Migration {
 public:
  explicit Migration(CommandContext* context)
      : context_(*context), from_(SourceOptions(*context)) {}

  ExitCode Run() {
    if (context_.flags().Switch("dry-run")) {
      const Status checked = DryRun();
      return checked.ok() ? ExitCode::kSuccess : context_.Fail(checked);
    }
    const auto fenced_revision = CheckFence();
    if (!fenced_revision.ok()) return context_.Fail(fenced_revision.status());
    if (*fenced_revision != 0) return FinishSwitch(*fenced_revision);
    WorkDirectory work(context_);
    if (const Status opened = work.Open(); !opened.ok())
      return context_.Fail(ExitCode::kIo, opened.message());
    Source source(&from_, &context_.terminal(), work.path());
    Copier copier(&source, CopierOptions(context_), &context_.terminal());
    if (const Status verified = CopyAndVerify(&copier); !verified.ok())
      return FailToCopy(context_, verified);
    if (!context_.flags().Switch("switch")) {
      context_.Out(DescribeComparison() +
                   "To switch over, interrupt this command and run it with --switch.\n");
      return FollowUntilPromoted(context_, &copier);
    }
    if (const Status switched = Switch(&copier); !switched.ok())
      return FailToCopy(context_, switched);
    return context_.Print(Report(copier.revision().value(), copier.leases()));
  }

 private:
  using Clock = std::chrono::steady_clock;

  Status DryRun() {
    const auto source = from_.Any<pb::StatusResponse>(method::kStatus, pb::StatusRequest());
    if (!source.ok())
      return Status(source.status().code(), "the source: " + DescribeFailure(source.status()));
    pb::RangeRequest all;
    all.set_key(std::string(1, '\0'));
    all.set_range_end(all.key());
    all.set_count_only(true);
    KEEL_ASSIGN_OR_RETURN(const auto count, from_.Any<pb::RangeResponse>(method::kRange, all));
    Calls to(TargetOptions(context_));
    KEEL_ASSIGN_OR_RETURN(const api::StandbyResponse standby, ReadStandby(to));
    KEEL_RETURN_IF_ERROR(CheckTarget(standby, source->header().cluster_id()));
    const std::string size = HumanBytes(static_cast<uint64_t>(source->dbsize()));
    context_.Out("The source is the cluster " + Hex(source->header().cluster_id()) + ", version " +
                 source->version() + ", with " + std::to_string(count.count()) +
                 " keys at revision " + std::to_string(count.header().revision()) +
                 ".\nThe target is " +
                 (standby.is_standby()
                      ? "its standby, at revision " + std::to_string(standby.header().revision())
                      : "a new cluster") +
                 ".\nThe copy needs up to " + size + " in " + context_.flags().Text("work-dir") +
                 " and on each member. Nothing was changed.\n");
    return {};
  }

  // Finds out whether the source is Keel. Returns its last revision if an earlier run has completed
  // the fence for this target, which it does after the last copy; otherwise 0.
  Result<int64_t> CheckFence() {
    const auto source = from_.Any<api::StandbyResponse>(
        method::kStandbyStatus, api::StandbyStatusRequest(), {.is_idempotent = true});
    is_source_keel_ = source.ok();
    if (source.status().code() == Code::kUnimplemented) return int64_t{0};
    if (!source.ok())
      return Status(source.status().code(), "the source: " + DescribeFailure(source.status()));
    // The target would let the leases expire that an earlier source may still renew.
    if (source->holds_leases() && context_.flags().Switch("switch")) {
      return FailedPrecondition(
          "the source still holds the leases of an earlier switchover: stop the cluster that it "
          "has taken over from, and run `" +
          CommandFor(from_.options(), "switchover confirm") + "` first");
    }
    if (source->fence() == api::FENCE_NONE) return int64_t{0};
    Calls to(TargetOptions(context_));
    KEEL_ASSIGN_OR_RETURN(const api::StandbyResponse target, ReadStandby(to));
    if (source->fence_target_id() != target.header().cluster_id()) {
      return FailedPrecondition("the source has been switched over already, to the cluster " +
                                Hex(source->fence_target_id()) + ": copy that one");
    }
    KEEL_RETURN_IF_ERROR(CheckTarget(target, source->header().cluster_id()));
    if (!target.is_standby()) return FailedPrecondition("the target has been promoted already");
    if (!context_.flags().Switch("switch")) {
      return FailedPrecondition("a switch was interrupted: finish it with --switch, or run `" +
                                CommandFor(from_.options(), "switchover undo") + "`");
    }
    return source->fence() == api::FENCE_READS_AND_WRITES ? source->header().revision() : 0;
  }

  ExitCode FinishSwitch(int64_t fenced_revision) {
    Calls to(TargetOptions(context_));
    if (const Status promoted = PromoteIfComplete(to, fenced_revision); !promoted.ok())
      return context_.Fail(promoted);
    const auto leases =
        to.Any<pb::LeaseLeasesResponse>(method::kLeaseLeases, pb::LeaseLeasesRequest());
    return context_.Print(Report(static_cast<uint64_t>(fenced_revision),
                                 leases.ok() ? static_cast<size_t>(leases->leases_size()) : 0));
  }

  Status PromoteIfComplete(Calls& to, int64_t fenced_revision) const {
    KEEL_ASSIGN_OR_RETURN(const api::StandbyResponse target, ReadStandby(to));
    if (!target.is_standby() || target.header().revision() == fenced_revision) {
      return Promote(to, 0, /*holds_leases=*/false);
    }
    return FailedPrecondition("the target lacks writes of the fenced source: run `" +
                              CommandFor(from_.options(), "switchover undo") +
                              "`, and switch again");
  }

  // Copying a source that has been switched over would lead to two clusters that take writes.
  Status CheckSourceIsInUse() {
    Calls to(TargetOptions(context_));
    const auto target = ReadStandby(to);
    if (!target.ok() || target->is_standby() || !target->is_new())
      return {};  // the copier judges these
    const auto reply = from_.Any<pb::AlarmResponse>(method::kAlarm, pb::AlarmRequest());
    if (!reply.ok() ||
        std::ranges::count(reply->alarms(), pb::CORRUPT, &pb::AlarmMember::alarm) == 0)
      return {};
    return FailedPrecondition(
        "the source has the alarm CORRUPT: it has been switched over already, or its members "
        "differ. To copy it anyway, run `alarm disarm` there");
  }

  Status CopyAndVerify(Copier* copier) {
    KEEL_RETURN_IF_ERROR(CheckSourceIsInUse());
    KEEL_RETURN_IF_ERROR(copier->Copy(Copier::Round::kCatchUp));
    DigestOptions options{.has_deadlines = is_source_keel_};
    KEEL_ASSIGN_OR_RETURN(digest_, DigestKeys(from_, &context_.terminal(), options));
    options.revision = digest_.revision;
    KEEL_RETURN_IF_ERROR(copier->Copy(Copier::Round::kCatchUp));
    KEEL_ASSIGN_OR_RETURN(const KeysDigest copy,
                          DigestKeys(copier->target(), &context_.terminal(), options));
    return CompareDigests(digest_, copy);
  }

  Status Switch(Copier* copier) {
    copier->ForgetLeases();
    // The second round is short, so little is left to copy while writes are refused.
    KEEL_RETURN_IF_ERROR(copier->Copy(Copier::Round::kCatchUp));
    KEEL_RETURN_IF_ERROR(copier->Copy(Copier::Round::kCatchUp));
    const Clock::time_point stopped = Clock::now();
    const Status status = is_source_keel_ ? SwitchFromKeel(copier) : SwitchFromEtcd(copier);
    pause_s_ = std::chrono::duration<double>(Clock::now() - stopped).count();
    if (status.ok()) return {};
    context_.terminal().Note(
        "The source may refuse writes now. Run this command again to finish. To go back instead, "
        "check that `keelctl status` still calls the target a standby, and run `" +
        CommandFor(from_.options(), is_source_keel_ ? "switchover undo" : "alarm disarm") + "`.");
    return status;
  }

  Status SwitchFromKeel(Copier* copier) {
    KEEL_ASSIGN_OR_RETURN(const api::StandbyResponse target, ReadStandby(copier->target()));
    const uint64_t target_id = target.header().cluster_id();
    KEEL_RETURN_IF_ERROR(SetFence(from_, api::FENCE_WRITES, target_id).status());
    // The leader renews leases until it has applied the fence. It answers about an unknown lease
    // only after it has applied all that is committed.
    KEEL_RETURN_IF_ERROR(from_
                             .Any<pb::LeaseTimeToLiveResponse>(method::kLeaseTimeToLive,
                                                               pb::LeaseTimeToLiveRequest(),
                                                               {.is_idempotent = true})
                             .status());
    KEEL_RETURN_IF_ERROR(copier->Copy(Copier::Round::kFinal));
    KEEL_ASSIGN_OR_RETURN(const api::StandbyResponse fenced,
                          SetFence(from_, api::FENCE_READS_AND_WRITES, target_id));
    return PromoteIfComplete(copier->target(), fenced.header().revision());
  }

  // The alarm CORRUPT is the only way to make etcd refuse all writes, even the expiry of leases.
  Status SwitchFromEtcd(Copier* copier) {
    pb::AlarmRequest alarm;
    alarm.set_action(pb::AlarmRequest::ACTIVATE);
    alarm.set_alarm(pb::CORRUPT);
    KEEL_RETURN_IF_ERROR(
        from_.Any<pb::AlarmResponse>(method::kAlarm, alarm, {.is_idempotent = true}).status());
    KEEL_RETURN_IF_ERROR(copier->Copy(Copier::Round::kFinal));
    return Promote(copier->target(), 0, /*holds_leases=*/true);
  }

  [[nodiscard]] std::string DescribeComparison() const {
    return "Both clusters have the same " + std::to_string(digest_.keys) + " keys at revision " +
           std::to_string(digest_.revision) + ", with the hash " + Hex(digest_.hash, 16) + ".\n";
  }

  [[nodiscard]] std::string DescribeNextSteps() const {
    if (is_source_keel_) {
      return "Give all clients the new endpoints now, before their leases expire. The source is "
             "fenced: it refuses writes, renewals, linearizable reads and watches.\n";
    }
    return "Give all clients the new endpoints now. The source refuses writes with \"corrupt "
           "cluster\", but still serves old data.\n" +
           ExplainHeldLeases(TargetOptions(context_));
  }

  [[nodiscard]] Printed Report(uint64_t revision, size_t leases) {
    const auto simple = [&] {
      const std::string switched = "Switched over at revision " + std::to_string(revision) +
                                   ", with " + std::to_string(leases) + " leases.";
      // A run that only finishes the switch has neither compared nor measured anything.
      if (digest_.revision == 0) return switched + "\n" + DescribeNextSteps();
      return DescribeComparison() + switched + " Neither cluster took writes for " +
             Fixed(pause_s_, 3) + " s.\n" + DescribeNextSteps();
    };
    const auto json = [&] {
      return JsonObject()
                 .Unsigned("revision", revision)
                 .Unsigned("leases", leases)
                 .Bool("leasesHeld", !is_source_keel_)
                 .Number("verifiedRevision", digest_.revision)
                 .Unsigned("verifiedKeys", digest_.keys)
                 .Text("hash", Hex(digest_.hash, 16))
                 .Unsigned("pauseMs", static_cast<uint64_t>(pause_s_ * 1000))
                 .End() +
             "\n";
    };
    return Show(context_.style(), {.simple = simple, .json = json});
  }

  CommandContext& context_;
  Calls from_;
  bool is_source_keel_ = false;
  KeysDigest digest_;
  double pause_s_ = 0;
};

}  // namespace

ExitCode RunMigrate(CommandContext& context) {
  if (!context.words().empty() || context.flags().Text("from").empty()) {
    return context.Fail(ExitCode::kBadArguments,
                        "migrate takes --from ENDPOINTS, --to ENDPOINTS and no arguments");
  }
  return Migration(&context).Run();
}

ExitCode RunStandbyFollow(CommandContext& context) {
  if (!context.words().empty() || context.flags().Text("from").empty()) {
    return context.Fail(ExitCode::kBadArguments,
                        "standby follow takes --from ENDPOINTS and no arguments");
  }
  WorkDirectory work(context);
  if (const Status opened = work.Open(); !opened.ok())
    return context.Fail(ExitCode::kIo, opened.message());
  Calls from(SourceOptions(context));
  Source source(&from, &context.terminal(), work.path());
  Copier copier(&source, CopierOptions(context), &context.terminal());
  return FollowUntilPromoted(context, &copier);
}

ExitCode RunStandbyPromote(CommandContext& context) {
  const int64_t bump = context.flags().Integer("bump-revision");
  if (!context.words().empty() || bump < 0) {
    return context.Fail(
        ExitCode::kBadArguments,
        "standby promote takes no arguments, and --bump-revision must not be negative");
  }
  const auto before = ReadStandby(context.calls());
  if (!before.ok()) return context.Fail(before.status());
  if (!before->is_standby()) return context.Fail(ExitCode::kError, "this cluster is not a standby");
  const bool holds_leases = context.flags().Switch("hold-leases");
  if (const Status promoted = Promote(context.calls(), static_cast<uint64_t>(bump), holds_leases);
      !promoted.ok()) {
    return context.Fail(promoted);
  }
  const uint64_t complete_ms = before->complete_at_ms();
  const auto simple = [&] {
    return "Promoted. The cluster takes writes now; make sure that its source does not.\n" +
           (complete_ms == 0 ? "It had not caught up yet"
                             : "It has every write that the source acknowledged before " +
                                   FormatTimestamp(complete_ms)) +
           ", and at least revision " + std::to_string(before->header().revision()) + ".\n" +
           (holds_leases ? ExplainHeldLeases(context.settings().calls) : "");
  };
  const auto json = [&] {
    return JsonObject()
               .Number("revision", before->header().revision())
               .Unsigned("completeAtMs", complete_ms)
               .End() +
           "\n";
  };
  return context.Print(Show(context.style(), {.simple = simple, .json = json}));
}

ExitCode RunSwitchoverConfirm(CommandContext& context) {
  const auto before = ReadStandby(context.calls());
  if (!before.ok()) return context.Fail(before.status());
  if (before->is_standby() || before->fence() != api::FENCE_NONE) {
    return context.Fail(
        ExitCode::kError,
        "this cluster has not taken over: run the command at the target, after the switch");
  }
  if (!before->holds_leases()) {
    context.Out("No leases are held, so there is nothing to confirm.\n");
    return ExitCode::kSuccess;
  }
  const auto released = context.calls().Any<api::StandbyResponse>(
      method::kReleaseLeases, api::ReleaseLeasesRequest(), {.is_idempotent = true});
  if (!released.ok()) return context.Fail(released.status());
  context.Out("Confirmed. All leases start again with their full time, and can expire.\n");
  return ExitCode::kSuccess;
}

ExitCode RunSwitchoverUndo(CommandContext& context) {
  const auto before = context.calls().Any<api::StandbyResponse>(
      method::kStandbyStatus, api::StandbyStatusRequest(), {.is_idempotent = true});
  if (before.status().code() == Code::kUnimplemented) {
    return context.Fail(ExitCode::kError, "this cluster is etcd: run `keelctl alarm disarm`");
  }
  if (!before.ok()) return context.Fail(before.status());
  if (before->fence() == api::FENCE_NONE) {
    return context.Fail(ExitCode::kError,
                        "this cluster is not fenced: run the command at the source");
  }
  const auto lifted = SetFence(context.calls(), api::FENCE_NONE, 0);
  if (!lifted.ok()) return context.Fail(lifted.status());
  context.Out(
      "The fence is lifted. This cluster serves clients again; make sure that the cluster " +
      Hex(before->fence_target_id()) + " does not.\n");
  return ExitCode::kSuccess;
}

}  // namespace keel::ctl
