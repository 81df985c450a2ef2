// The operator service: everything that the operator's page shows. It gets the instances and the
// dead letters from Keel, and the rates and alerts from Prometheus.
//
//   operator/events/ID  something that has happened, such as a fault; it expires after an hour
#include <gflags/gflags.h>

#include "examples/shop/common/service.h"

DEFINE_string(prometheus, "127.0.0.1:9090", "Address of Prometheus, as IP:PORT.");

namespace shop {
namespace {

const std::string kEvents = "operator/events/";
const Queue* const kQueues[] = {&kOrderQueue, &kPaymentQueue, &kMailQueue};
constexpr uint64_t kDeadTasksListedMax = 100;

// deploy/shop_alerts.yml defines the series that begin with shop:. This is their query,
// URL-encoded:
// {__name__=~"shop:.*|ALERTS"}
const std::string kSeriesQuery = "/api/v1/query?query=%7B__name__%3D~%22shop%3A.*%7CALERTS%22%7D";

std::string IdOfTask(const Queue& queue, const keel::TableRow<Json>& task) {
  return LabelOf(queue) + "-" + std::to_string(task.number());
}

// A queue is a table, with an index on the time at which a task has become a dead letter.
Async<std::vector<keel::TableRow<Json>>> FindDeadTasks(Transaction& txn, const Queue& queue) {
  const Table<Json> tasks(queue.name());
  const auto oldest = keel::OrderBy("dead_ms").Limit(kDeadTasksListedMax);
  const auto page = co_await tasks.Query(txn, oldest, use_awaitable);
  co_return page.rows;
}

Async<Json> ListDeadLetters(Transaction& txn) {
  Json letters = Json::array();
  for (const Queue* queue : kQueues) {
    const auto dead = co_await FindDeadTasks(txn, *queue);
    Metric("shop_dead_letters{queue=\"" + LabelOf(*queue) + "\"}") =
        static_cast<double>(dead.size());
    for (const keel::TableRow<Json>& task : dead) {
      letters.push_back({{"id", IdOfTask(*queue, task)},
                         {"queue", LabelOf(*queue)},
                         {"error", task.value.value("error", "")}});
    }
  }
  co_return letters;
}

// Returns null if Prometheus is down, so that the page still shows the rest.
Async<Json> QuerySeries() {
  const HttpRequest query{.method = "GET", .target = kSeriesQuery};
  try {
    const HttpReply reply = co_await Fetch(FLAGS_prometheus, query, 500ms);
    co_return Json::parse(reply.body).at("data").at("result");
  } catch (const std::exception&) {
    co_return nullptr;
  }
}

Json ListInstances(const Service& service) {
  Json instances;
  for (const auto& [name, resolver] : service.resolvers()) {
    instances[name] = Json::array();
    for (const keel::ServiceInstance& each : resolver.instances()) {
      instances[name].push_back({{"address", each.address}, {"labels", each.labels}});
    }
  }
  return instances;
}

Async<Json> GetStatus(const Service* service, const Request& request, Transaction& txn) {
  const Json instances = ListInstances(*service);
  const Json events = co_await ListNewestFirst(request, txn, kEvents);
  const Json dead_letters = co_await ListDeadLetters(txn);
  const Json series = co_await QuerySeries();
  co_return Json{{"instances", instances},
                 {"events", events["items"]},
                 {"dead_letters", dead_letters},
                 {"series", series}};
}

Async<Json> PutEvent(const Request& request, Transaction& txn) {
  const Json event = {{"time_ms", request.Number("time_ms", INT64_MAX)},
                      {"kind", request.Text("kind", 64)},
                      {"subject", request.Text("subject", 200)}};
  txn.Put(kEvents + request.id, event, {.ttl = 1h});
  co_return event;
}

// Does nothing if the task is no dead letter, so the request can be repeated.
Async<Json> ReviveTask(const Request& request, Transaction& txn) {
  for (const Queue* queue : kQueues) {
    const auto dead = co_await FindDeadTasks(txn, *queue);
    for (const keel::TableRow<Json>& task : dead) {
      if (IdOfTask(*queue, task) == request.id) queue->Retry(txn, task.number());
    }
  }
  co_return Json::object();
}

Async<> CountDeadLetters() {
  Transaction txn(Home(RequestContext("", 5s)));
  co_await ListDeadLetters(txn);
  co_await Sleep(2s);
}

}  // namespace
}  // namespace shop

int main(int argc, char** argv) {
  using namespace shop;
  Service service("operator", argc, argv);
  service.Resolve({"user", "order", "payment", "article", "bank", "operator", "agent"});
  service.Route("GET /api/operator/status", Access::kClerk, std::bind_front(GetStatus, &service));
  service.Route("PUT /api/operator/events/*", Access::kClerk, PutEvent);
  service.Route("POST /api/operator/dead-letters/*", Access::kClerk, ReviveTask);
  Repeat("count dead letters", CountDeadLetters);
  service.Run();
}
