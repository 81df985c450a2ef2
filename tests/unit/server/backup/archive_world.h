// Writes a store's log to an archive step by step, and remembers the state after each entry, so
// that tests can check what readers make of it. One thread.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "raft/types.h"
#include "server/backup/archive/base_writer.h"
#include "server/backup/archive/find.h"
#include "server/backup/archive/retention.h"
#include "server/backup/archive/segment_writer.h"
#include "server/backup/archive/verify.h"
#include "server/backup/store/directory_store.h"
#include "server/node/messages/envelope.h"
#include "tests/support/kv/store_world.h"

namespace keel::backup {

class ArchiveWorld {
 public:
  static constexpr uint64_t kCluster = 77;

  struct Moment {
    Index index;
    uint64_t time_ms = 0;
    Revision revision;
    std::map<std::string, std::string> keys;
  };

  ArchiveWorld(FileSystem* files, const std::string& directory, const std::string& key = {},
               uint64_t cluster_id = kCluster)
      : catalogue{.cluster_id = cluster_id, .family_id = kCluster, .key = Key{.bytes = key}.name()},
        place_({.files = files, .directory = directory}),
        folder_(FolderOfCluster(place_, cluster_id)),
        keys_(Keys::OfKeyFile(key)) {
    KEEL_CHECK(place_.Prepare().ok() && folder_->Prepare().ok());
    BeginTimeline(cluster_id * 100);
  }

  // Continues the archive as a new leader would.
  void BeginTimeline(uint64_t id) {
    const uint64_t serial = catalogue.timelines.empty() ? 0 : catalogue.serial();
    catalogue.timelines.push_back({id, serial});
    catalogue.bases_ended = 0;
    timeline_ = folder_->Folder(TimelineName(id));
    KEEL_CHECK(timeline_->Prepare().ok());
    if (!catalogue.runs.empty()) BeginRun(catalogue.runs.back().Next(id));
  }

  // Applies a command with the leader's time stamp. The entry is archived by the next Seal.
  void Apply(kv::Operation operation, uint64_t stamped_ms) {
    const std::string command = kv::EncodeCommand({.operation = std::move(operation)});
    world_.now_ms = stamped_ms;
    world_.ApplyBytes(command);
    const node::Envelope envelope{.id = {.proposer = NodeId(3), .boot = raft::BootId(1)},
                                  .stamped_ms = stamped_ms + world_.ahead_ms,
                                  .monotonic_ms = stamped_ms,
                                  .command = command};
    const std::string payload(node::EncodeEnvelopes({&envelope, 1}).front().view());
    if (writer_.has_value())
      writer_->Add({.term = world_.term, .time_ms = state().clock.time_ms, .payload = payload});
    Note();
  }
  void Put(const std::string& key, const std::string& value, uint64_t stamped_ms) {
    Apply(kv::PutOp{.key = key, .value = value}, stamped_ms);
  }

  // Stores the entries since the last call, without a manifest, and returns the object.
  ObjectId Seal(bool ends_segment = false) {
    Run& run = catalogue.runs.back();
    KEEL_CHECK(writer_->Store({ends_segment, state().revision}, &run).ok());
    return run.ObjectAt(run.objects() - 1);
  }
  // Writes the current state as a base, and a manifest. If `begins_chain` is true, a new timeline
  // begins there, and earlier entries that are not sealed form a gap.
  Base WriteBase(bool begins_chain) {
    if (begins_chain && !catalogue.runs.empty()) {
      BeginTimeline(catalogue.timeline() + 1);
      catalogue.runs.pop_back();
    }
    if (!begins_chain && writer_->is_segment_open()) Seal(/*ends_segment=*/true);
    const uint64_t now_ms = state().clock.time_ms;
    BaseWriter writer({.folder = timeline_,
                       .view = world_.store().view(),
                       .base = {.timeline = catalogue.timeline(),
                                .number = ++catalogue.bases_ended,
                                .written_ms = now_ms,
                                .uptime_ms = now_ms},
                       .cluster_id = catalogue.cluster_id,
                       .keys = keys_});
    while (!writer.Step().value()) continue;
    const BasePosition& at = writer.base().at;
    const ArchivePosition begin = BeginChain(
        catalogue.cluster_id, {.index = at.index, .term = at.term, .time_ms = at.time_ms});
    if (begins_chain) {
      BeginRun({.timeline = catalogue.timeline(),
                .begin = begin,
                .end = begin,
                .revision = at.revision});
    } else if (catalogue.runs.back().objects() > 0) {
      BeginRun(catalogue.runs.back().Next(catalogue.timeline()));
    }
    catalogue.bases.push_back(writer.base());
    catalogue.is_cut_off = false;
    WriteManifest();
    return writer.base();
  }
  Manifest WriteManifest(uint64_t whole_until_ms = 0) {
    ++catalogue.timelines.back().last_serial;
    catalogue.uptime_ms = state().clock.time_ms;
    catalogue.checkpoint = {state().applied, state().chain_hash};
    const auto view = world_.store().view();
    const Manifest manifest{
        .catalogue = catalogue,
        .whole_until_ms = whole_until_ms,
        .times = {view->applied(), view->revision(), view->clock(), view->time_jumps()}};
    KEEL_CHECK(folder_->Put(NewestManifest(), EncodeManifest(manifest, keys_)).ok());
    return manifest;
  }
  [[nodiscard]] std::string NewestManifest() const {
    return ManifestId{catalogue.timelines.back()}.Name();
  }
  void Remove(const std::string& path) { KEEL_CHECK(folder_->Remove({&path, 1}).ok()); }

  [[nodiscard]] Result<Archive> Open() { return OpenArchive(&place_, {.keys = keys_}); }
  // Returns all that `archive verify` would complain of.
  [[nodiscard]] std::vector<std::string> Problems() {
    const Result<Archive> archive = Open();
    const auto verified = archive.ok() ? VerifyArchive(*archive) : archive.status();
    if (!verified.ok()) return {verified.status().ToString()};
    std::vector<std::string> problems = verified->problems;
    problems.insert(problems.end(), archive->warnings.begin(), archive->warnings.end());
    if (!archive->why_outdated.empty()) problems.push_back(archive->why_outdated);
    return problems;
  }
  // Returns the paths of the newest manifest and of all that the catalogue promises.
  [[nodiscard]] std::vector<std::string> Promised() const {
    std::vector<std::string> paths{NewestManifest()};
    for (const Base& base : catalogue.bases) paths.push_back(base.id().Path());
    for (const Run& run : catalogue.runs) {
      for (uint64_t i = 0; i < run.objects(); ++i) paths.push_back(run.ObjectAt(i).Path());
    }
    return paths;
  }
  [[nodiscard]] std::string FileOf(const std::string& path) const {
    return folder_->address() + "/" + path;
  }

  [[nodiscard]] DirectoryStore& place() { return place_; }
  [[nodiscard]] ObjectStore& folder() { return *folder_; }
  [[nodiscard]] kv::StoreWorld& world() { return world_; }
  // Ordered by index.
  [[nodiscard]] const std::vector<Moment>& moments() const { return moments_; }
  // Returns the last state that the log had reached by that time; null if there is none.
  [[nodiscard]] const Moment* At(uint64_t time_ms) const {
    const Moment* found = nullptr;
    for (const Moment& moment : moments_) {
      if (moment.time_ms <= time_ms) found = &moment;
    }
    return found;
  }
  [[nodiscard]] const Moment* At(Revision revision) const {
    const Moment* found = nullptr;
    for (const Moment& moment : moments_) {
      if (moment.revision <= revision) found = &moment;
    }
    return found;
  }

  Catalogue catalogue;
  uint64_t whole_pieces = 256;  // for the next run

 private:
  [[nodiscard]] const kv::StoreState& state() { return world_.store().state(); }

  void BeginRun(Run run) {
    writer_.emplace(SegmentWriter::Options{.folder = timeline_.get(),
                                           .cluster_id = catalogue.cluster_id,
                                           .keys = keys_,
                                           .whole_pieces = whole_pieces},
                    run);
    catalogue.runs.push_back(run);
  }

  void Note() {
    Moment moment{
        .index = state().applied, .time_ms = state().clock.time_ms, .revision = state().revision};
    const auto all = world_.store().view()->Range({.keys = kv::PrefixRange("")});
    KEEL_CHECK(all.ok()) << all.status();
    for (const kv::KeyValue& one : all->kvs) moment.keys[one.key] = one.value;
    moments_.push_back(std::move(moment));
  }

  DirectoryStore place_;
  const std::unique_ptr<ObjectStore> folder_;
  std::shared_ptr<ObjectStore> timeline_;
  const Keys keys_;
  kv::StoreWorld world_;
  std::optional<SegmentWriter> writer_;
  std::vector<Moment> moments_;
};

// Writes a base, and three pieces of a few puts each, with a manifest after them.
inline void FillArchive(ArchiveWorld* archive, int per_piece = 3) {
  uint64_t now_ms = 5'000;
  archive->Put("first", "value", now_ms);
  archive->WriteBase(/*begins_chain=*/true);
  for (int piece = 0; piece < 3; ++piece) {
    for (int i = 0; i < per_piece; ++i) {
      now_ms += 10;
      archive->Put("k" + std::to_string(i), "value " + std::to_string(now_ms), now_ms);
    }
    archive->Seal();
  }
  archive->WriteManifest();
}

}  // namespace keel::backup
