#include "tools/keelctl/commands/backup/restorer.h"

#include <utility>

#include "base/numbers.h"
#include "base/text.h"
#include "net/io/system_clock.h"
#include "server/backup/restore/data_exchange.h"
#include "tools/keelctl/commands/backup/archive_words.h"
#include "tools/keelctl/commands/takeover_flags.h"
#include "tools/keelctl/output/json.h"

namespace keel::ctl {

namespace {

constexpr std::chrono::seconds kArchivePollInterval(5);

// A restore lifts a fence, and ends a standby.
Status CheckWasInCharge(const restore::RestoreOptions::OldCluster& old) {
  if (old.fenced_by != 0) {
    return FailedPrecondition("this cluster was fenced, because the cluster " +
                              HexNumber(old.fenced_by) +
                              " had taken over: join or restore that one. If it is lost with all "
                              "its backups, add --force");
  }
  if (!old.is_standby) return {};
  return FailedPrecondition(
      "this cluster is a standby, and a restore would let it take writes beside its source: make "
      "a new standby instead. If the source is lost too, add --force");
}

}  // namespace

Restorer::Restorer(const CommandContext& context, RestoreSite site, const backup::Keys& keys)
    : context_(context),
      keys_(keys),
      owner_(site.owner),
      evidence_(context, std::move(site), keys) {}

void Restorer::Print(const std::string& text) const {
  if (context_.settings().style.format != Format::kJson) return context_.Out(text);
  if (!text.empty()) context_.terminal().Note(std::string(Trim(text)));
}

// ---- choosing ----

Result<RestoreSource> Restorer::Decide() const {
  KEEL_RETURN_IF_ERROR(evidence_.CheckIsDown());
  KEEL_ASSIGN_OR_RETURN(const RestoreSource* best,
                        ChooseSource(evidence_.sources(), evidence_.wishes()));
  if (best->kind != RestoreSource::Kind::kOtherHost) return *best;
  return FailedPrecondition(
      "the member " + best->name +
      " has the newest writes: run this command on its host, with --dir or "
      "--data-dir if it was set up so. To give up the writes that only it has, add --force");
}

Result<std::string> Restorer::Announce(const RestoreSource& source) const {
  if (BackupSource* backup = evidence_.BackupOf(source)) return backup->Plan();
  return "the cluster " + HexNumber(source.cluster_id) + " from " + source.Describe() +
         ", with every write that it has received";
}

Status Restorer::ChooseForDrill() {
  BackupSource& backup = drill_backup_.emplace(context_, context_.words().front(), keys_);
  KEEL_RETURN_IF_ERROR(backup.Open());
  chosen_ = backup.Describe();
  KEEL_ASSIGN_OR_RETURN(const std::string plan, backup.Plan());
  Print("This restore brings back " + plan + ".\n");
  return {};
}

Status Restorer::Choose() {
  if (is_drill_) return ChooseForDrill();
  KEEL_RETURN_IF_ERROR(evidence_.Collect());
  Print(evidence_.DrawTable());
  KEEL_ASSIGN_OR_RETURN(chosen_, Decide());
  KEEL_ASSIGN_OR_RETURN(const std::string plan, Announce(chosen_));
  KEEL_RETURN_IF_ERROR(evidence_.CheckIsComplete(chosen_));
  // With --force, the old cluster may go on writing.
  is_lossless_ = !evidence_.wishes().is_forced && CoversEveryMajority(chosen_, evidence_.sources());
  newest_archive_ = evidence_.FindLaterArchive(chosen_);
  Print("This restore brings back " + plan + ".\n");
  return {};
}

// People also use this to check a backup while its cluster lives, or to find the best host. So a
// refusal is an error only with --replace, or if there is nothing to show.
Status Restorer::ShowPlan() {
  if (is_drill_) return ChooseForDrill();
  KEEL_RETURN_IF_ERROR(evidence_.Collect());
  Print(evidence_.DrawTable());
  const auto best = ChooseSource(evidence_.sources(), evidence_.wishes());
  const Result<RestoreSource> chosen = Decide();
  Status refusal = chosen.ok() ? evidence_.CheckIsComplete(*chosen) : chosen.status();
  if (refusal.ok()) refusal = evidence_.CheckCanSetAside();
  if (best.ok()) {
    Print("The best source is " + (*best)->name + ", of the cluster " +
          HexNumber((*best)->cluster_id) + ".\n");
  }
  if (context_.settings().style.format == Format::kJson) {
    context_.Out(JsonObject()
                     .Raw("sources", evidence_.ToJson())
                     .Text("best", best.ok() ? (*best)->name : "")
                     .Text("refusal", refusal.message())
                     .End() +
                 "\n");
  }
  const bool is_replacement = context_.flags().Switch("replace");
  BackupSource* const named = is_replacement ? nullptr : evidence_.NamedBackup();
  if (named != nullptr && !(refusal.ok() && evidence_.BackupOf(*chosen) == named)) {
    KEEL_ASSIGN_OR_RETURN(const std::string plan, named->Plan());
    Print("A drill brings back " + plan + ".\n");
  }
  if (chosen.ok()) {
    KEEL_ASSIGN_OR_RETURN(const std::string plan, Announce(*chosen));
    if (refusal.ok()) Print("This restore brings back " + plan + ".\n");
  }
  if (refusal.ok()) return {};
  if (is_replacement || best.status().code() == Code::kAborted) return refusal;
  if (named == nullptr && (!best.ok() || context_.arguments().before_dashes > 0)) return refusal;
  Print("A replacement on this host would be refused: " + std::string(refusal.message()) + ".\n");
  return {};
}

std::string Restorer::sealed_ca() const {
  const BackupSource* backup = evidence_.BackupOf(chosen_);
  return backup == nullptr ? "" : backup->sealed_ca();
}

// ---- restoring ----

// The last look comes after the end of the watch, and after all long work.
Status Restorer::Confirm(const restore::RestoreOptions::OldCluster& old) {
  if (evidence_.wishes().is_forced) return {};
  KEEL_RETURN_IF_ERROR(CheckWasInCharge(old));
  for (bool is_announced = false;; is_announced = true) {
    const auto now = std::chrono::steady_clock::now();
    KEEL_RETURN_IF_ERROR(evidence_.Update(old, chosen_));
    KEEL_ASSIGN_OR_RETURN(const RestoreSource best, Decide());
    KEEL_RETURN_IF_ERROR(evidence_.CheckIsComplete(chosen_));
    KEEL_RETURN_IF_ERROR(evidence_.CheckArchivesAreStill());
    if (best.name != chosen_.name)
      return Aborted(best.Describe() + " has turned out to be newer: repeat the command");
    const auto end = evidence_.WatchEnd();
    if (now >= end) return {};
    if (!is_announced) {
      context_.terminal().Note(
          "watching the archive for " +
          std::to_string(std::chrono::ceil<std::chrono::seconds>(end - now).count()) +
          " s more, because the members that do not answer might still write to it");
    }
    interrupt::SleepUntil(std::min(end, std::chrono::steady_clock::now() + kArchivePollInterval));
  }
}

Result<BackupSource::Outcome> Restorer::Build(restore::RestoreOptions options) {
  if (BackupSource* backup = is_drill_ ? &*drill_backup_ : evidence_.BackupOf(chosen_))
    return backup->Restore(std::move(options), owner_);
  const auto on_damage = [this](const Status& damage) {
    if (!evidence_.wishes().is_forced) {
      return DataLoss("this host's store is damaged (" + std::string(damage.message()) +
                      "). To restore the archive instead, add --to with its last revision. To go "
                      "on with the damage, add --force");
    }
    context_.terminal().Note("warning: the store is damaged: " + std::string(damage.message()));
    return Status();
  };
  PosixFileSystem files;
  files.ActAs(owner_);
  options.files = &files;
  options.inherited_ring = evidence_.disk()->ring;
  BackupSource::Outcome outcome;
  KEEL_ASSIGN_OR_RETURN(outcome.member,
                        restore::CreateMember(options, restore::BuilderOfStoppedMember(
                                                           evidence_.DiskOptions(), on_damage)));
  return outcome;
}

Result<BackupSource::Outcome> Restorer::Restore(restore::RestoreOptions options) {
  const net::SystemClock clock;
  options.clock = &clock;
  options.is_alone = true;
  options.is_read_only = context_.flags().Switch("read-only");
  options.replaces = !is_drill_;
  options.archive = newest_archive_;
  options.drops_encryption = context_.flags().Switch("drop-encryption");
  options.widens_skip = !context_.flags().IsSet("skip-ids");
  if (context_.flags().IsSet("skip-ids") || !(is_drill_ || is_lossless_)) {
    KEEL_ASSIGN_OR_RETURN(options.skipped_ids, SkippedIdsOf(context_));
  }
  if (is_drill_) options.heads = drill_backup_->heads();
  evidence_.AddPredecessors(&options);
  Progress progress(&context_.terminal(), ProgressInBytes("restored"));
  auto next_poll = std::chrono::steady_clock::now() + kArchivePollInterval;
  options.on_progress = [&](const restore::RestoreOptions::Progress& at) {
    if (std::chrono::steady_clock::now() >= next_poll) {
      KEEL_RETURN_IF_ERROR(evidence_.CheckArchivesAreStill());
      next_poll = std::chrono::steady_clock::now() + 6 * kArchivePollInterval;
    }
    return ShowRestoreProgress(&progress)(at);
  };
  options.on_verified = [this, stage = options.on_verified](const auto& old) {
    if (stage) KEEL_RETURN_IF_ERROR(stage(old));
    return is_drill_ ? Status() : Confirm(old);
  };
  if (!restore::HoldsMember(options.data_dir)) return Build(std::move(options));
  KEEL_ASSIGN_OR_RETURN(const auto exchange,
                        restore::DataExchange::Begin(options.data_dir, owner_));
  options.data_dir = exchange->next();
  KEEL_ASSIGN_OR_RETURN(const BackupSource::Outcome outcome, Build(std::move(options)));
  KEEL_ASSIGN_OR_RETURN(aside_, exchange->Commit(clock));
  return outcome;
}

std::string Restorer::DescribeEffects(const BackupSource::Outcome& outcome) const {
  const restore::Restored& member = outcome.member;
  std::string text = is_lossless_ ? "It has every write that the old cluster acknowledged.\n" : "";
  if (member.skipped_ids != 0 || !(is_drill_ || is_lossless_))
    text += DescribeSkippedIds(member.skipped_ids, member.raised_tables);
  if (aside_.empty()) return text;
  return text + "The old data is now in " + aside_ +
         ". It keeps its disk space until you delete it.\n";
}

}  // namespace keel::ctl
