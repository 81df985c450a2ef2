#include "server/api/scan/scan_queue.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

namespace keel::server_api {

namespace {

// A connection's turn ends when it reaches one of these limits. No turn begins while the connection
// has kScanTurnBytes of unsent replies, or kLongScansMax long scans (one, if memory is short).
constexpr size_t kScanTurnBytes = size_t{1} << 20;
constexpr uint64_t kScanTurnUs = 1'000;
constexpr size_t kScansPerTurn = 64;
constexpr size_t kLongScansMax = 16;
// The queue polls a connection that has to wait, and backs off between these two delays.
constexpr uint64_t kScanPauseUsMin = 250;
constexpr uint64_t kScanPauseUsMax = 64'000;

}  // namespace

void ScanQueue::Add(const Reply& reply, std::unique_ptr<Scan> scan) {
  const uint64_t id = reply.connection();
  const auto [entry, is_new] = connections_.try_emplace(id);
  Connection& connection = entry->second;
  if (is_new) connection.began_us = context_->clock().MonotonicUs();
  connection.waiters.push_back({reply, std::make_unique<ScanWork>(std::move(scan))});
  if (connection.waiters.size() == 1) Continue(id);
}

// The scan gets its view when it starts, because a view keeps deleted data on the disk.
void ScanQueue::AddAfterRead(const Reply& reply, std::unique_ptr<Scan> scan) {
  auto add = [this, reply, scan = std::move(scan)](const Result<ViewPtr>& view) mutable {
    if (Status why = CheckCurrent(view); !why.ok()) return reply.Fail(std::move(why));
    Add(reply, std::move(scan));
  };
  reads_->Add(std::move(add), reply.trace());
}

void ScanQueue::Continue(uint64_t id) {
  Connection& connection = connections_.at(id);
  if (connection.has_turn) return;
  context_->client_thread().Cancel(std::exchange(connection.timer, {}));
  std::erase_if(connection.unsent, [](const Reply& reply) { return !reply.call().IsSending(); });
  if (connection.waiters.empty() && connection.unsent.empty()) {
    if (connection.long_scans == 0) connections_.erase(id);
    return;
  }
  if (TryAdmitTurn(connection)) return StartTurn(id, &connection);
  connection.pause_us = std::clamp(4 * connection.pause_us, kScanPauseUsMin, kScanPauseUsMax);
  connection.timer =
      context_->client_thread().PostAfter(connection.pause_us, [this, id] { Continue(id); });
  if (connection.pause_us == kScanPauseUsMax) ParkWaiters(&connection);
}

// While many connections scan, each must answer one ping to show that it reads its replies.
// Otherwise a thousand clients that never read would each be given one large reply. The same proof
// is needed for a scan beside a long one.
bool ScanQueue::TryAdmitTurn(const Connection& connection) {
  constexpr size_t kTrustedConnectionsMax = 8;
  const size_t long_scans_max = context_->memory().HasPlenty(Account::kScans) ? kLongScansMax : 1;
  if (connection.waiters.empty() || connection.long_scans >= long_scans_max) return false;
  size_t unsent_bytes = 0;
  for (const Reply& reply : connection.unsent) {
    unsent_bytes += reply.size_bytes() + AdmissionQueue::kOverheadBytes;
  }
  if (unsent_bytes >= kScanTurnBytes) return false;
  const net::ServerCall& call = connection.waiters.front().reply.call();
  if (connection.long_scans > 0) return call.CheckClientReads();
  return connections_.size() <= kTrustedConnectionsMax || call.CheckClientReads() ||
         unverified_turns_.Take(context_->clock().MonotonicUs());
}

void ScanQueue::StartTurn(uint64_t id, Connection* connection) {
  connection->has_turn = true;
  connection->pause_us = 0;
  std::vector<Waiter> turn;
  const std::string user = connection->waiters.front().reply.consumer();
  while (!connection->waiters.empty() && turn.size() < kScansPerTurn) {
    // A proxy sends the requests of several users on one connection.
    if (connection->waiters.front().reply.consumer() != user) break;
    Waiter waiter = std::move(connection->waiters.front());
    connection->waiters.pop_front();
    if (waiter.reply.IsWanted()) {
      turn.push_back(std::move(waiter));
    } else {
      waiter.reply.Fail(Cancelled("the client left before its turn"));
    }
  }
  context_->ToReader(user, [this, context = context_, id, view = context_->view(),
                            turn = std::move(turn)]() mutable {
    const size_t started = RunTurn(*context, view, &turn);
    size_t made_bytes = 0;
    for (size_t i = 0; i < started; ++i)
      made_bytes += turn[i].work->held_bytes() + turn[i].work->output.size_bytes();
    context->client_thread().PostReply(made_bytes,
                                       [this, id, turn = std::move(turn), started]() mutable {
                                         EndTurn(id, std::move(turn), started);
                                       });
  });
}

size_t ScanQueue::RunTurn(const ApiContext& context, const ViewPtr& view,
                          std::vector<Waiter>* turn) {
  const Clock& clock = context.clock();
  const Slice::Options slice{.clock = &clock,
                             .duration_us = kScanTurnUs,
                             .has_spare_memory = context.memory().HasPlenty(Account::kScans)};
  const uint64_t until_us = clock.MonotonicUs() + kScanTurnUs;
  size_t started = 0;
  for (size_t bytes = 0; started < turn->size() && bytes < kScanTurnBytes;) {
    ScanWork& work = *(*turn)[started++].work;
    work.Start(view);
    work.RunSlice(slice);
    if (!work.has_ended() || clock.MonotonicUs() >= until_us) break;
    bytes += work.output.size_bytes();
  }
  return started;
}

void ScanQueue::EndTurn(uint64_t id, std::vector<Waiter> turn, size_t started) {
  Connection& connection = connections_.at(id);
  connection.waiters.insert(connection.waiters.begin(), std::move_iterator(turn.begin() + started),
                            std::move_iterator(turn.end()));
  connection.long_scans += started;
  for (size_t i = 0; i < started; ++i) long_scans_.Add(turn[i].reply, std::move(turn[i].work));
  connection.has_turn = false;
  Continue(id);
}

void ScanQueue::OnEnded(const Reply& reply) {
  Connection& connection = connections_.at(reply.connection());
  --connection.long_scans;
  connection.unsent.push_back(reply);
  Continue(reply.connection());
}

// Takes the scans of a client that has stopped reading out of the admission queue, so that they do
// not block other requests. That may start other requests, which append more scans.
void ScanQueue::ParkWaiters(Connection* connection) {
  for (size_t i = 0; i < connection->waiters.size(); ++i) {
    Waiter& waiter = connection->waiters[i];
    if (waiter.is_parked) continue;
    Status why = waiter.reply.LeaveAdmission(waiter.reply.consumer());
    waiter.is_parked = why.ok();
    if (waiter.is_parked) continue;
    // The answer to the ping may still be on its way.
    if (context_->clock().MonotonicUs() < connection->began_us + kUsPerSecond) return;
    const Reply reply = std::move(waiter.reply);
    connection->waiters.erase(connection->waiters.begin() + i--);
    reply.Fail(std::move(why));
  }
}

}  // namespace keel::server_api
