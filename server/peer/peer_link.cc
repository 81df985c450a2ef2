#include "server/peer/peer_link.h"

#include <algorithm>
#include <utility>

namespace keel::peers {

namespace {

// Shorter timeouts would close connections that have only lost a few packets.
constexpr uint64_t kTimeUnitUsMin = 500'000;
// This many short delays last longer than an election timeout.
constexpr uint32_t kQuickAttemptsMax = 24;

}  // namespace

LinkOptions LinkOptions::ForElectionTimeout(uint64_t election_timeout_ms) {
  const uint64_t unit_us = std::max(election_timeout_ms * 1'000, kTimeUnitUsMin);
  LinkOptions options;
  options.session.handshake_timeout_us = 2 * unit_us;
  // A peer with a shorter election timeout must get pings often enough too.
  options.session.ping_every_us = std::min(unit_us / 2, kTimeUnitUsMin);
  options.session.ping_timeout_us = 2 * unit_us;
  options.session.idle_timeout_us = 4 * unit_us;
  options.connect_timeout_us = 2 * unit_us;
  options.backoff_alive_max_us = election_timeout_ms * 1'000 / 10;
  return options;
}

PeerLink::PeerLink(node::Traffic traffic, uint64_t seed, Environment environment)
    : environment_(std::move(environment)),
      executor_(environment_.dialing.executor),
      options_(*environment_.options),
      prng_(seed),
      queue_(traffic == node::Traffic::kUrgent ? options_.urgent_queue_bytes_max
                                               : options_.bulk_queue_bytes_max) {}

PeerLink::~PeerLink() {
  executor_->Cancel(timer_);
  dialer_.reset();
  connection_.reset();
}

void PeerLink::SetAddresses(std::vector<net::Address> addresses) {
  if (addresses == addresses_) return;
  const bool has_tls_as_before =
      !addresses.empty() && !addresses_.empty() && addresses.front().tls == addresses_.front().tls;
  addresses_ = std::move(addresses);
  rotation_ = 0;
  is_port_closed_ = false;
  if (connection_ != nullptr) {
    if (has_tls_as_before) return;
    // Nothing is lost: the old connection sends what it has begun, and the new one the rest.
    is_replaced_ = true;
    connection_->StartDrain();
    return;
  }
  DialLater(0);
}

// A machine that has lost power closes no connections, and its member may be back at another
// address. So neither a connection to the old process nor a running attempt is worth waiting for.
void PeerLink::OnPeerGreeted(raft::BootId boot) {
  const bool is_new = boot > newest_boot_;
  if (is_new) newest_boot_ = boot;
  is_port_closed_ = false;
  if (connection_ == nullptr) {
    if (!dialing_ || is_new) DialLater(0);
    return;
  }
  if (!open_ || session().peer_boot() >= boot) return;
  connection_->Close(Unavailable("the peer has restarted"));
  DialLater(0);
}

void PeerLink::Send(WireFrame frame) {
  const bool can_send = CanSend();
  if (!can_send || !queue_.Push(std::move(frame))) {
    return environment_.on_lost(can_send ? ResourceExhausted("the queue to the peer is full")
                                         : Unavailable("there is no connection to the peer"));
  }
  if (connection_ != nullptr) connection_->WantsFlush();
}

// If the next attempt starts at once, messages that are sent meanwhile wait for it.
void PeerLink::DialLater(uint64_t delay_us) {
  dialing_ = delay_us == 0;
  dialer_.reset();
  executor_->Cancel(timer_);
  timer_ = executor_->PostAfter(delay_us, alive_.Guard([this] { Dial(); }));
}

void PeerLink::Dial() {
  timer_ = {};
  dialing_ = !addresses_.empty();
  if (!dialing_) return;
  is_rejected_ = false;
  dialed_us_ = NowUs();
  dialer_ = std::make_unique<net::Dialer>(
      environment_.dialing,
      net::Dialer::Options{.addresses = addresses_,
                           .rotation = rotation_,
                           .step_timeout_us = options_.connect_timeout_us,
                           .user_timeout_us = options_.session.idle_timeout_us},
      [this](net::Dialer::Outcome outcome) { OnConnect(std::move(outcome)); });
}

void PeerLink::OnConnect(net::Dialer::Outcome outcome) {
  dialer_.reset();
  is_port_closed_ = outcome.is_refused;
  if (!outcome.stream.ok()) {
    if (is_port_closed_) {
      short_lived_ = 0;  // the next connection is to a new process
      environment_.on_port_closed();
    } else {
      environment_.on_cannot_connect(outcome.stream.status());
    }
    return Fail(outcome.stream.status(), !queue_.empty());
  }
  has_tls_ = outcome.has_tls;
  const auto make_session = [this](net::SessionHost* host, std::string_view) {
    return std::make_unique<DialSession>(
        options_.session, environment_.hello(),
        DialSession::Environment{.host = host,
                                 .queue = &queue_,
                                 .on_accepted = [this] { OnAccepted(); },
                                 .on_refused =
                                     [this](const HelloReply& hello_reply) {
                                       is_rejected_ = true;
                                       environment_.on_rejected(hello_reply);
                                     },
                                 .on_pong = environment_.on_pong,
                                 .check_reply =
                                     [this](const HelloReply& hello_reply) {
                                       return environment_.check_reply(hello_reply,
                                                                       connection_->certificate());
                                     }},
        NowUs());
  };
  dialing_ = false;
  connection_ = std::make_unique<net::Connection>(
      *std::move(outcome.stream),
      net::Connection::Environment{.executor = executor_,
                                   .clock = environment_.clock,
                                   .receive_buffer = environment_.receive_buffer,
                                   .on_closed = [this](const Status& reason) { OnClosed(reason); },
                                   .linger_us = 0},
      make_session);
}

void PeerLink::OnAccepted() {
  open_ = true;
  opened_us_ = NowUs();
  environment_.on_open();
}

void PeerLink::OnClosed(const Status& reason) {
  const Status why = session().reason().ok() ? reason : session().reason();
  const bool has_sent_all = session().has_sent_all();
  // The connection is still running its callback, so destroy it in a later task.
  executor_->Post([connection = std::shared_ptr(std::move(connection_))] {});
  const bool was_open = std::exchange(open_, false);
  if (std::exchange(is_replaced_, false) && (has_sent_all || !was_open)) return DialLater(0);
  if (!was_open) ++rotation_;
  if (was_open && why.code() == Code::kDeadlineExceeded) environment_.on_timeout();
  if (!was_open && !is_rejected_) environment_.on_cannot_connect(why);
  if (was_open && NowUs() - opened_us_ >= options_.stable_us) {
    failures_ = short_lived_ = 0;
    queue_.Clear();
    environment_.on_lost(why);
    return DialLater(0);
  }
  // The connection was open, so the failed attempts before it no longer count for the delay. Only
  // connections that broke soon after opening do.
  if (was_open) failures_ = short_lived_++;
  Fail(why, was_open || !queue_.empty());
}

void PeerLink::Fail(const Status& why, bool had_messages) {
  queue_.Clear();
  ++failures_;
  if (had_messages) environment_.on_lost(why);
  // An attempt that has timed out has waited long enough.
  const bool has_waited = NowUs() - dialed_us_ >= options_.connect_timeout_us;
  DialLater(has_waited ? options_.backoff_min_us : BackoffUs());
}

// The delay is random between half of the step and the full step, so that links that broke together
// do not reconnect together.
uint64_t PeerLink::BackoffUs() {
  const uint32_t doublings = std::min(failures_ - 1, 20u);
  uint64_t step_us = std::min(options_.backoff_min_us << doublings, options_.backoff_max_us);
  if (failures_ <= kQuickAttemptsMax && environment_.is_peer_connected()) {
    step_us = std::min(step_us, options_.backoff_alive_max_us);
  }
  if (is_rejected_) step_us = std::max(step_us, options_.refused_backoff_min_us);
  return prng_.Between(step_us / 2, step_us);
}

}  // namespace keel::peers
