// One Watch call: any number of watchers that share one queue of responses.
//
// While the client does not read, the stream pulls no events: they stay in the hub's memory or on
// disk. A stream holds at most one pull's worth of data in addition to the client thread's queue.
// The watchers take turns. The client thread creates and destroys the stream.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string_view>

#include "api/etcdserverpb/watch.pb.h"
#include "net/rpc/rpc.h"
#include "server/api/call/stream_registry.h"
#include "server/api/request/caller.h"
#include "server/api/watch/watch_dispatcher.h"

namespace keel::server_api {

class WatchStream final : public net::CallHandler, public OpenStream, public WatchTarget {
 public:
  struct Environment {
    std::shared_ptr<WatchDispatcher> dispatcher;
    std::shared_ptr<StreamRegistry> streams;
  };
  WatchStream(const Environment& environment, net::ServerCall call, const Caller& caller);
  ~WatchStream() override;

  // ---- the client ----
  net::Flow OnMessage(std::string_view bytes) override;
  // The client sends no more requests and keeps listening.
  void OnHalfClose() override {}
  void OnWritable() override;

  // ---- OpenStream ----
  void End(const Status& why) override;
  void EndLogin(const Status& why) override;
  [[nodiscard]] bool requires_leader() const override { return caller_.requires_leader; }

  // ---- WatchTarget ----
  void OnReady(int64_t watch_id) override;
  void OnPulled(int64_t watch_id, Result<kv::Pulled> pulled) override;
  void Pump() override;
  [[nodiscard]] bool CheckRoom() override { return ended_ || call_.CheckRoom(); }

 private:
  struct Watcher {
    kv::WatcherId hub;
    kv::KeyRange keys;
    Revision start;
    bool progress_notify = false;
    bool fragment = false;
    bool queued = false;      // the watcher is in queue_
    bool pulling = false;     // its events are being read on the pool
    bool again = false;       // the watcher woke up during that read
    bool got_events = false;  // the watcher has sent events since the last tick
  };

  void Create(const etcdserverpb::WatchCreateRequest& request);
  // etcd words some reasons for cancelling a watch as plain messages, and others as errors of Go.
  enum class Wording : uint8_t { kMessage, kGoError };
  void SetCancelReason(const Status& why, Wording wording,
                       etcdserverpb::WatchResponse* response) const;
  void Refuse(const Status& why, Wording wording = Wording::kGoError);
  [[nodiscard]] Status CheckPermission(const kv::ReadView& view, const kv::KeyRange& keys) const;
  [[nodiscard]] Status ExplainRefusal(const Status& why, const kv::KeyRange& keys) const;
  void CancelForbidden(const kv::ReadView& view);
  void SendCompacted(int64_t watch_id, Revision compacted, std::string_view why = {});
  void Cancel(int64_t watch_id, const Status& why = {});
  // Frees all that the watcher has outside this stream.
  void Release(const Watcher& watcher);
  void Enqueue(int64_t watch_id, Watcher* watcher);
  void PullNext(ViewPtr* view);
  // Those who wait for the pool come first as soon as it is free.
  [[nodiscard]] bool MayPullFromDisk() const { return !pool_busy_ && !disk_queue_.empty(); }
  void SendEvents(int64_t watch_id, std::vector<kv::WatchedRevision> revisions, bool fragment);
  void Deliver(int64_t watch_id, Watcher* watcher, Result<kv::Pulled> pulled);
  void Flush();
  void ReportMemory();
  void Send(const etcdserverpb::WatchResponse& response);
  [[nodiscard]] etcdserverpb::WatchResponse Head(int64_t watch_id, Revision revision) const;
  void AnswerProgress();
  void TickLater();
  void Tick();

  const std::shared_ptr<WatchDispatcher> dispatcher_;
  const std::shared_ptr<StreamRegistry> streams_;
  const ContextPtr context_;
  const net::ServerCall call_;
  Caller caller_;
  Reservation memory_ = context_->Reserve(Account::kWatchers, caller_.consumer());
  // The auth state against which the watchers' permissions were last checked. When it changes, the
  // stream checks them again.
  Revision auth_revision_;
  bool auth_enabled_ = false;
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  std::map<int64_t, Watcher> watchers_;
  int64_t next_id_ = 0;
  // Ids that the client chose for watchers that ended as compacted. As in etcd, no new watcher gets
  // one of them automatically before the client has cancelled it.
  std::set<int64_t> compacted_ids_;
  std::deque<int64_t> queue_;      // watchers with new events; ids of removed watchers are skipped
  bool pool_busy_ = false;         // the pool is reading events for one of the watchers
  PullOrder<int64_t> disk_queue_;  // watchers that wait for the pool
  std::deque<Payload> outbox_;
  size_t reported_bytes_ = 0;
  bool writable_ = true;
  bool reads_paused_ = false;
  bool progress_requested_ = false;
  bool delays_progress_ = false;
  bool ticking_ = false;
  bool ended_ = false;
};

}  // namespace keel::server_api
