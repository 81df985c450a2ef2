// migrate: copies another cluster into this one, and takes over from it.

#include <algorithm>
#include <chrono>

#include "api/etcdserverpb/kv.pb.h"
#include "api/etcdserverpb/lease.pb.h"
#include "api/etcdserverpb/maintenance.pb.h"
#include "api/keel/admin.pb.h"
#include "kv/index/settings.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/backup/cluster_copy.h"
#include "tools/keelctl/commands/takeover_flags.h"
#include "tools/keelctl/commands/walk.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/standby/comparison.h"
#include "tools/keelctl/standby/copier.h"
#include "tools/keelctl/standby/rule_copier.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

class Migration {
 public:
  Migration(CommandContext* context, const CallsOptions& source)
      : context_(*context), from_(source) {}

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
    Copier copier(&source, CopierOptions(context_, from_.options()), &context_.terminal());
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
    if (!source.ok()) return DescribeWithContext(source.status(), "the source");
    pb::RangeRequest all;
    all.set_key(std::string(1, '\0'));
    all.set_range_end(all.key());
    all.set_count_only(true);
    KEEL_ASSIGN_OR_RETURN(const auto count, from_.Any<pb::RangeResponse>(method::kRange, all));
    Calls to(TargetOptions(context_));
    KEEL_ASSIGN_OR_RETURN(const api::StandbyResponse standby, ReadStandby(to));
    KEEL_RETURN_IF_ERROR(CheckTarget(standby, source->header().cluster_id()));
    if (!standby.is_standby()) WarnOfLongKeys(to);
    KEEL_ASSIGN_OR_RETURN(const EncryptionAtRest encryption, ReadEncryptionAtRest(from_, to));
    if (!standby.is_standby() && !context_.flags().Switch("drop-encryption"))
      KEEL_RETURN_IF_ERROR(encryption.Check());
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

  // The copy takes keys of any length, so not even a failure of this search stops it.
  void WarnOfLongKeys(Calls& to) {
    if (const Status named = NameLongKeys(to); !named.ok())
      context_.terminal().Note("Warning: cannot search for long keys: " + DescribeFailure(named));
  }

  Status NameLongKeys(Calls& to) {
    constexpr uint64_t kNamedKeysMax = 10;
    constexpr size_t kShownBytes = 80;
    KEEL_ASSIGN_OR_RETURN(const auto reply, to.Any<api::SettingsResponse>(
                                                method::kListSettings, api::ListSettingsRequest(),
                                                {.is_idempotent = true}));
    uint64_t limit_bytes = UINT64_MAX;
    for (const auto& each : reply.settings()) {
      if (each.name() == "max-key-bytes")
        limit_bytes = kv::ParseSizeBytes(each.value()).value_or(limit_bytes);
    }
    uint64_t count = 0;
    size_t longest_bytes = 0;
    std::string names;
    const auto check = [&](const mvccpb::KeyValue& kv) {
      longest_bytes = std::max(longest_bytes, kv.key().size());
      if (kv.key().size() > limit_bytes && ++count <= kNamedKeysMax)
        names += "\n  " + Quote(kv.key().substr(0, kShownBytes)) + "...";
      return true;
    };
    KEEL_RETURN_IF_ERROR(WalkPrefix(from_, {.keys_only = true}, [](uint64_t) {}, check).status());
    if (count == 0) return {};
    context_.terminal().Note(
        "Warning: the target's max-key-bytes is " + std::to_string(limit_bytes) +
        ", and the source has longer keys, " + std::to_string(count) +
        " in all. They are copied, but clients cannot write them until you run `" +
        CommandFor(to.options(), "settings set max-key-bytes " + std::to_string(longest_bytes)) +
        "`. The first are:" + names);
    return {};
  }

  // Finds out whether the source is Keel. Returns its last revision if an earlier run has completed
  // the fence for this target, which it does after the last copy; otherwise 0.
  Result<int64_t> CheckFence() {
    const auto source = from_.Any<api::StandbyResponse>(
        method::kStandbyStatus, api::StandbyStatusRequest(), {.is_idempotent = true});
    is_source_keel_ = source.ok();
    if (source.status().code() == Code::kUnimplemented) return int64_t{0};
    if (!source.ok()) return DescribeWithContext(source.status(), "the source");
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
      return Promote(to, {});
    }
    return FailedPrecondition("the target lacks writes of the fenced source: run `" +
                              CommandFor(from_.options(), "switchover undo") +
                              "`, and switch again");
  }

  Status CheckSourceOfNewCopy() {
    Calls to(TargetOptions(context_));
    const auto target = ReadStandby(to);
    if (!target.ok() || target->is_standby() || !target->is_new())
      return {};  // the copier judges these
    WarnOfLongKeys(to);
    // Copying a source that has been switched over would lead to two clusters that take writes.
    const auto reply = from_.Any<pb::AlarmResponse>(method::kAlarm, pb::AlarmRequest());
    if (!reply.ok() ||
        std::ranges::count(reply->alarms(), pb::CORRUPT, &pb::AlarmMember::alarm) == 0)
      return {};
    return FailedPrecondition(
        "the source has the alarm CORRUPT: it has been switched over already, or its members "
        "differ. To copy it anyway, run `alarm disarm` there");
  }

  Status CopyAndVerify(Copier* copier) {
    KEEL_RETURN_IF_ERROR(CheckSourceOfNewCopy());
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
    KEEL_RETURN_IF_ERROR(
        SetFence(from_, api::FENCE_WRITES, target_id, copier->target().options()).status());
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
    return Promote(copier->target(), {.holds_leases = true});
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

ExitCode RunMigrate(CommandContext& context) {
  const Result<CallsOptions> source = SourceOptions(context);
  if (!source.ok()) return context.Fail(ExitCode::kBadArguments, source.status().message());
  return Migration(&context, *source).Run();
}

constexpr Flag kMigrateFlags[] = {
    kFromFlag,
    kToFlag,
    {"switch", 0, FlagKind::kSwitch, "false",
     "cut over after the copy: the source refuses writes, and the target accepts them"},
    {"dry-run", 0, FlagKind::kSwitch, "false",
     "only check both clusters, and say what would be copied"},
    kFromLoginFlag,
    kFromCaFlag,
    kFromCertFlag,
    kFromKeyFlag,
    kFromUserFlag,
    kWorkDirFlag,
    kDropEncryptionFlag,
};
constexpr std::string_view kMigrateDetails =
    "Copies a running etcd or Keel into a new cluster, with revisions, history, leases and users,\n"
    "and compares both. Without --switch it then follows the source, and changes nothing there.\n"
    "After an interruption, the same command continues. --user must be a root user of the "
    "source.\n";

const Registration kMigrateCommand(heading::kMigration, 10,
                                   {{"migrate", "--from <endpoints> --to <endpoints> [options]",
                                     "Moves a running etcd to Keel, with the same revisions",
                                     RunMigrate, kMigrateDetails, kMigrateFlags}});

}  // namespace
}  // namespace keel::ctl
