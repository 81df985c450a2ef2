// A client of one cluster. It owns the connections, the list of members, the session and the I/O
// thread.
//
//   keel::client::Client client({.endpoints = {"10.0.0.1:2379"}});
//   keel::client::Kv kv(&client);
//   keel::Result<keel::client::PutResult> put = kv.Put("greeting", "hello");
//
// The constructor opens no connection and cannot fail. If the options are invalid, status() returns
// the error at once, and every operation fails with it. The operations belong to views: Kv,
// Watcher, Lease, Lock, Election, Cluster and Maintenance, each in its own header. A view is a
// small value that is made from a Client, and the Client must outlive it. Any thread may use the
// Client and its views.
//
// The destructor ends all running operations with CANCELLED and waits for the I/O thread. It must
// not run on that thread, nor while another thread uses the client.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "keel/async.h"
#include "keel/options.h"
#include "keel/types.h"

namespace keel::client {

// The member to which a call is sent.
struct Target {
  enum class Kind : uint8_t { kAny, kLeader, kEndpoint };
  Kind kind = Kind::kAny;
  // For kEndpoint: the address, written as in Options::endpoints. It need not be one of those.
  std::string endpoint;

  [[nodiscard]] static Target Any() { return {}; }
  [[nodiscard]] static Target Leader() { return {.kind = Kind::kLeader}; }
  [[nodiscard]] static Target At(std::string endpoint) {
    return {.kind = Kind::kEndpoint, .endpoint = std::move(endpoint)};
  }
};

// Options of one view; those that are set replace the client's Options.
struct ViewOptions {
  // Appended to the client's own prefix.
  std::string prefix;
  std::optional<Milliseconds> timeout;
  std::optional<ReadMode> read;
  // If given, every call goes to this target, and fails if the target cannot be reached.
  std::optional<Target> target;
  // The history shows this beside the view's writes: UTF-8 text of at most 1,024 bytes.
  std::string note = {};
};

// The version of this library in the form that semver.org defines: "1.2.3".
[[nodiscard]] std::string_view Version();

class Client {
 public:
  explicit Client(Options options = {});
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;
  ~Client();

  // OK, or the error in the options.
  [[nodiscard]] Status status() const;

  // One member, as described by the cluster's member list and the client's own measurements.
  struct Endpoint {
    std::string address;  // "host:port"
    NodeId member;        // none until the member has answered
    bool leader = false;
    bool learner = false;
    bool reachable = false;
    Milliseconds latency{0};
  };
  [[nodiscard]] std::vector<Endpoint> Endpoints() const;

  // Only for Options::own_thread = false. Run() works until Stop() is called; RunReady() runs the
  // tasks that are ready and returns.
  void Run();
  void RunReady();
  void Stop();

  // For the implementation of the views.
  [[nodiscard]] Dispatcher* core() const { return core_.get(); }

 private:
  std::unique_ptr<Dispatcher> core_;
};

// The common part of all views: the client's core and the options that apply to the view.
struct View {
  View(const Client* client, ViewOptions options);

  Dispatcher* core;
  // The client's prefix followed by the view's own.
  std::string prefix;
  Milliseconds timeout;
  ReadMode read;
  std::optional<Target> target;
  std::vector<std::pair<std::string, std::string>> metadata;
};

}  // namespace keel::client
