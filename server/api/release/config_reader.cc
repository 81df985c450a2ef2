#include "server/api/release/config_reader.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/bytes.h"
#include "kv/read/table_report.h"
#include "server/api/translate/errors.h"

namespace keel::server_api {

namespace {

constexpr size_t kConfigKeyOverheadBytes = 128;

kv::KeyValue CopyEntry(const kv::RangeReader::Entry& entry, std::string_view value) {
  return {.key = std::string(entry.key),
          .value = std::string(value),
          .create = entry.create,
          .mod = entry.mod};
}

template <class Record>
std::optional<Record> ParseRecord(std::string_view value) {
  return value.size() <= kReleaseRecordBytesMax ? Record::Parse(value) : std::nullopt;
}

}  // namespace

Status CheckNoTableIn(const kv::ReadView& view, std::string_view prefix) {
  const auto tables = kv::ReadTables(view);
  if (!tables.ok()) return ReadFailure(tables.status());
  for (const kv::Table& table : *tables)
    KEEL_RETURN_IF_ERROR(releases::CheckApartFromTable(prefix, table.name));
  return {};
}

std::vector<kv::KeyRange> ListOverlappingReleases(const std::string& prefix) {
  std::vector<kv::KeyRange> ranges;
  for (const std::string& outer : releases::ListOuterPrefixes(prefix))
    ranges.push_back({.begin = releases::ReleaseKey(outer)});
  ranges.push_back(kv::PrefixRange(releases::ReleaseKey(prefix)));
  return ranges;
}

ConfigReader::ConfigReader(const kv::ReadView& view, Options options)
    : view_(view), options_(std::move(options)) {
  const std::string& prefix = options_.prefix;
  const Parts& parts = options_.parts;
  state_.prefix = prefix;
  state_.revision = view.revision();
  if (options_.target.has_value()) widened_.targets = {*options_.target};

  Add({parts.release,
       {.keys = {.begin = releases::ReleaseKey(prefix)}},
       [this](const Entry& entry, std::string_view value) {
         state_.release_key = CopyEntry(entry, value);
         state_.release = ParseRecord<releases::Release>(value);
         if (!state_.release.has_value()) return Status();
         adoption_.emplace(state_.prefix, *state_.release);
         for (const auto& target : state_.release->targets) widened_.targets.push_back(target);
         return Status();
       }});
  for (const kv::KeyRange& keys : ListOverlappingReleases(prefix)) {
    Add({parts.overlapping_releases,
         {.keys = keys, .limit = 1, .keys_only = true},
         [this](const Entry& entry, std::string_view /*value*/) {
           state_.overlapping_release = entry.key.substr(std::strlen(releases::kReleasesPrefix));
           return Status();
         }});
  }
  AddConfig(parts.promoted, prefix, &state_.promoted);
  AddConfig(parts.candidate, releases::CandidatePrefix(prefix), &state_.candidate);
  Add({parts.reports,
       {.keys = kv::PrefixRange(releases::ReportsPrefix(prefix))},
       std::bind_front(&ConfigReader::CountReport, this),
       [this] {
         if (adoption_.has_value()) state_.adoption = adoption_->Finish();
       }});
}

void ConfigReader::Add(Range range) {
  range.request.skip_count = true;
  if (range.need != Need::kNo) ranges_.push_back(std::move(range));
}

void ConfigReader::AddConfig(Need need, const std::string& prefix, StoredConfig* config) {
  config->prefix = prefix;
  const auto on_key = [this, config](const Entry& entry, std::string_view value) {
    config->size_bytes += kConfigKeyOverheadBytes + entry.key.size() + value.size();
    if (config->size_bytes > options_.config_bytes_max) {
      return FailedPrecondition("the keys under " + QuoteValue(config->prefix) +
                                " are too large for a release: choose a longer prefix, or delete "
                                "some of them");
    }
    config->newest_put = std::max(config->newest_put, entry.mod);
    if (!entry.lease.IsNone() || entry.expires_at_ms != 0) config->temporary_key = entry.key;
    if (entry.key == config->prefix) {
      config->has_head = true;
    } else {
      config->values.emplace_hint(config->values.end(), entry.key.substr(config->prefix.size()),
                                  value);
    }
    return Status();
  };
  Add({need, {.keys = kv::PrefixRange(prefix)}, on_key, [config] {
         config->version = releases::ConfigVersion(config->values);
       }});
}

Status ConfigReader::CountReport(const Entry& entry, std::string_view value) {
  const auto report = ParseRecord<releases::InstanceReport>(value);
  if (!report.has_value() || report->prefix != state_.prefix) return {};
  ++state_.instances;
  if (options_.target.has_value() && widened_.Chooses(state_.prefix, report->instance)) {
    ++state_.chosen_with_target;
    if (report->is_unhealthy && state_.newly_chosen_unhealthy.size() < kUnhealthyBeforeMax &&
        !(state_.release.has_value() && state_.release->Chooses(state_.prefix, report->instance))) {
      const Result<std::string> version = FindEarlierSickness(entry, *report);
      if (!version.ok()) return ReadFailure(version.status());
      state_.newly_chosen_unhealthy.emplace(report->instance.HashName(), *version);
    }
  }
  if (!adoption_.has_value()) return {};
  const Result<bool> is_settled = IsSettled(entry.create);
  if (!is_settled.ok()) return ReadFailure(is_settled.status());
  adoption_->Add(*report, *is_settled);
  return {};
}

Result<std::string> ConfigReader::FindEarlierSickness(
    const Entry& entry, const releases::InstanceReport& report) const {
  // The instance may not have left an aborted candidate yet.
  if (report.version != state_.promoted.version) return report.version;
  const Revision before(entry.mod.value() - 1);
  if (view_.CheckRevision(before) != kv::KvError::kNone) return std::string();
  KEEL_ASSIGN_OR_RETURN(const auto key, view_.Get(entry.key, before));
  if (!key.has_value()) return std::string();
  const auto earlier = ParseRecord<releases::InstanceReport>(key->value);
  return earlier.has_value() && earlier->is_unhealthy ? earlier->version : std::string();
}

Result<bool> ConfigReader::IsSettled(Revision created) const {
  if (created < state_.release_key->mod) return true;
  // A report from before the compaction is at least as old as the oldest revision.
  KEEL_ASSIGN_OR_RETURN(const auto origin, view_.OriginOf(std::max(created, view_.compacted())));
  if (!origin.has_value()) return true;
  const kv::LogClock& clock = view_.clock();
  const uint64_t idle_ms = options_.now_ms - std::min(options_.now_ms, clock.time_ms);
  return clock.elapsed_ms + idle_ms >= origin->elapsed_ms + kSettledReportAgeMs;
}

Result<size_t> ConfigReader::Step() {
  const Range& range = ranges_.front();
  if (!reader_.has_value()) {
    const kv::KvError refused =
        view_.auth().CheckKeys(options_.origin, range.request.keys, kv::AuthState::Access::kRead);
    if (refused == kv::KvError::kPermissionDenied && range.need == Need::kIfPermitted) {
      ranges_.pop_front();
      return size_t{0};
    }
    KEEL_RETURN_IF_ERROR(StatusOf(refused));
    if (range.request.keys.begin == state_.prefix)
      KEEL_RETURN_IF_ERROR(CheckNoTableIn(view_, state_.prefix));
    reader_.emplace(view_, range.request, 0);
  }
  const auto step = reader_->Next();
  if (step == kv::RangeReader::Step::kWorking) return size_t{0};
  if (step == kv::RangeReader::Step::kKey) {
    const Result<std::string_view> value =
        range.request.keys_only ? std::string_view() : reader_->ReadValue();
    if (!value.ok()) return ReadFailure(value.status());
    KEEL_RETURN_IF_ERROR(range.on_key(reader_->entry(), *value));
    return value->size() + kConfigKeyOverheadBytes * widened_.targets.size();
  }
  if (!reader_->status().ok()) return ReadFailure(reader_->status());
  KEEL_RETURN_IF_ERROR(StatusOf(reader_->error()));
  if (range.on_end) range.on_end();
  reader_.reset();
  ranges_.pop_front();
  return held_bytes();
}

size_t ConfigReader::held_bytes() const {
  return state_.promoted.size_bytes + state_.candidate.size_bytes;
}

}  // namespace keel::server_api
