#include "tests/bench/data_workloads.h"

#include <map>
#include <unordered_map>

#include "api/etcdserverpb/lease.pb.h"
#include "api/etcdserverpb/watch.pb.h"
#include "net/services/proto_call.h"

DECLARE_uint64(first);
DEFINE_uint64(watchers, 10'000, "fanout: number of watchers");
DEFINE_int64(ttl, 60, "grant: time to live, in seconds");
DEFINE_uint64(leases, 100'000, "renew: number of leases");

namespace keel::bench {
namespace {

using net::SerializeMessage;

Payload EncodePut(const std::string& key, const ValueHead& head, Prng* prng) {
  etcdserverpb::PutRequest put;
  put.set_key(key);
  put.set_value(MakeValue(head, prng));
  return SerializeMessage(put);
}

// Returns the bytes of a field that the message must have.
std::string_view ReadField(std::string_view message, uint64_t number) {
  FieldReader fields(message);
  if (!fields.Find(number)) Fail("a reply lacks field " + std::to_string(number));
  return fields.bytes();
}

class Watchers {
 public:
  explicit Watchers(Client* client) : client_(client), revisions_(FLAGS_watchers + 1) {}

  Results Run() {
    client_->executor().Post([this] { Create(); });
    client_->WaitUntil([this] { return created_ == FLAGS_watchers; });
    return RunLoad(client_, [this](Load* load, Load::Step step) {
      load_ = load;
      missing_[step.number] = FLAGS_watchers;
      client_->Call(
          client_->separate_channel(), kPut,
          EncodePut(key_, {.key_number = step.number, .due_us = step.due_us}, client_->prng()),
          [](std::string_view /*reply*/) {});
    });
  }

 private:
  void Create() {
    std::vector<Stream> streams;
    while (streams.size() < FLAGS_connections) {
      streams.emplace_back(client_->NextChannel(), kWatch,
                           [this](std::string_view reply) { OnReply(reply); });
    }
    etcdserverpb::WatchRequest request;
    request.mutable_create_request()->set_key(key_);
    for (uint64_t id = 1; id <= FLAGS_watchers; ++id) {
      request.mutable_create_request()->set_watch_id(static_cast<int64_t>(id));
      streams[id % streams.size()].Write(SerializeMessage(request));
    }
  }

  void OnReply(std::string_view message) {
    using Reply = etcdserverpb::WatchResponse;
    uint64_t id = 0;
    for (FieldReader fields(message); fields.Next();) {
      if (fields.number() == Reply::kWatchIdFieldNumber) id = fields.integer();
      if (fields.number() == Reply::kCreatedFieldNumber) created_ += fields.integer();
      if (fields.number() == Reply::kCanceledFieldNumber) Fail("the server has cancelled a watch");
      if (fields.number() == Reply::kEventsFieldNumber) {
        OnEvent(id, ReadField(fields.bytes(), mvccpb::Event::kKvFieldNumber));
      }
    }
  }

  // Revisions that rise for each watcher, and a full count for each put, prove that every watcher
  // has every event once.
  void OnEvent(uint64_t id, std::string_view key_value) {
    FieldReader fields(key_value);
    if (id == 0 || id > FLAGS_watchers || !fields.Find(mvccpb::KeyValue::kModRevisionFieldNumber)) {
      Fail("an event has no watcher or no revision");
    }
    if (std::exchange(revisions_[id], fields.integer()) >= fields.integer())
      Fail("events are out of order");
    const ValueHead head = ReadValueHead(ReadField(key_value, mvccpb::KeyValue::kValueFieldNumber));
    const auto put = missing_.find(head.key_number);
    if (put == missing_.end()) Fail("a put has too many events");
    if (--put->second > 0) return;
    missing_.erase(put);
    load_->Finish({.number = head.key_number, .due_us = head.due_us});
  }

  Client* const client_;
  const std::string key_ = "/fanout/" + std::to_string(::getpid());
  Load* load_ = nullptr;
  uint64_t created_ = 0;
  std::vector<uint64_t> revisions_;                 // of the last event of each watcher
  std::unordered_map<uint64_t, uint64_t> missing_;  // events that each open put waits for
};

// The keys are those of docs/guides/users_and_orders.md. A user has about ten orders.
void AddOrder(uint64_t number, etcdserverpb::TxnRequest* txn) {
  constexpr uint64_t kItems = 10'000;
  const auto put = [txn](std::string key, std::string value) {
    etcdserverpb::PutRequest* request = txn->add_success()->mutable_request_put();
    request->set_key(std::move(key));
    request->set_value(std::move(value));
  };
  Prng prng(number);
  std::string id = std::to_string(number);
  id.insert(0, 20 - id.size(), '0');
  put("orders/" + id, MakeValue({.key_number = number}, &prng));
  put("orders.user/user" + std::to_string(prng.Below(FLAGS_keys / 30 + 1)) + "/" + id, id);
  put("orders.item/item" + std::to_string(prng.Below(kItems)) + "/" + id, id);
}

}  // namespace

Results FanOut(Client* client) {
  if (FLAGS_watchers == 0) Fail("want --watchers >= 1");
  return Watchers(client).Run();
}

Results GrantLeases(Client* client) {
  return RunLoad(client, [client](Load* load, Load::Step step) {
    etcdserverpb::LeaseGrantRequest request;
    request.set_id(LeaseOf(FLAGS_first + step.number));
    request.set_ttl(FLAGS_ttl);
    client->Call(client->NextChannel(), "/etcdserverpb.Lease/LeaseGrant", SerializeMessage(request),
                 [load, step](std::string_view /*reply*/) { load->Finish(step); });
  });
}

Results RenewLeases(Client* client) {
  if (FLAGS_leases == 0) Fail("want --leases >= 1");
  std::vector<Stream> streams;
  std::multimap<int64_t, Load::Step> open;
  return RunLoad(client, [&](Load* load, Load::Step step) {
    while (streams.size() < FLAGS_connections) {
      streams.emplace_back(
          client->NextChannel(), "/etcdserverpb.Lease/LeaseKeepAlive",
          [&open, load](std::string_view message) {
            etcdserverpb::LeaseKeepAliveResponse reply;
            if (!net::ParseInto(message, &reply).ok() || !open.contains(reply.id()))
              Fail("a renewal has a wrong reply");
            if (reply.ttl() <= 0) Fail("lease " + std::to_string(reply.id()) + " has expired");
            load->Finish(open.extract(open.lower_bound(reply.id())).mapped());
          });
    }
    const uint64_t number = (FLAGS_first + step.number) % FLAGS_leases;
    etcdserverpb::LeaseKeepAliveRequest request;
    request.set_id(LeaseOf(number));
    open.emplace(request.id(), step);
    streams[number % streams.size()].Write(SerializeMessage(request));
  });
}

Results PlaceOrders(Client* client) {
  return RunLoad(client, [client](Load* load, Load::Step step) {
    etcdserverpb::TxnRequest txn;
    const uint64_t end = std::min((step.number + 1) * FLAGS_batch, FLAGS_count);
    for (uint64_t i = step.number * FLAGS_batch; i < end; ++i) AddOrder(FLAGS_first + i, &txn);
    client->Call(client->NextChannel(), "/etcdserverpb.KV/Txn", SerializeMessage(txn),
                 [load, step](std::string_view /*reply*/) { load->Finish(step); });
  });
}

}  // namespace keel::bench
