#include "server/backup/archive/find.h"

#include <algorithm>
#include <utility>

#include "base/numbers.h"
#include "base/timestamp.h"
#include "server/backup/archive/archive_reader.h"

namespace keel::backup {

namespace {

bool IsClusterId(const std::string& name) {
  return !name.empty() && name.size() <= 16 &&
         name.find_first_not_of("0123456789abcdef") == std::string::npos;
}

// Returns one empty name if `place` is itself the folder of a cluster. Names of folders have no
// checksum, so a remote store must give the same ones twice.
Result<std::vector<std::string>> ListClusters(ObjectStore* place) {
  constexpr size_t kListingsMax = 8;
  std::vector<std::vector<std::string>> earlier;
  while (earlier.size() < kListingsMax) {
    KEEL_ASSIGN_OR_RETURN(std::vector<std::string> names, place->ListNames());
    if (std::ranges::any_of(names, [](const auto& name) { return !!ManifestId::Parse(name); }))
      return std::vector<std::string>(1);
    std::erase_if(names, [](const std::string& name) { return !IsClusterId(name); });
    if (!place->is_remote() || std::ranges::count(earlier, names) > 0) return names;
    earlier.push_back(std::move(names));
  }
  return Unavailable(place->address() + ": each listing has other names: check the network");
}

std::string DescribeHead(const Head& head) {
  const Catalogue& catalogue = head.catalogue();
  std::string text = "cluster " + HexNumber(catalogue.cluster_id) + ", timeline " +
                     TimelineName(catalogue.timeline()) + ": last seen " +
                     FormatTimestamp(head.manifest->times.clock.time_ms) + " at revision " +
                     std::to_string(head.manifest->times.revision.value());
  if (head.manifest->times.revision == Revision(1)) text += " (empty)";
  if (!catalogue.ancestors.empty())
    text += ", restored from " + HexNumber(catalogue.ancestors.back().cluster_id);
  return text;
}

Status RefuseToChoose(const std::vector<Head>& heads, const ObjectStore& place) {
  const bool is_fork = std::ranges::all_of(
      heads, [&](const Head& head) { return head.histories == heads.front().histories; });
  std::string message =
      place.address() +
      (is_fork ? " has a fork, because a copy of the cluster's disks has run: give keelctl the "
                 "--timeline that you want, or remove the other with `keelctl archive drop-fork`."
               : " has archives of several clusters: give keelctl a --cluster-id, or add /ID to "
                 "keeld's --restore-from.") +
      " The one that was seen last comes last:";
  for (const Head& head : heads) message += "\n  " + DescribeHead(head);
  return InvalidArgument(std::move(message));
}

bool HasSuccessor(const std::string& cluster, const Histories& read,
                  const std::vector<Head>& heads) {
  const auto is_it = [&](const Ancestor& one) { return HexNumber(one.cluster_id) == cluster; };
  return std::ranges::any_of(heads, [&](const Head& head) {
    const Catalogue& other = head.catalogue();
    const auto is_replaced = [&other](uint64_t id) { return Includes(other.replaced, {.id = id}); };
    return !other.bases.empty() && (std::ranges::any_of(other.ancestors, is_it) ||
                                    std::ranges::any_of(read.folders, is_replaced));
  });
}

// A rejection also covers the descendants. It no longer counts if the operator has evidently
// changed their mind: the head has replaced the last manifest of the cluster that rejects it, or
// has taken writes long after that. The clocks thus only decide whether a restore asks.
bool IsRejectedBy(const Head& head, const Head& other) {
  constexpr uint64_t kOutlivedMs = 300'000;
  const Catalogue& own = head.catalogue();
  const auto is_own = [&own](uint64_t id) {
    return id == own.cluster_id || std::ranges::count(own.ancestors, id, &Ancestor::cluster_id) > 0;
  };
  return std::ranges::any_of(other.catalogue().rejected, is_own) &&
         !Includes(own.replaced, other.catalogue().timelines.back()) &&
         own.EndAfter(own.bases.back()).time_ms <=
             other.manifest->times.clock.time_ms + kOutlivedMs;
}

// Adds the object to the last run if it exists and continues it.
Result<bool> TryToAppend(const ObjectId& object, Archive* archive) {
  Run& run = archive->manifest.catalogue.runs.back();
  const Result<Segment> segment = ReadSegment(*archive, object);
  if (segment.status().code() == Code::kNotFound) return false;
  if (segment.status().code() == Code::kDataLoss) {
    archive->why_outdated = segment.status().message();
    return false;
  }
  KEEL_RETURN_IF_ERROR(segment.status());
  if (segment->trailer.last.index < run.end.index) {
    archive->why_outdated = object.Path() + " does not continue the archive";
    return false;
  }
  run.segments += object.piece == 0 ? 1 : 0;
  run.pieces = object.piece;
  run.end = segment->trailer.last;
  run.revision = std::max(run.revision, segment->trailer.revision);
  run.size_bytes += segment->trailer.file_bytes;
  run.raw_bytes += segment->trailer.raw_bytes;
  archive->after_manifest.push_back(object);
  return true;
}

ObjectId NextPieceOf(const Run& run) { return run.ObjectAt(run.objects()); }

// The names of later segments are known in advance, so a late listing hides none of them. The
// listing only shows whether some lie beyond a missing one.
Status AppendLaterSegments(Archive* archive) {
  const Catalogue& catalogue = archive->catalogue();
  if (catalogue.runs.empty() || catalogue.runs.back().timeline != catalogue.timeline()) return {};
  const Run& run = catalogue.runs.back();
  const auto listed =
      archive->folder->Folder(TimelineName(run.timeline))->ListAfter(NextPieceOf(run).Name());
  if (listed.status().code() != Code::kNotFound) KEEL_RETURN_IF_ERROR(listed.status());
  for (bool has_grown = true; has_grown;) {
    KEEL_ASSIGN_OR_RETURN(has_grown, TryToAppend(NextPieceOf(run).Whole(), archive));
    if (has_grown) archive->why_outdated.clear();
    for (bool has_piece = !has_grown; has_piece; has_grown |= has_piece) {
      KEEL_ASSIGN_OR_RETURN(has_piece, TryToAppend(NextPieceOf(run), archive));
    }
  }
  const std::string next = NextPieceOf(run).Name();
  for (const ObjectInfo& object : listed.value_or(std::vector<ObjectInfo>())) {
    const std::optional<ObjectId> id = ObjectId::Parse(run.timeline, object.name);
    if (!archive->why_outdated.empty() || !id.has_value() || object.name <= next) continue;
    const Status exists = archive->folder->Open(id->Path()).status();
    if (exists.code() == Code::kNotFound) continue;
    KEEL_RETURN_IF_ERROR(exists);
    archive->why_outdated = "segments before " + id->Path() + " are missing";
  }
  return {};
}

Status CheckHasNotLeft(const Head& head, Archive* archive) {
  const Timeline& end = head.catalogue().timelines.back();
  for (const ManifestId& id : head.histories->manifests) {
    if (!id.has_left || id.record.last_serial <= end.last_serial) continue;
    const Result<Manifest> note = ReadManifest(head.folder.get(), id, archive->keys);
    if (!note.ok() && note.status().code() != Code::kDataLoss) return note.status();
    // A copy of the cluster's disks may have left, and not this history.
    if (note.ok() && !Includes(note->catalogue.timelines, end)) continue;
    archive->has_left = true;
    archive->why_outdated = "the cluster has left this archive";
    if (note.ok() && !note->catalogue.address.empty())
      archive->why_outdated += " for " + note->catalogue.address + ", so restore from there";
    return {};
  }
  return {};
}

void NoteMissingManifests(const Head& head, Archive* archive) {
  const Histories& histories = *head.histories;
  for (const Histories::Unreadable& manifest : histories.unreadable) {
    // The numbers of the segments lead on from an older manifest of the same timeline.
    if (manifest.id.record.id == head.catalogue().timeline() && !head.catalogue().is_cut_off) {
      archive->warnings.emplace_back(manifest.why.message());
    } else {
      archive->why_outdated =
          "a manifest that may be newer cannot be read: " + std::string(manifest.why.message());
    }
  }
  for (const uint64_t timeline : histories.folders) {
    const auto knows_it = [timeline](const Manifest& manifest) {
      return Includes(manifest.catalogue.timelines, {.id = timeline});
    };
    if (std::ranges::any_of(histories.heads, knows_it)) continue;
    archive->warnings.push_back("no manifest names the folder " + TimelineName(timeline) +
                                ": unless it is left from a dropped fork, the newest manifests "
                                "are missing, and the archive once reached further");
  }
}

}  // namespace

uint64_t Archive::WholeUntilMs() const {
  const ArchivePosition end = catalogue().EndAfter(catalogue().bases.back());
  return catalogue().is_cut_off ? end.time_ms : std::max(end.time_ms, manifest.whole_until_ms);
}

std::unique_ptr<ObjectStore> FolderOfCluster(const ObjectStore& place, uint64_t cluster_id) {
  return place.Folder(HexNumber(cluster_id));
}

Result<std::vector<Head>> ListHeads(ObjectStore* place, const Keys& keys,
                                    const std::string& cluster) {
  KEEL_ASSIGN_OR_RETURN(const std::vector<std::string> names, ListClusters(place));
  std::vector<Head> heads;
  std::vector<std::pair<std::string, Histories>> broken;
  for (const std::string& name : names) {
    if (!name.empty() && !cluster.empty() && name != cluster) continue;
    const std::shared_ptr<ObjectStore> folder = place->Folder(name);
    KEEL_ASSIGN_OR_RETURN(Histories read, ReadHistories(folder.get(), keys));
    if (read.heads.empty() && !(read.unreadable.empty() && read.folders.empty())) {
      broken.emplace_back(name, std::move(read));
      continue;
    }
    const auto histories = std::make_shared<const Histories>(std::move(read));
    for (const Manifest& manifest : histories->heads)
      heads.push_back({folder, histories, &manifest});
  }
  for (const auto& [name, read] : broken) {
    // Otherwise an older cluster at this address would seem to be the newest one.
    if (HasSuccessor(name, read, heads)) continue;
    return DataLoss(place->Folder(name)->address() + " has no manifest that can be read (" +
                    std::string(read.unreadable.empty() ? "all are missing"
                                                        : read.unreadable.front().why.message()) +
                    "); each base-*.keel there can still be restored as a snapshot file. To use "
                    "another cluster's archive, add its /ID to the address");
  }
  std::ranges::stable_sort(heads, {},
                           [](const Head& head) { return head.manifest->times.clock.time_ms; });
  return heads;
}

std::vector<Head> CurrentHeads(const std::vector<Head>& heads) {
  std::vector<Head> valid = heads;
  std::erase_if(valid, [&heads](const Head& head) {
    return head.catalogue().bases.empty() ||
           std::ranges::any_of(heads, [&](const Head& other) { return IsRejectedBy(head, other); });
  });
  std::vector<Head> current = valid;
  std::erase_if(current, [&valid](const Head& head) {
    return std::ranges::any_of(valid, [&head](const Head& other) {
      return Includes(other.catalogue().replaced, head.catalogue().timelines.back());
    });
  });
  return current;
}

Revision ReplaceFamily(const std::vector<Head>& heads, Catalogue* successor) {
  Revision newest;
  for (const Head& head : heads) {
    const Catalogue& other = head.catalogue();
    if (other.family_id != successor->family_id || other.cluster_id == successor->cluster_id)
      continue;
    if (!Includes(successor->replaced, other.timelines.back()))
      successor->replaced.push_back(other.timelines.back());
    newest = std::max(newest, head.manifest->times.revision);
  }
  return newest;
}

Result<Head> ChooseHead(const std::vector<Head>& heads, const ObjectStore& place,
                        const ArchiveChoice& choice) {
  std::vector<Head> chosen = heads;
  std::erase_if(chosen, [&choice](const Head& head) {
    const Catalogue& catalogue = head.catalogue();
    return (!choice.cluster.empty() && HexNumber(catalogue.cluster_id) != choice.cluster) ||
           (!choice.timeline.empty() && TimelineName(catalogue.timeline()) != choice.timeline);
  });
  if (chosen.empty()) {
    return NotFound(place.address() + " has no archive" +
                    (!choice.timeline.empty() ? " whose newest timeline is " + choice.timeline
                     : !choice.cluster.empty()
                         ? " of the cluster " + choice.cluster
                         : ": choose the address of the cluster's setting archive"));
  }
  if (const std::vector<Head> current = CurrentHeads(chosen); !current.empty()) chosen = current;
  if (chosen.size() > 1) return RefuseToChoose(chosen, place);
  return chosen.front();
}

Result<Archive> OpenHead(const Head& head, const Keys& keys) {
  Result<Keys> unlocked = UnlockArchive(*head.manifest, keys);
  if (!unlocked.ok()) return unlocked.status().WithContext(head.folder->address());
  Archive archive{.folder = head.folder, .keys = *std::move(unlocked), .manifest = *head.manifest};
  KEEL_RETURN_IF_ERROR(AppendLaterSegments(&archive));
  NoteMissingManifests(head, &archive);
  KEEL_RETURN_IF_ERROR(CheckHasNotLeft(head, &archive));
  return archive;
}

Result<Archive> OpenArchive(ObjectStore* place, const ArchiveChoice& choice) {
  KEEL_ASSIGN_OR_RETURN(const auto heads, ListHeads(place, choice.keys, choice.cluster));
  KEEL_ASSIGN_OR_RETURN(const Head head, ChooseHead(heads, *place, choice));
  return OpenHead(head, choice.keys);
}

Result<std::vector<std::string>> DropFork(const Head& head) {
  const Histories& histories = *head.histories;
  if (histories.heads.size() < 2)
    return FailedPrecondition(head.folder->address() + " has no fork; nothing was deleted");
  const auto is_shared = [&](const Timeline& record) {
    return std::ranges::any_of(histories.heads, [&](const Manifest& other) {
      return &other != head.manifest && Includes(other.catalogue.timelines, record);
    });
  };
  std::vector<Timeline> dropped = head.catalogue().timelines;
  std::erase_if(dropped, [&](const Timeline& one) {
    return one.id != head.catalogue().timeline() && is_shared(one);
  });
  std::vector<std::string> names;
  // The head goes last, so that an interrupted call can be repeated.
  for (auto id = histories.manifests.rbegin(); id != histories.manifests.rend(); ++id) {
    if (Includes(dropped, id->record)) names.push_back(id->Name());
  }
  KEEL_RETURN_IF_ERROR(head.folder->Remove(names));
  std::vector<std::string> folders;
  for (const uint64_t timeline : histories.folders) {
    if (Includes(head.catalogue().timelines, {.id = timeline}) && !is_shared({.id = timeline}))
      folders.push_back(head.folder->Folder(TimelineName(timeline))->address());
  }
  return folders;
}

}  // namespace keel::backup
