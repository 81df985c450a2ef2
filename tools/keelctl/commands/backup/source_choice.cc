#include "tools/keelctl/commands/backup/source_choice.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <utility>

#include "base/numbers.h"
#include "base/text.h"
#include "server/backup/archive/retention.h"

namespace keel::ctl {

namespace {

using SourceKind = RestoreSource::Kind;

bool HasNewerLog(const RestoreSource& one, const RestoreSource& other) {
  return std::pair(one.last.term, one.last.index) > std::pair(other.last.term, other.last.index);
}

bool IsBetterSource(const RestoreSource* one, const RestoreSource* other) {
  return HasNewerLog(*one, *other) || (one->last == other->last && one->kind < other->kind);
}

// A successor that has not seen the end of an archive does not replace it: its cluster has gone on.
bool Replaces(const RestoreSource& one, const RestoreSource& other) {
  if (!one.replaces.contains(other.cluster_id)) return false;
  // The archive may not know yet that an operator has undone the replacement.
  if (!other.is_backup() && other.catalogue.rejected.contains(one.cluster_id)) return false;
  const bool knows_archives = !one.is_running && one.kind != SourceKind::kSnapshot;
  return other.kind != SourceKind::kArchive || !knows_archives ||
         Includes(one.catalogue.replaced, other.catalogue.timelines.back());
}

// A catalogue forgets old timelines, and then proves nothing about a much older one.
bool HaveOtherTimelines(const backup::Catalogue& one, const backup::Catalogue& other) {
  const auto lacks_end = [](const backup::Catalogue& whole, const backup::Catalogue& part) {
    return !Includes(whole.timelines, part.timelines.back()) &&
           (whole.timelines.size() < backup::kTimelinesKept || whole.serial() < part.serial());
  };
  return one.cluster_id == other.cluster_id && !one.timelines.empty() && !other.timelines.empty() &&
         lacks_end(one, other) && lacks_end(other, one);
}

// An archive has only committed entries, so each newer log of its history has them all.
bool IsForkOf(const RestoreSource& member, const RestoreSource& archive) {
  const raft::Position& end = archive.last;
  const bool lacks_end =
      member.last.index <= end.index || member.log.TermAt(end.index).value_or(end.term) != end.term;
  return (HasNewerLog(member, archive) && lacks_end) ||
         HaveOtherTimelines(member.catalogue, archive.catalogue);
}

// Drops one side of each fork, if the operator has chosen.
Status ResolveForks(RestoreWishes::AtFork at_fork, std::vector<const RestoreSource*>* usable) {
  for (const RestoreSource* archive : std::vector(*usable)) {
    if (archive->kind != SourceKind::kArchive) continue;
    for (const RestoreSource* member : std::vector(*usable)) {
      if (member->is_backup() || !IsForkOf(*member, *archive)) continue;
      if (at_fork == RestoreWishes::AtFork::kRefuse) {
        return Aborted(member->Describe() + " and " + archive->Describe() +
                       " are a fork: each has writes that the other lacks, because a copy of the "
                       "cluster's disks has run. For the archive's history add --timeline=" +
                       backup::TimelineName(archive->catalogue.timeline()) +
                       ", and for the member's add --timeline=disk");
      }
      std::erase(*usable, at_fork == RestoreWishes::AtFork::kTakeDisk ? archive : member);
    }
  }
  return {};
}

Status RefuseTwoClusters(const RestoreSource& one, const RestoreSource& other) {
  return FailedPrecondition(one.Describe() + " belongs to the cluster " +
                            HexNumber(one.cluster_id) + ", and " + other.Describe() + " to " +
                            HexNumber(other.cluster_id) +
                            ". Neither is known to have replaced the other, so they cannot be "
                            "compared: check that this is the right host, and name the one that "
                            "you want with --cluster-id");
}

Result<const RestoreSource*> ChooseEarlierMoment(std::span<const RestoreSource> sources,
                                                 const RestoreWishes& wishes) {
  const auto backup = std::ranges::find_if(sources, &RestoreSource::is_backup);
  if (backup == sources.end())
    return FailedPrecondition("--to needs a backup: give the address of the archive");
  for (const RestoreSource& other : sources) {
    const bool is_related = other.cluster_id == backup->cluster_id || other.cluster_id == 0 ||
                            other.replaces.contains(backup->cluster_id) ||
                            backup->replaces.contains(other.cluster_id);
    if (other.kind == SourceKind::kThisHost && !is_related && !wishes.cluster_id.has_value())
      return RefuseTwoClusters(other, *backup);
  }
  return &*backup;
}

// The operator may not know that the best source gives up writes, or is not the backup that was
// named.
Status CheckNothingIsPassedOver(const RestoreSource& best, std::span<const RestoreSource> sources,
                                const RestoreWishes& wishes) {
  const auto named = std::ranges::find_if(sources, &RestoreSource::is_backup);
  for (const RestoreSource& other : sources) {
    const bool is_equal = other.cluster_id == best.cluster_id && other.last == best.last;
    if (&other == std::to_address(named) && !is_equal &&
        (other.kind == SourceKind::kSnapshot || best.is_backup())) {
      return FailedPrecondition(
          best.Describe() + " is newer than " + other.Describe() + ". For the newest state, " +
          (best.is_backup() ? "restore that instead" : "leave out the snapshot") +
          ". To go back to the older one, add --to=" + std::to_string(other.revision.value()));
    }
    const bool is_newer =
        other.cluster_id == best.cluster_id
            ? HasNewerLog(other, best)
            : !wishes.cluster_id.has_value() && other.replaces.contains(best.cluster_id);
    if (other.problem.empty() || !is_newer || wishes.is_forced) continue;
    return FailedPrecondition(other.Describe() + " is newer than " + best.Describe() +
                              ", but cannot be restored, because " + other.problem +
                              ". docs/reference/recovery.md says how to repair it. To give up the "
                              "writes that only it has, add --force");
  }
  return {};
}

// Returns how many voters in the list of `source` pass the test, and how many it has.
std::pair<size_t, size_t> CountVoters(const RestoreSource& source,
                                      std::span<const RestoreSource> sources,
                                      const std::function<bool(const RestoreSource&)>& counts) {
  std::pair<size_t, size_t> found;
  for (const ListedMember& member : source.members) {
    if (!member.votes) continue;
    ++found.second;
    found.first += std::ranges::any_of(sources, [&](const RestoreSource& one) {
      return one.id == member.id && one.cluster_id == source.cluster_id && one.problem.empty() &&
             counts(one);
    });
  }
  return found;
}

}  // namespace

std::vector<ListedMember> ListMembers(const node::ConfigAndMembers& cluster) {
  std::vector<ListedMember> list;
  if (cluster.config == nullptr || !cluster.membership.has_value()) return list;
  for (const raft::Member& role : cluster.config->members()) {
    ListedMember& member = list.emplace_back(
        ListedMember{.id = role.id, .name = HexNumber(role.id.value()), .votes = role.IsVoter()});
    const node::MemberInfo* info = cluster.membership->Find(role.id);
    if (info != nullptr && !info->name.empty()) member.name = info->name;
    if (info != nullptr && !info->client_urls.empty()) member.url = info->client_urls.front();
  }
  return list;
}

std::string RestoreSource::Describe() const {
  switch (kind) {
    case Kind::kThisHost:
      return "the disk of this host (" + name + ")";
    case Kind::kSnapshot:
      return "the snapshot " + name;
    case Kind::kArchive:
      return "the archive " + name;
    case Kind::kOtherHost:
      break;
  }
  return "the member " + name;
}

uint64_t FindSuccessor(const RestoreSource& source, std::span<const RestoreSource> sources) {
  for (const RestoreSource& other : sources) {
    if (other.problem.empty() && Replaces(other, source)) return other.cluster_id;
  }
  return 0;
}

Status CheckHasNoMajority(std::span<const RestoreSource> sources, const RestoreWishes& wishes) {
  for (const RestoreSource& source : sources) {
    if (!source.can_commit || source.is_fenced) continue;
    return FailedPrecondition(
        "the cluster " + HexNumber(source.cluster_id) + " takes writes: " + source.name +
        " has a majority. So it needs no restore; to add a host, use `keelctl token create`. To go "
        "back in time, first stop all its members");
  }
  // A member that the operator has stopped to go back in time is not meant to start again.
  const auto could_vote = [&](const RestoreSource& one) {
    return !one.is_fenced && (one.is_running || !wishes.goes_back);
  };
  for (const RestoreSource& source : sources) {
    const auto [intact, voters] = CountVoters(source, sources, could_vote);
    if (!source.is_running || source.is_fenced || 2 * intact <= voters) continue;
    return FailedPrecondition(
        std::to_string(intact) + " of " + std::to_string(voters) +
        " voters are intact, so the cluster can recover without a loss: start them, and let "
        "`keelctl doctor` say why they elect no leader. To replace it all the same, add --force");
  }
  return {};
}

Result<const RestoreSource*> ChooseSource(std::span<const RestoreSource> sources,
                                          const RestoreWishes& wishes) {
  if (wishes.goes_back) return ChooseEarlierMoment(sources, wishes);
  std::vector<const RestoreSource*> usable;
  std::vector<std::string> problems;
  for (const RestoreSource& source : sources) {
    const bool is_wanted = wishes.cluster_id.has_value() ? source.cluster_id == *wishes.cluster_id
                                                         : FindSuccessor(source, sources) == 0;
    if (!is_wanted || (wishes.is_forced && source.kind == SourceKind::kOtherHost)) continue;
    if (source.problem.empty()) usable.push_back(&source);
    if (!source.problem.empty()) problems.push_back(source.name + ": " + source.problem);
  }
  if (usable.empty()) {
    return FailedPrecondition(
        problems.empty()
            ? "there is nothing to restore: give the address of a backup, or run the command on a "
              "host that has a member's data"
            : "no source is intact (" + Join(problems, "; ") +
                  "): give the address of a backup, or save what is left with `keelctl snapshot "
                  "save --accept-damage` and --data-dir");
  }
  for (const RestoreSource* other : usable) {
    if (other->cluster_id != usable.front()->cluster_id)
      return RefuseTwoClusters(*usable.front(), *other);
  }
  KEEL_RETURN_IF_ERROR(ResolveForks(wishes.at_fork, &usable));
  const RestoreSource* best = std::ranges::min(usable, IsBetterSource);
  KEEL_RETURN_IF_ERROR(CheckNothingIsPassedOver(*best, sources, wishes));
  return best;
}

std::vector<ListedMember> FindSilentVoters(const RestoreSource& source,
                                           std::span<const RestoreSource> sources) {
  std::vector<ListedMember> silent = source.members;
  std::erase_if(silent, [sources](const ListedMember& member) {
    return !member.votes || std::ranges::count(sources, member.id, &RestoreSource::id) > 0;
  });
  return silent;
}

bool CoversEveryMajority(const RestoreSource& chosen, std::span<const RestoreSource> sources) {
  const auto [intact, voters] = CountVoters(
      chosen, sources, [&chosen](const RestoreSource& one) { return !HasNewerLog(one, chosen); });
  // An intact only voter needs no restore, so its disk is probably an older copy of its volume.
  return chosen.kind == SourceKind::kThisHost && voters > 1 && 2 * intact >= voters;
}

}  // namespace keel::ctl
