// Measures the speed of the store, and of a plain LevelDB in the same run for comparison.
//
// KEEL_BENCH_KEYS sets the number of keys (default 1,000,000, with 256-byte values), and
// KEEL_BENCH_DIRECTORY the directory for both databases, which are removed at the end. The CPU
// column shows the time of the calling thread. Counters with "process" in their name include all
// threads, and so LevelDB's compactions.
#include <benchmark/benchmark.h>
#include <leveldb/db.h>
#include <leveldb/write_batch.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdlib>
#include <ctime>
#include <deque>
#include <filesystem>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "base/check.h"
#include "kv/index/layout.h"
#include "kv/store/compactor.h"
#include "kv/watch/watch_hub.h"
#include "tests/bench/kv_bench_data.h"

namespace keel::kv {
namespace {

uint64_t FromEnvironment(const char* name, uint64_t otherwise) {
  const char* text = std::getenv(name);
  return text == nullptr ? otherwise : std::strtoull(text, nullptr, 10);
}

double CpuUs(clockid_t clock) {
  timespec now{};
  KEEL_CHECK(clock_gettime(clock, &now) == 0);
  return static_cast<double>(now.tv_sec) * 1e6 + static_cast<double>(now.tv_nsec) * 1e-3;
}

std::string Directory(const std::string& name) {
  const char* root = std::getenv("KEEL_BENCH_DIRECTORY");
  const std::string base =
      root == nullptr ? std::filesystem::temp_directory_path().string() : std::string(root);
  return base + "/keel-kv-bench-" + name;
}

// A filled store, and a plain LevelDB with the same records.
class World {
 public:
  static World& Get() {
    static World world;
    return world;
  }

  World() : keys(FromEnvironment("KEEL_BENCH_KEYS", 1'000'000)) {
    for (const char* name : {"store", "bare"}) std::filesystem::remove_all(Directory(name));
    engine = Open("store");
    bare = Open("bare");
    OpenStore();
    for (uint64_t i = 0; i < keys; i += kBenchBatch) {
      for (uint64_t j = i; j < i + kBenchBatch; ++j) Queue(j * 7919 % keys);
      ApplyQueued();
      WriteBare();
    }
  }
  ~World() {
    store.reset();
    engine.reset();
    bare.reset();
    for (const char* name : {"store", "bare"}) std::filesystem::remove_all(Directory(name));
  }

  std::unique_ptr<LevelEngine> Open(const char* name) {
    return OpenBenchEngine(&files, Directory(name));
  }
  void OpenStore() {
    StoreOptions options{.engine = engine.get()};
    options.on_events = [this](std::span<const EventView> events) {
      for (const EventView& event : events) last.push_back(CopyOf(event));
    };
    store = OpenBenchStore(std::move(options));
  }

  // ---- puts ----
  void Queue(uint64_t number) {
    payloads.push_back(
        EncodeCommand({{}, PutOp{.key = BenchKey(number), .value = BenchValue(&prng)}}));
  }
  void ApplyQueued() {
    entries.clear();
    Index index = store->state().applied;
    for (const std::string& payload : payloads) {
      index = index.Next();
      entries.push_back({.index = index, .term = Term(1), .payload = payload});
    }
    outcomes.clear();
    last.clear();
    const double start_us = CpuUs(CLOCK_THREAD_CPUTIME_ID);
    const Status applied = store->Apply(entries, &outcomes);
    apply_us += CpuUs(CLOCK_THREAD_CPUTIME_ID) - start_us;
    KEEL_CHECK(applied.ok()) << applied;
    payloads.clear();
  }
  // Collects the records that the last ApplyQueued wrote, for the plain database.
  void PrepareBare() {
    bare_batch.Clear();
    for (const Event& event : last) {
      bare_batch.Put(
          layout::DataKey(event.kv.key, event.kv.mod),
          EncodeData(
              {.create = event.kv.create, .version = event.kv.version, .value = event.kv.value}));
      bare_batch.Put(layout::RevisionKey(event.kv.mod, 0),
                     EncodeRevision({.previous = event.previous, .key = event.kv.key}));
    }
  }
  void WriteBare() {
    PrepareBare();
    KEEL_CHECK(bare->database()->Write({}, &bare_batch).ok());
  }

  PosixFileSystem files;
  const uint64_t keys;
  Prng prng{1};
  std::unique_ptr<LevelEngine> engine;
  std::unique_ptr<LevelEngine> bare;
  std::unique_ptr<Store> store;
  std::vector<Event> last;
  double apply_us = 0;  // CPU time of the thread that called Apply, in total
  std::vector<std::string> payloads;
  std::vector<LogEntry> entries;
  std::vector<Outcome> outcomes;
  leveldb::WriteBatch bare_batch;
};

// The store and the plain database write each batch in turn, so that other load on the machine
// slows both equally.
void BM_Puts(benchmark::State& state) {
  World& world = World::Get();
  world.apply_us = 0;
  double bare_us = 0;
  const double process_start_us = CpuUs(CLOCK_PROCESS_CPUTIME_ID);
  for (auto _ : state) {
    state.PauseTiming();
    for (uint64_t i = 0; i < kBenchBatch; ++i) world.Queue(world.prng.Below(world.keys));
    state.ResumeTiming();
    world.ApplyQueued();
    state.PauseTiming();
    world.PrepareBare();
    const double bare_start_us = CpuUs(CLOCK_THREAD_CPUTIME_ID);
    KEEL_CHECK(world.bare->database()->Write({}, &world.bare_batch).ok());
    bare_us += CpuUs(CLOCK_THREAD_CPUTIME_ID) - bare_start_us;
    state.ResumeTiming();
  }
  const double puts = static_cast<double>(state.iterations()) * kBenchBatch;
  state.SetItemsProcessed(static_cast<int64_t>(puts));
  state.counters["store_us"] = world.apply_us / puts;
  state.counters["bare_us"] = bare_us / puts;
  state.counters["ratio"] = world.apply_us / bare_us;
  state.counters["both_process_us"] = (CpuUs(CLOCK_PROCESS_CPUTIME_ID) - process_start_us) / puts;
  state.counters["resident_MiB"] = ResidentMiB();
}
BENCHMARK(BM_Puts)->Iterations(2000);

void BM_GetLatest(benchmark::State& state) {
  World& world = World::Get();
  const auto view = world.store->view();
  for (auto _ : state) {
    const auto range =
        view->Range({.keys = {.begin = BenchKey(world.prng.Below(world.keys)), .end = {}}});
    KEEL_CHECK(range.ok() && range->count == 1);
  }
}
BENCHMARK(BM_GetLatest)->Iterations(100'000);

void BM_BareGet(benchmark::State& state) {
  World& world = World::Get();
  // The newest records reach LevelDB only with a sync.
  KEEL_CHECK(world.engine->Sync().ok());
  const auto view = world.store->view();
  // A plain Get needs the exact key of a record, so the keys are looked up before the measurement.
  std::vector<std::string> wanted;
  for (int i = 0; i < 20'000; ++i) {
    const std::string key = BenchKey(world.prng.Below(world.keys));
    const auto kv = view->Get(key, view->revision());
    wanted.push_back(layout::DataKey(key, (*kv)->mod));
  }
  leveldb::ReadOptions options;
  options.verify_checksums = true;
  std::string value;
  // These reads replace the cached records, so that the measured reads do not come from the cache.
  Prng other(9);
  for (int i = 0; i < 20'000; ++i) {
    (void)view->Get(BenchKey(other.Below(world.keys)), view->revision());
  }
  size_t at = 0;
  for (auto _ : state) {
    KEEL_CHECK(world.engine->database()->Get(options, wanted[at], &value).ok());
    at = (at + 1) % wanted.size();
  }
}
BENCHMARK(BM_BareGet)->Iterations(20'000);

void BM_Range10k(benchmark::State& state) {
  World& world = World::Get();
  const auto view = world.store->view();
  constexpr uint64_t kRange = 10'000;
  for (auto _ : state) {
    const uint64_t from = world.prng.Below(world.keys - kRange);
    const auto range =
        view->Range({.keys = {.begin = BenchKey(from), .end = BenchKey(from + kRange)}});
    KEEL_CHECK(range.ok() && range->kvs.size() == kRange);
  }
  state.SetItemsProcessed(state.iterations() * static_cast<int64_t>(kRange));
}
BENCHMARK(BM_Range10k)->Iterations(50)->Unit(benchmark::kMillisecond);

// Returns the 99th percentile of the time for a batch of ten puts, in microseconds.
double P99OfPuts(World* world, const std::function<bool()>& go_on) {
  std::vector<double> took_us;
  while (go_on() || took_us.size() < 100) {
    for (uint64_t i = 0; i < 10; ++i) world->Queue(world->prng.Below(world->keys));
    const auto start = std::chrono::steady_clock::now();
    world->ApplyQueued();
    const std::chrono::duration<double, std::micro> took = std::chrono::steady_clock::now() - start;
    took_us.push_back(took.count());
    // Without a pause the test would measure the write stalls of LevelDB.
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
  const auto at = took_us.begin() + static_cast<long>(took_us.size() * 99 / 100);
  std::nth_element(took_us.begin(), at, took_us.end());
  return *at;
}

// Waits until LevelDB has finished its background work for earlier writes, so that the work does
// not distort the comparison.
void WaitForQuiet() {
  constexpr double kQuietUs = 10'000;
  double busy_us = kQuietUs;
  while (busy_us >= kQuietUs) {
    const double start_us = CpuUs(CLOCK_PROCESS_CPUTIME_ID);
    std::this_thread::sleep_for(std::chrono::milliseconds(500));
    busy_us = CpuUs(CLOCK_PROCESS_CPUTIME_ID) - start_us;
  }
}

void BM_CompactionBesideWrites(benchmark::State& state) {
  World& world = World::Get();
  for (auto _ : state) {
    WaitForQuiet();
    uint64_t left = 5'000;
    const double alone_us = P99OfPuts(&world, [&left] { return left-- > 0; });
    const Revision target = world.store->state().revision;
    world.payloads.push_back(EncodeCommand({{}, CompactOp{.revision = target}}));
    world.ApplyQueued();
    std::atomic<bool> done = false;
    const auto start = std::chrono::steady_clock::now();
    double compacted_s = 0;
    std::thread pool([&] {
      Compactor compactor(world.engine.get());
      while (!compactor.Step(target, Compactor::kStepRecords).value()) {
        std::this_thread::sleep_for(std::chrono::microseconds(Compactor::kPauseUs));
      }
      compacted_s = std::chrono::duration<double>(std::chrono::steady_clock::now() - start).count();
      done = true;
    });
    const double beside_us = P99OfPuts(&world, [&done] { return !done; });
    pool.join();
    state.counters["p99_alone_us"] = alone_us;
    state.counters["p99_beside_us"] = beside_us;
    state.counters["ratio"] = beside_us / alone_us;
    state.counters["compaction_s"] = compacted_s;
  }
}
BENCHMARK(BM_CompactionBesideWrites)->Iterations(1)->Unit(benchmark::kMillisecond);

// ---- watches ----
class Ready final : public WatchListener {
 public:
  void OnReady(WatcherId watcher) override { woken.push_back(watcher); }
  std::vector<WatcherId> woken;
};

EventView OneEvent(Revision revision, std::string_view key) {
  static const std::string value(kBenchValueBytes, 'v');
  return {.kv = {.key = key, .value = value, .create = revision, .mod = revision, .version = 1}};
}

// Delivers events to 10,000 watchers: one event for all of them, or one event for each of 10,000
// watchers with different keys.
void BM_WatchFanOut(benchmark::State& state) {
  const bool shared = state.range(0) == 1;
  constexpr uint64_t kWatchers = 10'000;
  Ready ready;
  WatchHub hub({}, Revision(1));
  for (uint64_t i = 0; i < kWatchers; ++i) {
    // With separate keys, each watcher's prefix matches only one event.
    (void)hub.Add({.keys = PrefixRange(shared ? "key" : BenchKey(i))}, &ready);
  }
  const ReadView view({.revision = Revision(~uint64_t{0} - 1)});
  Revision revision(1);
  uint64_t delivered = 0;
  for (auto _ : state) {
    state.PauseTiming();
    std::deque<std::string> keys;
    std::vector<EventView> events;
    for (uint64_t i = 0; i < (shared ? 1 : kWatchers); ++i) {
      revision = revision.Next();
      // The order is mixed, so that consecutive events do not concern neighbours in memory.
      events.push_back(OneEvent(revision, keys.emplace_back(BenchKey(i * 7919 % kWatchers))));
    }
    state.ResumeTiming();
    hub.Publish(events);
    for (const WatcherId watcher : ready.woken) {
      const auto pulled = hub.Pull(watcher, view, 1 << 20);
      KEEL_CHECK(pulled.ok() && pulled->revisions.size() == 1);
      ++delivered;
    }
    ready.woken.clear();
  }
  state.SetItemsProcessed(static_cast<int64_t>(delivered));
}
BENCHMARK(BM_WatchFanOut)->Arg(0)->Arg(1)->ArgName("shared")->Unit(benchmark::kMillisecond);

// Measures the cost of publishing an event when this many watchers never pull.
void BM_PublishBesideBlocked(benchmark::State& state) {
  Ready ready;
  WatchHub hub({.ring_bytes_max = size_t{1} << 20}, Revision(1));
  for (int64_t i = 0; i < state.range(0); ++i) {
    (void)hub.Add({.keys = PrefixRange("key")}, &ready);
  }
  Revision revision(1);
  for (auto _ : state) {
    revision = revision.Next();
    const std::string key = BenchKey(1);
    const EventView event = OneEvent(revision, key);
    hub.Publish(std::span(&event, 1));
  }
  state.counters["ring_KiB"] = static_cast<double>(hub.ring_bytes()) / 1024;
}
BENCHMARK(BM_PublishBesideBlocked)->Arg(0)->Arg(1)->Arg(100);

// ---- opening ----
void BM_OpenToFirstRead(benchmark::State& state) {
  World& world = World::Get();
  for (auto _ : state) {
    state.PauseTiming();
    world.store.reset();
    world.engine.reset();
    state.ResumeTiming();
    world.engine = world.Open("store");
    world.OpenStore();
    const auto range = world.store->view()->Range({.keys = {.begin = BenchKey(7), .end = {}}});
    KEEL_CHECK(range.ok() && range->count == 1);
  }
  state.counters["resident_MiB"] = ResidentMiB();
}
BENCHMARK(BM_OpenToFirstRead)->Iterations(3)->UseRealTime()->Unit(benchmark::kMillisecond);

}  // namespace
}  // namespace keel::kv

BENCHMARK_MAIN();
