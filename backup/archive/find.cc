#include "backup/archive/find.h"

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "backup/archive/catalogue.h"
#include "backup/archive/segment_format.h"
#include "base/numbers.h"
#include "base/timestamp.h"

namespace keel::backup {

namespace {

bool IsClusterId(const std::string& name) {
  return !name.empty() && name.size() <= 16 &&
         name.find_first_not_of("0123456789abcdef") == std::string::npos;
}

// Names of folders have no checksum, so a remote store must give the same ones twice.
Result<std::vector<std::string>> ListClusters(ObjectStore* place, bool* is_archive) {
  constexpr int kListingsMax = 8;
  std::vector<std::vector<std::string>> earlier;
  while (earlier.size() < kListingsMax) {
    KEEL_ASSIGN_OR_RETURN(std::vector<std::string> names, place->ListNames());
    *is_archive = std::ranges::any_of(
        names, [](const std::string& name) { return StampOf(name).has_value(); });
    std::erase_if(names, [](const std::string& name) { return !IsClusterId(name); });
    if (*is_archive || !place->is_remote() || std::ranges::count(earlier, names) > 0) return names;
    earlier.push_back(std::move(names));
  }
  return Unavailable(place->address() + ": each listing has other names: check the network");
}

// The times are those at which the leaders wrote the objects.
struct ClusterArchive {
  std::string id;
  uint64_t begin_ms = 0;
  uint64_t end_ms = 0;
  std::optional<ParentObject> parent;
  Catalogue catalogue;
};

// Returns the oldest cluster first.
Result<std::vector<ClusterArchive>> SurveyClusters(const ObjectStore& place,
                                                   const std::vector<std::string>& ids) {
  std::vector<ClusterArchive> clusters;
  for (const std::string& id : ids) {
    KEEL_ASSIGN_OR_RETURN(Catalogue catalogue, ListCatalogue(place.Folder(id).get()));
    if (catalogue.bases.empty() && catalogue.segments.empty()) continue;
    ClusterArchive cluster{.id = id, .begin_ms = UINT64_MAX, .parent = catalogue.parent};
    const auto add = [&cluster](const auto& object) {
      cluster.begin_ms = std::min(cluster.begin_ms, object.stamp.written_ms);
      cluster.end_ms = std::max(cluster.end_ms, object.stamp.written_ms);
    };
    std::ranges::for_each(catalogue.bases, add);
    std::ranges::for_each(catalogue.segments, add);
    if (catalogue.tip.has_value()) add(*catalogue.tip);
    cluster.catalogue = std::move(catalogue);
    clusters.push_back(std::move(cluster));
  }
  std::ranges::sort(clusters, {}, &ClusterArchive::begin_ms);
  return clusters;
}

// Returns none if the last segment does not tell.
Revision ReadNewestRevision(ObjectStore* archive, const Catalogue& catalogue) {
  const Revision based = catalogue.bases.empty()
                             ? catalogue.parent.value_or(ParentObject()).first_revision
                             : catalogue.Newest()->revision;
  const auto last = std::ranges::max_element(catalogue.segments, {}, &SegmentObject::last);
  if (last == catalogue.segments.end()) return based;
  const auto trailer = ReadAgainIfDamaged([&]() -> Result<SegmentTrailer> {
    KEEL_ASSIGN_OR_RETURN(const std::string bytes, archive->Get(last->name));
    return DecodeSegmentTrailer(std::string_view(bytes).substr(
        bytes.size() - std::min(bytes.size(), kSegmentTrailerBytes)));
  });
  return trailer.ok() && !trailer->revision.IsNone() ? std::max(based, trailer->revision)
                                                     : Revision();
}

std::string DescribeCluster(const ObjectStore& place, const ClusterArchive& cluster) {
  const Revision newest = ReadNewestRevision(place.Folder(cluster.id).get(), cluster.catalogue);
  return cluster.id + ": " + FormatTimestamp(cluster.begin_ms) + " to " +
         FormatTimestamp(cluster.end_ms) + ", newest revision " +
         (newest.IsNone() ? "unknown" : std::to_string(newest.value())) +
         (newest == Revision(1) ? " (empty)" : "") +
         (cluster.parent.has_value() ? ", restored from " + HexNumber(cluster.parent->cluster_id)
                                     : "");
}

}  // namespace

std::unique_ptr<ObjectStore> ArchiveOfCluster(const ObjectStore& place, uint64_t cluster_id) {
  return place.Folder(HexNumber(cluster_id));
}

Result<std::unique_ptr<ObjectStore>> FindArchive(ObjectStore* place, const ArchiveChoice& choice) {
  const std::string& cluster = choice.cluster;
  bool is_archive = false;
  KEEL_ASSIGN_OR_RETURN(const std::vector<std::string> ids, ListClusters(place, &is_archive));
  if (is_archive) return place->Folder("");
  if (!cluster.empty()) {
    if (std::ranges::count(ids, cluster) > 0) return place->Folder(cluster);
    return NotFound(place->address() + " has no archive of the cluster " + cluster);
  }
  if (ids.size() == 1) return place->Folder(ids.front());
  KEEL_ASSIGN_OR_RETURN(const auto clusters, SurveyClusters(*place, ids));
  if (clusters.empty()) {
    return NotFound(place->address() +
                    " has no archive: choose the address that was given to --archive");
  }
  std::vector<const ClusterArchive*> current;
  for (const ClusterArchive& one : clusters) {
    // A restore replaces its source, and earlier restores of the same source. But a cluster that
    // has gone on afterwards was only copied.
    const auto has_replaced_it = [&one](const ClusterArchive& other) {
      if (!other.parent.has_value() || other.id == one.id) return false;
      const bool is_sibling =
          one.parent.has_value() && one.parent->cluster_id == other.parent->cluster_id;
      return (is_sibling || HexNumber(other.parent->cluster_id) == one.id) &&
             one.end_ms <= other.parent->stamp.written_ms;
    };
    if (std::ranges::none_of(clusters, has_replaced_it)) current.push_back(&one);
  }
  if (current.size() == 1) {
    const std::optional<ParentObject>& parent = current.front()->parent;
    const bool may_be_drill = clusters.size() > 1 && parent.has_value() &&
                              choice.founders.value_or(parent->founders) != parent->founders;
    if (!may_be_drill) return place->Folder(current.front()->id);
  }
  std::string message = place->address() +
                        " has archives of several clusters: add /ID to the address, or give "
                        "keelctl a --cluster-id. The oldest comes first:";
  for (const ClusterArchive& one : clusters) message += "\n  " + DescribeCluster(*place, one);
  return InvalidArgument(std::move(message));
}

Result<EarlierRestores> FindEarlierRestores(ObjectStore* place, uint64_t cluster_id) {
  bool is_archive = false;
  KEEL_ASSIGN_OR_RETURN(const std::vector<std::string> ids, ListClusters(place, &is_archive));
  std::multimap<std::string, Descendant> by_parent;
  Revision first_max;
  for (const std::string& id : ids) {
    const auto archive = place->Folder(id);
    KEEL_ASSIGN_OR_RETURN(const Catalogue catalogue, ListCatalogue(archive.get()));
    if (!catalogue.parent.has_value()) continue;
    const Revision first = catalogue.parent->first_revision;
    first_max = std::max(first_max, first);
    const Revision newest = ReadNewestRevision(archive.get(), catalogue);
    by_parent.emplace(HexNumber(catalogue.parent->cluster_id),
                      Descendant{.id = id,
                                 .restored = catalogue.parent->revision,
                                 .newest = std::max(first, newest),
                                 .founders = catalogue.parent->founders,
                                 .has_base = !catalogue.bases.empty(),
                                 .has_changed = newest != first});
  }
  std::vector<Descendant> found;
  const auto take_children = [&](const std::string& parent, Revision restored) {
    while (auto child = by_parent.extract(parent)) {
      found.push_back(std::move(child.mapped()));
      if (!restored.IsNone()) found.back().restored = restored;
    }
  };
  take_children(HexNumber(cluster_id), Revision());
  for (size_t i = 0; i < found.size(); ++i)
    take_children(std::string(found[i].id), found[i].restored);
  std::ranges::sort(found, std::greater<>(), &Descendant::newest);
  return EarlierRestores{.descendants = std::move(found), .first_revision_max = first_max};
}

}  // namespace keel::backup
