#include "backup/archive/catalogue.h"

#include <algorithm>
#include <charconv>
#include <functional>
#include <tuple>
#include <utility>

#include "base/checksum.h"
#include "base/mutant.h"
#include "base/numbers.h"
#include "base/text.h"

namespace keel::backup {

namespace {

constexpr size_t kIndexDigits = 16;
constexpr size_t kCheckDigits = 8;

std::string PaddedHex(uint64_t number) {
  const std::string text = HexNumber(number);
  return std::string(kIndexDigits - text.size(), '0') + text;
}

// A name has a kind, a first number in hexadecimal, further decimal numbers, and a stamp.
struct NameParts {
  std::string kind;
  uint64_t first = 0;
  std::vector<uint64_t> numbers;
  Stamp stamp;

  [[nodiscard]] bool Is(std::string_view its_kind, size_t count) const {
    return kind == its_kind && numbers.size() == count;
  }
};

std::string FormatName(const NameParts& parts) {
  std::string name = parts.kind + "-" + PaddedHex(parts.first);
  for (const uint64_t number : parts.numbers) {
    name += "-" + (parts.kind == "segment" ? PaddedHex(number) : std::to_string(number));
  }
  name +=
      "-" + std::to_string(parts.stamp.term.value()) + "-" + std::to_string(parts.stamp.written_ms);
  name += "-" + PaddedHex(Checksum(name)).substr(0, kCheckDigits);
  return name + (parts.kind == "base" ? ".keel" : parts.kind == "segment" ? ".kseg" : "");
}

std::optional<NameParts> ParseName(std::string_view name) {
  const std::vector<std::string> words = Split(name, '-');
  if (words.size() < 5) return std::nullopt;
  // Any mistake makes the comparison below fail.
  const auto number_at = [&](size_t at, int base) {
    uint64_t number = 0;
    std::from_chars(words[at].data(), words[at].data() + words[at].size(), number, base);
    return number;
  };
  const size_t stamp_at = words.size() - 3;
  NameParts parts{.kind = words[0],
                  .first = number_at(1, 16),
                  .stamp = {Term(number_at(stamp_at, 10)), number_at(stamp_at + 1, 10)}};
  for (size_t at = 2; at < stamp_at; ++at) {
    parts.numbers.push_back(number_at(at, parts.kind == "segment" ? 16 : 10));
  }
  return FormatName(parts) == name ? std::optional(std::move(parts)) : std::nullopt;
}

struct StartObject {
  Index base;
  std::string name;
};

// Keeps the note that `rank` prefers, and marks the other one as obsolete.
template <class Note, class Rank>
void KeepNewer(Note note, std::optional<Note>* newest, const Rank& rank, Catalogue* catalogue) {
  if (!newest->has_value()) return void(*newest = std::move(note));
  if (std::invoke(rank, **newest) < std::invoke(rank, note)) std::swap(note, **newest);
  catalogue->obsolete_names.push_back(std::move(note.name));
}

// Returns false if the name is unknown.
bool AddObject(const ObjectInfo& object, Catalogue* catalogue, std::optional<StartObject>* start) {
  const NameParts parts = ParseName(object.name).value_or(NameParts());
  const Index index(parts.first);
  const std::vector<uint64_t>& numbers = parts.numbers;
  if (parts.Is("base", 3)) {
    catalogue->bases.push_back({index, Term(numbers[0]), Revision(numbers[1]), numbers[2],
                                object.name, object.size_bytes, parts.stamp});
  } else if (parts.Is("segment", 1) && !index.IsNone() && Index(numbers[0]) >= index) {
    catalogue->segments.push_back(
        {index, Index(numbers[0]), object.name, object.size_bytes, parts.stamp});
  } else if (parts.Is("gap", 0)) {
    catalogue->gaps.push_back({index, object.name});
  } else if (parts.Is("tip", 0)) {
    const auto rank = [](const TipObject& tip) { return std::tuple(tip.index, tip.stamp); };
    KeepNewer(TipObject{index, parts.stamp, object.name}, &catalogue->tip, rank, catalogue);
  } else if (parts.Is("start", 0)) {
    KeepNewer(StartObject{index, object.name}, start, &StartObject::base, catalogue);
  } else if (parts.Is("passed", 0) || parts.Is("failed", 0)) {
    const bool has_passed = parts.kind == "passed";
    KeepNewer(RehearsalObject{parts.stamp, Revision(parts.first), has_passed, object.name},
              has_passed ? &catalogue->passed_rehearsal : &catalogue->failed_rehearsal,
              &RehearsalObject::stamp, catalogue);
  } else if (parts.Is("parent", 3)) {
    catalogue->parent = ParentObject{parts.first, parts.stamp, Revision(numbers[0]),
                                     Revision(numbers[1]), numbers[2]};
  } else if (parts.Is("moved", 0)) {
    catalogue->moved = std::max(catalogue->moved, index);
  } else if (parts.Is("claim", 0)) {
    catalogue->claims.insert(parts.first);
  } else if (parts.Is("owner", 0)) {
    catalogue->owners.insert(parts.first);
    catalogue->owner_name = object.name;
  } else {
    return false;
  }
  return true;
}

}  // namespace

std::string BaseName(const BasePosition& place, const Stamp& stamp) {
  return FormatName({"base",
                     place.index.value(),
                     {place.term.value(), place.revision.value(), place.time_ms},
                     stamp});
}

std::string SegmentName(const IndexRange& range, const Stamp& stamp) {
  return FormatName({"segment", range.first.value(), {range.last.value()}, stamp});
}

std::string GapName(Index behind, const Stamp& stamp) {
  return FormatName({"gap", behind.value(), {}, stamp});
}

std::string TipName(Index index, const Stamp& stamp) {
  return FormatName({"tip", index.value(), {}, stamp});
}

std::string StartName(Index base, const Stamp& stamp) {
  return FormatName({"start", base.value(), {}, stamp});
}

std::string RehearsalName(Revision revision, bool has_passed, const Stamp& stamp) {
  return FormatName({has_passed ? "passed" : "failed", revision.value(), {}, stamp});
}

std::string ParentName(const ParentObject& parent) {
  return FormatName({"parent",
                     parent.cluster_id,
                     {parent.revision.value(), parent.first_revision.value(), parent.founders},
                     parent.stamp});
}

std::string MovedName(Index entry, const Stamp& stamp) {
  return FormatName({"moved", entry.value(), {}, stamp});
}

std::string ClaimName(uint64_t owner, const Stamp& stamp) {
  return FormatName({"claim", owner, {}, stamp});
}

std::string OwnerName(uint64_t owner, const Stamp& stamp) {
  return FormatName({"owner", owner, {}, stamp});
}

std::optional<Stamp> StampOf(std::string_view name) {
  const std::optional<NameParts> parts = ParseName(name);
  return parts.has_value() ? std::optional(parts->stamp) : std::nullopt;
}

std::string NameBeforeSegmentsAfter(Index index) {
  return "segment-" + PaddedHex(index.Next().value());
}

Catalogue Catalogue::Of(const std::vector<ObjectInfo>& objects) {
  Catalogue catalogue;
  std::optional<StartObject> start;
  for (const ObjectInfo& object : objects) {
    if (!AddObject(object, &catalogue, &start)) catalogue.unknown_names.push_back(object.name);
    catalogue.size_bytes += object.size_bytes;
  }
  catalogue.objects = objects.size();
  std::ranges::sort(catalogue.bases, {},
                    [](const BaseObject& base) { return std::tuple(base.index, base.stamp); });
  std::ranges::sort(catalogue.segments, {}, [](const SegmentObject& segment) {
    return std::tuple(segment.first, segment.last, segment.stamp);
  });
  std::ranges::sort(catalogue.gaps, {}, &GapObject::behind);
  std::erase_if(catalogue.segments, [&catalogue](const SegmentObject& segment) {
    const bool is_late = catalogue.HasGapNote(segment.first.Prev());
    if (is_late) catalogue.late.push_back(segment);
    return is_late;
  });
  if (start.has_value()) catalogue.StartAt(start->base);
  return catalogue;
}

void Catalogue::StartAt(Index base) {
  const auto kept = std::ranges::lower_bound(bases, base, {}, &BaseObject::index);
  old_bases.insert(old_bases.end(), bases.begin(), kept);
  bases.erase(bases.begin(), kept);
  const auto give_up = [this](auto* list, const auto& is_obsolete) {
    std::erase_if(*list, [&](const auto& object) {
      if (is_obsolete(object)) obsolete_names.push_back(object.name);
      return is_obsolete(object);
    });
  };
  const auto ends_before = [base](const SegmentObject& segment) {
    return KEEL_MUTANT(kArchivePrunesNeeded) ? segment.first <= base.Next() : segment.last <= base;
  };
  give_up(&segments, ends_before);
  give_up(&late, [base](const SegmentObject& segment) { return segment.first <= base; });
  give_up(&gaps, [base](const GapObject& gap) { return gap.behind < base; });
}

std::vector<SegmentObject> Catalogue::ChainBehind(Index index) const {
  std::vector<SegmentObject> chain;
  const SegmentObject* best = nullptr;
  for (auto next = segments.begin(); next != segments.end();) {
    // Of all segments that begin at or before the end of the chain, choose the one that reaches
    // farthest.
    for (; next != segments.end() && next->first <= index.Next(); ++next) {
      if (next->last > index && (best == nullptr || next->last > best->last)) best = &*next;
    }
    if (best == nullptr || best->last <= index) break;
    chain.push_back(*best);
    index = best->last;
  }
  return chain;
}

std::vector<IndexRange> Catalogue::CoveredRanges() const {
  std::vector<IndexRange> covered_ranges;
  for (const SegmentObject& segment : segments) {
    if (covered_ranges.empty() || segment.first > covered_ranges.back().last.Next()) {
      covered_ranges.push_back({segment.first, segment.last});
    } else {
      covered_ranges.back().last = std::max(covered_ranges.back().last, segment.last);
    }
  }
  return covered_ranges;
}

const BaseObject* Catalogue::BaseAt(Index index) const {
  const auto found = std::ranges::find(bases, index, &BaseObject::index);
  return found == bases.end() ? nullptr : &*found;
}

bool Catalogue::HasGapNote(Index behind) const {
  return std::ranges::binary_search(gaps, behind, {}, &GapObject::behind);
}

std::optional<IndexRange> Catalogue::LostAfter(Index end) const {
  if (!tip.has_value() || tip->index <= end || HasGapNote(end)) return std::nullopt;
  return IndexRange{end.Next(), tip->index};
}

Result<Catalogue> ListCatalogue(ObjectStore* store, const std::string& after) {
  constexpr int kListingsMax = 8;
  std::vector<std::string> unknown_before;
  for (int listings = 1; listings <= kListingsMax; ++listings) {
    KEEL_ASSIGN_OR_RETURN(const auto objects, store->ListAfter(after));
    Catalogue catalogue = Catalogue::Of(objects);
    // An unknown name may be a known one that was damaged on its way.
    if (!store->is_remote() || std::ranges::includes(unknown_before, catalogue.unknown_names)) {
      return catalogue;
    }
    unknown_before = std::move(catalogue.unknown_names);
  }
  return Unavailable(store->address() +
                     ": each listing has other damaged names: check the network");
}

}  // namespace keel::backup
