#include "tools/keelctl/commands/backup/evidence.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "base/numbers.h"
#include "base/text.h"
#include "net/io/system_clock.h"
#include "server/backup/restore/data_exchange.h"
#include "server/backup/s3/address.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/commands/backup/places.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/output/table.h"

namespace keel::ctl {

namespace {

RestoreWishes ReadWishes(const FlagValues& flags) {
  RestoreWishes wishes{.goes_back = flags.IsSet("to"), .is_forced = flags.Switch("force")};
  if (flags.IsSet("cluster-id"))
    wishes.cluster_id = ParseUint(flags.Text("cluster-id"), 16).value_or(0);
  if (flags.IsSet("timeline")) {
    wishes.at_fork = flags.Text("timeline") == kDiskTimeline ? RestoreWishes::AtFork::kTakeDisk
                                                             : RestoreWishes::AtFork::kTakeArchive;
  }
  return wishes;
}

RestoreSource SourceOfDisk(const restore::StoppedMember& disk, const std::string& data_dir) {
  RestoreSource source{
      .name = data_dir,
      .cluster_id = disk.cluster_id,
      .id = disk.id,
      .last = disk.last,
      .revision = disk.revision,
      .members = ListMembers(disk.cluster),
      .problem = disk.is_running ? "keeld runs, but does not answer" : disk.problem,
      .catalogue = disk.catalogue,
      .log = disk.log};
  if (disk.cluster.membership.has_value()) source.replaces = disk.cluster.membership->replaced();
  for (const ListedMember& member : source.members) {
    if (member.id == disk.id) source.name = member.name;
  }
  return source;
}

Status RefuseUnlessForced(const std::string& reason) {
  return FailedPrecondition(reason + ". If you are sure that the old cluster is lost, add --force");
}

}  // namespace

Evidence::Evidence(const CommandContext& context, RestoreSite site, backup::Keys keys)
    : context_(context),
      site_(std::move(site)),
      keys_(std::move(keys)),
      wishes_(ReadWishes(context.flags())) {}

// ---- collecting ----

restore::StoppedMemberOptions Evidence::DiskOptions() const {
  static const net::SystemClock clock;
  return {.clock = &clock,
          .data_dir = site_.data_dir,
          .encryption_key = site_.encryption_key,
          .scratch_parent = TemporaryDirectory(),
          .owner = site_.owner};
}

void Evidence::ReadDisk() {
  if (!restore::HoldsMember(site_.data_dir)) return;
  auto member = restore::InspectStoppedMember(DiskOptions());
  if (member.ok()) {
    disk_ = *std::move(member);
  } else if (!site_.is_drill) {
    unreadable_.push_back("this host's disk cannot be read: " +
                          std::string(member.status().message()));
  }
}

Status Evidence::OpenArchiveOnce(const std::string& address) {
  const auto is_same = [&address](const auto& one) { return backup::IsSameAddress(one, address); };
  if (address.empty() || std::ranges::any_of(tried_addresses_, is_same)) return {};
  tried_addresses_.push_back(address);
  auto backup = std::make_unique<BackupSource>(context_, address, keys_);
  const Status opened = backup->Open();
  // The operator must choose at a fork, and among several clusters.
  if (opened.code() == Code::kInvalidArgument || opened.code() == Code::kCancelled) return opened;
  if (!opened.ok()) {
    if (tried_addresses_.size() == 1 && context_.arguments().before_dashes > 0)
      named_error_ = opened;
    unreadable_.push_back(address + " cannot be read: " + std::string(opened.message()));
    return {};
  }
  if (backup->is_archive()) watch_end_ = std::chrono::steady_clock::now() + kWatchTime;
  backups_.push_back(std::move(backup));
  return {};
}

// The named backup may be a copy or an old address, and the disk may know only an old address.
Status Evidence::OpenBackups() {
  if (context_.arguments().before_dashes > 0)
    KEEL_RETURN_IF_ERROR(OpenArchiveOnce(context_.words().front()));
  if (const BackupSource* backup = NamedBackup(); backup != nullptr) {
    const RestoreSource named = backup->Describe();
    // A drill may have become a cluster that is worth restoring, but only from its own backups.
    if (site_.is_drill && disk_.has_value() && disk_->cluster_id != named.cluster_id)
      drill_id_ = std::exchange(disk_, std::nullopt)->cluster_id;
    KEEL_RETURN_IF_ERROR(OpenArchiveOnce(named.catalogue.address));
    const bool is_disk_behind =
        disk_.has_value() && (disk_->cluster_id == named.cluster_id
                                  ? !disk_->is_running && disk_->last.index <= named.last.index
                                  : named.replaces.contains(disk_->cluster_id));
    if (backup->is_archive() && is_disk_behind) return {};
  }
  if (!named_error_.ok() && (site_.is_drill || wishes_.goes_back || !disk_.has_value()))
    return named_error_;
  return disk_.has_value() ? OpenArchiveOnce(disk_->archive) : Status();
}

std::vector<std::string> Evidence::ListedUrls() const {
  std::vector<std::string> urls = site_.former_urls;
  for (const RestoreSource& source : sources_) {
    for (const ListedMember& member : source.members) urls.push_back(member.url);
  }
  return urls;
}

void Evidence::AskMembers() {
  sources_.clear();
  if (disk_.has_value()) sources_.push_back(SourceOfDisk(*disk_, site_.data_dir));
  for (const auto& backup : backups_) {
    sources_.push_back(backup->Describe());
    if (!backup->is_archive()) sources_.back().members = members_of_snapshot_;
  }
  const std::vector<std::string> listed = ListedUrls();
  RunningMembers found = probe_.Ask(listed);
  // The operator's usual endpoints may be those of another cluster.
  std::vector<std::string> usual = context_.endpoints();
  std::erase_if(usual, [&listed](const auto& url) { return std::ranges::count(listed, url) > 0; });
  RunningMembers others = probe_.Ask(usual);
  if (sources_.empty()) found.refusing_urls = std::move(others.refusing_urls);
  for (RestoreSource& answer : others.answers) {
    const bool is_related = sources_.empty() || std::ranges::count(sources_, answer.cluster_id,
                                                                   &RestoreSource::cluster_id) > 0;
    if (is_related && std::ranges::count(found.answers, answer.id, &RestoreSource::id) == 0)
      found.answers.push_back(std::move(answer));
  }
  refusing_urls_ = std::move(found.refusing_urls);
  for (RestoreSource& answer : found.answers) {
    if (answer.cluster_id == drill_id_) continue;
    if (!disk_.has_value() || !disk_->is_running || answer.id != disk_->id) {
      sources_.push_back(std::move(answer));
      continue;
    }
    answer.kind = RestoreSource::Kind::kThisHost;
    answer.replaces = sources_.front().replaces;
    sources_.front() = std::move(answer);
  }
}

// A drill has old data, and does not know the archive that has newer data.
Status Evidence::CheckHasMoreThanDrill() const {
  if (!site_.is_drill || context_.arguments().before_dashes > 0 || !disk_.has_value() ||
      wishes_.cluster_id == disk_->cluster_id) {
    return {};
  }
  return FailedPrecondition(
      "this host has only a drill: give the address of the archive, and --recovery-key. To restore "
      "the drill's own cluster, add --cluster-id=" +
      HexNumber(disk_->cluster_id));
}

Status Evidence::CheckMayStop() {
  if (site_.is_drill && context_.arguments().before_dashes > 0) return {};
  ReadDisk();
  KEEL_RETURN_IF_ERROR(CheckHasMoreThanDrill());
  if (disk_.has_value() && disk_->is_running) {
    AskMembers();
    KEEL_RETURN_IF_ERROR(CheckIsDown());
  }
  return CheckCanSetAside();
}

Status Evidence::CheckCanSetAside() const {
  if (!restore::HoldsMember(site_.data_dir)) return {};
  return restore::ListFilesOfMember(site_.data_dir, site_.owner).status();
}

Status Evidence::Collect() {
  ReadDisk();
  KEEL_RETURN_IF_ERROR(CheckHasMoreThanDrill());
  KEEL_RETURN_IF_ERROR(OpenBackups());
  if (!disk_.has_value() && backups_.empty()) {
    if (const Status usable = probe_.CheckSettings(); !usable.ok())
      return FailedPrecondition(std::string(usable.message()));
  }
  AskMembers();
  if (sources_.empty() && !unreadable_.empty()) return FailedPrecondition(unreadable_.front());
  return interrupt::StopRequested() ? Cancelled("interrupted") : Status();
}

Status Evidence::Update(const restore::RestoreOptions::OldCluster& old,
                        const RestoreSource& chosen) {
  if (chosen.kind == RestoreSource::Kind::kSnapshot)
    members_of_snapshot_ = ListMembers(node::DecodeConfigEntry(old.config));
  // An earlier moment of an archive may have had another address.
  if (chosen.kind != RestoreSource::Kind::kArchive && !FindLaterArchive(chosen).has_value())
    KEEL_RETURN_IF_ERROR(OpenArchiveOnce(old.archive));
  AskMembers();
  return interrupt::StopRequested() ? Cancelled("interrupted; nothing has changed") : Status();
}

// ---- the findings ----

BackupSource* Evidence::BackupOf(const RestoreSource& source) const {
  for (const auto& backup : backups_) {
    if (source.is_backup() && backup->address() == source.name) return backup.get();
  }
  return nullptr;
}

BackupSource* Evidence::NamedBackup() const {
  const bool is_named = context_.arguments().before_dashes > 0 && named_error_.ok();
  return is_named && !backups_.empty() ? backups_.front().get() : nullptr;
}

void Evidence::AddPredecessors(restore::RestoreOptions* options) const {
  for (const auto& backup : backups_)
    options->heads.insert(options->heads.end(), backup->heads().begin(), backup->heads().end());
  for (const RestoreSource& source : sources_)
    options->known_revision = std::max(options->known_revision, source.revision);
  // The other hosts of the cluster that is set aside here can then join without further steps.
  options->also_replaced = {drill_id_, disk_.has_value() ? disk_->cluster_id : 0};
  options->also_replaced.erase(0);
}

std::optional<restore::ArchiveSetting> Evidence::FindLaterArchive(
    const RestoreSource& chosen) const {
  const BackupSource* const own = BackupOf(chosen);
  if (own == nullptr || !wishes_.goes_back || (own->is_archive() && !own->archive().has_left))
    return std::nullopt;
  for (const auto& backup : backups_) {
    if (!backup->is_archive() || backup->archive().has_left) continue;
    const backup::Catalogue& catalogue = backup->archive().catalogue();
    return restore::ArchiveSetting{catalogue.address, !catalogue.key.IsNone()};
  }
  return std::nullopt;
}

std::vector<ListedMember> Evidence::SilentVoters() const {
  std::vector<ListedMember> silent;
  for (const RestoreSource& source : sources_) {
    if (!source.is_backup() && FindSuccessor(source, sources_) != 0) continue;
    for (const ListedMember& voter : FindSilentVoters(source, sources_)) {
      const bool is_here = !site_.own_url.empty() && voter.url == site_.own_url;
      if (!is_here && std::ranges::count(silent, voter.id, &ListedMember::id) == 0)
        silent.push_back(voter);
    }
  }
  std::ranges::sort(silent, {}, &ListedMember::name);
  return silent;
}

std::string Evidence::DescribeState(const RestoreSource& source) const {
  const BackupSource* backup = BackupOf(source);
  std::string state = backup != nullptr    ? backup->DescribeEnd()
                      : !source.is_running ? "stopped"
                      : source.is_fenced   ? "runs, and is fenced"
                      : source.can_commit  ? "runs with a majority"
                                           : "runs without a majority";
  if (!source.problem.empty()) state = "cannot be used: " + source.problem;
  if (const uint64_t successor = FindSuccessor(source, sources_); successor != 0)
    state += "; replaced by " + HexNumber(successor);
  return state;
}

std::string Evidence::DrawTable() const {
  Table table{.heading = {"SOURCE", "CLUSTER", "TERM", "INDEX", "STATE"}};
  for (const RestoreSource& source : sources_) {
    table.rows.push_back(
        {source.name + (source.kind == RestoreSource::Kind::kThisHost ? " (this host)" : ""),
         HexNumber(source.cluster_id), std::to_string(source.last.term.value()),
         std::to_string(source.last.index.value()), DescribeState(source)});
  }
  if (drill_id_ != 0)
    table.rows.push_back({"this host", HexNumber(drill_id_), "-", "-", "a drill; not restored"});
  const std::vector<ListedMember> silent = SilentVoters();
  for (const ListedMember& voter : silent)
    table.rows.push_back({voter.name, "-", "-", "-", "does not answer at " + voter.url});
  std::string text = table.rows.empty() ? "" : table.DrawPlain() + "\n";
  for (const std::string& why : unreadable_) text += "Not compared: " + why + ".\n";
  if (silent.empty() || wishes_.goes_back) return text;
  if (backups_.empty() && unreadable_.empty())
    text += "This host knows of no archive. If one was set up later, give its address.\n";
  return text +
         "A member that does not answer may have newer writes. If one still has its disk, start "
         "it first.\n";
}

std::string Evidence::ToJson() const {
  JsonArray list;
  for (const RestoreSource& source : sources_) {
    list.Add(JsonObject()
                 .Text("name", source.name)
                 .Bool("isThisHost", source.kind == RestoreSource::Kind::kThisHost)
                 .Text("clusterId", HexNumber(source.cluster_id))
                 .Unsigned("term", source.last.term.value())
                 .Unsigned("index", source.last.index.value())
                 .Text("state", DescribeState(source))
                 .End());
  }
  return list.End();
}

// ---- the refusals ----

Status Evidence::CheckIsDown() const {
  if (wishes_.is_forced) return {};
  KEEL_RETURN_IF_ERROR(CheckHasNoMajority(sources_, wishes_));
  if (refusing_urls_.empty()) return {};
  return RefuseUnlessForced("a server at " + refusing_urls_.front() +
                            " refuses this client, and may have a majority: give --cert and --key");
}

Status Evidence::CheckIsComplete(const RestoreSource& chosen) const {
  if (wishes_.is_forced) return {};
  if (!unreadable_.empty()) {
    return FailedPrecondition(
        unreadable_.front() +
        ". It may have newer writes, or show that the cluster is still running, so fix this first. "
        "If it is permanently lost, --force gives up its writes");
  }
  std::vector<const backup::Archive*> archives;
  for (const auto& backup : backups_) {
    if (backup->is_archive()) archives.push_back(&backup->archive());
  }
  const auto shows_the_end = [this](const backup::Archive* archive) {
    return archive->why_outdated.empty() || (wishes_.goes_back && !archive->has_left);
  };
  if (!archives.empty() && std::ranges::none_of(archives, shows_the_end)) {
    return RefuseUnlessForced("the end of " + archives.front()->folder->address() +
                              " cannot be read: " + archives.front()->why_outdated);
  }
  for (const RestoreSource& source : sources_) {
    if (source.cluster_id != chosen.cluster_id || !source.has_archive || !archives.empty())
      continue;
    return RefuseUnlessForced(source.name +
                              " says that the cluster has an archive, which may have newer writes: "
                              "give its address");
  }
  return {};
}

Status Evidence::CheckArchivesAreStill() {
  for (const auto& backup : backups_) {
    if (wishes_.is_forced || !backup->is_archive()) continue;
    const Result<bool> has_grown = backup->HasGrown();
    if (has_grown.status().code() == Code::kCancelled) return has_grown.status();
    if (!has_grown.ok()) {
      return RefuseUnlessForced(backup->address() + " can no longer be read: " +
                                std::string(has_grown.status().message()));
    }
    if (!*has_grown) continue;
    return FailedPrecondition(
        "the archive " + backup->address() +
        " is growing, so a majority still takes writes, and this host is only cut off from it. "
        "Repair the network, or stop all members. If a thief runs that majority, add --force and "
        "--recovery-key");
  }
  return {};
}

std::chrono::steady_clock::time_point Evidence::WatchEnd() const {
  return wishes_.is_forced || SilentVoters().empty() ? std::chrono::steady_clock::time_point()
                                                     : watch_end_;
}

}  // namespace keel::ctl
