// Converts between libkeel's types and the JSON of the driver protocol
// (tests/system/clients/README.md).
//
// Plain functions that any thread may call. They throw Failure, or nlohmann's exceptions if a
// request lacks a field; the driver reports either as the error of that request.
#pragma once

#include <keel/json.h>
#include <keel/keel.h>
#include <keel/queue_worker.h>

#include <optional>
#include <string>
#include <utility>

namespace keel::driver {

using Json = nlohmann::json;

struct Failure {
  Status status;
};

inline void Unwrap(const Status& status) {
  if (!status.ok()) throw Failure{status};
}
template <class T>
T Unwrap(Result<T> result) {
  Unwrap(result.status());
  return std::move(*result);
}

template <class T>
std::optional<T> FindField(const Json& object, const char* name) {
  if (!object.contains(name)) return std::nullopt;
  return object[name].get<T>();
}

// Writes a line to the standard output.
void Print(const Json& line);

[[nodiscard]] std::string BytesOf(const Json& text);
[[nodiscard]] Json ToJson(const std::string& bytes);
[[nodiscard]] Json ToJson(const std::optional<KeyValue>& kv);
[[nodiscard]] Json ToJson(const Status& error);
[[nodiscard]] KeyRange RangeOf(const Json& request);
[[nodiscard]] std::optional<Milliseconds> TtlOf(const Json& request);
[[nodiscard]] PutRequest PutOf(const Json& request);
[[nodiscard]] AddRequest AddOf(const Json& request);

// Runs one of the requests on keys; returns nothing if `op` is another request.
[[nodiscard]] std::optional<Json> RunOnKeys(const Kv& kv, const std::string& op,
                                            const Json& request);
// The same for the requests on tables.
[[nodiscard]] std::optional<Json> RunOnTable(const Kv& kv, const std::string& op,
                                             const Json& request);
[[nodiscard]] QueueWorker StartWork(const Kv& kv, const Json& request);
[[nodiscard]] Json RunOnSample(const Kv& kv, const std::string& key, const Json& request);
// `txn` already has the conditions.
[[nodiscard]] Json RunTxn(const Kv& kv, Txn txn, const Json& request);
[[nodiscard]] Compare CompareOf(const Json& condition);

}  // namespace keel::driver
