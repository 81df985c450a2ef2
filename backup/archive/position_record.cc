#include "backup/archive/position_record.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "backup/sealed_bytes.h"
#include "base/coding.h"
#include "base/magic.h"

namespace keel::backup {

namespace {

constexpr uint32_t kPositionFormat = 1;

struct PositionRecord {
  uint64_t cluster_id = 0;
  ArchivePosition at;
  uint64_t time_ms = 0;
  std::string_view rest = {};
};

std::string EncodePositionRecord(std::string_view begin, const PositionRecord& record) {
  std::string bytes(begin);
  AppendFixed32(&bytes, kPositionFormat);
  for (const uint64_t number : {record.cluster_id, record.at.index.value(), record.at.term.value(),
                                record.at.time_ms, record.time_ms}) {
    AppendFixed64(&bytes, number);
  }
  bytes.append(record.rest);
  AppendChecksum(&bytes);
  return bytes;
}

// Returns nullopt if the bytes are damaged, or are a record of another kind or format.
std::optional<PositionRecord> DecodePositionRecord(std::string_view begin, std::string_view bytes) {
  const std::string_view body = WithoutChecksum(bytes);
  uint32_t format = 0;
  uint64_t numbers[5] = {};
  ByteReader reader(body.substr(std::min(body.size(), begin.size())));
  reader.ReadFixed32(&format);
  for (uint64_t& number : numbers) reader.ReadFixed64(&number);
  if (!body.starts_with(begin) || format != kPositionFormat || !reader.ok()) return std::nullopt;
  return PositionRecord{
      .cluster_id = numbers[0],
      .at = {.index = Index(numbers[1]), .term = Term(numbers[2]), .time_ms = numbers[3]},
      .time_ms = numbers[4],
      .rest = reader.rest()};
}

}  // namespace

std::string EncodeTip(const Tip& tip) {
  std::string times;
  AppendVarint64(&times, tip.times.index.value());
  AppendVarint64(&times, tip.times.revision.value());
  tip.times.clock.AppendTo(&times);
  tip.times.jumps.AppendTo(&times);
  return EncodePositionRecord(
      magic::kArchiveTip,
      {.cluster_id = tip.cluster_id, .at = tip.at, .time_ms = tip.whole_until_ms, .rest = times});
}

Result<Tip> DecodeTip(std::string_view bytes) {
  if (magic::IsPrerelease(bytes)) return magic::RefusePrerelease("the archive");
  const auto record = DecodePositionRecord(magic::kArchiveTip, bytes);
  if (record.has_value() && record->rest.empty()) return magic::RefusePrerelease("the archive");
  ByteReader reader(record.has_value() ? record->rest : "");
  uint64_t numbers[2] = {};
  for (uint64_t& number : numbers) reader.ReadVarint64(&number);
  TimeRecord times{.index = Index(numbers[0]), .revision = Revision(numbers[1])};
  times.clock.ReadFrom(&reader);
  times.jumps.ReadFrom(&reader);
  if (!record || !reader.AtEnd()) {
    return DataLoss("the tip is damaged; everything in the segments can still be restored");
  }
  return Tip{.cluster_id = record->cluster_id,
             .at = record->at,
             .whole_until_ms = record->time_ms,
             .times = std::move(times)};
}

Result<std::optional<Tip>> ReadTip(ObjectStore* store, const Catalogue& catalogue) {
  if (!catalogue.tip.has_value()) return std::optional<Tip>();
  return ReadAgainIfDamaged([&]() -> Result<std::optional<Tip>> {
    const Result<std::string> bytes = store->Get(catalogue.tip->name);
    if (bytes.status().code() == Code::kNotFound) return std::optional<Tip>();
    KEEL_RETURN_IF_ERROR(bytes.status());
    KEEL_ASSIGN_OR_RETURN(const Tip tip, DecodeTip(*bytes));
    return std::optional(tip);
  });
}

std::string EncodeGapNote(const GapNote& note) {
  return EncodePositionRecord(
      magic::kArchiveGap,
      {.cluster_id = note.cluster_id, .at = note.behind, .time_ms = note.noted_ms});
}

Result<GapNote> DecodeGapNote(std::string_view bytes) {
  if (magic::IsPrerelease(bytes)) return magic::RefusePrerelease("the archive");
  const auto record = DecodePositionRecord(magic::kArchiveGap, bytes);
  if (!record || !record->rest.empty())
    return DataLoss("the gap note is damaged; no restore needs it, so it can be deleted");
  return GapNote{
      .cluster_id = record->cluster_id, .behind = record->at, .noted_ms = record->time_ms};
}

}  // namespace keel::backup
