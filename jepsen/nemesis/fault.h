// A fault, and the context that all faults of a run share.
//
// A fault lasts from the call of Start until the call of Stop. Both return when the fault has
// confirmed its effect. An error means that the expected effect is missing, and it ends the run. If
// there is nothing to do, for example because the cluster has no leader, Start returns kNothing,
// which the nemesis counts. If Start has acted but cannot tell with what effect, it returns
// kAttempted, and the history records that. Stop follows only kConfirmed. Use faults on the main
// thread only.
#pragma once

#include <functional>
#include <future>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "base/prng.h"
#include "jepsen/cluster/cluster.h"
#include "jepsen/cluster/shims.h"
#include "jepsen/network/links.h"
#include "jepsen/workload/client.h"

namespace keel::jepsen {

enum class Effect : uint8_t { kConfirmed, kAttempted, kNothing };

// The cluster, its network and the state that all faults of a run share.
class FaultContext {
 public:
  // Waits for the given time, and returns false if the run must stop.
  using SleepFunction = std::function<bool(std::chrono::milliseconds)>;
  // `shims` is null if the servers run without the fault library.
  FaultContext(Cluster* cluster, Client* client, Shims* shims, SleepFunction sleep)
      : cluster_(cluster),
        client_(client),
        shims_(shims),
        sleep_(std::move(sleep)),
        links_(cluster->size()) {}

  [[nodiscard]] bool Sleep(std::chrono::milliseconds time) const { return sleep_(time); }

  [[nodiscard]] Cluster* cluster() { return cluster_; }
  [[nodiscard]] Network* network() { return cluster_->network(); }
  [[nodiscard]] Shims* shims() { return shims_; }

  // Returns the node that reports itself as the leader in the highest term.
  [[nodiscard]] std::optional<size_t> Leader();
  [[nodiscard]] uint64_t MemberId(size_t node);  // returns 0 if the node does not reply
  // Returns how many nodes may be down while the others still form a majority.
  [[nodiscard]] size_t MinorityMax() const { return (cluster_->size() - 1) / 2; }
  // Returns whether a running node could still communicate with a majority if these nodes were also
  // down and these links also cut. Three of four faults keep such a majority if they can, because a
  // cluster that serves no requests can show few bugs.
  struct Loss {
    std::vector<size_t> down;
    std::set<Links::Way> cut;
  };
  [[nodiscard]] bool KeepsMajority(const Loss& loss);
  // Draws a fault several times until it keeps a majority. One of four faults uses the first draw,
  // and so does a fault that finds no better one.
  template <class Choice>
  auto ChooseKeepingMajority(Prng* prng, const Choice& choose) -> decltype(choose().first) {
    auto first = choose();
    if (prng->OneIn(kMajorityLossOneIn)) return std::move(first.first);
    auto chosen = first;
    for (int i = 0; i < kChoicesMax && !KeepsMajority(chosen.second); i++) chosen = choose();
    return KeepsMajority(chosen.second) ? std::move(chosen.first) : std::move(first.first);
  }
  // Chooses running nodes so that a majority stays up. In half of the cases the leader is one of
  // them.
  [[nodiscard]] std::vector<size_t> Victims(size_t count, Prng* prng);

  // Several network faults can be active at once. Each adds a named change of the links.
  using Change = std::function<void(Links*)>;
  Status AddChange(const std::string& name, Change change);
  Status RemoveChange(const std::string& name);
  [[nodiscard]] bool HasChanges() const { return !changes_.empty(); }

  // Adds a note about an unexpected course of a fault. The nemesis collects the notes for the
  // report.
  void AddNote(std::string note) { notes_.push_back(std::move(note)); }
  [[nodiscard]] std::vector<std::string> TakeNotes() { return std::exchange(notes_, {}); }

  // Work that must wait for the cluster. The nemesis calls `work` repeatedly until it returns true.
  struct DeferredTask {
    std::string what;
    std::function<Result<bool>()> work;
  };
  void AddDeferredTask(DeferredTask deferred_task) {
    deferred_tasks_.push_back(std::move(deferred_task));
  }
  // A long task calls this when it has come closer to its end, which restarts its time limit.
  void NoteProgress() { has_progressed_ = true; }
  [[nodiscard]] bool TakeProgress() { return std::exchange(has_progressed_, false); }
  // Calls each deferred task once and removes those that are done.
  Status RunDeferredTasks();
  [[nodiscard]] const std::vector<DeferredTask>& deferred_tasks() const { return deferred_tasks_; }

  // Sends a request without waiting for the reply.
  template <class Response, class Request>
  std::future<Result<Response>> Call(Client::Where where, const Request& request) {
    auto promise = std::make_shared<std::promise<Result<Response>>>();
    network()->Run([&] {
      client_->SendRequest<Response>(std::move(where), request, [promise](Result<Response> answer) {
        promise->set_value(std::move(answer));
      });
    });
    return promise->get_future();
  }
  // Sends a request and waits for the reply.
  template <class Response, class Request>
  Result<Response> SendRequest(Client::Where where, const Request& request) {
    return Call<Response>(std::move(where), request).get();
  }
  // Sends the same request to all given nodes at once and waits for all replies, so that several
  // unreachable nodes cost only one timeout. `where.node` is ignored.
  template <class Response, class Request>
  std::vector<Result<Response>> QueryEach(std::span<const size_t> nodes, Client::Where where,
                                          const Request& request) {
    std::vector<std::future<Result<Response>>> calls;
    for (const size_t node : nodes) {
      where.node = node;
      calls.push_back(Call<Response>(where, request));
    }
    std::vector<Result<Response>> answers;
    for (auto& call : calls) answers.push_back(call.get());
    return answers;
  }

 private:
  static constexpr uint64_t kMajorityLossOneIn = 4;
  static constexpr int kChoicesMax = 12;

  Status Apply();
  [[nodiscard]] std::vector<size_t> DrawVictims(size_t count, std::optional<size_t> leader,
                                                Prng* prng);

  Cluster* const cluster_;
  Client* const client_;
  Shims* const shims_;
  const SleepFunction sleep_;
  std::vector<DeferredTask> deferred_tasks_;
  bool has_progressed_ = false;
  std::vector<std::string> notes_;
  std::map<std::string, Change> changes_;
  Links links_;  // the links with all active changes
};

class Fault {
 public:
  Fault() = default;
  Fault(const Fault&) = delete;
  Fault& operator=(const Fault&) = delete;
  virtual ~Fault() = default;

  virtual Result<Effect> Start(FaultContext* arena, Prng* prng) = 0;
  // Checks effects that only show over time. The nemesis calls this just before Stop.
  virtual Status ConfirmAtEnd(FaultContext* /*arena*/) { return {}; }
  virtual Status Stop(FaultContext* arena) = 0;
  // Returns an upper limit for the duration, if the fault has one. A fault that stops the whole
  // cluster is kept short, because a stopped cluster shows no bugs.
  [[nodiscard]] virtual std::optional<std::chrono::milliseconds> LastsAtMost() const {
    return std::nullopt;
  }
  // Describes for the report which nodes or links the fault hit.
  [[nodiscard]] const std::string& what() const { return what_; }

 protected:
  std::string what_;
};

enum class FaultGroup : uint8_t { kProcess, kNetwork, kControl, kDisk };

// The network that a fault needs: netem in the kernel, any network that forwards packets, or the
// tool's packet switch with its firewall and name servers.
enum class FaultNeeds : uint8_t { kNothing, kNetem, kPackets, kSwitch };

struct FaultEntry {
  std::string_view name;
  FaultGroup group;
  std::string_view help;
  std::unique_ptr<Fault> (*make)();
  bool keel_only = false;
  FaultNeeds needs = FaultNeeds::kNothing;
  bool works_attached = false;  // whether the fault works on servers that the tool did not start
  // If not 0, the fault lasts this long and runs alone (schedule.h).
  uint64_t alone_ms = 0;
};
[[nodiscard]] std::span<const FaultEntry> Faults();
[[nodiscard]] const FaultEntry* FindFault(std::string_view name);

// Each group of factory functions has its own source file.
std::unique_ptr<Fault> MakeKill();
std::unique_ptr<Fault> MakeKillAll();
std::unique_ptr<Fault> MakePause();
std::unique_ptr<Fault> MakeRollingRestart();
std::unique_ptr<Fault> MakeHalves();
std::unique_ptr<Fault> MakeMinority();
std::unique_ptr<Fault> MakeLeaderAlone();
std::unique_ptr<Fault> MakeBridge();
std::unique_ptr<Fault> MakeOneWay();
std::unique_ptr<Fault> MakeRing();
std::unique_ptr<Fault> MakeClientsCut();
std::unique_ptr<Fault> MakeDelay();
std::unique_ptr<Fault> MakeLoss();
std::unique_ptr<Fault> MakeSlowLinks();
std::unique_ptr<Fault> MakeReorder();
std::unique_ptr<Fault> MakeDuplicate();
std::unique_ptr<Fault> MakeTransfer();
std::unique_ptr<Fault> MakeReplace();
std::unique_ptr<Fault> MakeLostWrites();
std::unique_ptr<Fault> MakeSyncError();
std::unique_ptr<Fault> MakeDiskFull();
std::unique_ptr<Fault> MakeSlowDisk();
std::unique_ptr<Fault> MakeBitFlip();
std::unique_ptr<Fault> MakeBitRot();
std::unique_ptr<Fault> MakeClockJump();
std::unique_ptr<Fault> MakeClockDrift();
std::unique_ptr<Fault> MakeSnapshotRestore();
std::unique_ptr<Fault> MakeForgottenConnections();
std::unique_ptr<Fault> MakeNewAddress();
std::unique_ptr<Fault> MakeBlackout();
std::unique_ptr<Fault> MakeSlowDns();
std::unique_ptr<Fault> MakeSilentDns();
std::unique_ptr<Fault> MakeDegradingDisk();
std::unique_ptr<Fault> MakeHugeDelete();

}  // namespace keel::jepsen
