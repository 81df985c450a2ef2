// The TLS contexts of keeld, for the client ports and the peer port.
//
// Open fails before anything else starts if a file is invalid. Later, the files may change at any
// time (net/tls/context_source.h); a timer checks them too, so that the log reports a change within
// a second. The self-signed certificate of --auto-tls stays in the data directory, because clients
// may trust that file. The one of --peer-auto-tls is new at each start, because members do not
// verify it.
#pragma once

#include <functional>
#include <memory>

#include "base/executor.h"
#include "base/result.h"
#include "net/tls/context_source.h"
#include "server/config/config.h"
#include "server/metrics/metrics.h"
#include "server/peer/peer_transport.h"

namespace keel::server {

class TlsContexts {
 public:
  // Fails with INVALID_ARGUMENT, which names the invalid file.
  [[nodiscard]] static Result<std::unique_ptr<TlsContexts>> Open(const Config& config);
  // Creates the certificate of --auto-tls, unless the data directory already contains a valid one.
  [[nodiscard]] Status OpenSelfSigned();
  // Checks the files once a second on `executor`, which must stop before this is destroyed.
  void Watch(Executor* executor);

  // Returns null if the client ports have no certificate.
  [[nodiscard]] net::tls::ContextSource* clients() const { return clients_.get(); }
  [[nodiscard]] peers::TlsOptions peers() const;

  void AddTo(metrics::Page* page) const;

 private:
  explicit TlsContexts(const Config& config) : config_(config) {}

  const Config& config_;
  std::unique_ptr<net::tls::ContextSource> clients_;
  std::unique_ptr<net::tls::ContextSource> peers_;
  std::unique_ptr<net::tls::ContextSource> dial_;  // null: use peers_
};

}  // namespace keel::server
