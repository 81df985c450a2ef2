#include "server/backup/archiver/new_timeline.h"

#include <algorithm>
#include <utility>

#include "base/mutant.h"
#include "server/backup/archive/find.h"

namespace keel::server {

namespace {

using backup::Catalogue;

constexpr size_t kFormerAddressesMax = 8;
constexpr char kChooseAnotherAddress[] =
    "to change the key, choose another address with keelctl settings set archive";

// Takes over what the cluster's own history has left at the address. Other histories stay apart.
Status Adopt(const NewTimeline& timeline, Catalogue* catalogue) {
  KEEL_ASSIGN_OR_RETURN(backup::Histories read, ReadHistories(timeline.folder, timeline.keys));
  const auto histories = std::make_shared<const backup::Histories>(std::move(read));
  const auto own = std::ranges::find_if(histories->heads, [&](const backup::Manifest& head) {
    return Includes(catalogue->timelines, head.catalogue.timelines.back());
  });
  if (own == histories->heads.end()) return {};
  KEEL_RETURN_IF_ERROR(CheckKey(own->catalogue, timeline.keys).WithContext(kChooseAnotherAddress));
  KEEL_ASSIGN_OR_RETURN(
      backup::Archive archive,
      backup::OpenHead({timeline.folder->Folder(""), histories, &*own}, timeline.keys));
  Catalogue& found = archive.manifest.catalogue;
  std::erase_if(found.timelines, [catalogue](const backup::Timeline& one) {
    return Includes(catalogue->timelines, one);
  });
  catalogue->timelines.insert(catalogue->timelines.begin(), found.timelines.begin(),
                              found.timelines.end());
  catalogue->first_serial = found.first_serial;
  catalogue->start = found.start;
  catalogue->bases = std::move(found.bases);
  catalogue->runs = std::move(found.runs);
  return {};
}

Status Move(const NewTimeline& timeline, uint64_t serial, Catalogue* catalogue) {
  std::vector<backup::FormerAddress>& former = catalogue->former_addresses;
  std::erase_if(former, [&](const auto& one) { return one.address == timeline.address; });
  if (!catalogue->bases.empty())
    former.push_back({catalogue->address, serial, catalogue->uptime_ms});
  if (former.size() > kFormerAddressesMax) former.erase(former.begin());
  catalogue->address = timeline.address;
  catalogue->first_serial = serial;
  catalogue->start = Index();
  catalogue->bases.clear();
  catalogue->runs.clear();
  return timeline.folder == nullptr ? Status() : Adopt(timeline, catalogue);
}

// A snapshot, or the survivor of --force-new-cluster, does not know how far its cluster has got.
// But nobody has chosen to give up another restore of it, or a cluster that has run beside this
// one.
Status ReplaceAncestors(const NewTimeline& timeline, Catalogue* catalogue) {
  auto heads = backup::ListHeads(timeline.place, timeline.keys);
  // The check reports the folders that cannot be read.
  if (!heads.ok()) return heads.status().code() == Code::kUnavailable ? heads.status() : Status();
  std::erase_if(*heads, [catalogue](const backup::Head& head) {
    return std::ranges::none_of(catalogue->ancestors, [&head](const backup::Ancestor& one) {
      return one.cluster_id == head.catalogue().cluster_id &&
             (one.restored_ms == 0 || head.manifest->times.clock.time_ms <= one.restored_ms);
    });
  });
  backup::ReplaceFamily(*heads, catalogue);
  return {};
}

// Returns the run that would continue the archive. It drops the runs that still wait for their
// base.
backup::Run CutBackToRestorable(uint64_t timeline, Catalogue* catalogue) {
  const backup::Base& base = catalogue->bases.back();
  const backup::ArchivePosition end = catalogue->EndAfter(base);
  std::vector<backup::Run>& runs = catalogue->runs;
  std::erase_if(runs, [&end](const backup::Run& run) { return run.begin.index > end.index; });
  if (!runs.empty() && runs.back().end.index == end.index) return runs.back().Next(timeline);
  const backup::ArchivePosition begin = backup::BeginChain(catalogue->cluster_id, end);
  return {.timeline = timeline, .begin = begin, .end = begin, .revision = base.at.revision};
}

}  // namespace

Result<Catalogue> BeginTimeline(const NewTimeline& timeline, const kv::ArchiveRecord& committed) {
  KEEL_ASSIGN_OR_RETURN(Catalogue catalogue, backup::DecodeCatalogue(committed));
  const bool is_first = catalogue.cluster_id != timeline.cluster_id || catalogue.address.empty();
  if (catalogue.cluster_id != timeline.cluster_id) {
    if (catalogue.cluster_id != 0) catalogue = catalogue.OfSuccessor();
    catalogue.cluster_id = timeline.cluster_id;
    if (catalogue.family_id == 0) catalogue.family_id = timeline.cluster_id;
  }
  if (is_first && !catalogue.ancestors.empty() && timeline.place != nullptr)
    KEEL_RETURN_IF_ERROR(ReplaceAncestors(timeline, &catalogue));
  if (catalogue.address != timeline.address) {
    KEEL_RETURN_IF_ERROR(Move(timeline, committed.serial + 1, &catalogue));
  } else if (timeline.folder != nullptr) {
    KEEL_RETURN_IF_ERROR(
        CheckMayContinue(catalogue, timeline.keys).WithContext(kChooseAnotherAddress));
  }
  catalogue.key = timeline.keys.current().name();
  catalogue.timelines.push_back({.id = timeline.id, .last_serial = committed.serial});
  catalogue.bases_ended = 0;
  catalogue.is_cut_off = false;
  if (!catalogue.bases.empty()) {
    const backup::Run next = CutBackToRestorable(timeline.id, &catalogue);
    // If bases keep failing while the leaders change, a gap keeps the catalogue bounded.
    const bool continues =
        next.end.index >= timeline.log_base &&
        catalogue.StretchOf(catalogue.bases.back()).runs.size() < backup::kRunsMax / 2;
    if (continues) catalogue.runs.push_back(next);
    catalogue.is_cut_off = !continues && !KEEL_MUTANT(kArchiveGapNotRecorded);
  }
  backup::Prune(timeline.retention, &catalogue,
                backup::DecodeRehearsals(timeline.rehearsals, catalogue));
  return catalogue;
}

}  // namespace keel::server
