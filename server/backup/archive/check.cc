#include "server/backup/archive/check.h"

#include <algorithm>
#include <map>
#include <memory>
#include <utility>

#include "base/mutant.h"
#include "server/backup/archive/find.h"

namespace keel::backup {

namespace {

bool IsGarbage(const Catalogue& settled, const ObjectId& object) {
  if (settled.Promises(object)) return false;
  if (object.timeline != settled.timeline()) return true;
  if (object.kind == ObjectId::Kind::kBase) return object.number <= settled.bases_ended;
  const bool has_run = !settled.runs.empty() && settled.runs.back().timeline == object.timeline;
  return has_run && (object.number < settled.runs.back().open_number() ||
                     (KEEL_MUTANT(kArchivePrunesUnmerged) && object.piece != 0));
}

using Listed = std::map<ObjectId, uint64_t>;  // with their sizes

class ArchiveCheck {
 public:
  ArchiveCheck(const CheckRequest& request, ObjectStore* folder)
      : request_(request), catalogue_(request.newest.catalogue), folder_(folder) {}

  Result<std::vector<ObjectId>> FindAllLost() {
    for (const Timeline& timeline : catalogue_.timelines)
      KEEL_RETURN_IF_ERROR(CheckTimeline(timeline.id, /*is_listed=*/false));
    return findings_.lost;
  }

  Result<CheckFindings> Run() {
    KEEL_ASSIGN_OR_RETURN(const Histories histories,
                          ReadHistories(folder_, request_.keys, &request_.newest));
    for (const Manifest& head : histories.heads) {
      if (head.catalogue.timeline() == catalogue_.timeline()) continue;
      if (Includes(head.catalogue.timelines, request_.committed))
        return Cancelled("a later leader has continued the archive");
      findings_.forks.push_back(head.catalogue.timeline());
    }
    // A manifest that cannot be read may be that of a fork.
    for (const auto& [id, why] : histories.unreadable) {
      if (why.code() == Code::kDataLoss && id.record.id != catalogue_.timeline())
        findings_.forks.push_back(id.record.id);
    }
    is_alone_ = findings_.forks.empty() && histories.unreadable.empty();
    for (const Timeline& timeline : catalogue_.timelines) {
      if (timeline.last_serial < catalogue_.first_serial) continue;
      KEEL_RETURN_IF_ERROR(
          CheckTimeline(timeline.id, std::ranges::count(histories.folders, timeline.id) > 0));
    }
    if (request_.settled.has_value()) RemoveManifests(histories);
    findings_.has_rivals = HasRivals();
    return std::move(findings_);
  }

 private:
  bool HasRivals() const {
    const auto heads = ListHeads(request_.place, request_.keys);
    if (!heads.ok()) {
      // A restore stops at the folder of another cluster that it cannot read.
      const Code code = heads.status().code();
      return (code == Code::kDataLoss || code == Code::kFailedPrecondition) &&
             ListHeads(folder_, request_.keys).ok();
    }
    return std::ranges::any_of(CurrentHeads(*heads), [this](const Head& head) {
      return head.catalogue().cluster_id != catalogue_.cluster_id &&
             !Includes(catalogue_.replaced, head.catalogue().timelines.back());
    });
  }

  Status CheckTimeline(uint64_t timeline, bool is_listed) {
    const std::unique_ptr<ObjectStore> folder = folder_->Folder(TimelineName(timeline));
    const bool holds_any = std::ranges::count(catalogue_.bases, timeline, &Base::timeline) > 0 ||
                           std::ranges::count(catalogue_.runs, timeline, &Run::timeline) > 0;
    Listed listed;
    if (is_listed || holds_any) {
      const Result<std::vector<ObjectInfo>> infos = folder->List();
      if (infos.status().code() != Code::kNotFound) KEEL_RETURN_IF_ERROR(infos.status());
      for (const ObjectInfo& info : infos.value_or(std::vector<ObjectInfo>())) {
        if (const auto object = ObjectId::Parse(timeline, info.name))
          listed.emplace(*object, info.size_bytes);
      }
    }
    findings_.listed_objects += listed.size();
    KEEL_RETURN_IF_ERROR(FindLost(timeline, listed));
    if (request_.settled.has_value() && (is_alone_ || timeline == catalogue_.timeline())) {
      RemoveGarbage(timeline, listed, folder.get());
      if (is_listed && !holds_any && timeline != catalogue_.timeline()) folder->RemoveIfEmpty();
    }
    return {};
  }

  // An object that was cut off is lost too. The catalogue knows the size only of a base.
  Result<bool> IsLost(const ObjectId& object, const Listed& listed,
                      uint64_t size_bytes_min = kSegmentHeaderBytes + kSegmentTrailerBytes) {
    if (listed.contains(object) && listed.at(object) >= size_bytes_min) return false;
    if (KEEL_MUTANT(kArchiveTrustsListing)) return true;
    const auto opened = folder_->Open(object.Path());
    if (opened.status().code() == Code::kNotFound)
      return object.piece == 0 ? true : IsLost(object.Whole(), listed);
    KEEL_RETURN_IF_ERROR(opened.status());
    KEEL_ASSIGN_OR_RETURN(const uint64_t size_bytes, (*opened)->SizeBytes());
    return size_bytes < size_bytes_min;
  }

  Status FindLost(uint64_t timeline, const Listed& listed) {
    for (const Base& base : catalogue_.bases) {
      if (base.timeline != timeline) continue;
      KEEL_ASSIGN_OR_RETURN(const bool is_lost, IsLost(base.id(), listed, base.size_bytes));
      if (is_lost) findings_.lost.push_back(base.id());
    }
    for (const backup::Run& run : catalogue_.runs) {
      bool is_lost = false;
      for (uint64_t i = 0; run.timeline == timeline && i < run.objects() && !is_lost; ++i) {
        KEEL_ASSIGN_OR_RETURN(is_lost, IsLost(run.ObjectAt(i), listed));
        if (is_lost) findings_.lost.push_back(run.ObjectAt(i));
      }
    }
    return {};
  }

  void RemoveGarbage(uint64_t timeline, const Listed& listed, ObjectStore* folder) {
    std::vector<std::string> names;
    for (const auto& [object, size_bytes] : listed) {
      if (IsGarbage(*request_.settled, object)) names.push_back(object.Name());
    }
    NoteCleaning(folder->Remove(names));
    if (!request_.removes_unfinished) return;
    NoteCleaning(folder->RemoveUnfinished([&](const ObjectStore::Unfinished& write) {
      const std::optional<ObjectId> object = ObjectId::Parse(timeline, write.name);
      return object.has_value() && IsGarbage(*request_.settled, *object);
    }));
  }

  // The oldest go first, because only its successors can show that a manifest is no fork. And the
  // first one of a timeline may be all that shows that it is one.
  void RemoveManifests(const Histories& histories) {
    const auto is_old = [this](const ManifestId& id) {
      return (is_alone_ || id.record.id == catalogue_.timeline()) &&
             id.record.last_serial >= catalogue_.first_serial &&
             id.record.last_serial < request_.settled->serial();
    };
    std::vector<std::string> names;
    for (auto id = histories.manifests.rbegin(); id != histories.manifests.rend(); ++id) {
      if (is_old(*id)) names.push_back(id->Name());
    }
    if (!is_alone_ && !names.empty()) names.erase(names.begin());
    NoteCleaning(folder_->Remove(names));
    if (!request_.removes_unfinished) return;
    NoteCleaning(folder_->RemoveUnfinished([&](const ObjectStore::Unfinished& write) {
      const std::optional<ManifestId> id = ManifestId::Parse(write.name);
      return id.has_value() && is_old(*id);
    }));
  }

  void NoteCleaning(const Status& status) {
    if (findings_.cleaned.ok() && status.code() != Code::kNotFound) findings_.cleaned = status;
  }

  const CheckRequest& request_;
  const Catalogue& catalogue_;
  ObjectStore* const folder_;
  bool is_alone_ = false;
  CheckFindings findings_;
};

}  // namespace

Result<CheckFindings> CheckArchive(const CheckRequest& request) {
  const auto folder = FolderOfCluster(*request.place, request.newest.catalogue.cluster_id);
  return ArchiveCheck(request, folder.get()).Run();
}

Result<std::vector<ObjectId>> FindLostObjects(ObjectStore* folder, const Manifest& manifest) {
  const CheckRequest request{.keys = {}, .newest = manifest};
  return ArchiveCheck(request, folder).FindAllLost();
}

void MarkLost(const std::vector<ObjectId>& lost, Catalogue* catalogue) {
  for (Base& base : catalogue->bases) base.is_lost = std::ranges::count(lost, base.id()) > 0;
  for (Run& run : catalogue->runs)
    run.is_lost = std::ranges::any_of(lost, [&run](const ObjectId& one) { return run.Has(one); });
}

}  // namespace keel::backup
