#include "server/process/load_sampler.h"

#include <unistd.h>

#include <algorithm>
#include <ctime>
#include <fstream>
#include <span>
#include <utility>

#include "api/keel/console.pb.h"
#include "base/fs/posix_file_system.h"
#include "server/api/audit/slow_requests.h"
#include "server/api/services/console_service.h"
#include "server/storage/disk_space.h"

namespace keel::server {

namespace {

constexpr uint64_t kSampleIntervalUs = 2'000'000;
constexpr int kSamplesMax = 150;
constexpr const char* kTimedMethods[] = {"/etcdserverpb.KV/Range", "/etcdserverpb.KV/Put",
                                         "/etcdserverpb.KV/DeleteRange", "/etcdserverpb.KV/Txn",
                                         "/keel.api.KV/Txn"};

void AddBuckets(const Histogram& histogram, std::span<uint64_t> to) {
  for (size_t bucket = 0; bucket < to.size(); ++bucket) to[bucket] += histogram.count(bucket);
}

// Returns the 99th percentile of the durations that were counted between two readings. Like
// Prometheus, it interpolates within a bucket.
uint32_t Percentile99Us(std::span<const uint64_t> before, std::span<const uint64_t> now) {
  double rank = 0;
  for (size_t bucket = 0; bucket < now.size(); ++bucket) {
    rank += 0.99 * static_cast<double>(now[bucket] - before[bucket]);
  }
  for (size_t bucket = 0; bucket < now.size() && rank > 0; ++bucket) {
    const auto count = static_cast<double>(now[bucket] - before[bucket]);
    if (rank <= count) {
      const auto high = static_cast<double>(Histogram::BoundUs(bucket));
      const double low = bucket == 0 ? 0 : high / 2;
      return static_cast<uint32_t>(low + (high - low) * rank / count);
    }
    rank -= count;
  }
  return 0;
}

uint64_t ResidentBytes() {
  uint64_t size_pages = 0;
  uint64_t resident_pages = 0;
  std::ifstream("/proc/self/statm") >> size_pages >> resident_pages;
  return resident_pages * static_cast<uint64_t>(::sysconf(_SC_PAGESIZE));
}

}  // namespace

LoadSampler::LoadSampler(Environment environment)
    : environment_(std::move(environment)), report_(std::make_unique<api::MemberReport>()) {
  report_->set_started_ms(environment_.clock->WallMs());
}

LoadSampler::~LoadSampler() = default;

void LoadSampler::ReadPorts(size_t first, const Counters& sum) {
  if (first == environment_.ports->size()) return Sample(sum);
  const ClientPort* const port = &environment_.ports->at(first);
  port->loop->Post([this, first, port, now = sum]() mutable {
    const server_api::ServiceCounts& served = port->services->counts();
    now.reads += served.ranges.load(std::memory_order_relaxed);
    now.events += served.events;
    for (const char* path : kTimedMethods) {
      const auto& calls = port->calls.Of(port->methods.Find(path));
      AddBuckets(calls.succeeded, now.requests);
      AddBuckets(calls.failed, now.requests);
    }
    ReadPorts(first + 1, now);
  });
}

// The next sample is scheduled only after this one, so tasks cannot pile up behind a stuck disk.
void LoadSampler::Sample(Counters now) {
  const kv::OperationCounts& applied = environment_.node->operations();
  now.monotonic_us = environment_.clock->MonotonicUs();
  static_assert(CLOCKS_PER_SEC == 1'000'000);
  now.cpu_us = static_cast<uint64_t>(std::clock());
  now.reads += applied.ranges.value();
  now.writes = applied.puts.value() + applied.deletes.value();
  AddBuckets(*environment_.wal_syncs, now.syncs);
  environment_.background->Post([this, now] {
    AddSample(now);
    ReadDisk();
    const ClientPort& port = environment_.ports->front();
    report_->clear_slow_requests();
    for (const server_api::SlowRequestRecord& record : port.services->recent_slow_requests()) {
      server_api::WriteSlowRequest(record, report_->add_slow_requests());
    }
    environment_.publish(report_->SerializeAsString());
    port.loop->PostAfter(kSampleIntervalUs, [this] { Start(); });
  });
}

void LoadSampler::AddSample(const Counters& now) {
  // The first sample has no earlier reading, so its rates are 0.
  const Counters before = previous_.monotonic_us == 0 ? now : previous_;
  previous_ = now;
  const auto elapsed_us = std::max<uint64_t>(now.monotonic_us - before.monotonic_us, 1);
  const auto rate = [&](uint64_t Counters::* total) {
    return static_cast<float>(now.*total - before.*total) * 1e6F / static_cast<float>(elapsed_us);
  };
  if (report_->samples_size() == kSamplesMax) report_->mutable_samples()->DeleteSubrange(0, 1);
  api::LoadSample* const sample = report_->add_samples();
  sample->set_time_ms(environment_.clock->WallMs());
  sample->set_reads_per_s(rate(&Counters::reads));
  sample->set_writes_per_s(rate(&Counters::writes));
  sample->set_events_per_s(rate(&Counters::events));
  sample->set_request_p99_us(Percentile99Us(before.requests, now.requests));
  sample->set_sync_p99_us(Percentile99Us(before.syncs, now.syncs));
  sample->set_cpu_cores(rate(&Counters::cpu_us) / 1e6F);
  sample->set_memory_bytes(ResidentBytes());
  sample->set_data_bytes(environment_.node->StateBytes());
}

void LoadSampler::ReadDisk() {
  PosixFileSystem files;
  const Result<DiskRoom> room =
      FindScarcestDisk(&files, environment_.disk_directories, environment_.node->view()->engine());
  if (!room.ok()) return;
  report_->set_disk_available_bytes(room->available_bytes);
  report_->set_is_disk_low(room->IsLow());
  const Result<DiskSpace> space = files.Space(room->directory);
  if (space.ok()) report_->set_disk_bytes(space->total_bytes);
}

}  // namespace keel::server
