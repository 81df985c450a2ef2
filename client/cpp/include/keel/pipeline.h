// Sends many writes in parallel from an ordinary thread, for bulk loads.
//
//   Pipeline pipeline(kv, {.in_flight_max = 512});
//   for (...) pipeline.Put(key, value);  // waits while 512 are in flight
//   Status all = pipeline.Flush();
//
// Each write is a separate operation: the cluster executes it once, in no fixed order relative to
// the others. After the first failure the pipeline sends no further writes. Only one thread may use
// a pipeline.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "keel/kv.h"

namespace keel {

class Pipeline {
 public:
  struct Options {
    size_t in_flight_max = 512;  // 0 counts as 1
  };

  Pipeline(Kv kv, Options options);
  Pipeline(const Pipeline&) = delete;
  Pipeline& operator=(const Pipeline&) = delete;
  // Waits for the writes that are in flight.
  ~Pipeline();

  // Returns false if the pipeline has failed; Flush() returns the error.
  bool Put(std::string key, std::string value, PutOptions options = {});
  bool Delete(DeleteRequest request);
  bool Add(std::string key, int64_t delta, Bounds bounds = {});
  bool Commit(Txn txn);

  // Waits for all writes. Returns OK if all of them succeeded, otherwise the first error.
  Status Flush();
  // Number of writes that have succeeded.
  [[nodiscard]] uint64_t done() const;

 private:
  struct State;

  // Waits until another write may start. Returns false if the pipeline has failed.
  [[nodiscard]] bool TakeRoom();

  const Kv kv_;
  const std::shared_ptr<State> state_;
};

}  // namespace keel
