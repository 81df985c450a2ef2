// The load generator of the benchmarks. It writes and reads keys like those of Kubernetes, checks
// every reply, and prints its measurements as JSON.
#include <gflags/gflags.h>

#include <map>
#include <numeric>

#include "api/etcdserverpb/kv.pb.h"
#include "api/etcdserverpb/watch.pb.h"
#include "net/io/url.h"
#include "net/services/proto_call.h"
#include "tests/bench/data_client.h"
#include "tests/bench/data_workloads.h"

DEFINE_string(url, "http://127.0.0.1:2379", "client URL of the member");
DEFINE_string(mode, "put",
              "put, get, watch (puts and their events), count, page, keys, read (--read_keys at a "
              "time), list (all pages, beside writes), or one of data_workloads.h: "
              "fanout, grant, renew, orders");
DEFINE_uint64(keys, 1'000'000, "number of keys");
DEFINE_uint64(value_bytes, 1024, "size of each value");
DEFINE_uint64(connections, 8, "number of connections, which the calls use in turn");
DEFINE_string(order, "uniform",
              "uniform, hot (1 % of the keys get 90 % of the calls), or each key once: shuffled or "
              "sorted");
DEFINE_uint64(first, 0, "number of keys (shuffled, sorted), leases or orders to skip");
DEFINE_uint64(count, 0, "number of puts or reads; 0 is no limit");
DEFINE_double(seconds, 600, "time after which no more calls start");
DEFINE_uint64(in_flight, 512, "largest number of open puts or gets");
DEFINE_uint64(rate, 0, "puts or gets per second; with 0, each call that ends starts the next");
DEFINE_uint64(batch, 1, "puts in each call; more than 1 makes it a transaction");
DEFINE_bool(leased, false, "put: attach each key to its own lease, which the mode grant has made");
DEFINE_uint64(read_keys, 200'000, "read: keys in each reply");
DEFINE_int64(revision, 0, "count: revision to read");
DEFINE_uint64(present, 0, "count: number of keys at that revision; 0 means --keys");

namespace keel::bench {
namespace {

using etcdserverpb::RangeRequest;
using net::SerializeMessage;

constexpr uint64_t kPageKeys = 500;
// The writer beside a list keeps this many keys of its own between the others.
constexpr size_t kExtraKeys = 100;

class DataLoad {
 public:
  explicit DataLoad(const net::AsioChannelOptions& options) : client_(options) {}

  void Run(Results (*workload)(Client*)) { results_ = workload(&client_); }

  void Put() {
    Measure([this](Load* load, Load::Step step) {
      const bool is_single = FLAGS_batch == 1;
      client_.Call(client_.NextChannel(), is_single ? kPut : "/etcdserverpb.KV/Txn",
                   is_single ? SerializeMessage(MakePut(ChooseKey(), step)) : MakeTxn(step),
                   [load, step](std::string_view reply) {
                     (void)ReadRevision(reply);
                     load->Finish(step);
                   });
    });
  }

  void Get() {
    Measure([this](Load* load, Load::Step step) {
      const uint64_t number = ChooseKey();
      RangeRequest request;
      request.set_key(keys_.Key(number));
      client_.Call(client_.NextChannel(), kRange, SerializeMessage(request),
                   [load, step, number](std::string_view reply) {
                     Expect("the number of keys", RangeChecker(number, true).Check(reply).keys, 1);
                     load->Finish(step);
                   });
    });
  }

  // Measures the time from the moment at which a put is due until its event arrives.
  void Watch() {
    etcdserverpb::WatchRequest request;
    request.mutable_create_request()->set_key(keys_.Key(0));
    request.mutable_create_request()->set_range_end(keys_.Key(keys_.size));
    request.mutable_create_request()->set_prev_kv(true);
    client_.executor().Post([&] {
      Stream(client_.separate_channel(), kWatch, [this](std::string_view reply) {
        OnWatchReply(reply);
      }).Write(SerializeMessage(request));
    });
    client_.WaitUntil([this] { return is_watching_; });
    Put();
    client_.WaitUntil([this] { return event_took_us_.size() >= chosen_; });
    if (client_.retries() == 0) Expect("the number of events", event_took_us_.size(), chosen_);
    RecordTimes(event_took_us_, "watch_", &results_);
  }

  void Count() {
    RangeRequest request = MakeRange(0, keys_.size);
    request.set_count_only(true);
    request.set_revision(FLAGS_revision);
    while (WantsRead()) {
      ReadAndCheck(request, 0, {.count = FLAGS_present == 0 ? keys_.size : FLAGS_present});
    }
  }

  void ReadFirstPage() {
    RangeRequest request = MakeRange(0, keys_.size);
    request.set_limit(kPageKeys);
    while (WantsRead()) ReadAndCheck(request, 0, {.keys = kPageKeys, .count = keys_.size});
  }

  void ReadKeys() {
    RangeRequest request = MakeRange(0, keys_.size);
    request.set_keys_only(true);
    while (WantsRead()) ReadAndCheck(request, 0, {.keys = keys_.size, .count = keys_.size});
  }

  // Reads one part of the keys after the other, and begins again after the last.
  void ReadValues() {
    for (uint64_t first = 0; WantsRead();) {
      const uint64_t size = std::min(FLAGS_read_keys, keys_.size - first);
      ReadAndCheck(MakeRange(first, first + size), first, {.keys = size, .count = size});
      first = (first + size) % keys_.size;
    }
  }

  // Lists the keys as Kubernetes does: all pages at the revision of the first.
  void List() {
    Load writer(&client_, {.in_flight = FLAGS_in_flight, .per_second = FLAGS_rate},
                [this](Load* load, Load::Step step) { ChangeKey(load, step); });
    writer.Start();
    client_.WaitUntil([&] { return writer.took_us().size() >= kExtraKeys; });
    ReadPages();
    writer.Stop();
    client_.WaitUntil([&] { return writer.is_idle(); });
    results_["writes"] = writer.took_us().size();
    // Later reads expect exactly --keys keys.
    Load(&client_, {.operations = extra_keys_.size(), .in_flight = kExtraKeys},
         [this](Load* load, Load::Step step) { DeleteExtraKey(load, step); })
        .Run();
  }

  // Ends the process, because the destructors would report the open calls as failed.
  [[noreturn]] void PrintAndExit() {
    if (!read_took_us_.empty()) {
      RecordTimes(read_took_us_, "", &results_);
      results_["elapsed_us"] =
          std::accumulate(read_took_us_.begin(), read_took_us_.end(), uint64_t{0});
    }
    std::cout << "{\"retries\":" << client_.retries();
    for (const auto& [name, value] : results_) std::cout << ",\"" << name << "\":" << value;
    std::cout << "}\n" << std::flush;
    std::_Exit(0);
  }

 private:
  uint64_t ChooseKey() {
    const uint64_t position = FLAGS_first + chosen_++;
    if (FLAGS_order == "sorted") return position;
    if (FLAGS_order == "shuffled") return position * kShuffleStep % keys_.size;
    // Every hundredth key is hot, so that the hot keys are not neighbours.
    if (FLAGS_order == "hot" && !client_.prng()->OneIn(10))
      return client_.prng()->Below(keys_.size / 100) * 100;
    return client_.prng()->Below(keys_.size);
  }

  etcdserverpb::PutRequest MakePut(uint64_t number, const Load::Step& step) {
    etcdserverpb::PutRequest put;
    put.set_key(keys_.Key(number));
    put.set_value(MakeValue({.key_number = number, .due_us = step.due_us}, client_.prng()));
    if (FLAGS_leased) put.set_lease(LeaseOf(number));
    return put;
  }

  Payload MakeTxn(const Load::Step& step) {
    etcdserverpb::TxnRequest txn;
    for (uint64_t i = 0; i < FLAGS_batch && chosen_ < FLAGS_count; ++i) {
      *txn.add_success()->mutable_request_put() = MakePut(ChooseKey(), step);
    }
    return SerializeMessage(txn);
  }

  [[nodiscard]] RangeRequest MakeRange(uint64_t first, uint64_t end) const {
    RangeRequest request;
    request.set_key(keys_.Key(first));
    request.set_range_end(keys_.Key(end));
    return request;
  }

  void Measure(Load::Operation operation) {
    results_ = RunLoad(&client_, std::move(operation));
    results_["count"] = chosen_;
  }

  void OnWatchReply(std::string_view message) {
    const uint64_t now_us = client_.NowUs();
    etcdserverpb::WatchResponse reply;
    if (!net::ParseInto(message, &reply).ok() || reply.canceled())
      Fail("the server has cancelled the watch");
    is_watching_ = true;
    for (const mvccpb::Event& event : reply.events()) {
      const ValueHead head = ReadValueHead(event.kv().value());
      if (event.kv().key() != keys_.Key(head.key_number)) Fail("an event has a wrong value");
      Expect("the number in a previous value", ReadValueHead(event.prev_kv().value()).key_number,
             head.key_number);
      if (event.kv().mod_revision() <= event_revision_) Fail("events are out of order");
      event_revision_ = event.kv().mod_revision();
      event_took_us_.push_back(now_us - head.due_us);
    }
  }

  [[nodiscard]] bool WantsRead() const {
    if (read_took_us_.empty()) return true;
    return read_took_us_.size() != FLAGS_count && client_.NowUs() - reads_began_us_ < LengthUs();
  }

  // Waits for the reply. The recorded time does not include `check`.
  void Read(const RangeRequest& request, const ForwardingObserver::OnReply& check) {
    const uint64_t began_us = client_.NowUs();
    if (read_took_us_.empty()) reads_began_us_ = began_us;
    client_.executor().Post([&] {
      client_.Call(client_.separate_channel(), kRange, SerializeMessage(request),
                   [&](std::string_view reply) {
                     read_took_us_.push_back(client_.NowUs() - began_us);
                     check(reply);
                     client_.executor().Stop();
                   });
    });
    client_.executor().Run();
  }

  void ReadAndCheck(const RangeRequest& request, uint64_t first, RangeChecker::Reply wanted) {
    Read(request, [&](std::string_view message) {
      const RangeChecker::Reply reply = RangeChecker(first, !request.keys_only()).Check(message);
      Expect("the number of keys", reply.keys, wanted.keys);
      Expect("the count", reply.count, wanted.count);
    });
  }

  void ReadPages() {
    RangeRequest request = MakeRange(0, keys_.size);
    request.set_limit(kPageKeys);
    RangeChecker checker(0, true);
    uint64_t left = 0;
    do {
      Read(request, [&](std::string_view message) {
        const RangeChecker::Reply page = checker.Check(message);
        if (request.revision() == 0) {
          request.set_revision(static_cast<int64_t>(ReadRevision(message)));
          left = page.count;
        }
        Expect("the count beside a page", page.count, left);
        Expect("the number of keys in a page", page.keys, std::min(left, kPageKeys));
        left -= page.keys;
        Expect("the flag `more`", page.has_more ? 1 : 0, left > 0 ? 1 : 0);
      });
      request.set_key(checker.last_key() + '\0');
    } while (left > 0 && WantsRead());
    if (left == 0) Expect("the number of listed keys", checker.next(), keys_.size);
    results_["count"] = checker.next();
  }

  // Creates, overwrites and deletes keys in turn.
  void ChangeKey(Load* load, const Load::Step& step) {
    if (step.number % 3 == 2 && extra_keys_.size() > kExtraKeys) return DeleteExtraKey(load, step);
    etcdserverpb::PutRequest put = MakePut(ChooseKey(), step);
    const bool creates = step.number % 3 == 0;
    if (creates) put.mutable_key()->append("-" + std::to_string(step.number));
    client_.Call(client_.NextChannel(), kPut, SerializeMessage(put),
                 [this, load, step, creates, key = put.key()](std::string_view /*reply*/) {
                   if (creates) extra_keys_.push_back(key);
                   load->Finish(step);
                 });
  }

  void DeleteExtraKey(Load* load, const Load::Step& step) {
    etcdserverpb::DeleteRangeRequest request;
    request.set_key(extra_keys_.front());
    extra_keys_.pop_front();
    client_.Call(client_.NextChannel(), "/etcdserverpb.KV/DeleteRange", SerializeMessage(request),
                 [load, step](std::string_view /*reply*/) { load->Finish(step); });
  }

  Client client_;
  const KeySpace keys_{FLAGS_keys};
  uint64_t chosen_ = 0;
  std::deque<std::string> extra_keys_;
  uint64_t reads_began_us_ = 0;
  std::vector<uint64_t> read_took_us_;
  bool is_watching_ = false;
  int64_t event_revision_ = 0;
  std::vector<uint64_t> event_took_us_;
  Results results_;
};

void RunMode() {
  const auto address = net::ParseUrl(FLAGS_url);
  if (!address.ok()) Fail(address.status().ToString());
  const std::map<std::string, void (DataLoad::*)()> modes = {
      {"put", &DataLoad::Put},         {"get", &DataLoad::Get},
      {"watch", &DataLoad::Watch},     {"count", &DataLoad::Count},
      {"keys", &DataLoad::ReadKeys},   {"page", &DataLoad::ReadFirstPage},
      {"read", &DataLoad::ReadValues}, {"list", &DataLoad::List}};
  const std::map<std::string, Results (*)(Client*)> workloads = {
      {"fanout", FanOut}, {"grant", GrantLeases}, {"renew", RenewLeases}, {"orders", PlaceOrders}};
  if (!modes.contains(FLAGS_mode) && !workloads.contains(FLAGS_mode))
    Fail("unknown --mode " + FLAGS_mode + "; see --help");
  if (FLAGS_batch > 1 && FLAGS_count == 0) Fail("--batch needs --count");
  const uint64_t keys_min = FLAGS_mode == "page" || FLAGS_order == "hot" ? kPageKeys : 1;
  if (FLAGS_keys < keys_min || FLAGS_batch == 0)
    Fail("want --keys >= " + std::to_string(keys_min) + " and --batch >= 1");
  if (FLAGS_value_bytes < sizeof(ValueHead) || FLAGS_connections == 0) {
    Fail("want --value_bytes >= 16 and --connections >= 1");
  }
  net::AsioChannelOptions options;
  options.address = *address;
  DataLoad load(options);
  if (modes.contains(FLAGS_mode)) {
    (load.*modes.at(FLAGS_mode))();
  } else {
    load.Run(workloads.at(FLAGS_mode));
  }
  load.PrintAndExit();
}

}  // namespace
}  // namespace keel::bench

int main(int argc, char** argv) {
  gflags::ParseCommandLineFlags(&argc, &argv, true);
  keel::bench::RunMode();
  return 0;
}
