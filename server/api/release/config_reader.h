// Reads the keys of one config's release from a view, in small steps, as far as the user may.
//
// One thread at a time uses a reader, and the view must outlive it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/releases/records.h"
#include "kv/read/range_reader.h"
#include "kv/read/read_view.h"
#include "server/api/release/adoption.h"

namespace keel::server_api {

// Larger records and reports count as invalid, because parsing them would take too long.
inline constexpr size_t kReleaseRecordBytesMax = size_t{64} << 10;

// The keys under one prefix: those of a promoted config or a candidate.
struct StoredConfig {
  std::string prefix;
  releases::ConfigValues values;
  std::string version;
  bool has_head = false;  // a key that equals the prefix; it is no value
  Revision newest_put;
  std::string temporary_key;  // one with a lease or a TTL, if there is any
  size_t size_bytes = 0;
};

// The parts that were not read are empty.
struct ConfigState {
  std::string prefix;
  Revision revision;
  StoredConfig promoted;

  std::optional<kv::KeyValue> release_key;
  std::optional<releases::Release> release;  // nothing also if it is invalid
  StoredConfig candidate;
  std::string overlapping_release;  // the prefix of a release around, within or equal to this one

  uint64_t instances = 0;
  uint64_t chosen_with_target = 0;
  // The unhealthy instances that only the new target chooses, by the hashes of their names. Each
  // has the version that it ran before, if it was unhealthy with that one too.
  std::map<std::string, std::string> newly_chosen_unhealthy;
  std::optional<api::ReleaseAdoption> adoption;
};

// Refuses a prefix that has rows of a table. It may block.
Status CheckNoTableIn(const kv::ReadView& view, std::string_view prefix);
// Returns the keys of all releases that would share keys with one of this prefix.
[[nodiscard]] std::vector<kv::KeyRange> ListOverlappingReleases(const std::string& prefix);

class ConfigReader {
 public:
  enum class Need : uint8_t { kNo, kIfPermitted, kYes };
  struct Parts {
    Need promoted = Need::kNo;
    Need release = Need::kNo;
    Need candidate = Need::kNo;
    Need overlapping_releases = Need::kNo;
    Need reports = Need::kNo;
  };
  struct Options {
    std::string prefix;
    kv::Origin origin;
    Parts parts;
    std::optional<releases::Release::Target> target;
    uint64_t now_ms = 0;          // the cluster's time
    size_t config_bytes_max = 0;  // for each of the two configs
  };
  ConfigReader(const kv::ReadView& view, Options options);

  // Reads one key, and returns the amount of work in bytes, or the error for the client. Requires
  // !done().
  [[nodiscard]] Result<size_t> Step();
  [[nodiscard]] bool done() const { return ranges_.empty(); }
  [[nodiscard]] const ConfigState& state() const { return state_; }
  [[nodiscard]] size_t held_bytes() const;

 private:
  using Entry = kv::RangeReader::Entry;
  struct Range {
    Need need = Need::kNo;
    kv::RangeRequest request;
    std::function<Status(const Entry&, std::string_view value)> on_key;
    std::function<void()> on_end = nullptr;
  };

  void Add(Range range);
  void AddConfig(Need need, const std::string& prefix, StoredConfig* config);
  [[nodiscard]] Status CountReport(const Entry& entry, std::string_view value);
  [[nodiscard]] Result<bool> IsSettled(Revision created) const;
  // Returns the other version with which an unhealthy instance was unhealthy too, or nothing.
  [[nodiscard]] Result<std::string> FindEarlierSickness(
      const Entry& entry, const releases::InstanceReport& report) const;

  const kv::ReadView& view_;
  const Options options_;
  ConfigState state_;
  std::deque<Range> ranges_;
  std::optional<kv::RangeReader> reader_;  // of the first range
  std::optional<AdoptionCounter> adoption_;
  releases::Release widened_;  // has the release's targets, and that of the options
};

}  // namespace keel::server_api
