// The driver of libkeel for the suite of all clients (tests/system/clients/README.md). Each request
// runs on a thread of its own.
#include <keel/asio.h>

#include <atomic>
#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <map>
#include <memory>
#include <mutex>
#include <thread>

#include "tests/system/clients/cpp/live.h"
#include "tests/system/clients/cpp/wire.h"

namespace keel::driver {

namespace {

// Anything that the suite has named. The client comes first, because it must outlive its views.
struct Object {
  std::shared_ptr<Client> client;
  std::mutex mutex;
  Json loss;  // the error that `on_lost` has got; the mutex guards it
  std::optional<Watcher> watcher;
  std::optional<Lease> lease;
  std::optional<Lock> lock;
  std::optional<Election> election;
  std::optional<LiveObject> live;
  std::optional<QueueWorker> worker;
  std::atomic<bool> is_closed = false;
};

Options OptionsOf(const Json& request) {
  Options options{.endpoints = request.value("endpoints", std::vector<std::string>()),
                  .user = request.value("user", ""),
                  .password = request.value("password", "")};
  options.timeout = Milliseconds(request.value("timeout_ms", options.timeout.count()));
  options.etcd_locks = request.value("etcd_locks", false);
  options.single_calls = request.value("single_calls", false);
  if (request.contains("ca") || request.contains("cert")) {
    options.tls = TlsOptions{.certificate_file = request.value("cert", ""),
                             .key_file = request.value("key", ""),
                             .trusted_ca_file = request.value("ca", "")};
  }
  return options;
}

void PrintBatch(const std::string& name, const Result<WatchBatch>& batch) {
  Json line = batch.ok() ? Json{{"events", Json::array()}} : ToJson(batch.status());
  line["stream"] = name;
  if (!batch.ok()) return Print(line);
  for (const Event& event : batch->events) {
    line["events"].push_back({{"type", event.kind == Event::Kind::kPut ? "put" : "delete"},
                              {"kv", ToJson(event.kv)},
                              {"previous", ToJson(event.previous)}});
  }
  Print(line);
}

// Observe() returns only from its callback, so the thread lasts until the next leader after
// `close`.
void Observe(const std::shared_ptr<Object>& object, const Json& request) {
  (void)Elections(*object->client)
      .Observe(request.at("election").get<std::string>(), [&](const KeyValue& leader) {
        if (object->is_closed) return false;
        Print({{"stream", request.at("name")}, {"leader", ToJson(leader.value)}});
        return true;
      });
}

// Runs a request that creates something with a name.
Json Create(const std::shared_ptr<Object>& object, const std::string& op, const Json& request) {
  const Client* const client = object->client.get();
  const auto on_lost = [held = object.get()](const Status& why) {
    const std::lock_guard lock(held->mutex);
    held->loss = ToJson(why);
  };
  const AcquireOptions acquire{.ttl = Seconds(request.value("ttl_s", 0)),
                               .timeout = Milliseconds(request.value("wait_ms", 0))};
  if (op == "watch") {
    const WatchRequest watch{.range = RangeOf(request),
                             .start = Revision(request.value("start", uint64_t{0})),
                             .previous = request.value("previous", false)};
    object->watcher.emplace(*client, watch,
                            [name = request.at("name").get<std::string>()](
                                const Result<WatchBatch>& batch) { PrintBatch(name, batch); });
    Unwrap(object->watcher->WaitUntilCreated(client->view().timeout));
  } else if (op == "lease") {
    object->lease = Unwrap(Lease::Grant(*client, {.ttl = acquire.ttl}));
    object->lease->OnLost(on_lost);
    return {{"lease", object->lease->id().value()}};
  } else if (op == "lock") {
    Result<Lock> lock = Lock::Acquire(*client, request.at("lock").get<std::string>(), acquire);
    if (request.contains("wait_ms") && lock.status().code() == Code::kDeadlineExceeded) {
      return {{"key", nullptr}};
    }
    object->lock = Unwrap(std::move(lock));
    object->lock->OnLost(on_lost);
    return {{"key", object->lock->key()}};
  } else if (op == "campaign") {
    object->election = Unwrap(Election::Campaign(*client, request.at("election").get<std::string>(),
                                                 BytesOf(request.at("value")), acquire));
    object->election->OnLost(on_lost);
    return {{"key", object->election->key()}};
  } else if (op == "work") {
    object->worker = StartWork(*client, request);
  } else if (op == "observe") {
    std::thread(Observe, object, request).detach();
  } else if (op == "load_config" || op == "register" || op == "resolve") {
    return object->live.emplace().Create(client, op, request);
  } else if (op != "open") {
    throw Failure{Internal("unknown op " + op)};
  }
  return Json::object();
}

Json DestroyDuringPut(const Json& request) {
  Status status;
  Client(OptionsOf(request)).Put("k", "v", [&](const Result<PutResult>& put) {
    status = put.status();
  });
  Unwrap(status);
  return Json::object();
}

class Driver {
 public:
  void Serve(const Json& request) {
    Json reply;
    try {
      reply = Run(request.at("op").get<std::string>(), request);
    } catch (const Failure& failure) {
      reply = ToJson(failure.status);
    } catch (const std::exception& error) {
      reply = ToJson(Internal(error.what()));
    }
    reply["id"] = request.at("id");
    Print(reply);
  }

 private:
  Json Run(const std::string& op, const Json& request) {
    if (op == "census") {
      const std::filesystem::directory_iterator tasks("/proc/self/task");
      return {{"tasks", std::distance(begin(tasks), end(tasks))}};
    }
    if (op == "destroy_during_put") return DestroyDuringPut(request);
    if (op == "close" || op == "alive" || op == "proclaim" || op == "current" ||
        op == "instances" || op == "pick") {
      return RunOnObject(op, request);
    }
    const auto object = std::make_shared<Object>();
    object->client = op == "open" ? std::make_shared<Client>(OptionsOf(request))
                                  : Find(request.at("client"))->client;
    const Kv kv = *object->client;
    if (op == "txn") return RunTxn(kv, ConditionsOf(request), request);
    if (op == "leader") {
      const auto leader =
          Unwrap(Elections(*object->client).Leader({request.at("election").get<std::string>()}));
      return {{"value", leader ? ToJson(leader->value) : Json()}};
    }
    if (std::optional<Json> reply = RunOnKeys(kv, op, request)) return *reply;
    if (std::optional<Json> reply = RunOnTable(kv, op, request)) return *reply;
    Json reply = Create(object, op, request);
    const std::lock_guard lock(mutex_);
    objects_[request.at("name").get<std::string>()] = object;
    return reply;
  }

  Json RunOnObject(const std::string& op, const Json& request) {
    const std::shared_ptr<Object> object = Find(request.at("name"));
    if (object->live) return object->live->Run(op, request);
    if (op == "alive") {
      const bool is_alive = object->lease  ? object->lease->alive()
                            : object->lock ? object->lock->alive()
                                           : object->election.value().alive();
      const std::lock_guard lock(object->mutex);
      return {{"alive", is_alive}, {"loss", object->loss}};
    }
    if (op == "proclaim") {
      Unwrap(object->election.value().Proclaim(BytesOf(request.at("value"))));
      return Json::object();
    }
    object->is_closed = true;
    {
      const std::lock_guard lock(mutex_);
      objects_.erase(request.at("name").get<std::string>());
    }
    if (object->worker) object->worker->Stop();
    if (object->lease) Unwrap(object->lease->Revoke());
    if (object->lock) Unwrap(object->lock->Unlock());
    if (object->election) Unwrap(object->election->Resign());
    return Json::object();
  }

  Txn ConditionsOf(const Json& request) {
    Txn txn;
    for (const Json& condition : request.value("if", Json::array())) {
      if (!condition.contains("held")) {
        txn.If(CompareOf(condition));
        continue;
      }
      const std::shared_ptr<Object> holder = Find(condition["held"]);
      txn.If(holder->lock ? holder->lock->Held() : holder->election.value().Held());
    }
    return txn;
  }

  std::shared_ptr<Object> Find(const Json& name) {
    const std::lock_guard lock(mutex_);
    return objects_.at(name.get<std::string>());
  }

  std::mutex mutex_;
  std::map<std::string, std::shared_ptr<Object>> objects_;
};

}  // namespace

}  // namespace keel::driver

int main() {
  using keel::driver::Driver;
  Driver driver;
  std::cin.tie(nullptr);  // otherwise reading would flush the output without its mutex
  for (std::string line; std::getline(std::cin, line);) {
    std::thread(&Driver::Serve, &driver, nlohmann::json::parse(line, nullptr, false)).detach();
  }
  std::_Exit(0);
}
