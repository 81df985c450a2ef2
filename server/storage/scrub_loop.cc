#include "server/storage/scrub_loop.h"

#include <algorithm>
#include <string>

#include "kv/engine/sstable_files.h"
#include "server/log/log.h"

namespace keel::server {

namespace {

constexpr uint64_t kScrubTickUsMax = kUsPerSecond;
constexpr uint64_t kScrubExtentPollUs = 1'000;
constexpr uint64_t kScrubRetryUs = 60 * kUsPerSecond;
constexpr uint64_t kScrubSavePauseUsMax = 30 * kUsPerSecond;
constexpr uint64_t kScrubLogPauseUs = 3'600 * kUsPerSecond;

}  // namespace

void ScrubLoop::Start() {
  started_us_ = options_.clock->MonotonicUs();
  save_due_us_ = started_us_ + kScrubTickUsMax;
  options_.executor->Post([this] { Tick(); });
}

void ScrubLoop::Tick() {
  const std::shared_ptr<const kv::ReadView> view = options_.view();
  kv::Engine* const engine = view->engine();
  const uint64_t now_us = options_.clock->MonotonicUs();
  if (options_.bytes_per_s == 0 || !engine->sstables()->damage().ok()) {
    step_due_us_ = now_us + kScrubTickUsMax;
  } else if (awaits_extent_) {
    step_due_us_ = std::max(step_due_us_, now_us + kScrubExtentPollUs);
  } else if (now_us >= step_due_us_) {
    step_due_us_ = now_us;
    const uint64_t cost_bytes = extent_.has_value() ? StepLog() : StepStore(engine);
    step_due_us_ += cost_bytes * kUsPerSecond / options_.bytes_per_s;
  }
  const Status damage = engine->sstables()->damage();
  if (!is_store_damaged_ && !damage.ok()) Save(engine);
  is_store_damaged_ = !damage.ok();
  if (now_us >= save_due_us_) Save(engine);
  const uint64_t pause_us = step_due_us_ - std::min(step_due_us_, options_.clock->MonotonicUs());
  options_.executor->PostAfter(std::min(pause_us, kScrubTickUsMax), [this] { Tick(); });
}

uint64_t ScrubLoop::StepStore(kv::Engine* engine) {
  const Result<kv::Scrubber::Progress> step = scrubber_.Step(engine);
  if (!step.ok()) {
    findings_ += step.status().code() == Code::kDataLoss ? 1 : 0;
    if (!kv::IsStoreDamage(step.status())) {  // the node reports that
      KEEL_LOG(kWarning, "scrub_failed").Text("reason", step.status().message());
    }
    step_due_us_ += kScrubRetryUs;
    return 0;
  }
  if (step->has_repaired_manifest) {
    KEEL_LOG(kWarning, "manifest_repaired")
        .Text("reason",
              "the store's list of its SSTables was damaged, and has been written anew; check this "
              "member's disk");
  }
  findings_ += step->damaged_values + (step->has_repaired_manifest ? 1 : 0);
  verified_bytes_ += step->verified_bytes;
  pass_.cost_bytes += step->cost_bytes;
  pass_.verified_bytes += step->verified_bytes;
  pass_.damaged_values += step->damaged_values;
  progress_ratio_ = std::min(1.0, static_cast<double>(scrubber_.pass_bytes()) /
                                      static_cast<double>(engine->SizeBytes() + 1));
  if (!step->has_ended_pass) return step->cost_bytes;
  LogPass();
  Save(engine);
  progress_ratio_ = 1;
  ++passes_;
  if (options_.find_log_extent) RequestExtent(Index());
  const uint64_t pass_bytes = std::exchange(pass_, {}).cost_bytes;
  return step->cost_bytes + kPassBytesMin - std::min(kPassBytesMin, pass_bytes);
}

void ScrubLoop::RequestExtent(Index after) {
  awaits_extent_ = true;
  options_.find_log_extent(after, [this, after](std::optional<wal::Extent> found) {
    options_.executor->Post([this, after, found = std::move(found)] {
      extent_ = found;
      awaits_extent_ = false;
      if (found.has_value() && after.IsNone()) log_end_ = found->last_of_log;
    });
  });
}

// After an error the scrubber goes on, and its next pass tries that extent again.
uint64_t ScrubLoop::StepLog() {
  const wal::Extent extent = *std::exchange(extent_, std::nullopt);
  const uint64_t size_bytes = extent.end_offset - extent.offset;
  const Status verified = wal::VerifyExtent(extent);
  if (verified.ok()) {
    verified_bytes_ += size_bytes;
    pass_.verified_bytes += size_bytes;
  } else if (verified.code() == Code::kDataLoss) {
    ++findings_;
    KEEL_LOG(kWarning, "log_damage_found")
        .Number("last", extent.last)
        .Text("reason", std::string(verified.message()) +
                            ": check this member's disk. It drops its log up to this entry once "
                            "the store and the archive have the entries");
    options_.drop_damaged_log(extent.last);
  } else {
    KEEL_LOG(kWarning, "scrub_failed").Text("reason", verified.message());
  }
  if (extent.last < log_end_) RequestExtent(extent.last);
  pass_.cost_bytes += size_bytes;
  return size_bytes;
}

void ScrubLoop::LogPass() {
  const uint64_t now_us = options_.clock->MonotonicUs();
  if (now_us < log_due_us_ && pass_.damaged_values == 0) return;
  log_due_us_ = now_us + kScrubLogPauseUs;
  KEEL_LOG(kInfo, "scrub_done")
      .Number("bytes", pass_.verified_bytes)
      .Number("damaged_values", pass_.damaged_values);
}

// The pause grows with the age of the process, so that even short runs make progress. On a full
// disk the position is lost, which only repeats work.
void ScrubLoop::Save(kv::Engine* engine) {
  const uint64_t now_us = options_.clock->MonotonicUs();
  save_due_us_ = now_us + std::clamp(now_us - started_us_, kScrubTickUsMax, kScrubSavePauseUsMax);
  (void)scrubber_.Save(engine);
}

void ScrubLoop::AddTo(metrics::Page* page) const {
  constexpr auto kCounter = metrics::Page::Kind::kCounter;
  page->Add({"keel_scrub_passes_total", "Passes of the scrubber over the whole store.", kCounter},
            static_cast<double>(passes_.load()));
  page->Add({"keel_scrub_bytes_total", "Bytes that the scrubber has verified.", kCounter},
            static_cast<double>(verified_bytes_.load()));
  page->Add({"keel_scrub_findings_total", "Damaged values and files that the scrubber has met.",
             kCounter},
            static_cast<double>(findings_.load()));
  page->Add({"keel_scrub_progress_ratio",
             "Approximate part of the store that the scrubber's newest pass has verified."},
            progress_ratio_.load());
  page->Add(
      {"keel_store_damaged", "1 if an SSTable is damaged, so that the member needs a new store."},
      is_store_damaged_ ? 1 : 0);
}

}  // namespace keel::server
