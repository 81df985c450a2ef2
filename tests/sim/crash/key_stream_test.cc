// Tests that no key stream of the store's files is used twice, and that KeyStreamGuard would
// notice it. encrypted_files_test.cc does the same for the log.
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "base/prng.h"
#include "kv/engine/level_engine.h"
#include "kv/store/store.h"
#include "server/storage/encryption/encrypted_files.h"
#include "tests/sim/crash/key_stream_guard.h"
#include "tests/support/simfs/simulated_file_system.h"

namespace keel::crash {
namespace {

class KeyStreams : public testing::Test {
 protected:
  KeyStreams() {
    KEEL_CHECK(disk_.CreateDirectory("/kv").ok() && disk_.SyncDirectory("/").ok());
    files_.Enable({.keys = {{.id = 7, .secret = std::string(32, 'k')}}}, {"/kv"});
  }

  // Opens the store, and puts small and large values until the disk is full or the run is over.
  Status RunStore() {
    KEEL_ASSIGN_OR_RETURN(const auto engine, kv::LevelEngine::Open({.files = &files_,
                                                                    .directory = "/kv",
                                                                    .deterministic = true,
                                                                    .cache_bytes = 64 << 10,
                                                                    .write_buffer_bytes = 64 << 10,
                                                                    .sync_every_bytes = 3 << 10,
                                                                    .inline_bytes_max = 100,
                                                                    .value_file_bytes = 4'000}));
    KEEL_ASSIGN_OR_RETURN(const auto store, kv::Store::Open({.engine = engine.get()}));
    for (uint64_t puts = prng_.Below(30); puts > 0; --puts) {
      const kv::PutOp put{.key = std::to_string(prng_.Next()),
                          .value = std::string(prng_.Below(400), 'v')};
      const std::string command = kv::EncodeCommand({.operation = put});
      const kv::LogEntry entry{
          .index = store->state().applied.Next(), .term = Term(1), .payload = command};
      std::vector<kv::Outcome> outcomes;
      KEEL_RETURN_IF_ERROR(store->Apply({&entry, 1}, &outcomes));
    }
    // The power fails while the store is open, so that its files are torn.
    if (prng_.OneIn(2)) Crash();
    return {};
  }

  void Crash() {
    const std::vector<simfs::Loss> losses = disk_.Losses({});
    disk_.Crash(losses[prng_.Below(losses.size())]);
  }

  simfs::SimulatedFileSystem disk_;
  KeyStreamGuard guard_{&disk_};
  encryption::EncryptedFiles files_{&guard_};
  Prng prng_{1};
};

TEST_F(KeyStreams, TheGuardNoticesOtherBytesAtAUsedOffset) {
  const auto file = files_.OpenWritable("/kv/a", OpenMode::kCreateNew).value();
  for (const std::string_view bytes : {"12345678", "12345678", "87654321"}) {
    EXPECT_EQ(guard_.reuse(), "");
    ASSERT_EQ(file->WriteAt(0, {&bytes, 1}), Status::Ok());
  }
  EXPECT_NE(guard_.reuse(), "");
}

// A crash or a truncation may have removed bytes from the end of the file.
TEST_F(KeyStreams, AFileWithContentCannotBeContinued) {
  ASSERT_EQ(files_.OpenAppendable("/kv/a", OpenMode::kCreateNew).value()->Append("12345678"),
            Status::Ok());
  ASSERT_EQ(files_.OpenWritable("/kv/a", OpenMode::kExisting).value()->Truncate(4), Status::Ok());
  for (const OpenMode mode : {OpenMode::kExisting, OpenMode::kCreateOrKeep}) {
    EXPECT_EQ(files_.OpenAppendable("/kv/a", mode).status().code(), Code::kInvalidArgument);
  }
}

TEST_F(KeyStreams, TheStoreUsesNoneTwiceUnderCrashesAndFullDisks) {
  int failed_runs = 0;
  for (int run = 0; run < 100; ++run) {
    const bool fills_up = prng_.OneIn(2);
    disk_.SetHook([&](const simfs::Operation& operation) {
      if (!fills_up || operation.kind != simfs::OperationKind::kWrite || !prng_.OneIn(30)) {
        return simfs::Fault();
      }
      return simfs::Fault{.kind = simfs::Fault::Kind::kPartial,
                          .argument = prng_.Below(operation.size_bytes + 1),
                          .status = ResourceExhausted("write: No space left on device")};
    });
    const Status status = RunStore();
    disk_.SetHook({});
    ASSERT_TRUE(status.ok() || fills_up) << "run " << run << ": " << status;
    if (!status.ok()) ++failed_runs;
  }
  EXPECT_EQ(guard_.reuse(), "");
  EXPECT_GT(guard_.bytes_seen(), 100'000u);
  EXPECT_GT(failed_runs, 5);
}

}  // namespace
}  // namespace keel::crash
