#include "server/backup/archive/manifest.h"

#include <algorithm>
#include <functional>
#include <set>
#include <span>
#include <utility>

#include "base/checksum.h"
#include "base/crypto/crypt.h"
#include "base/magic.h"
#include "base/mutant.h"
#include "base/numbers.h"
#include "base/text.h"
#include "server/backup/sealed_bytes.h"

namespace keel::backup {

namespace {

constexpr uint32_t kManifestFormat = 4;
constexpr size_t kNameCheckDigits = 8;

// A second call takes the masks off again.
void MaskHashes(const Keys& keys, Catalogue* catalogue) {
  const std::string key = keys.Find(catalogue->key).bytes;
  if (key.empty()) return;
  const auto mask = [&](const char* what, Index index, uint64_t* hash) {
    const std::string place = what + TimelineName(catalogue->timeline()) + HexNumber(index.value());
    *hash ^= DecodeFixed64(Hmac(key, place).data());
  };
  for (Base& base : catalogue->bases) mask("state ", base.at.index, &base.at.state_hash);
  for (Run& run : catalogue->runs) {
    for (ArchivePosition* at : {&run.begin, &run.end}) mask("chain ", at->index, &at->chain);
  }
  mask("state ", catalogue->checkpoint.index, &catalogue->checkpoint.hash);
}

std::string WrappingKeyOf(const Key& key) { return Hkdf(key.bytes, "keel manifest keys"); }

// An unknown name may be that of a manifest, and have been damaged on its way.
Result<std::vector<std::string>> ListFolder(ObjectStore* folder) {
  constexpr int kListingsMax = 8;
  std::vector<std::string> unknown_before;
  for (int listings = 1; listings <= kListingsMax; ++listings) {
    Result<std::vector<std::string>> names = folder->ListNames();
    if (names.status().code() == Code::kNotFound) return std::vector<std::string>();
    if (!names.ok() || !folder->is_remote()) return names;
    std::vector<std::string> unknown = *names;
    std::erase_if(unknown, [](const std::string& name) {
      return name.starts_with('.') || ManifestId::Parse(name) || ParseTimelineName(name);
    });
    if (std::ranges::includes(unknown_before, unknown)) return names;
    unknown_before = std::move(unknown);
  }
  return Unavailable(folder->address() +
                     ": each listing has other damaged names: check the network");
}

bool IsAbsentOrDamaged(const Status& status) {
  return status.code() == Code::kNotFound || status.code() == Code::kDataLoss;
}

class HeadSearch {
 public:
  HeadSearch(ObjectStore* folder, const Keys& keys, const Manifest* own)
      : folder_(folder), keys_(keys), own_(own) {}

  // A manifest has a higher serial number than all that it includes, so it is met before them.
  Status Run(Histories* found) {
    for (const ManifestId& id : found->manifests) {
      if (id.has_left) continue;
      if (Includes(known_, id.record)) {
        if (passed_.insert(id.record.id).second) unread_.push_back(id);
        continue;
      }
      KEEL_RETURN_IF_ERROR(ReadAncestors());
      if (Includes(known_, id.record)) continue;
      Result<Manifest> manifest = Read(id);
      if (IsAbsentOrDamaged(manifest.status())) {
        found->unreadable.push_back({id, manifest.status()});
        continue;
      }
      KEEL_RETURN_IF_ERROR(manifest.status());
      passed_.insert(id.record.id);
      Learn(manifest->catalogue);
      found->heads.push_back(*std::move(manifest));
    }
    return {};
  }

 private:
  Result<Manifest> Read(const ManifestId& id) const {
    const bool is_own = own_ != nullptr && id.record.id == own_->catalogue.timeline() &&
                        id.record.last_serial == own_->catalogue.serial();
    return is_own ? *own_ : ReadManifest(folder_, id, keys_);
  }

  void Learn(const Catalogue& catalogue) {
    for (Timeline timeline : catalogue.timelines) {
      if (KEEL_MUTANT(kArchiveForkIgnored)) timeline.last_serial = UINT64_MAX;
      known_.push_back(timeline);
    }
  }

  // A catalogue forgets old timelines, which the manifests of its ancestors may still know.
  Status ReadAncestors() {
    for (const ManifestId& id : std::exchange(unread_, {})) {
      const Result<Manifest> manifest = Read(id);
      if (IsAbsentOrDamaged(manifest.status())) continue;
      KEEL_RETURN_IF_ERROR(manifest.status());
      Learn(manifest->catalogue);
    }
    return {};
  }

  ObjectStore* const folder_;
  const Keys& keys_;
  const Manifest* const own_;
  std::vector<Timeline> known_;
  std::set<uint64_t> passed_;       // the timelines whose newest manifest was met
  std::vector<ManifestId> unread_;  // those of them that a head includes
};

// Returns the trailer of the last segment that the manifest's timeline has stored after it.
Result<SegmentTrailer> ReadLastTrailer(ObjectStore* folder, const Catalogue& catalogue) {
  if (catalogue.runs.empty() || catalogue.runs.back().timeline != catalogue.timeline())
    return NotFound("the timeline has no run");
  const Run& run = catalogue.runs.back();
  const std::string open = run.ObjectAt(run.objects()).Whole().Name();
  const std::unique_ptr<ObjectStore> timeline = folder->Folder(TimelineName(run.timeline));
  KEEL_ASSIGN_OR_RETURN(auto objects, timeline->ListAfter(open.substr(0, open.find('.'))));
  std::erase_if(objects, [&](const auto& one) { return !ObjectId::Parse(run.timeline, one.name); });
  if (objects.empty()) return NotFound("no segment follows the manifest");
  KEEL_ASSIGN_OR_RETURN(const std::string bytes, timeline->Get(objects.back().name));
  if (bytes.size() < kSegmentTrailerBytes) return DataLoss("the segment is cut off");
  return DecodeSegmentTrailer(std::string_view(bytes).substr(bytes.size() - kSegmentTrailerBytes));
}

// Returns the older manifest if its timeline has archived entries that the newer one's leader had
// not applied. A real successor has applied all entries of earlier leaders. So the newer one comes
// from a copy of the disks, and the cluster died before its next manifest.
Result<Manifest> ReadIfOutrun(ObjectStore* folder, const Keys& keys,
                              std::span<const ManifestId, 2> newer_and_older) {
  KEEL_ASSIGN_OR_RETURN(Manifest older, ReadManifest(folder, newer_and_older[1], keys));
  KEEL_ASSIGN_OR_RETURN(const SegmentTrailer end, ReadLastTrailer(folder, older.catalogue));
  KEEL_ASSIGN_OR_RETURN(const Manifest newer, ReadManifest(folder, newer_and_older[0], keys));
  if (Includes(newer.catalogue.timelines, newer_and_older[1].record) &&
      (end.last.index > newer.catalogue.checkpoint.index || end.revision > newer.times.revision)) {
    return older;
  }
  return NotFound("the newer manifest continues the older one");
}

Status AddOutrunHeads(ObjectStore* folder, const Keys& keys, Histories* found) {
  std::vector<ManifestId> ids = found->manifests;
  std::erase_if(ids, [](const ManifestId& id) { return id.has_left; });
  std::set<uint64_t> met;
  for (const Manifest& head : found->heads) met.insert(head.catalogue.timeline());
  for (size_t i = 1; i < ids.size(); ++i) {
    if (!met.insert(ids[i].record.id).second) continue;
    Result<Manifest> outrun = ReadIfOutrun(folder, keys, std::span(ids).subspan(i - 1).first<2>());
    if (outrun.ok()) {
      found->heads.push_back(*std::move(outrun));
    } else if (!IsAbsentOrDamaged(outrun.status())) {
      return outrun.status();
    }
  }
  return {};
}

}  // namespace

std::string EncodeManifest(const Manifest& manifest, const Keys& keys) {
  Catalogue masked = manifest.catalogue;
  MaskHashes(keys, &masked);
  const kv::ArchiveRecord record = EncodeCatalogue(masked);
  std::string bytes(magic::kArchiveManifest);
  AppendFixed32(&bytes, kManifestFormat);
  for (const uint64_t number : {record.serial, manifest.whole_until_ms,
                                manifest.times.index.value(), manifest.times.revision.value()}) {
    AppendVarint64(&bytes, number);
  }
  const Key key = keys.Find(masked.key);
  const std::string wrapped = key.id == 0 || keys.EncodeDerived().empty()
                                  ? ""
                                  : WrapKeys(WrappingKeyOf(key), keys.EncodeDerived());
  for (const std::string& part : {record.body, record.tail, EncodeRehearsals(manifest.rehearsals),
                                  manifest.config, wrapped}) {
    AppendLengthPrefixed(&bytes, part);
  }
  manifest.times.clock.AppendTo(&bytes);
  manifest.times.jumps.AppendTo(&bytes);
  AppendChecksum(&bytes);
  return bytes;
}

Result<Manifest> DecodeManifest(std::string_view bytes, const Keys& keys) {
  const Status damaged = DataLoss("the manifest is damaged");
  const std::string_view content = WithoutChecksum(bytes);
  if (!content.starts_with(magic::kArchiveManifest)) return damaged;
  ByteReader reader(content.substr(magic::kArchiveManifest.size()));
  uint32_t format = 0;
  if (reader.ReadFixed32(&format) && format != kManifestFormat) {
    if (format < kManifestFormat) return magic::RefusePrerelease("it");
    return FailedPrecondition("it has format " + std::to_string(format) +
                              ": use the version of Keel that has written it, or a newer one");
  }
  uint64_t numbers[4] = {};
  for (uint64_t& number : numbers) reader.ReadVarint64(&number);
  std::string_view parts[5];
  for (std::string_view& part : parts) reader.ReadLengthPrefixed(&part);
  Manifest manifest{.whole_until_ms = numbers[1],
                    .times = {.index = Index(numbers[2]), .revision = Revision(numbers[3])},
                    .config = std::string(parts[3]),
                    .wrapped_keys = std::string(parts[4])};
  manifest.times.clock.ReadFrom(&reader);
  manifest.times.jumps.ReadFrom(&reader);
  if (!reader.AtEnd()) return damaged;
  KEEL_ASSIGN_OR_RETURN(manifest.catalogue, DecodeCatalogue({.serial = numbers[0],
                                                             .body = std::string(parts[0]),
                                                             .tail = std::string(parts[1])}));
  if (manifest.catalogue.timelines.empty()) return damaged;
  MaskHashes(keys, &manifest.catalogue);
  manifest.rehearsals = DecodeRehearsals(parts[2], manifest.catalogue);
  return manifest;
}

Result<Keys> UnlockArchive(const Manifest& manifest, Keys keys) {
  KEEL_RETURN_IF_ERROR(CheckKey(manifest.catalogue, keys));
  if (manifest.catalogue.key.IsNone()) return keys;
  const Key key = keys.Find(manifest.catalogue.key);
  keys.AddEncoded(UnwrapKeys(WrappingKeyOf(key), manifest.wrapped_keys).value_or(""));
  keys.set_plain(Keys::Plain::kRefused);
  return keys;
}

std::string ManifestId::Name() const {
  const std::string name = (has_left ? "left-" : "manifest-") + TimelineName(record.id) + "-" +
                           TimelineName(record.last_serial);
  return name + "-" + TimelineName(Checksum(name)).substr(0, kNameCheckDigits);
}

std::optional<ManifestId> ManifestId::Parse(std::string_view name) {
  const std::vector<std::string> words = Split(name, '-');
  if (words.size() != 4) return std::nullopt;
  const ManifestId id{.record = {.id = ParseTimelineName(words[1]).value_or(0),
                                 .last_serial = ParseTimelineName(words[2]).value_or(0)},
                      .has_left = words[0] == "left"};
  return id.Name() == name ? std::optional(id) : std::nullopt;
}

Result<Manifest> ReadManifest(ObjectStore* folder, const ManifestId& id, const Keys& keys) {
  return ReadAgainIfDamaged([&]() -> Result<Manifest> {
    KEEL_ASSIGN_OR_RETURN(const std::string bytes, folder->Get(id.Name()));
    Result<Manifest> manifest = DecodeManifest(bytes, keys);
    if (!manifest.ok()) return manifest.status().WithContext(id.Name());
    if (id.has_left || ManifestId{manifest->catalogue.timelines.back()}.Name() == id.Name())
      return manifest;
    return DataLoss(id.Name() + ": the manifest does not match its name");
  });
}

Result<Histories> ReadHistories(ObjectStore* folder, const Keys& keys, const Manifest* own) {
  KEEL_ASSIGN_OR_RETURN(std::vector<std::string> names, ListFolder(folder));
  if (own != nullptr) names.push_back(ManifestId{own->catalogue.timelines.back()}.Name());
  Histories found;
  for (const std::string& name : std::set(names.begin(), names.end())) {
    if (const auto id = ManifestId::Parse(name)) found.manifests.push_back(*id);
    if (const auto timeline = ParseTimelineName(name)) found.folders.push_back(*timeline);
  }
  std::ranges::stable_sort(found.manifests, std::greater<>(),
                           [](const ManifestId& id) { return id.record.last_serial; });
  KEEL_RETURN_IF_ERROR(HeadSearch(folder, keys, own).Run(&found));
  KEEL_RETURN_IF_ERROR(AddOutrunHeads(folder, keys, &found));
  return found;
}

}  // namespace keel::backup
