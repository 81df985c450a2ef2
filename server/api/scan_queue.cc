#include "server/api/scan_queue.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace keel::api {

namespace {

// A connection's turn ends when it reaches one of these limits. No turn begins while the connection
// has kScanTurnBytes of unsent replies.
constexpr size_t kScanTurnBytes = size_t{1} << 20;
constexpr uint64_t kScanTurnUs = 2'000;
constexpr size_t kScansPerTurn = 64;
// The queue polls a connection with unsent replies, and backs off between these two delays.
constexpr uint64_t kScanPauseUsMin = 250;
constexpr uint64_t kScanPauseUsMax = 64'000;
// The requests of all clients that have stopped reading may take this much memory.
constexpr size_t kParkedBytesMax = size_t{64} << 20;

}  // namespace

void ScanQueue::Add(const Reply& reply, std::function<void(const kv::ReadView&)> answer) {
  const uint64_t id = reply.connection();
  const auto [entry, is_new] = connections_.try_emplace(id);
  Connection& connection = entry->second;
  if (is_new) connection.began_us = core_->clock().MonotonicUs();
  connection.scans.push_back({reply, std::move(answer)});
  if (is_new || (connection.scans.size() == 1 && !connection.timer.IsNone())) Continue(id);
}

void ScanQueue::Continue(uint64_t id) {
  Connection& connection = connections_.at(id);
  core_->transport().Cancel(std::exchange(connection.timer, {}));
  std::erase_if(connection.unsent, [](const Reply& reply) { return !reply.IsSending(); });
  if (connection.scans.empty() && connection.unsent.empty()) return void(connections_.erase(id));
  size_t unsent_bytes = 0;
  for (const Reply& reply : connection.unsent) {
    unsent_bytes += reply.size_bytes() + AdmissionQueue::kOverheadBytes;
  }
  if (unsent_bytes < kScanTurnBytes && TryAdmitTurn(connection)) return StartTurn(id, &connection);
  connection.pause_us = std::clamp(4 * connection.pause_us, kScanPauseUsMin, kScanPauseUsMax);
  if (connection.pause_us == kScanPauseUsMax) Park(&connection);
  connection.timer =
      core_->transport().PostAfter(connection.pause_us, alive_.Guard([this, id] { Continue(id); }));
}

// While many connections scan, each must answer one ping to show that it reads its replies.
// Otherwise a thousand clients that never read would each be given one large reply.
bool ScanQueue::TryAdmitTurn(const Connection& connection) {
  constexpr size_t kTrustedConnectionsMax = 8;
  if (connection.scans.empty()) return false;
  return connections_.size() <= kTrustedConnectionsMax ||
         connection.scans.front().reply.CheckClientReads() ||
         unverified_turns_.Take(core_->clock().MonotonicUs());
}

void ScanQueue::StartTurn(uint64_t id, Connection* connection) {
  connection->pause_us = 0;
  std::vector<Scan> turn;
  while (!connection->scans.empty() && turn.size() < kScansPerTurn) {
    Scan scan = std::move(connection->scans.front());
    connection->scans.pop_front();
    parked_bytes_ -= std::exchange(scan.parked_bytes, 0);
    if (scan.reply.IsWanted()) {
      turn.push_back(std::move(scan));
    } else {
      scan.reply.Fail(Cancelled("the client left before its turn"));
    }
  }
  core_->ToPool([core = core_, id, view = core_->view(), turn = std::move(turn)]() mutable {
    const uint64_t until_us = core->clock().MonotonicUs() + kScanTurnUs;
    size_t answered = 0;
    for (size_t bytes = 0; answered < turn.size() && bytes < kScanTurnBytes;) {
      turn[answered].answer(*view);
      bytes += turn[answered++].reply.size_bytes();
      if (core->clock().MonotonicUs() >= until_us) break;
    }
    core->ToTransport([core, id, turn = std::move(turn), answered]() mutable {
      core->scans().EndTurn(id, std::move(turn), answered);
    });
  });
}

void ScanQueue::EndTurn(uint64_t id, std::vector<Scan> turn, size_t answered) {
  Connection& connection = connections_.at(id);
  for (size_t i = 0; i < answered; ++i) connection.unsent.push_back(std::move(turn[i].reply));
  connection.scans.insert(connection.scans.begin(), std::move_iterator(turn.begin() + answered),
                          std::move_iterator(turn.end()));
  Continue(id);
}

// Takes the scans of a client that has stopped reading out of the admission queue, so that they do
// not block other requests. That may start other requests, which append more scans.
void ScanQueue::Park(Connection* connection) {
  for (size_t i = 0; i < connection->scans.size(); ++i) {
    Scan& scan = connection->scans[i];
    if (scan.parked_bytes != 0) continue;
    if (parked_bytes_ < kParkedBytesMax) {
      scan.parked_bytes = scan.reply.LeaveAdmission();
      parked_bytes_ += scan.parked_bytes;
      continue;
    }
    // The answer to the ping may still be on its way.
    if (core_->clock().MonotonicUs() < connection->began_us + kUsPerSecond) return;
    const Reply reply = std::move(scan.reply);
    connection->scans.erase(connection->scans.begin() + i--);
    reply.Fail(TooManyRequests("this client does not read its replies: read them, then try again"));
  }
}

}  // namespace keel::api
