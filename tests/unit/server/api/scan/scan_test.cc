// Tests of long reads: their bytes, their slices, and clients that are slow or leave.
#include <gtest/gtest.h>

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "api/etcdserverpb/kv.pb.h"
#include "api/etcdserverpb/lease.pb.h"
#include "api/etcdserverpb/maintenance.pb.h"
#include "api/etcdserverpb/watch.pb.h"
#include "server/api/translate/errors.h"
#include "server/api/translate/translate.h"
#include "server/api/watch/watch_encoder.h"
#include "tests/support/api/api_cluster.h"

namespace keel::api_test {
namespace {

namespace pb = etcdserverpb;

const std::string kScanRange = "/etcdserverpb.KV/Range";

// One call on a transport that sends a message in parts, as HTTP/2 does.
class PartsCall final : public net::CallSink {
 public:
  net::WriteResult Write(net::CallId /*call*/, Payload part) override {
    if (!is_open) return net::WriteResult::kGone;
    if (bytes.size() >= window_bytes) return net::WriteResult::kRefused;
    bytes += part.view();
    return net::WriteResult::kMore;
  }
  void Finish(net::CallId /*call*/, Ending ending) override {
    bytes += ending.message.view();
    status = ending.status;
  }
  void ResumeReads(net::CallId /*call*/) override {}
  bool IsOpen(net::CallId /*call*/) const override { return is_open && !status.has_value(); }
  void SetOnWritable(net::CallId /*call*/, std::function<void()> callback) override {
    on_writable = std::move(callback);
  }
  bool TakesParts(net::CallId /*call*/) const override { return true; }
  void BeginParts(net::CallId /*call*/, size_t size) override { announced_bytes = size; }
  bool IsSending(net::CallId /*call*/) const override { return false; }
  bool CheckClientReads(net::CallId /*call*/) override { return true; }
  bool CheckRoom(net::CallId /*call*/) override { return true; }
  void SetHandlerBytes(net::CallId /*call*/, size_t /*size_bytes*/) override {}

  bool is_open = true;
  size_t window_bytes = SIZE_MAX;
  size_t announced_bytes = 0;
  std::string bytes;
  std::optional<Status> status;
  std::function<void()> on_writable;
};

class ScanTest : public testing::Test {
 protected:
  Server& server() { return cluster_.server(0); }
  std::shared_ptr<const kv::ReadView> view() { return cluster_.sim().at(0).node().view(); }
  // Returns the store's view that the next read will use. Node::view() returns a new owner of it.
  std::weak_ptr<const kv::ReadView> SettledView() {
    cluster_.RunFor(5'000'000);
    std::weak_ptr<const kv::ReadView> found;
    cluster_.sim().at(0).node().RunOnApply(
        [&](const node::StateMachine& machine) { found = machine.store().view(); });
    cluster_.RunUntil([&] { return !found.expired(); });
    return found;
  }

  // Writes keys that fill several slices.
  void PutLarge(char fill = 'x') {
    for (int i = 10; i < 70; ++i) {
      ASSERT_TRUE(cluster_.Put("k" + std::to_string(i), std::string(100'000, fill)).status.ok());
    }
  }
  static pb::RangeRequest AllKeys() {
    pb::RangeRequest request;
    request.set_key("k");
    request.set_range_end("l");
    return request;
  }
  PartsCall& Start(const std::string& path, const google::protobuf::Message& request) {
    PartsCall& call = calls_.emplace_back();
    server().transport().Post([this, &call, path, bytes = request.SerializeAsString()] {
      const net::Metadata metadata;
      std::get<net::UnaryMethod> (*server().methods().Find(path))(
          net::ServerCall(&call, {}), {.path = path, .metadata = metadata, .peer = "a"}, bytes);
    });
    return call;
  }
  Status Await(const PartsCall& call, uint64_t timeout_us = 20'000'000) {
    cluster_.RunUntil([&] { return call.status.has_value(); }, timeout_us);
    return call.status.value_or(DeadlineExceeded("the call has not ended"));
  }
  // Returns the reply to `request` as Protobuf encodes it.
  std::string Expected(pb::RangeRequest request) {
    pb::RangeRequest single;
    single.set_key("missing");
    pb::RangeResponse response = cluster_.Call<pb::RangeResponse>(kScanRange, single).response;
    kv::RangeRequest range;
    EXPECT_TRUE(server_api::ToRange(&request, &range).ok());
    server_api::Write(view()->Range(range).value(), &response);
    return response.SerializeAsString();
  }

  std::deque<PartsCall> calls_;
  ApiCluster cluster_{{.services = {.max_key_bytes = 100'000}}};
};

pb::RangeRequest RandomScan(Prng* prng, int64_t revision) {
  const auto some_revision = [&] { return 1 + static_cast<int64_t>(prng->Below(revision)); };
  pb::RangeRequest request;
  request.set_key("k" + std::to_string(prng->Below(4)));
  request.set_range_end(prng->OneIn(4) ? "k" + std::to_string(prng->Below(10)) : "l");
  if (prng->OneIn(2)) request.set_limit(static_cast<int64_t>(prng->Below(90)));
  if (prng->OneIn(4)) request.set_revision(some_revision());
  if (prng->OneIn(6)) request.set_min_mod_revision(some_revision());
  if (prng->OneIn(6)) request.set_max_create_revision(some_revision());
  if (prng->OneIn(2)) request.set_sort_order(pb::RangeRequest::SortOrder(prng->Below(3)));
  if (prng->OneIn(2)) request.set_sort_target(pb::RangeRequest::SortTarget(prng->Below(5)));
  request.set_keys_only(prng->OneIn(4));
  request.set_count_only(prng->OneIn(10));
  return request;
}

TEST_F(ScanTest, RandomRangesHaveTheBytesThatProtobufGives) {
  Prng prng(7);
  pb::LeaseGrantRequest grant;
  grant.set_id(-5);
  grant.set_ttl(100'000);
  ASSERT_TRUE(
      cluster_.Call<pb::LeaseGrantResponse>("/etcdserverpb.Lease/LeaseGrant", grant).status.ok());
  // These sizes are at the borders of varints. Some keys are so long that they alone need parts.
  const size_t sizes[] = {0, 1, 127, 128, 16'383, 16'384, 90'000, 120'000};
  for (int i = 0; i < 200; ++i) {
    const uint64_t number = prng.Below(100);
    const std::string key =
        "k" + std::to_string(number) + std::string(number % 4 / 3 * 80'000, '-');
    const std::string value(sizes[prng.Below(8)], static_cast<char>(prng.Below(256)));
    ASSERT_TRUE(cluster_.Put(key, value, {.lease = prng.OneIn(3) ? -5 : 0}).status.ok());
  }
  int in_parts = 0;
  for (int i = 0; i < 60; ++i) {
    const pb::RangeRequest request = RandomScan(&prng, 201);
    SCOPED_TRACE(request.ShortDebugString());
    const std::string expected = Expected(request);
    PartsCall& call = Start(kScanRange, request);
    ASSERT_EQ(Await(call), Status());
    ASSERT_TRUE(std::exchange(call.bytes, {}) == expected);
    ASSERT_TRUE(call.announced_bytes == 0 || call.announced_bytes == expected.size());
    in_parts += call.announced_bytes != 0;
    const auto whole = cluster_.CallBytes(kScanRange, net::SerializeMessage(request), 0, {});
    ASSERT_TRUE(whole.response == expected);
  }
  EXPECT_GT(in_parts, 10);
}

TEST_F(ScanTest, LongListsOfKeysAreRightAtEveryRevision) {
  for (int batch = 0; batch < 400; ++batch) {
    pb::TxnRequest txn;
    for (int i = 0; i < 100; ++i) {
      const std::string number = std::to_string(100'000 + (100 * batch + i) * 7919 % 40'000);
      txn.add_success()->mutable_request_put()->set_key("k" + number + std::string(i % 3, '\0'));
    }
    ASSERT_TRUE(cluster_.Call<pb::TxnResponse>("/etcdserverpb.KV/Txn", txn).status.ok());
  }
  cluster_.RunFor(5'000'000);
  pb::RangeRequest request = AllKeys();
  request.set_keys_only(true);
  for (const int64_t revision : {0, 390, 300, 2}) {
    request.set_revision(revision);
    const std::string expected = Expected(request);
    const PartsCall& call = Start(kScanRange, request);
    ASSERT_EQ(Await(call), Status());
    ASSERT_TRUE(call.bytes == expected) << "revision " << revision;
  }
}

TEST_F(ScanTest, ShortReadsDoNotWaitForLongOnes) {
  PutLarge();
  server().scans().SetStalled(true);
  pb::TxnRequest txn;
  *txn.add_success()->mutable_request_range() = AllKeys();
  const PartsCall* long_calls[] = {&Start(kScanRange, AllKeys()),
                                   &Start("/etcdserverpb.KV/RangeStream", AllKeys()),
                                   &Start("/etcdserverpb.KV/Txn", txn),
                                   &Start("/etcdserverpb.Maintenance/Hash", pb::HashRequest())};
  cluster_.RunFor(100'000);
  pb::RangeRequest page = AllKeys();
  page.set_limit(5);
  EXPECT_EQ(Await(Start(kScanRange, page)), Status());
  EXPECT_EQ(Await(Start("/etcdserverpb.Maintenance/Status", pb::StatusRequest())), Status());
  for (const PartsCall* call : long_calls) EXPECT_FALSE(call->status.has_value());
  server().scans().SetStalled(false);
  for (const PartsCall* call : long_calls) EXPECT_EQ(Await(*call), Status());
}

TEST_F(ScanTest, AnAbandonedReadStopsAtTheNextSlice) {
  PutLarge();
  const std::weak_ptr<const kv::ReadView> read_view = SettledView();
  server().scans().SetStalled(true);
  PartsCall& hash = Start("/etcdserverpb.Maintenance/Hash", pb::HashRequest());
  cluster_.RunFor(100'000);
  ASSERT_TRUE(cluster_.Put("later").status.ok());
  ASSERT_FALSE(read_view.expired());
  hash.is_open = false;
  server().scans().SetStalled(false);
  ASSERT_TRUE(cluster_.RunUntil([&] { return hash.status.has_value(); }));
  EXPECT_EQ(hash.status->code(), Code::kCancelled);
  EXPECT_EQ(server().services().counts().hashes.sum_us(), 0u);
  EXPECT_TRUE(read_view.expired());
}

TEST_F(ScanTest, AReplyInPartsShowsOneRevisionDespiteWritesAndCompaction) {
  PutLarge();
  const std::string expected = Expected(AllKeys());
  PartsCall& call = Start(kScanRange, AllKeys());
  call.window_bytes = 1;
  ASSERT_TRUE(cluster_.RunUntil([&] { return !call.bytes.empty(); }));
  PutLarge('y');
  pb::CompactionRequest compact;
  compact.set_revision(121);
  compact.set_physical(true);
  ASSERT_TRUE(
      cluster_.Call<pb::CompactionResponse>("/etcdserverpb.KV/Compact", compact).status.ok());
  ASSERT_FALSE(call.status.has_value());
  call.window_bytes = SIZE_MAX;
  server().transport().Post([&] { call.on_writable(); });
  EXPECT_EQ(Await(call), Status());
  EXPECT_TRUE(call.bytes == expected);
}

TEST_F(ScanTest, AStalledClientLosesItsViewAndBlocksNobody) {
  PutLarge();
  const std::weak_ptr<const kv::ReadView> read_view = SettledView();
  PartsCall& call = Start(kScanRange, AllKeys());
  call.window_bytes = 1;
  cluster_.RunFor(2'000'000);
  EXPECT_EQ(server().services().admission(server_api::Lane::kReads).running_bytes(), 0u);
  EXPECT_EQ(Await(Start(kScanRange, AllKeys())), Status());
  ASSERT_TRUE(cluster_.Put("later").status.ok());
  EXPECT_FALSE(read_view.expired()) << "the scan has run ahead of its client";
  EXPECT_EQ(Await(call, 200'000'000).code(), Code::kUnavailable);
  EXPECT_TRUE(read_view.expired());
}

TEST_F(ScanTest, OnlyASingleScanReadsFarAheadOfItsClient) {
  PutLarge();
  pb::RangeRequest request = AllKeys();
  request.set_limit(18);
  // Returns whether the scan reads its 1.8 MB, and so releases its view, while the client waits.
  const auto reads_to_the_end = [&] {
    const std::weak_ptr<const kv::ReadView> read_view = SettledView();
    Start("/etcdserverpb.KV/RangeStream", request).window_bytes = 0;
    cluster_.RunFor(100'000);
    EXPECT_TRUE(cluster_.Put("later").status.ok());
    return read_view.expired();
  };
  EXPECT_TRUE(reads_to_the_end());
  EXPECT_FALSE(reads_to_the_end()) << "the first scan still waits for its client";
}

TEST_F(ScanTest, AWatcherGetsRecentPreviousValuesWithoutThePool) {
  server().pool().SetStalled(true);
  Stream stream(&cluster_, "/etcdserverpb.Watch/Watch");
  pb::WatchRequest request;
  request.mutable_create_request()->set_key("k");
  request.mutable_create_request()->set_prev_kv(true);
  stream.Send(request);
  pb::WatchResponse response;
  ASSERT_TRUE(stream.Next(&response));
  for (const char* value : {"old", "new"}) {
    ASSERT_TRUE(cluster_.Put("k", value).status.ok());
    ASSERT_TRUE(stream.Next(&response));
  }
  EXPECT_EQ(response.events(0).prev_kv().value(), "old");
}

TEST(ReadFailure, ClientsRetryAfterADamagedValue) {
  EXPECT_EQ(server_api::ReadFailure(DataLoss("damaged")), Unavailable("damaged"));
  EXPECT_EQ(server_api::ReadFailure(Internal("broken")), Unknown("broken"));
}

TEST(WatchEncoder, TheCacheIsBoundedAndKeepsNoRevisionInMemory) {
  server_api::WatchEncoder encoder({.cache_bytes_max = 10'000});
  for (uint64_t number = 1; number < 200; ++number) {
    auto revision = std::make_shared<kv::RevisionEvents>();
    revision->events.resize(2);
    revision->events[0].kv = {.key = "watched", .mod = Revision(number)};
    revision->events[1].kv = {.key = "other", .value = std::string(100'000, 'x')};
    std::vector<kv::WatchedRevision> watched(1);
    const kv::EventView views[] = {ViewOf(revision->events[0]), ViewOf(revision->events[1])};
    watched[0].revision = {revision, views};
    watched[0].picked.Add(0);
    pb::WatchResponse response;
    ASSERT_TRUE(net::ParseInto(encoder.Encode({}, watched, false).at(0).view(), &response).ok());
    ASSERT_EQ(response.events(0).kv().mod_revision(), static_cast<int64_t>(number));
    watched.clear();
    ASSERT_EQ(revision.use_count(), 1);
    ASSERT_LT(encoder.cache_bytes(), 11'000u);
  }
}

}  // namespace
}  // namespace keel::api_test
