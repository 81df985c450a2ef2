// A workload that checks that watches deliver every event once, in order and without gaps, even if
// a watcher reconnects often. Some clients write. The others watch for a while and then continue
// after the last event that they received.
#include <deque>

#include "api/etcdserverpb/watch.pb.h"
#include "jepsen/workload/workload.h"

namespace keel::jepsen {
namespace {

constexpr size_t kWriters = 5;
constexpr size_t kWatchers = 3;
constexpr uint64_t kWatchKeys = 3;
constexpr uint64_t kDeletesOf100 = 15;
constexpr uint64_t kWatchedUs = 1'000'000;
// The last watch of each watcher ends when it has received all events, or after this many checks.
constexpr uint64_t kBetweenLooksUs = 50'000;
constexpr int kLooksMax = 1'200;
constexpr uint64_t kLastUsMax = 600'000'000;
// If the stream of the last watch breaks, the watcher opens a new one.
constexpr int kLastTriesMax = 20;
constexpr uint64_t kBetweenTriesUs = 500'000;
constexpr size_t kWatchRemembered = 30;
constexpr std::string_view kWatchPrefix = "/watch/";

// The events that a stream has received. This object outlives the stream.
struct Received {
  std::vector<Value> events;
  int64_t last_revision = 0;
  int64_t compacted = 0;
  bool is_refused = false;
  bool has_ended = false;
};

class WatchStream final : public net::CallObserver {
 public:
  WatchStream(std::shared_ptr<Received> shared, Padding* padding, Done on_end)
      : received_(std::move(shared)), padding_(padding), on_end_(std::move(on_end)) {}

  net::Flow OnMessage(std::string_view message) override {
    etcdserverpb::WatchResponse response;
    if (!response.ParseFromArray(message.data(), static_cast<int>(message.size()))) {
      return net::Flow::kMore;
    }
    if (response.canceled()) {
      received_->is_refused = true;
      received_->compacted = response.compact_revision();
    }
    for (auto& event : *response.mutable_events()) {
      const bool is_put = event.type() == mvccpb::Event::PUT;
      if (is_put) padding_->Remove(event.mutable_kv());
      if (event.has_prev_kv()) padding_->Remove(event.mutable_prev_kv());
      received_->events.push_back(
          Value::Vector({Value::Integer(event.kv().mod_revision()), Value::String(event.kv().key()),
                         is_put ? NumberOf(event.kv().value()) : Value::Nil()}));
      received_->last_revision = std::max(received_->last_revision, event.kv().mod_revision());
    }
    return net::Flow::kMore;
  }

  void OnDone(const Status& /*status*/, const net::Metadata& /*trailers*/) override {
    received_->has_ended = true;
    on_end_();
  }

 private:
  const std::shared_ptr<Received> received_;
  Padding* const padding_;
  const Done on_end_;
};

class WatchWorkload final : public Workload {
 public:
  explicit WatchWorkload(const Context& context)
      : Workload(context, kWriters + kWatchers),
        writers_(kWriters * context.scale),
        from_(kWatchers * context.scale, 1),
        last_(kWatchers * context.scale) {}

  // Reads the current revision, so that all watchers start at the beginning of the history.
  void Prepare(std::function<void(Status)> done) override {
    Range(&slots()[0], RangeOf(std::string(kWatchPrefix)),
          [this, done](const Result<etcdserverpb::RangeResponse>& answer) {
            if (answer.ok()) from_.assign(from_.size(), answer->header().revision() + 1);
            done(answer.status());
          });
  }

  void Step(Slot* slot, Done done) override {
    if (slot->place >= writers_) return Watch(slot, std::move(done));
    const std::string key = std::string(kWatchPrefix) + std::to_string(prng_.Below(kWatchKeys));
    if (prng_.Chance(kDeletesOf100, 100)) return Delete(slot, key, std::move(done));
    const int64_t value = ++last_value_;
    const Call call{.f = "put", .value = Value::Integer(value), .key = Value::String(key)};
    recorder_.Invoke(*slot, call);
    Put(slot, PutOf(key, std::to_string(value)),
        [this, slot, call, done](const Result<etcdserverpb::PutResponse>& answer) {
          if (answer.ok()) {
            last_written_ = std::max(last_written_, answer->header().revision());
            recorder_.Ok(*slot, call,
                         {.store = answer->header().revision(), .mod = {}, .by_key = {}});
          } else {
            recorder_.Failed(slot, call, answer.status());
          }
          done();
        });
  }

  // Lets each watcher receive the remaining events.
  bool LastStep(Slot* slot, Done done) override {
    if (slot->place < writers_) return false;
    Last& last = last_[slot->place - writers_];
    if (last.is_over || last.tries == kLastTriesMax) return false;
    last.tries++;
    Watch(slot, std::move(done));
    return true;
  }

 protected:
  [[nodiscard]] CheckOptions CheckedAs() const override { return ByModel("watch"); }

 private:
  void Delete(Slot* slot, const std::string& key, Done done) {
    Call call{.f = "delete", .value = Value::Nil(), .key = Value::String(key)};
    recorder_.Invoke(*slot, call);
    etcdserverpb::DeleteRangeRequest request;
    request.set_key(key);
    SendRequest<etcdserverpb::DeleteRangeResponse>(
        slot, "/etcdserverpb.KV/DeleteRange", request,
        [this, slot, call, done](const Result<etcdserverpb::DeleteRangeResponse>& answer) {
          if (answer.ok()) {
            Call answered = call;
            answered.value = Value::Integer(answer->deleted());
            recorder_.Ok(*slot, answered,
                         {.store = answer->header().revision(), .mod = {}, .by_key = {}});
          } else {
            recorder_.Failed(slot, call, answer.status());
          }
          done();
        });
  }

  void Watch(Slot* slot, Done done) {
    const size_t watcher = slot->place - writers_;
    // Sometimes watch from an older revision, for which a restarted server must read its disk.
    const bool is_last = last_[watcher].tries > 0;
    const bool is_replay = !is_last && !past_.empty() && prng_.OneIn(3);
    const int64_t from = is_replay ? past_[prng_.Below(past_.size())] : from_[watcher];
    const Call call{.f = "watch",
                    .value = Value::Map({{Value::Keyword("from"), Value::Integer(from)}})};
    recorder_.Invoke(*slot, call);
    slot->node = client_->Connected(slot->node + 1);  // resume the watch on another node
    auto shared = std::make_shared<Received>();
    etcdserverpb::WatchRequest request;
    auto* create = request.mutable_create_request();
    create->set_key(std::string(kWatchPrefix));
    std::string end(kWatchPrefix);
    end.back()++;
    create->set_range_end(end);
    create->set_start_revision(from);
    create->set_prev_kv(padding_.is_on());
    net::CallOptions options;
    options.path = "/etcdserverpb.Watch/Watch";
    options.timeout_us = is_last ? kLastUsMax : context_.timeout_us;
    net::Channel* channel = client_->ChannelTo(slot->node);
    if (channel == nullptr) return;
    const net::ClientCallId stream = channel->Start(
        std::move(options),
        std::make_unique<WatchStream>(shared, &padding_, [this, slot, call, shared, done] {
          End(slot, call, *shared);
          if (!IsBrokenAtTheEnd(*slot)) return done();
          client_->executor()->PostAfter(kBetweenTriesUs, done);
        }));
    (void)channel->Write(stream, Payload::Of(request.SerializeAsString()));
    const auto cancel = [this, node = slot->node, stream] {
      if (net::Channel* open = client_->ChannelTo(node)) open->Cancel(stream);
    };
    if (is_last) return AwaitAll(watcher, shared, cancel, kLooksMax);
    client_->executor()->PostAfter(kWatchedUs, cancel);
  }

  [[nodiscard]] bool IsAll(const Received& shared, size_t watcher) const {
    return std::max(shared.last_revision, from_[watcher] - 1) >= last_written_;
  }

  [[nodiscard]] bool IsBrokenAtTheEnd(const Slot& slot) const {
    const Last& last = last_[slot.place - writers_];
    return last.tries > 0 && !last.is_over;
  }

  // Counts checks instead of time, because an overloaded machine may deliver no events for a while.
  void AwaitAll(size_t watcher, const std::shared_ptr<Received>& shared,
                const std::function<void()>& cancel, int looks) {
    if (shared->has_ended) return;
    if (looks == 0) last_[watcher].is_over = true;
    if (looks == 0 || shared->is_refused || IsAll(*shared, watcher)) return cancel();
    client_->executor()->PostAfter(kBetweenLooksUs, [this, watcher, shared, cancel, looks] {
      AwaitAll(watcher, shared, cancel, looks - 1);
    });
  }

  void Remember(int64_t revision) {
    past_.push_back(revision);
    if (past_.size() > kWatchRemembered) past_.pop_front();
  }

  // Records the result of a watch. All events of a revision arrive together, so the watch is
  // complete up to its last event.
  void End(Slot* slot, const Call& call, const Received& shared) {
    const size_t watcher = slot->place - writers_;
    from_[watcher] = std::max(from_[watcher], shared.compacted);
    Last& last = last_[watcher];
    last.is_over = last.is_over || (last.tries > 0 && IsAll(shared, watcher));
    // After the last watch the client must have received all events. Either it had enough time, or
    // every attempt broke off.
    const bool is_end = !shared.is_refused && (last.is_over || last.tries == kLastTriesMax);
    const int64_t from = call.value.Find("from")->integer;
    const int64_t to =
        is_end ? std::max(shared.last_revision, last_written_) : shared.last_revision;
    if (shared.events.empty() && (!is_end || to < from)) return recorder_.Fail(slot, call);
    Call answered = call;
    answered.value = Value::Map({{Value::Keyword("from"), Value::Integer(from)},
                                 {Value::Keyword("to"), Value::Integer(to)},
                                 {Value::Keyword("events"), Value::Vector(shared.events)}});
    recorder_.Ok(*slot, answered);
    if (to < from_[watcher]) return;
    Remember(from_[watcher]);
    from_[watcher] = shared.last_revision + 1;
  }

  // The progress of a watcher's last watch.
  struct Last {
    int tries = 0;
    bool is_over = false;  // all events have arrived, or the time for them has passed
  };

  const size_t writers_;  // slots below this number write, the others watch
  int64_t last_value_ = 0;
  std::vector<int64_t> from_;  // the next revision for each watcher
  std::deque<int64_t> past_;   // revisions at which watchers resumed some seconds ago
  std::vector<Last> last_;     // progress of the last watch of each watcher
  int64_t last_written_ = 0;   // highest revision in the reply to a write
};

}  // namespace

std::unique_ptr<Workload> MakeWatch(const Workload::Context& context) {
  return std::make_unique<WatchWorkload>(context);
}

}  // namespace keel::jepsen
