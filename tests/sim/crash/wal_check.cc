#include "tests/sim/crash/wal_check.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "base/prng.h"
#include "tests/support/simfs/simulated_file_system.h"
#include "wal/log.h"
#include "wal/recovery.h"

namespace keel::crash {

namespace {

using simfs::Fault;
using simfs::Image;
using simfs::LossMode;
using simfs::SimulatedFileSystem;
using wal::Collector;
using wal::Log;
using wal::LogContents;
using wal::Recovered;
using wal::StoredEntry;
using wal::VoteFile;
using wal::VoteRecord;

struct Found {
  std::optional<Recovered> recovered;
  LogContents contents;
  std::string wrong;
};

Found Find(SimulatedFileSystem* files) {
  Found found;
  Collector collector;
  auto recovered = wal::Recover(files, WalOptions(), &collector);
  if (!recovered.ok()) {
    found.wrong = "recovery failed: " + recovered.status().ToString();
    return found;
  }
  found.contents = collector.contents();
  found.recovered = std::move(recovered).value();
  return found;
}

// Recovers a log that must be undamaged and equal to one of `allowed`.
Found FindOneOf(SimulatedFileSystem* files, const std::vector<LogContents>& allowed) {
  Found found = Find(files);
  if (!found.wrong.empty()) return found;
  const auto& report = found.recovered->report;
  if (report.damage) {
    found.wrong = "the recovery reports damage of an undamaged log: " + report.damage->ToString();
  } else if (report.base != found.contents.base || report.last != found.contents.Last()) {
    found.wrong = "the report does not match the recovered entries";
  } else if (std::find(allowed.begin(), allowed.end(), found.contents) == allowed.end()) {
    found.wrong = "found " + found.contents.ToString() + "; the acknowledged content is " +
                  allowed.front().ToString() + ", and " + std::to_string(allowed.size() - 1) +
                  " other contents are allowed";
  }
  return found;
}

std::string CheckFit(const Recovered& recovered, const LogContents& contents) {
  if (recovered.Fit(contents.Last()) != wal::StateFit::kFits ||
      recovered.Fit(contents.base) != wal::StateFit::kFits) {
    return "Fit refuses a state at the log's base or end";
  }
  const Index before = contents.base.index.Prev();
  if (before < contents.base.index &&
      recovered.Fit({before, contents.base.term}) != wal::StateFit::kGap) {
    return "Fit does not detect a gap between the state and the log";
  }
  return {};
}

std::string ReadBack(Log* log, const LogContents& expected) {
  log->CheckInvariants();
  if (expected.entries.empty()) return {};
  const auto plan = log->PlanRead(expected.First(), expected.Last().index);
  if (!plan.ok()) return "planning to read: " + plan.status().ToString();
  size_t next = 0;
  const Status status = plan->Run([&](const wal::EntryView& entry) {
    const bool is_right = next < expected.entries.size() &&
                          StoredEntry{entry.term, entry.index, entry.kind,
                                      std::string(entry.payload)} == expected.entries[next];
    ++next;
    return is_right ? Status() : Internal("entry " + std::to_string(entry.index.value()));
  });
  if (!status.ok()) return "reading back: " + status.ToString();
  if (next != expected.entries.size()) return "reading back gave too few entries";
  return {};
}

// Continues to work with a recovered log: opens it, appends a batch that may replace its last
// entries, and writes a seal.
class Continuation {
 public:
  Continuation(SimulatedFileSystem* files, LogContents contents, uint64_t seed)
      : files_(files), contents_(std::move(contents)), prng_(seed) {
    std::vector<LogContents> states = {contents_};
    const Term term = contents_.Last().term.Next();
    const uint64_t back = prng_.Below(std::min<uint64_t>(3, contents_.entries.size() + 1));
    for (uint64_t i = 0; i < 3; ++i) {
      batch_.push_back({.term = term,
                        .index = Index(contents_.Last().index.value() + 1 - back + i),
                        .kind = 1,
                        .payload = std::string(prng_.Below(100), 'c')});
      states.push_back(states.back());
      states.back().Put(batch_.back());
    }
    states_ = std::move(states);
  }

  std::string Run(Recovered recovered) {
    auto log = Log::Begin(files_, WalOptions(), {std::move(recovered), prng_.Next()});
    if (!log.ok()) return "continuing the log: " + log.status().ToString();
    std::string wrong = ReadBack(log->get(), contents_);
    if (!wrong.empty()) return wrong;
    std::vector<wal::EntryView> views;
    for (const StoredEntry& entry : batch_) views.push_back(entry.View());
    Status status = (*log)->Append(views);
    if (status.ok()) status = (*log)->Seal();
    if (!status.ok()) return "appending: " + status.ToString();
    return ReadBack(log->get(), states_.back());
  }

  // All contents that a crash during Run may leave. The last one is the final content.
  [[nodiscard]] const std::vector<LogContents>& states() const { return states_; }

 private:
  SimulatedFileSystem* files_;
  LogContents contents_;
  Prng prng_;
  std::vector<StoredEntry> batch_;
  std::vector<LogContents> states_;
};

// Simulates a second crash while the log continues after the first one.
std::string CheckCrashesAgain(const Image& image, uint64_t seed) {
  SimulatedFileSystem files(image);
  Found found = Find(&files);
  if (!found.wrong.empty()) return found.wrong;
  Continuation continuation(&files, found.contents, seed);
  std::string wrong;
  uint64_t operations = 0;
  files.SetHook([&](const simfs::Operation& operation) {
    if (!ChangesDisk(operation.kind) || !wrong.empty()) return Fault{};
    ++operations;
    for (const LossMode mode : {LossMode::kEverything, LossMode::kSectors, LossMode::kZeroed}) {
      SimulatedFileSystem after(files.ImageAfter({.mode = mode, .seed = seed + operations}));
      const Found again = FindOneOf(&after, continuation.states());
      if (!again.wrong.empty()) wrong = "after a second crash: " + again.wrong;
    }
    return Fault{};
  });
  const std::string run = continuation.Run(std::move(*found.recovered));
  files.SetHook(nullptr);
  return wrong.empty() ? run : wrong;
}

// Flips one bit of the log. The recovery must find all durable entries or report damage.
std::string CheckRot(SimulatedFileSystem* files, const LogContents& sealed, uint64_t seed) {
  Prng prng(seed);
  std::vector<std::string> segments;
  const std::vector<std::string> names = files->List(WalOptions().directory).value();
  for (const std::string& name : names) {
    if (wal::ParseSegmentName(name)) segments.push_back(WalOptions().directory + "/" + name);
  }
  const std::string& path = segments[prng.Below(segments.size())];
  const uint64_t bit = prng.Below(files->SizeBytes(path).value() * 8);
  (void)files->FlipBit(path, bit);
  const Found found = Find(files);
  if (!found.wrong.empty()) return found.wrong;
  if (IsKeptOrReported(found.contents, sealed, found.recovered->report)) return {};
  return "bit " + std::to_string(bit) + " of " + path + " was flipped: found " +
         found.contents.ToString() + " instead of " + sealed.ToString() +
         ", but no damage was reported";
}

void DamageVoteSlot(SimulatedFileSystem* files, uint64_t slot, uint64_t seed) {
  const uint64_t offset = wal::kVoteSlotOffsets[slot % std::size(wal::kVoteSlotOffsets)];
  (void)files->FlipBit(VoteOptions().path, (offset + seed % wal::kVoteSlotBytes) * 8);
}

std::string CheckVotes(SimulatedFileSystem* files, const WalExpectation& expectation,
                       uint64_t seed) {
  // Even in addition to a crash, one damaged slot must not lose the vote.
  if (seed / 8 % 2 == 0) DamageVoteSlot(files, seed / 16, seed);
  VoteRecord record;
  {
    const auto votes = VoteFile::Open(files, VoteOptions());
    if (!votes.ok()) {
      if (votes.status().code() == Code::kNotFound && !expectation.has_votes) return {};
      return "opening the vote file: " + votes.status().ToString();
    }
    record = (*votes)->record();
  }
  const auto same_vote = [&record](const VoteRecord& allowed) {
    return allowed.term == record.term && allowed.vote == record.vote;
  };
  const auto& allowed = *expectation.votes;
  if (std::none_of(allowed.begin(), allowed.end(), same_vote)) {
    return "the vote file has an unexpected vote of term " + std::to_string(record.term.value());
  }
  if (record.boot <= allowed.front().boot) return "the boot number decreased";
  // After a start, each slot alone must have the vote.
  for (uint64_t i = 0; i < 3; ++i) DamageVoteSlot(files, seed + i, seed / 4);
  const auto again = VoteFile::Open(files, VoteOptions());
  if (!again.ok()) return "opening the vote file with damaged slots: " + again.status().ToString();
  if (!same_vote((*again)->record())) return "the vote changed after slots were damaged";
  if ((*again)->record().boot <= record.boot)
    return "the boot number decreased after slots were damaged";
  return {};
}

}  // namespace

bool IsKeptOrReported(LogContents found, const LogContents& written,
                      const wal::RecoveryReport& report) {
  // If a skipped record was that of a compaction, the log begins earlier than it did.
  if (!report.skipped.empty() && found.base.index < written.base.index) found.DropTo(written.base);
  return report.damage.has_value() || found == written;
}

wal::LogOptions WalOptions() {
  return {.directory = "/node/wal",
          .member = NodeId(7),
          .segment_bytes = 12 * 1024,
          .prepare_step_bytes = 4096};
}

VoteFile::Options VoteOptions() { return {.path = "/node/vote", .member = NodeId(7)}; }

std::string CheckWalImage(const Image& image, const WalExpectation& expectation, uint64_t seed) {
  SimulatedFileSystem files(image);
  if (!files.Exists("/node").value()) {
    return expectation.has_votes ? "the member's directory is missing" : "";
  }
  std::string wrong = CheckVotes(&files, expectation, seed);
  if (!wrong.empty()) return wrong;
  Found found = FindOneOf(&files, *expectation.logs);
  if (!found.wrong.empty()) return found.wrong;
  wrong = CheckFit(*found.recovered, found.contents);
  if (!wrong.empty()) return wrong;

  Continuation continuation(&files, found.contents, seed);
  wrong = continuation.Run(std::move(*found.recovered));
  if (!wrong.empty()) return wrong;
  files.Crash({.mode = LossMode::kEverything});
  const Found after = FindOneOf(&files, {continuation.states().back()});
  if (!after.wrong.empty()) return "after continuing the log: " + after.wrong;

  if (seed % 8 == 0) return CheckRot(&files, after.contents, seed);
  if (seed % 8 == 1) return CheckCrashesAgain(image, seed);
  return {};
}

}  // namespace keel::crash
