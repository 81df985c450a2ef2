// A workload: one kind of client operations, and the checker for their history.
//
// A workload has several clients (slots). The driver calls Step for a free slot, which runs one
// operation and records it. After the faults the driver calls LastStep until the workload has read
// its whole final state. All workloads share one store, but each uses only keys with its own
// prefix. Use a workload on the executor of the network. Only Judge is called after the run, on the
// main thread.
#pragma once

#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "api/etcdserverpb/kv.pb.h"
#include "base/prng.h"
#include "jepsen/checker/check.h"
#include "jepsen/workload/client.h"
#include "jepsen/workload/padding.h"
#include "jepsen/workload/recorder.h"

namespace keel::jepsen {

using Done = std::function<void()>;

class Workload {
 public:
  struct Context {
    Client* client = nullptr;
    uint64_t seed = 1;
    uint64_t timeout_us = 1'500'000;
    // Multiplies the number of clients and of the keys that they share. A higher rate needs more of
    // both.
    size_t scale = 1;
    bool has_sessions = false;     // whether the server supports Keel's session service
    bool server_compacts = false;  // whether automatic compaction is on
    ValueSizes value_sizes;
  };

  // `slots` is the number of clients at scale 1.
  Workload(const Context& context, size_t slots);
  Workload(const Workload&) = delete;
  Workload& operator=(const Workload&) = delete;
  virtual ~Workload() = default;

  // Writes the data that the workload needs before its first step.
  virtual void Prepare(std::function<void(Status)> done) { done({}); }
  virtual void Step(Slot* slot, Done done) = 0;
  // Reads a part of the final state. Returns false, without calling `done`, if there is nothing
  // left to read.
  virtual bool LastStep(Slot* slot, Done done) = 0;
  // Checks the history with the model that CheckedAs returns. Some workloads override this with
  // their own checker.
  [[nodiscard]] virtual Result<Report> Judge(const PairedHistory& history) const;
  // Like Judge, for a checker that also needs the events of the nemesis.
  [[nodiscard]] virtual Result<Report> JudgeWithFaults(const PairedHistory& history,
                                                       std::span<const Event> /*faults*/) const {
    return Judge(history);
  }

  [[nodiscard]] std::vector<Slot>& slots() { return slots_; }
  [[nodiscard]] const Recorder& recorder() const { return recorder_; }
  [[nodiscard]] const Padding& padding() const { return padding_; }

 protected:
  using KeyValues = etcdserverpb::RangeResponse;
  // A last step that has to be repeated waits this long before it calls `done`.
  static constexpr uint64_t kLastStepPauseUs = 100'000;

  // Returns the model of keel-check for the history. Workloads with their own checker do not need
  // it.
  [[nodiscard]] virtual CheckOptions CheckedAs() const { return {}; }
  [[nodiscard]] static CheckOptions ByModel(std::string_view model);

  // Sends a request for a slot. Every second client uses libkeel. The others call their node, or
  // the next one that replies; one client in four stays with its node while it is connected, even
  // if replies are slow.
  template <class Response, class Request>
  void SendRequest(Slot* slot, std::string_view path, Request request,
                   std::function<void(Result<Response>)> done) {
    slot->node = NodeFor(*slot);
    padding_.Add(&request);
    auto on_reply = [this, done = std::move(done)](Result<Response> reply) {
      if (reply.ok()) padding_.Remove(&*reply);
      done(std::move(reply));
    };
    client_->SendRequest<Response>({.node = slot->node,
                                    .path = path,
                                    .timeout_us = context_.timeout_us,
                                    .metadata = {},
                                    .through_sdk = slot->place % 2 == 1},
                                   request, std::move(on_reply));
  }
  [[nodiscard]] size_t NodeFor(const Slot& slot);
  void Range(Slot* slot, const etcdserverpb::RangeRequest& request,
             std::function<void(Result<etcdserverpb::RangeResponse>)> done);
  void Put(Slot* slot, const etcdserverpb::PutRequest& request,
           std::function<void(Result<etcdserverpb::PutResponse>)> done);
  void Txn(Slot* slot, const etcdserverpb::TxnRequest& request,
           std::function<void(Result<etcdserverpb::TxnResponse>)> done);

  const Context context_;
  Client* const client_;
  Prng prng_;
  Recorder recorder_;
  Padding padding_;

 private:
  std::vector<Slot> slots_;
};

// Returns the prefix of all keys of a workload.
[[nodiscard]] inline std::string PrefixOf(std::string_view workload) {
  return "/" + std::string(workload) + "/";
}

// Helpers that build requests.
[[nodiscard]] etcdserverpb::RangeRequest RangeOf(const std::string& key);
[[nodiscard]] etcdserverpb::RangeRequest RangeOfPrefix(const std::string& prefix);
[[nodiscard]] etcdserverpb::PutRequest PutOf(const std::string& key, const std::string& value);
void CompareMod(etcdserverpb::TxnRequest* txn, const std::string& key, int64_t mod_revision);
void ThenPut(etcdserverpb::TxnRequest* txn, const std::string& key, const std::string& value);
void ThenRange(etcdserverpb::TxnRequest* txn, const std::string& key);
// Converts "12" to the integer 12, and text that is not a number to nil.
[[nodiscard]] Value NumberOf(const std::string& text);

struct WorkloadEntry {
  std::string_view name;
  std::string_view help;
  unsigned weight;  // share of all operations that this workload gets
  std::unique_ptr<Workload> (*make)(const Workload::Context& context);
  bool pads_values = false;  // whether --value-bytes applies
  bool keel_only = false;
};
[[nodiscard]] std::span<const WorkloadEntry> Workloads();

// Each workload has its own source file.
std::unique_ptr<Workload> MakeRegister(const Workload::Context& context);
std::unique_ptr<Workload> MakeSet(const Workload::Context& context);
std::unique_ptr<Workload> MakeAppend(const Workload::Context& context);
std::unique_ptr<Workload> MakeBank(const Workload::Context& context);
std::unique_ptr<Workload> MakeWatch(const Workload::Context& context);
std::unique_ptr<Workload> MakeLease(const Workload::Context& context);
std::unique_ptr<Workload> MakeLock(const Workload::Context& context);
std::unique_ptr<Workload> MakeElection(const Workload::Context& context);
std::unique_ptr<Workload> MakeSession(const Workload::Context& context);
std::unique_ptr<Workload> MakeCompaction(const Workload::Context& context);
std::unique_ptr<Workload> MakeRenewal(const Workload::Context& context);
std::unique_ptr<Workload> MakeRevision(const Workload::Context& context);
std::unique_ptr<Workload> MakeOrders(const Workload::Context& context);
std::unique_ptr<Workload> MakeExpiry(const Workload::Context& context);
std::unique_ptr<Workload> MakeTables(const Workload::Context& context);
std::unique_ptr<Workload> MakeTransact(const Workload::Context& context);

}  // namespace keel::jepsen
