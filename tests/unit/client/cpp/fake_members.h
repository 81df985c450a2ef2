// Simulated members for tests of the client library. A test sets the function that replies to each
// method, and can read all requests that arrived.
//
// Every member knows the member list and the leader. ClientOptions returns options whose channels
// lead to these members; a channel to a member that is down refuses calls before it sends anything.
// The functions run on the client's thread.
#pragma once

#include <functional>
#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "api/errors/list.h"
#include "api/etcdserverpb/cluster.pb.h"
#include "api/etcdserverpb/maintenance.pb.h"
#include "api/keel/session.pb.h"
#include "client/cpp/core/dispatcher.h"
#include "keel/client.h"
#include "keel/kv.h"
#include "net/io/system_clock.h"
#include "net/rpc/method_table.h"
#include "tests/support/net/local_channel.h"

namespace keel {

// A unary request as it arrived at a member.
struct ReceivedRequest {
  size_t member = 0;
  std::string path;
  std::string message;
  std::string session;
  std::string sequence;
  std::string acknowledged;
  std::string token;
  bool avoids_fenced = false;
  bool is_probe = false;  // a linearizable MemberList
};

class FakeMembers {
 public:
  struct Answer {
    Status status;
    std::string message;
    // The member never replies.
    bool silent = false;
    // The member replies, but the client cannot read the reply and ends the call with `status`.
    bool lost = false;
  };
  using Method = std::function<Answer(const ReceivedRequest&)>;

  enum class Fault : uint8_t {
    kNone,
    kFrozen,  // the member replies to no unary call
    kCutOff,  // it only describes itself and lists the members, without asking its peers
  };

  explicit FakeMembers(size_t count) : down_(count), faults_(count) {
    for (size_t i = 0; i < count; ++i) tables_.push_back(std::make_unique<net::MethodTable>());
    Serve("/etcdserverpb.Maintenance/Status", [this](const ReceivedRequest& received) {
      etcdserverpb::StatusResponse response;
      response.mutable_header()->set_member_id(received.member + 1);
      response.set_leader(leader_ + 1);
      response.set_raftterm(term_);
      return Answer{.message = response.SerializeAsString()};
    });
    Serve("/etcdserverpb.Cluster/MemberList", [this](const ReceivedRequest& /*received*/) {
      etcdserverpb::MemberListResponse response;
      for (size_t i = 0; i < tables_.size(); ++i) {
        auto* const member = response.add_members();
        member->set_id(i + 1);
        member->add_clienturls("http://" + NameOf(i));
      }
      return Answer{.message = response.SerializeAsString()};
    });
    Serve("/keel.api.Session/Open", [this](const ReceivedRequest& /*received*/) {
      keel::api::OpenResponse response;
      response.set_session(++sessions_);
      return Answer{.message = response.SerializeAsString()};
    });
  }

  // Sets the function for `path` at every member. Call this before the client is created.
  void Serve(const std::string& path, Method method) {
    const bool added = methods_.insert_or_assign(path, std::move(method)).second;
    for (size_t i = 0; added && i < tables_.size(); ++i) AddTo(i, path);
  }
  void ServeStream(const std::string& path, const net::StreamingMethod& method) {
    for (auto& table : tables_) table->AddStreaming(path, method);
  }
  void ServeStreamAt(size_t member, const std::string& path, net::StreamingMethod method) {
    tables_[member]->AddStreaming(path, std::move(method));
  }

  // Returns options that name only the first member. Even a busy machine reaches no timeout,
  // and sends no request twice.
  [[nodiscard]] Options ClientOptions() {
    Options options{.endpoints = {NameOf(0)},
                    .timeout = Milliseconds(120'000),
                    .attempt_timeout = Milliseconds(60'000),
                    .hedge_delay_min = Milliseconds(0),
                    .first_contact_timeout = Milliseconds(0),
                    .backoff_min = Milliseconds(1),
                    .backoff_max = Milliseconds(20),
                    .seed = 7};
    WrapChannels(&options, [this](const std::string& endpoint, Executor* executor,
                                  std::unique_ptr<net::Channel> /*tcp*/) {
      return std::make_unique<MemberChannel>(this, MemberAt(endpoint), executor);
    });
    return options;
  }

  [[nodiscard]] static std::string NameOf(size_t member) {
    return "10.0.0." + std::to_string(member + 1) + ":2379";
  }
  void SetDown(size_t member, bool down) {
    const std::lock_guard lock(mutex_);
    down_[member] = down;
  }
  void SetFault(size_t member, Fault fault) {
    const std::lock_guard lock(mutex_);
    faults_[member] = fault;
  }
  // Sends `answer` for all requests to `path` that have got no reply from this member. Call this on
  // the client's thread.
  void Release(size_t member, const std::string& path, const Answer& answer) {
    for (const net::ServerCall& call : std::exchange(held_[{member, path}], {})) Send(call, answer);
  }
  void SetLeader(size_t member) {
    const std::lock_guard lock(mutex_);
    leader_ = member;
    ++term_;
  }
  // Returns the requests that arrived for `path`.
  [[nodiscard]] std::vector<ReceivedRequest> RequestsTo(const std::string& path) {
    const std::lock_guard lock(mutex_);
    std::vector<ReceivedRequest> found;
    for (const ReceivedRequest& received : received_) {
      if (received.path == path) found.push_back(received);
    }
    return found;
  }

 private:
  // A channel to one member, which refuses calls while the member is down.
  class MemberChannel final : public net::Channel {
   public:
    MemberChannel(FakeMembers* members, size_t member, Executor* executor)
        : members_(members),
          member_(member),
          executor_(executor),
          channel_({.methods = members->tables_[member].get(),
                    .executor = executor,
                    .clock = &members->clock_}) {}

    [[nodiscard]] net::ClientCallId Start(net::CallOptions options,
                                          std::unique_ptr<net::CallObserver> observer) override {
      if (!members_->IsDown(member_)) {
        return channel_.Start(std::move(options), std::move(observer));
      }
      executor_->Post([observer = std::move(observer)] {
        net::Metadata trailers;
        trailers.Add({net::kNeverSent, "true"});
        observer->OnDone(Unavailable("connection refused"), trailers);
      });
      return net::ClientCallId(0);
    }
    [[nodiscard]] net::WriteResult Write(net::ClientCallId call, Payload message) override {
      return channel_.Write(call, std::move(message));
    }
    void CloseWrites(net::ClientCallId call) override { channel_.CloseWrites(call); }
    void Cancel(net::ClientCallId call) override { channel_.Cancel(call); }
    void ResumeReads(net::ClientCallId call) override { channel_.ResumeReads(call); }

   private:
    FakeMembers* const members_;
    const size_t member_;
    Executor* const executor_;
    net::LocalChannel channel_;
  };

  static size_t MemberAt(const std::string& endpoint) {
    return static_cast<size_t>(endpoint.at(7) - '1');
  }
  [[nodiscard]] bool IsDown(size_t member) {
    const std::lock_guard lock(mutex_);
    return down_[member];
  }

  static void Send(const net::ServerCall& call, const Answer& answer) {
    if (answer.lost) {
      net::Metadata trailers;
      trailers.Add({net::kAnswerLost, "true"});
      return call.Finish({.status = answer.status, .trailers = std::move(trailers)});
    }
    if (!answer.status.ok()) return call.Finish(answer.status);
    call.Reply(Payload::Of(answer.message));
  }

  void AddTo(size_t member, const std::string& path) {
    tables_[member]->AddUnary(path, [this, member, path](net::ServerCall call,
                                                         const net::CallContext& context,
                                                         std::string_view request) {
      const auto field = [&](std::string_view name) {
        return std::string(context.metadata.Find(name).value_or(std::string_view()));
      };
      etcdserverpb::MemberListRequest list;
      const bool lists =
          path == "/etcdserverpb.Cluster/MemberList" && list.ParseFromString(std::string(request));
      const ReceivedRequest received{.member = member,
                                     .path = path,
                                     .message = std::string(request),
                                     .session = field("keel-session"),
                                     .sequence = field("keel-sequence"),
                                     .acknowledged = field("keel-acknowledged"),
                                     .token = field("token"),
                                     .avoids_fenced = field("keel-avoid-fenced") == "true",
                                     .is_probe = list.linearizable()};
      const bool is_local =
          path == "/etcdserverpb.Maintenance/Status" || (lists && !received.is_probe);
      Answer answer{.silent = true};
      {
        const std::lock_guard lock(mutex_);
        received_.push_back(received);
        if (faults_[member] == Fault::kNone || (faults_[member] == Fault::kCutOff && is_local)) {
          answer = methods_.at(path)(received);
        }
      }
      answer.silent ? held_[{member, path}].push_back(call) : Send(call, answer);
    });
  }

  const net::SystemClock clock_;
  std::vector<std::unique_ptr<net::MethodTable>> tables_;
  std::map<std::pair<size_t, std::string>, std::vector<net::ServerCall>> held_;
  std::mutex mutex_;
  // mutex_ protects the members below.
  std::map<std::string, Method> methods_;
  std::vector<ReceivedRequest> received_;
  std::vector<bool> down_;
  std::vector<Fault> faults_;
  size_t leader_ = 0;
  uint64_t term_ = 1;
  uint64_t sessions_ = 0;
};

// Begins a put, or else a get, on the client's own thread. On a busy machine the short timeout
// could otherwise pass before that thread has woken up for the first attempt.
inline std::future<Status> BeginWithTimeout(const Client& client, Milliseconds timeout, bool puts) {
  const auto ended = std::make_shared<std::promise<Status>>();
  std::future<Status> status = ended->get_future();
  client.core()->Post([kv = client.WithTimeout(timeout), ended, puts] {
    const auto done = [ended](const auto& result) { ended->set_value(result.status()); };
    puts ? kv.Put("k", "", done) : kv.Get(KeyRange::One("k"), done);
  });
  return status;
}

}  // namespace keel
