#include "server/metrics/call_metrics.h"

#include <google/protobuf/descriptor.h>

#include <algorithm>
#include <cctype>
#include <string_view>
#include <variant>
#include <vector>

namespace keel::metrics {

namespace {

// The labels of one method, and its counts. The labels are sorted as in etcd, because scripts
// search the page for whole lines.
struct Labels {
  std::vector<Page::Label> labels;
  const net::CallCounts::MethodCounts* counts = nullptr;
};

// Returns the kind of a method under the name that gRPC's Go library uses. The kind comes from the
// method's Protobuf descriptor, if there is one.
std::string TypeOf(std::string_view path, const net::MethodTable::Method* method) {
  std::string name(path.substr(1));
  std::replace(name.begin(), name.end(), '/', '.');
  const auto* described =
      google::protobuf::DescriptorPool::generated_pool()->FindMethodByName(name);
  if (described == nullptr) {
    return std::holds_alternative<net::UnaryMethod>(*method) ? "unary" : "bidi_stream";
  }
  if (described->client_streaming()) {
    return described->server_streaming() ? "bidi_stream" : "client_stream";
  }
  return described->server_streaming() ? "server_stream" : "unary";
}

std::vector<Labels> LabelsOf(const net::CallCounts& counts, const net::MethodTable& methods) {
  std::vector<Labels> all;
  const auto add = [&all](const net::CallCounts::MethodCounts& of, std::string type,
                          std::string_view path) {
    // "/package.Service/Method"
    const size_t slash = path.find('/', 1);
    all.push_back({{{"grpc_method", std::string(path.substr(slash + 1))},
                    {"grpc_service", std::string(path.substr(1, slash - 1))},
                    {"grpc_type", std::move(type)}},
                   &of});
  };
  for (const std::string_view path : methods.Paths()) {
    const net::MethodTable::Method* const method = methods.Find(path);
    add(counts.Of(method), TypeOf(path, method), path);
  }
  // Calls of unknown methods share one label, because clients could otherwise create any number of
  // series.
  const net::CallCounts::MethodCounts& unknown = counts.Of(nullptr);
  if (unknown.started > 0) add(unknown, "unary", "/unknown/unknown");
  return all;
}

// etcd's alerts and dashboard count these codes as failures. Their series exist from the start,
// because Prometheus would otherwise show no rate of failures, and miss the first ones.
constexpr Code kCodesAlwaysShown[] = {
    Code::kOk,       Code::kUnknown,     Code::kFailedPrecondition, Code::kResourceExhausted,
    Code::kInternal, Code::kUnavailable, Code::kDataLoss,           Code::kDeadlineExceeded};

void AddHandled(const std::vector<Labels>& methods, Page* page) {
  for (const Labels& method : methods) {
    for (size_t code = 0; code < net::CallCounts::kCodes; ++code) {
      const uint64_t count = method.counts->ended.at(code);
      if (count == 0 && std::ranges::count(kCodesAlwaysShown, static_cast<Code>(code)) == 0)
        continue;
      std::vector<Page::Label> labels = method.labels;
      labels.insert(labels.begin(), {"grpc_code", CodeLabel(static_cast<Code>(code))});
      page->Add(
          {"grpc_server_handled_total", "Finished calls, by status code.", Page::Kind::kCounter},
          static_cast<double>(count), labels);
    }
  }
}

bool IsTimedByEtcd(std::string_view path) {
  return path.starts_with("/etcdserverpb.KV/") || path.starts_with("/etcdserverpb.Lease/");
}

// etcd labels requests with the name of their method, with one exception.
std::string RequestType(std::string_view path) {
  const std::string_view method = path.substr(path.rfind('/') + 1);
  return std::string(method == "Compact" ? "Compaction" : method);
}

}  // namespace

std::string CodeLabel(Code code) {
  if (code == Code::kOk) return "OK";
  if (code == Code::kCancelled) return "Canceled";
  std::string label;
  bool is_first = true;
  for (const char c : CodeName(code)) {
    if (c == '_') {
      is_first = true;
      continue;
    }
    label += is_first ? c : static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
    is_first = false;
  }
  return label;
}

void AddCalls(const net::CallCounts& counts, const net::MethodTable& methods, Page* page) {
  const std::vector<Labels> all = LabelsOf(counts, methods);
  const auto add = [&all, page](const Page::Name& name,
                                uint64_t net::CallCounts::MethodCounts::* value) {
    for (const Labels& method : all) {
      page->Add(name, static_cast<double>(method.counts->*value), method.labels);
    }
  };
  add({"grpc_server_started_total", "Started calls.", Page::Kind::kCounter},
      &net::CallCounts::MethodCounts::started);
  page->Add(
      {"keel_merged_calls_total",
       "Started calls that have arrived merged with others. They count under their methods too.",
       Page::Kind::kCounter},
      static_cast<double>(counts.merged()));
  AddHandled(all, page);
  add({"grpc_server_msg_received_total", "Messages received from clients.", Page::Kind::kCounter},
      &net::CallCounts::MethodCounts::received);
  add({"grpc_server_msg_sent_total", "Messages sent to clients.", Page::Kind::kCounter},
      &net::CallCounts::MethodCounts::sent);
  const Page::Name requests{"etcd_server_client_requests_total",
                            "Started calls, by the API version that the client reports.",
                            Page::Kind::kCounter};
  for (const auto& [version, of] : counts.kinds()) {
    for (const auto& [type, count] :
         {std::pair("unary", of.unary), std::pair("stream", of.streaming)}) {
      if (count == 0) continue;
      page->Add(requests, static_cast<double>(count),
                {{"type", type}, {"client_api_version", version}});
    }
  }
  page->Add(
      {"etcd_network_client_grpc_received_bytes_total",
       "Bytes of the messages received from clients, without gRPC framing.", Page::Kind::kCounter},
      static_cast<double>(counts.received_bytes()));
  page->Add({"etcd_network_client_grpc_sent_bytes_total",
             "Bytes of the messages sent to clients, without gRPC framing.", Page::Kind::kCounter},
            static_cast<double>(counts.sent_bytes()));
}

void AddRequestTimes(const net::CallCounts& counts, const net::MethodTable& methods, Page* page) {
  const Page::Name name{"etcd_server_request_duration_seconds",
                        "Duration of requests for keys and leases."};
  for (const std::string_view path : methods.Paths()) {
    const net::MethodTable::Method* const method = methods.Find(path);
    if (!IsTimedByEtcd(path) || !std::holds_alternative<net::UnaryMethod>(*method)) continue;
    // Keel's own transactions have the same label as those of etcd.
    const net::MethodTable::Method* const twin =
        path == "/etcdserverpb.KV/Txn" ? methods.Find("/keel.api.KV/Txn") : nullptr;
    Histogram succeeded;
    Histogram failed;
    for (const net::MethodTable::Method* each : {method, twin}) {
      if (each == nullptr) continue;
      succeeded.Add(counts.Of(each).succeeded);
      failed.Add(counts.Of(each).failed);
    }
    page->Add(name, succeeded, {{"type", RequestType(path)}, {"success", "true"}});
    page->Add(name, failed, {{"type", RequestType(path)}, {"success", "false"}});
  }
}

void AddHandlingTimes(const net::CallCounts& counts, const net::MethodTable& methods, Page* page) {
  for (const Labels& method : LabelsOf(counts, methods)) {
    Histogram took;
    took.Add(method.counts->succeeded);
    took.Add(method.counts->failed);
    page->Add({"grpc_server_handling_seconds", "Duration of calls, streams included."}, took,
              method.labels);
  }
}

}  // namespace keel::metrics
