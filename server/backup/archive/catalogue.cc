#include "server/backup/archive/catalogue.h"

#include <algorithm>
#include <charconv>
#include <numeric>

#include "base/numbers.h"
#include "base/text.h"
#include "kv/command/codec.h"

namespace keel::backup {

using kv::Is;

// These are outside the anonymous namespace, because the codec finds them by their arguments.
static void Visit(auto& a, Is<ArchivePosition> auto& v) {
  VisitAll(a, v.index, v.term, v.time_ms, v.chain);
}
static void Visit(auto& a, Is<Base> auto& v) {
  VisitAll(a, v.timeline, v.number, v.at.index, v.at.term, v.at.revision, v.at.time_ms,
           v.at.state_hash, v.written_ms, v.uptime_ms, v.size_bytes, v.raw_bytes, v.is_lost,
           v.key_id);
}
static void Visit(auto& a, Is<Run> auto& v) {
  VisitAll(a, v.timeline, v.first, v.segments, v.pieces);
  Visit(a, v.begin);
  Visit(a, v.end);
  VisitAll(a, v.revision, v.size_bytes, v.raw_bytes, v.is_lost);
}
static void Visit(auto& a, Is<Timeline> auto& v) { VisitAll(a, v.id, v.last_serial); }
static void Visit(auto& a, Is<Ancestor> auto& v) {
  VisitAll(a, v.cluster_id, v.revision, v.restored_ms);
}
static void Visit(auto& a, Is<FormerAddress> auto& v) {
  VisitAll(a, v.address, v.serial, v.uptime_ms);
}
static void Visit(auto& a, Is<ObjectId> auto& v) {
  VisitAll(a, v.timeline, v.number);
  a.Limited(v.kind, ObjectId::Kind::kSegment);
}
static void Visit(auto& a, Is<Rehearsals> auto& v) {
  VisitAll(a, v.first_serial, v.claimed_ms, v.claimed_by, v.passed_ms, v.failed_ms, v.has_failed,
           v.through, v.damaged_through, v.revision, v.took_ms, v.raw_bytes);
  a.Many(v.damaged);
}

namespace {

constexpr size_t kTimelineDigits = 16;
constexpr size_t kNumberDigits = 10;
constexpr size_t kPieceDigits = 4;
// A catalogue remembers so many ancestors. So many of their timelines are enough to name their
// newest manifests.
constexpr size_t kAncestorsMax = 64;

void KeepNewestAncestors(auto* list) {
  if (list->size() > kAncestorsMax) list->erase(list->begin(), list->end() - kAncestorsMax);
}

void VisitBody(auto& a, auto& v) {
  VisitAll(a, v.cluster_id, v.family_id, v.address, v.key.id, v.key.check, v.first_serial,
           v.bases_ended, v.start, v.is_cut_off);
  a(v.has_encryption_at_rest);
  a.Many(v.ancestors);
  a.Many(v.replaced);
  a.Many(v.former_addresses);
  a.Many(v.timelines);
  a.Many(v.bases);
  a.Many(v.runs);
}

void VisitTail(auto& a, auto& v, auto& last_run) {
  VisitAll(a, v.checkpoint.index, v.checkpoint.hash, v.uptime_ms);
  a.Many(last_run);
}

std::string PadWithZeros(const std::string& digits, size_t width) {
  return std::string(width - std::min(width, digits.size()), '0') + digits;
}

// Any mistake gives a number that does not format back to the name.
uint64_t LeadingNumber(std::string_view text, int base) {
  uint64_t number = 0;
  std::from_chars(text.data(), text.data() + text.size(), number, base);
  return number;
}

bool IsOrdered(const Catalogue& catalogue) {
  Index end;
  for (const Run& run : catalogue.runs) {
    if (run.begin.index < end || run.end.index < run.begin.index) return false;
    end = run.end.index;
  }
  return std::ranges::is_sorted(catalogue.bases, {}, [](const Base& one) { return one.at.index; });
}

}  // namespace

std::string TimelineName(uint64_t timeline) {
  return PadWithZeros(HexNumber(timeline), kTimelineDigits);
}

std::optional<uint64_t> ParseTimelineName(std::string_view name) {
  const uint64_t id = LeadingNumber(name, 16);
  return TimelineName(id) == name ? std::optional(id) : std::nullopt;
}

std::string ObjectId::Name() const {
  const std::string digits = PadWithZeros(std::to_string(number), kNumberDigits);
  if (kind == Kind::kBase) return "base-" + digits + ".keel";
  return "segment-" + digits +
         (piece == 0 ? "" : "-" + PadWithZeros(std::to_string(piece), kPieceDigits)) + ".kseg";
}

std::string ObjectId::Path() const { return TimelineName(timeline) + "/" + Name(); }

std::optional<ObjectId> ObjectId::Parse(uint64_t timeline, std::string_view name) {
  const std::vector<std::string> words = Split(name, '-');
  if (words.size() < 2) return std::nullopt;
  const ObjectId id{.timeline = timeline,
                    .kind = words[0] == "base" ? Kind::kBase : Kind::kSegment,
                    .number = LeadingNumber(words[1], 10),
                    .piece = words.size() > 2 ? LeadingNumber(words[2], 10) : 0};
  return id.Name() == name ? std::optional(id) : std::nullopt;
}

ObjectId Run::ObjectAt(uint64_t position) const {
  if (position < segments) return {.timeline = timeline, .number = first + position};
  return {.timeline = timeline, .number = open_number(), .piece = position - segments + 1};
}

bool Run::Has(const ObjectId& object) const {
  if (object.timeline != timeline || object.kind != ObjectId::Kind::kSegment) return false;
  return object.piece == 0 ? first <= object.number && object.number < open_number()
                           : object.number == open_number() && object.piece <= pieces;
}

Run Run::Next(uint64_t its_timeline) const {
  return {.timeline = its_timeline,
          .first = its_timeline == timeline ? open_number() : 1,
          .begin = end,
          .end = end,
          .revision = revision};
}

uint64_t Stretch::log_bytes() const {
  return std::accumulate(runs.begin(), runs.end(), uint64_t{0},
                         [](uint64_t sum, const Run& run) { return sum + run.raw_bytes; });
}

std::span<const Run> Catalogue::RunsAfter(Index base) const {
  const auto first =
      std::ranges::lower_bound(runs, base, {}, [](const Run& run) { return run.begin.index; });
  auto last = first;
  for (Index at = base; last != runs.end() && last->begin.index == at; ++last) at = last->end.index;
  return {first, last};
}

ArchivePosition Catalogue::EndAfter(const Base& base) const {
  const std::span<const Run> after = RunsAfter(base.at.index);
  if (!after.empty()) return after.back().end;
  return {.index = base.at.index, .term = base.at.term, .time_ms = base.at.time_ms};
}

const Base* Catalogue::BaseOfEnd() const {
  for (auto base = bases.rbegin(); base != bases.rend() && !is_cut_off; ++base) {
    const std::span<const Run> after = RunsAfter(base->at.index);
    if (after.empty() || &after.back() != &runs.back() || std::ranges::any_of(after, &Run::is_lost))
      return nullptr;
    if (!base->is_lost) return &*base;
  }
  return nullptr;
}

std::span<const Base> Catalogue::DailyBases() const {
  return {bases.begin(),
          std::ranges::find_if(bases, [this](const Base& base) { return base.at.index >= start; })};
}

std::span<const Base> Catalogue::RecentBases() const {
  return std::span(bases).subspan(DailyBases().size());
}

std::vector<Gap> Catalogue::Gaps() const {
  std::vector<Gap> gaps;
  std::optional<ArchivePosition> end;
  for (const Base& base : RecentBases()) {
    if (end.has_value() && base.at.index <= end->index) continue;
    if (end.has_value()) gaps.push_back({*end, base.at});
    end = EndAfter(base);
  }
  if (end.has_value() && is_cut_off) gaps.push_back({*end, std::nullopt});
  return gaps;
}

Stretch Catalogue::StretchOf(const Base& base) const {
  const std::span<const Run> after = RunsAfter(base.at.index);
  const Index next = &base == &bases.back() ? Index(UINT64_MAX) : (&base + 1)->at.index;
  return {&base, {after.begin(), std::ranges::find_if(after, [next](const Run& run) {
                    return run.begin.index >= next;
                  })}};
}

std::optional<Stretch> Catalogue::LongestStretch() const {
  std::optional<Stretch> longest;
  for (const Base& base : RecentBases()) {
    const Stretch stretch = StretchOf(base);
    if (base.is_lost || std::ranges::any_of(stretch.runs, &Run::is_lost)) continue;
    if (!longest.has_value() || stretch.log_bytes() >= longest->log_bytes()) longest = stretch;
  }
  return longest;
}

bool Catalogue::Promises(const ObjectId& object) const {
  return std::ranges::any_of(bases, [&](const Base& base) { return base.id() == object; }) ||
         std::ranges::any_of(runs, [&](const Run& run) { return run.Has(object); });
}

uint64_t Catalogue::CountLost() const {
  return static_cast<uint64_t>(std::ranges::count_if(bases, &Base::is_lost) +
                               std::ranges::count_if(runs, &Run::is_lost));
}

uint64_t Catalogue::CountSegments() const {
  uint64_t count = 0;
  for (const Run& run : runs) count += run.objects();
  return count;
}

uint64_t Catalogue::SizeBytes() const {
  uint64_t size_bytes = 0;
  for (const Base& base : bases) size_bytes += base.size_bytes;
  for (const Run& run : runs) size_bytes += run.size_bytes;
  return size_bytes;
}

BasePosition Catalogue::End() const {
  if (bases.empty()) return {};
  const std::span<const Run> after = RunsAfter(bases.back().at.index);
  if (after.empty()) return bases.back().at;
  const ArchivePosition& end = after.back().end;
  return {end.index, end.term, after.back().revision, end.time_ms};
}

Catalogue Catalogue::OfSuccessor() const {
  Catalogue successor{.family_id = family_id, .ancestors = ancestors, .replaced = replaced};
  successor.ancestors.push_back({.cluster_id = cluster_id});
  successor.replaced.insert(successor.replaced.end(), timelines.begin(), timelines.end());
  KeepNewestAncestors(&successor.ancestors);
  KeepNewestAncestors(&successor.replaced);
  return successor;
}

bool Includes(std::span<const Timeline> timelines, const Timeline& record) {
  return std::ranges::any_of(timelines, [&record](const Timeline& one) {
    return one.id == record.id && one.last_serial >= record.last_serial;
  });
}

Status CheckKey(const Catalogue& catalogue, const Keys& keys) {
  if (catalogue.key.IsNone())
    return keys.plain() == Keys::Plain::kAccepted ? Status() : Keys::RefusePlain("the archive");
  return keys.Has(catalogue.key) ? Status() : keys.RefuseEncrypted("the archive", catalogue.key.id);
}

Status CheckMayContinue(const Catalogue& catalogue, const Keys& keys) {
  return catalogue.key.id != 0 && keys.current().id != 0 ? Status() : CheckKey(catalogue, keys);
}

kv::ArchiveRecord EncodeCatalogue(const Catalogue& catalogue) {
  kv::ArchiveRecord record;
  Catalogue body = catalogue;
  std::vector<Run> last_run;
  if (!body.timelines.empty()) record.serial = std::exchange(body.timelines.back().last_serial, 0);
  if (!body.runs.empty()) {
    last_run.push_back(body.runs.back());
    body.runs.pop_back();
  }
  kv::Encoder body_encoder(&record.body);
  VisitBody(body_encoder, body);
  for (const uint64_t id : body.rejected) body_encoder(id);
  kv::Encoder tail_encoder(&record.tail);
  VisitTail(tail_encoder, catalogue, last_run);
  return record;
}

Result<Catalogue> DecodeCatalogue(const kv::ArchiveRecord& record) {
  Catalogue catalogue;
  if (record.body.empty() && record.tail.empty()) return catalogue;
  std::vector<Run> last_run;
  kv::Decoder body(record.body);
  VisitBody(body, catalogue);
  for (uint64_t id = 0; body.ok() && !body.Finished(); catalogue.rejected.insert(id)) body(id);
  kv::Decoder tail(record.tail);
  VisitTail(tail, catalogue, last_run);
  catalogue.runs.insert(catalogue.runs.end(), last_run.begin(), last_run.end());
  if (!body.Finished() || !tail.Finished() || !IsOrdered(catalogue))
    return DataLoss("the catalogue of the archive cannot be decoded");
  if (!catalogue.timelines.empty()) catalogue.timelines.back().last_serial = record.serial;
  return catalogue;
}

std::optional<kv::ChainHash> DecodeCheckpoint(const kv::ArchiveRecord& record) {
  kv::ChainHash checkpoint;
  kv::Decoder tail(record.tail);
  VisitAll(tail, checkpoint.index, checkpoint.hash);
  return record.slot == kv::ArchiveSlot::kCatalogue && tail.ok() ? std::optional(checkpoint)
                                                                 : std::nullopt;
}

bool Rehearsals::IsDamaged(const ObjectId& id) const { return std::ranges::count(damaged, id) > 0; }

uint64_t CountUnreadable(const Catalogue& catalogue, const Rehearsals& rehearsals) {
  const auto is_unreadable = [&](const auto& part) { return rehearsals.IsUnreadable(part); };
  return static_cast<uint64_t>(std::ranges::count_if(catalogue.bases, is_unreadable) +
                               std::ranges::count_if(catalogue.runs, is_unreadable));
}

std::string EncodeRehearsals(const Rehearsals& rehearsals) {
  std::string bytes;
  kv::Encoder encoder(&bytes);
  Visit(encoder, rehearsals);
  return bytes;
}

Rehearsals DecodeRehearsals(std::string_view bytes, const Catalogue& catalogue) {
  Rehearsals rehearsals;
  kv::Decoder decoder(bytes);
  Visit(decoder, rehearsals);
  return decoder.Finished() && rehearsals.first_serial == catalogue.first_serial
             ? rehearsals
             : Rehearsals{.first_serial = catalogue.first_serial};
}

RestoreCost EstimateRestore(const Stretch& stretch, const Rehearsals& rehearsals) {
  // A rehearsal of less data has measured only the fixed costs.
  constexpr uint64_t kMeasurableBytesMin = uint64_t{4} << 20;
  const auto bytes = static_cast<double>(std::max(stretch.raw_bytes(), kMeasurableBytesMin));
  const auto measured = static_cast<double>(std::max(rehearsals.raw_bytes, kMeasurableBytesMin));
  // LevelDB needs room for a second copy of a part while it compacts.
  return {
      .time_ms = static_cast<uint64_t>(static_cast<double>(rehearsals.took_ms) * bytes / measured),
      .disk_bytes = stretch.raw_bytes() / 2 * 3};
}

}  // namespace keel::backup
