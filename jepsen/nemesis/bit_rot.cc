// Flips bits in the log and the value files of a running node, and leaves them flipped.
//
// The node finds the damage at any later time. It must then get the data from its peers, or exit
// and tell the operator what to do; Cluster follows that advice. The workloads show whether a
// damaged value reached a client.
#include <algorithm>
#include <array>
#include <filesystem>
#include <fstream>

#include "api/etcdserverpb/maintenance.pb.h"
#include "base/coding.h"
#include "jepsen/nemesis/fault.h"

namespace keel::jepsen {
namespace {

// Most bytes of a file are never read again, so one flip would rarely be noticed.
constexpr uint64_t kRottenBitsMax = 16;
constexpr uint64_t kScrubTimeoutUs = 2'000'000;

// Returns the paths of the segments and value files. The one that was written last comes last.
std::vector<std::string> ListValueFiles(const std::string& directory) {
  std::vector<std::pair<std::filesystem::file_time_type, std::string>> files;
  std::error_code error;
  // The node runs, so files and directories may vanish at any moment.
  for (std::filesystem::recursive_directory_iterator at(directory, error), end; !error && at != end;
       at.increment(error)) {
    if (at->path().extension() != ".wal" && at->path().extension() != ".values") continue;
    std::error_code vanished;
    files.emplace_back(at->last_write_time(vanished), at->path());
  }
  std::sort(files.begin(), files.end());
  std::vector<std::string> paths;
  for (auto& [time, path] : files) paths.push_back(std::move(path));
  return paths;
}

// Returns the end of the records if the file is a segment (docs/design/wal_format.md), because
// zeros or old records follow them. Returns the size of any other file.
uint64_t FindUsedBytes(const std::string& path) {
  constexpr uint64_t kFirstRecord = 4096;
  constexpr uint64_t kRecordHeadBytes = 40;
  std::ifstream file(path, std::ios::binary | std::ios::ate);
  if (!file) return 0;
  const auto size = static_cast<uint64_t>(file.tellg());
  std::array<char, 48> head{};
  const auto read_at = [&](uint64_t offset) {
    return file.seekg(static_cast<std::streamoff>(offset)).read(head.data(), head.size()).good();
  };
  if (!read_at(0) || std::string_view(head.data(), 8) != "KEEL-WAL") return size;
  const uint64_t incarnation = DecodeFixed64(&head[40]);
  uint64_t end = kFirstRecord;
  while (read_at(end) && DecodeFixed64(&head[8]) == incarnation) {
    end += kRecordHeadBytes + (uint64_t{DecodeFixed32(&head[16])} + 7) / 8 * 8;
  }
  return std::min(end, size);
}

class BitRot final : public Fault {
 public:
  Result<Effect> Start(FaultContext* arena, Prng* prng) override {
    Cluster* cluster = arena->cluster();
    std::vector<size_t> nodes = cluster->RunningNodes();
    std::erase_if(nodes, [&](size_t node) { return !cluster->MayLoseData(node); });
    if (nodes.empty()) return Effect::kNothing;
    victim_ = nodes[prng->Below(nodes.size())];
    const std::vector<std::string> paths = ListValueFiles(cluster->DataOf(victim_));
    if (paths.empty()) return Effect::kNothing;
    // Clients mostly read recent values.
    const std::string& path = prng->OneIn(2) ? paths.back() : paths[prng->Below(paths.size())];
    const uint64_t used_bytes = FindUsedBytes(path);
    std::fstream file(path, std::ios::in | std::ios::out | std::ios::binary);
    if (used_bytes == 0 || !file) return Effect::kNothing;
    cluster->MarkDamaged(victim_);
    what_ =
        cluster->NameOf(victim_) + " " + std::filesystem::path(path).filename().string() + " at";
    for (uint64_t left = prng->Between(1, kRottenBitsMax); left > 0; left--) {
      const auto offset = static_cast<std::streamoff>(prng->Below(used_bytes));
      const int byte = file.seekg(offset).get();
      file.seekp(offset).put(static_cast<char>(byte ^ (1 << prng->Below(8)))).flush();
      what_ += " " + std::to_string(offset);
    }
    scrubs_ = prng->OneIn(2);
    return file.good() ? Effect::kConfirmed : Effect::kAttempted;
  }

  // A hash makes the node read all its values. Its result does not matter.
  Status Stop(FaultContext* arena) override {
    if (!scrubs_) return {};
    (void)arena->SendRequest<etcdserverpb::HashKVResponse>(
        {.node = victim_,
         .path = "/etcdserverpb.Maintenance/HashKV",
         .timeout_us = kScrubTimeoutUs,
         .metadata = {}},
        etcdserverpb::HashKVRequest());
    return {};
  }

 private:
  size_t victim_ = 0;
  bool scrubs_ = false;
};

}  // namespace

std::unique_ptr<Fault> MakeBitRot() { return std::make_unique<BitRot>(); }

}  // namespace keel::jepsen
