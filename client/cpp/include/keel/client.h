// A client of one cluster. It owns the connections, the list of members, the session and the I/O
// thread.
//
//   keel::Client client({.endpoints = {"10.0.0.1:2379"}});
//   keel::Result<keel::PutResult> put = client.Put("greeting", "hello");
//
// The constructor opens no connection and cannot fail. If the options are invalid, status() returns
// the error at once, and every operation fails with it. A Client is a Kv (keel/kv.h), so it has the
// operations on keys, and tables, locks and watches take it as their first argument. Any thread
// may use it, and no operation may begin after it is gone.
//
// The destructor ends all running operations with CANCELLED and waits for the I/O thread. It must
// not run on that thread, nor while another thread uses the client. Destroy watchers, leases, locks
// and transactions first: if one is left, it fails too, but the client's thread is never freed.
//
// A forked child must make its own Client. There, the calls of an inherited one fail at once, and
// destroying it, or its leases, locks, watchers and workers, does not affect the parent.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "keel/kv.h"
#include "keel/options.h"

namespace keel {

// The version of this library in the form that semver.org defines: "1.2.3".
[[nodiscard]] std::string_view Version();

class Client : public Kv {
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
  explicit Client(std::unique_ptr<Dispatcher> core);

  std::unique_ptr<Dispatcher> core_;
};

}  // namespace keel
