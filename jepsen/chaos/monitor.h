// Samples the role, term, process and links of each member, for the timeline of the report.
//
// The roles come from Status calls and not from the logs: an attached cluster has no logs here, and
// the clock faults make their timestamps wrong. The monitor works on the executor of the network.
// Create it on the main thread; read and destroy it after that executor has stopped.
#pragma once

#include <memory>
#include <vector>

#include "jepsen/cluster/cluster.h"
#include "jepsen/report/lanes.h"
#include "net/transport/asio_channel.h"

namespace keel::jepsen {

class Monitor {
 public:
  explicit Monitor(Cluster* cluster);
  ~Monitor();

  [[nodiscard]] const MemberHistory& history() const { return history_; }

 private:
  struct Member {
    std::unique_ptr<net::AsioChannel> channel;
    MemberSample reply;  // the last reply to Status
    bool is_waiting = false;
    int ticks_without_reply = 0;
  };

  [[nodiscard]] int64_t NowNs() const;
  void Tick();
  void RequestStatus(Member* member);
  // Appends a sample to the history, unless it equals the last one.
  void Sample();

  Network* const network_;
  const bool is_attached_;
  std::vector<Member> members_;
  int64_t ticked_ns_ = NowNs();
  MemberHistory history_;
};

}  // namespace keel::jepsen
