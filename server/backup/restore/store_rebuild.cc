#include "server/backup/restore/store_rebuild.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "base/numbers.h"
#include "kv/snapshot/snapshot_installer.h"
#include "server/backup/archive/archive_reader.h"
#include "server/backup/archive/find.h"
#include "server/backup/archive/verify.h"
#include "server/backup/restore/replay.h"
#include "server/backup/snapshot_check.h"
#include "wal/recovery.h"

namespace keel::restore {

namespace {

// Collects the hashes of the leaders' states from the archive's records in a log. A leader has
// applied the entries that it hashes, so even a record that was never committed tells the truth.
struct LoggedHashes final : wal::LogVisitor {
  Status OnEntry(const wal::EntryView& entry) override {
    const auto checkpoint =
        CheckpointIn({.kind = entry.kind, .payload = std::string(entry.payload)});
    if (checkpoint.has_value()) by_index[checkpoint->index] = checkpoint->hash;
    return {};
  }
  void OnBase(const wal::Position& /*base*/) override {}
  void OnCleared(const wal::Position& /*base*/) override {}

  std::map<Index, uint64_t> by_index;
};

// One run of RebuildStore.
class StoreRebuilder {
 public:
  StoreRebuilder(const node::StoreRebuild& member, const ArchiveAccess& access)
      : member_(member), access_(access) {}

  [[nodiscard]] Result<kv::StoreState> Run();

 private:
  struct Attempt {
    const backup::Base* base = nullptr;
    Index last;
  };

  // These three build the incoming store and verify it, or return the first reason why they cannot.
  [[nodiscard]] Status BuildFromAddress(const std::string& address);
  [[nodiscard]] Status BuildFromHistory(const backup::Head& head, bool has_fork);
  [[nodiscard]] Status Build(const backup::Archive& archive, const Attempt& attempt);
  [[nodiscard]] std::vector<Attempt> Plan(const backup::Catalogue& catalogue, bool has_fork) const;
  [[nodiscard]] bool IsInLog(const wal::Position& entry) const {
    return log_.Fit(entry) == wal::StateFit::kFits;
  }

  const node::StoreRebuild& member_;
  const ArchiveAccess& access_;
  wal::Recovered log_;
  LoggedHashes hashes_;
  kv::StoreState built_;
};

// No other source would help against these.
bool EndsRebuild(const Status& failure) {
  return failure.code() == Code::kCancelled || failure.code() == Code::kResourceExhausted;
}

Result<kv::StoreState> StoreRebuilder::Run() {
  // Large values of the store lie in the log's files, so the log may share its damage.
  KEEL_ASSIGN_OR_RETURN(
      log_, wal::Recover(member_.files, member_.log, &hashes_, node::kStateWithAllEntries));
  if (!log_.report.found || log_.report.damage.has_value())
    return DataLoss("the end of this member's log is damaged or missing too");
  // A new address has nothing until its first base is complete.
  std::vector<std::string> addresses = member_.record.former_archives;
  addresses.insert(addresses.begin(), member_.record.archive);
  Status first;
  for (const std::string& address : addresses) {
    const Status built = BuildFromAddress(address).WithContext(address);
    if (built.ok()) {
      KEEL_RETURN_IF_ERROR(member_.states->ActivateIncoming());
      return built_;
    }
    // If this fails, the next snapshot or the next start repeats it.
    (void)member_.states->RemoveIncoming();
    if (EndsRebuild(built)) return built;
    if (first.ok()) first = built;
  }
  return first;
}

Status StoreRebuilder::BuildFromAddress(const std::string& address) {
  KEEL_ASSIGN_OR_RETURN(const auto place, access_.open(address));
  const std::string cluster = HexNumber(member_.record.cluster_id);
  KEEL_ASSIGN_OR_RETURN(std::vector<backup::Head> heads,
                        backup::ListHeads(place.get(), access_.keys, cluster));
  std::erase_if(heads, [this](const backup::Head& head) {
    return head.catalogue().cluster_id != member_.record.cluster_id;
  });
  if (heads.empty()) return NotFound("it has no archive of the cluster " + cluster);
  Status first;
  for (const backup::Head& head : heads) {
    Status built = BuildFromHistory(head, /*has_fork=*/heads.size() > 1);
    if (built.ok() || EndsRebuild(built)) return built;
    if (first.ok()) first = std::move(built);
  }
  return first;
}

Status StoreRebuilder::BuildFromHistory(const backup::Head& head, bool has_fork) {
  KEEL_ASSIGN_OR_RETURN(const backup::Archive archive, backup::OpenHead(head, access_.keys));
  Status first;
  for (const Attempt& attempt : Plan(archive.catalogue(), has_fork)) {
    // Another attempt may need fewer objects, or other ones.
    Status built = Build(archive, attempt);
    if (built.code() != Code::kDataLoss) return built;
    if (first.ok()) first = std::move(built);
  }
  if (!first.ok()) return first;
  return OutOfRange(std::string(has_fork ? "it has a fork or a gap" : "it has a gap") +
                    ", and does not lead to this member's log, which continues after entry " +
                    std::to_string(log_.report.base.index.value()) + " and ends at entry " +
                    std::to_string(log_.report.last.index.value()));
}

// A replay ends as soon as the log can take over, if possible at an entry whose hash is in the log.
// Two sides of a fork can have the same terms, so only a hash tells them apart.
std::vector<StoreRebuilder::Attempt> StoreRebuilder::Plan(const backup::Catalogue& catalogue,
                                                          bool has_fork) const {
  std::vector<Attempt> attempts;
  for (size_t count = catalogue.bases.size(); count > 0; --count) {
    const backup::Base& base = catalogue.bases[count - 1];
    const Index earliest = std::max(base.at.index, log_.report.base.index);
    const Index latest = std::min(catalogue.EndAfter(base).index, log_.report.last.index);
    if (earliest > latest) continue;
    if (earliest == base.at.index && !IsInLog({base.at.index, base.at.term})) continue;
    const auto hashed = hashes_.by_index.lower_bound(earliest);
    const bool has_hash = hashed != hashes_.by_index.end() && hashed->first <= latest;
    if (has_hash) attempts.push_back({&base, hashed->first});
    if (!has_fork && !hashes_.by_index.contains(earliest)) attempts.push_back({&base, earliest});
  }
  return attempts;
}

Status StoreRebuilder::Build(const backup::Archive& archive, const Attempt& attempt) {
  KEEL_ASSIGN_OR_RETURN(const auto file, backup::OpenBase(archive, *attempt.base));
  KEEL_ASSIGN_OR_RETURN(std::unique_ptr<kv::Engine> engine, member_.states->OpenIncoming());
  {
    kv::SnapshotInstaller installer({.engine = std::move(engine)});
    const auto add = [&](const std::string& chunk) -> Status {
      KEEL_RETURN_IF_ERROR(access_.on_progress());
      return installer.Add(chunk);
    };
    KEEL_ASSIGN_OR_RETURN(const auto findings, backup::CheckSnapshot(file.get(), add));
    KEEL_RETURN_IF_ERROR(backup::CheckBaseState(*attempt.base, findings.state));
    KEEL_ASSIGN_OR_RETURN(engine, installer.Finish());
  }
  backup::ArchiveReader reader(archive, archive.catalogue().RunsAfter(attempt.base->at.index));
  KEEL_ASSIGN_OR_RETURN(const Replayed replayed, Replay({.engine = std::move(engine),
                                                         .version_max = member_.version_max,
                                                         .last = attempt.last,
                                                         .reader = &reader,
                                                         .on_progress = access_.on_progress}));
  built_ = replayed.state;
  const auto hashed = hashes_.by_index.find(attempt.last);
  if (built_.applied == attempt.last && IsInLog({built_.applied, built_.applied_term}) &&
      (hashed == hashes_.by_index.end() || hashed->second == built_.chain_hash)) {
    return {};
  }
  return FailedPrecondition("at entry " + std::to_string(attempt.last.value()) +
                            ", it has another history than this member's log");
}

}  // namespace

Result<kv::StoreState> RebuildStore(const node::StoreRebuild& member, const ArchiveAccess& access) {
  Result<kv::StoreState> built = StoreRebuilder(member, access).Run();
  if (built.ok() || built.status().code() == Code::kCancelled) return built;
  const std::string advice =
      built.status().code() == Code::kResourceExhausted
          ? "Enlarge the disk, or move kv/ from the data directory to another disk"
          : "If you cannot mend that, and no member has an intact store, run keelctl restore";
  return built.status().WithMessage(
      "the archive cannot rebuild the store, so nothing was changed (" +
      std::string(built.status().message()) + "). " + advice);
}

}  // namespace keel::restore
