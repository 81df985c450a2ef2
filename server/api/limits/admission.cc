#include "server/api/limits/admission.h"

#include <algorithm>
#include <utility>

#include "server/api/translate/errors.h"

namespace keel::server_api {

namespace {

constexpr uint64_t kAdmissionTickUs = 20'000;
// A connection keeps its share for this many ticks after its last request.
constexpr uint64_t kIdleTicksMax = 5;
// A tick counts as at most this much busy time, because the process may have been paused.
constexpr uint64_t kBusyTickUsMax = 100'000;
// Each share is at least 1/kSharesMax of the total, so that a busy client can still fill batches
// when a thousand mostly idle clients are active too.
constexpr size_t kSharesMax = 32;
// The waiting requests may total this many times running_bytes_max.
constexpr size_t kWaitingFactor = 16;
// A flood ends when its connection has kept to its share for this many ticks.
constexpr uint64_t kFloodTicks = 50;
// The extra time that a request may wait while no request finishes, as during an election.
constexpr uint64_t kPauseUsMax = 4'000'000;
constexpr size_t kRefusalsPerTask = 32;

}  // namespace

void AdmissionQueue::Add(const Arrival& arrival, std::shared_ptr<Request> request) {
  if (users_.empty()) {
    SetActiveQueues(++group_->active_queues);
    TickLater();
  }
  User& user = users_[arrival.user];
  Connection& connection = user.connections[arrival.connection];
  connection.user = &user;
  connection.used_in_tick = tick_;
  request->cost_bytes_ = arrival.size_bytes + kOverheadBytes;
  const size_t open_bytes = connection.running_bytes + connection.waiting_bytes;
  connection.peak_bytes = std::max(connection.peak_bytes, open_bytes + request->cost_bytes_);
  if (connection.waiters.empty() && total_.running_bytes < room_bytes_ && HasRoom(user) &&
      HasRoom(connection)) {
    return Start(&connection, request.get());
  }
  if (Floods(connection) && open_bytes >= ShareBytes(connection)) {
    connection.floods_until_tick = tick_ + kFloodTicks;
    return Refuse(request.get(), "this connection has far more requests than its share");
  }
  if (!MayWait(connection)) return Refuse(request.get(), "its queue is full");
  if (Status why = request->ReserveMemory(); !why.ok()) return request->Refuse(std::move(why));
  const uint64_t now_us = clock_->MonotonicUs();
  const uint64_t queue_us = options_.queue_ms_max * 1'000;
  uint64_t until_us = now_us + queue_us + kPauseUsMax;
  // Wait for at most half of the time until the client's deadline. The other half is left for
  // executing the request, or for the refusal to reach the client.
  if (arrival.deadline_us != 0) until_us = std::min(until_us, now_us / 2 + arrival.deadline_us / 2);
  Count(&connection, &Usage::waiting_bytes, request->cost_bytes_);
  connection.waiters.push_back({std::move(request), until_us, busy_us_ + queue_us});
  connection.until_us_min = std::min(connection.until_us_min, until_us);
  MarkReady(&connection);
  StartWaiters();
}

void AdmissionQueue::Finish(Request* request) {
  Connection* const connection = std::exchange(request->running_on_, nullptr);
  if (connection == nullptr) return;
  Count(connection, &Usage::running_bytes, -request->cost_bytes_);
  connection->used_in_tick = tick_;
  finished_in_tick_ = true;
  MarkReady(connection);
  StartWaiters();
}

void AdmissionQueue::Clear() {
  late_.clear();
  for (auto& [name, user] : users_) {
    for (auto& [id, connection] : user.connections) {
      Count(&connection, &Usage::waiting_bytes, -connection.waiting_bytes);
      connection.waiters.clear();
    }
  }
}

void AdmissionQueue::SetActiveQueues(size_t count) {
  active_queues_ = count;
  room_bytes_ = std::max<size_t>(options_.running_bytes_max / count, 1);
}

// A user or connection without running requests may always start one, however large it is.
bool AdmissionQueue::HasRoom(const User& user) const {
  return user.running_bytes * std::min(users_.size(), kSharesMax) < room_bytes_;
}

bool AdmissionQueue::HasRoom(const Connection& connection) const {
  if (Floods(connection) && connection.running_bytes >= ordinary_bytes_ / 8) return false;
  return connection.running_bytes < ShareBytes(connection);
}

// A connection counts as flooding only while other clients are active, because it harms nobody
// otherwise.
bool AdmissionQueue::Floods(const Connection& connection) const {
  return tick_ < connection.floods_until_tick && ordinary_bytes_ > 0;
}

// Marks a connection as flooding if it has more waiting requests than could ever run at once, and
// their size is at least twice the load of all ordinary connections. Both must hold for three
// quarters of queue_ms_max.
void AdmissionQueue::DetectFloods() {
  const size_t others_bytes = ordinary_bytes_;
  size_t own_bytes = 0;
  for (auto& [name, user] : users_) {
    for (auto& [id, connection] : user.connections) {
      const bool is_large = connection.waiters.size() * kOverheadBytes > options_.running_bytes_max;
      if (!is_large || others_bytes == 0 || connection.waiting_bytes < 2 * others_bytes) {
        connection.floods_at_busy_us = 0;
      } else if (connection.floods_at_busy_us == 0) {
        connection.floods_at_busy_us = busy_us_ + options_.queue_ms_max * 1'000 * 3 / 4;
      } else if (busy_us_ >= connection.floods_at_busy_us) {
        connection.floods_until_tick = tick_ + kFloodTicks;
      }
      const size_t peak_bytes =
          std::exchange(connection.peak_bytes, connection.running_bytes + connection.waiting_bytes);
      if (!is_large && tick_ >= connection.floods_until_tick) {
        own_bytes += std::max(peak_bytes, kOverheadBytes);
      }
    }
  }
  const size_t before_bytes = std::exchange(own_ordinary_bytes_, own_bytes);
  ordinary_bytes_ = (group_->ordinary_bytes += own_bytes - before_bytes);
}

size_t AdmissionQueue::ShareBytes(const Connection& connection) const {
  const size_t shares = 2 * active_queues_ * users_.size() * connection.user->connections.size();
  return std::max<size_t>(options_.running_bytes_max / std::min(shares, kSharesMax), 1);
}

// Once the queue is half full, it accepts only clients that use less than their fair share.
bool AdmissionQueue::MayWait(const Connection& connection) const {
  const size_t half_bytes = options_.running_bytes_max * kWaitingFactor / 2;
  const size_t waiting_bytes = group_->waiting_bytes;
  if (waiting_bytes < half_bytes) return true;
  const size_t user_bytes = half_bytes / (active_queues_ * users_.size());
  return waiting_bytes < 2 * half_bytes && connection.user->waiting_bytes < 2 * user_bytes &&
         connection.waiting_bytes < user_bytes / connection.user->connections.size();
}

void AdmissionQueue::Count(Connection* connection, size_t Usage::* counter, ptrdiff_t bytes) {
  connection->*counter += bytes;
  connection->user->*counter += bytes;
  total_.*counter += bytes;
  if (counter == &Usage::waiting_bytes) group_->waiting_bytes += bytes;
}

void AdmissionQueue::Start(Connection* connection, Request* request) {
  request->running_on_ = connection;
  Count(connection, &Usage::running_bytes, request->cost_bytes_);
  request->Start();
}

// Skipping a connection or user without room is safe: it has a running request, and Finish calls
// this function again.
void AdmissionQueue::MarkReady(Connection* connection) {
  User* const user = connection->user;
  if (!connection->is_ready && !connection->waiters.empty() && HasRoom(*connection)) {
    connection->is_ready = true;
    user->ready.push_back(connection);
  }
  if (!user->is_ready && !user->ready.empty() && HasRoom(*user)) {
    user->is_ready = true;
    ready_.push_back(user);
  }
}

void AdmissionQueue::StartWaiters() {
  // A request may finish inside its Start.
  if (std::exchange(is_starting_, true)) return;
  while (!ready_.empty() && total_.running_bytes < room_bytes_) {
    User* const user = ready_.front();
    Connection* const connection = user->ready.front();
    ready_.pop_front();
    user->ready.pop_front();
    user->is_ready = connection->is_ready = false;
    if (!connection->waiters.empty()) {
      const std::shared_ptr<Request> request = std::move(connection->waiters.front().request);
      connection->waiters.pop_front();
      Count(connection, &Usage::waiting_bytes, -request->cost_bytes_);
      Start(connection, request.get());
    }
    MarkReady(connection);
  }
  is_starting_ = false;
}

void AdmissionQueue::Refuse(Request* request, const std::string& reason) {
  ++refused_;
  request->Refuse(TooManyRequests("this member is overloaded, and " + reason +
                                  ": try again, with fewer requests at a time"));
}

void AdmissionQueue::CollectLate(Connection* connection, uint64_t now_us) {
  std::list<Waiter>& waiters = connection->waiters;
  const auto remove = [&](std::list<Waiter>::iterator waiter) {
    Count(connection, &Usage::waiting_bytes, -waiter->request->cost_bytes_);
    late_.push_back(std::move(waiter->request));
    return waiters.erase(waiter);
  };
  while (!waiters.empty() && waiters.front().until_busy_us <= busy_us_) remove(waiters.begin());
  // The waiters are not sorted by deadline. Scanning all of them takes milliseconds, so scan only
  // when the earliest deadline has passed.
  if (now_us < connection->until_us_min) return;
  connection->until_us_min = UINT64_MAX;
  for (auto waiter = waiters.begin(); waiter != waiters.end();) {
    if (waiter->until_us <= now_us) {
      waiter = remove(waiter);
    } else {
      connection->until_us_min = std::min(connection->until_us_min, waiter++->until_us);
    }
  }
}

// Thousands of requests may be late at once, so other tasks run between their refusals.
void AdmissionQueue::RefuseLate() {
  for (size_t i = 0; i < kRefusalsPerTask && !late_.empty(); ++i) {
    const std::shared_ptr<Request> request = std::move(late_.front());
    late_.pop_front();
    Refuse(request.get(), "the request has waited too long");
  }
  if (!late_.empty()) executor_->Post(alive_.Guard([this] { RefuseLate(); }));
}

void AdmissionQueue::TickLater() {
  tick_began_us_ = clock_->MonotonicUs();
  executor_->PostAfter(kAdmissionTickUs, alive_.Guard([this] { Tick(); }));
}

// Refuses the requests that have waited too long, and forgets idle connections and users.
void AdmissionQueue::Tick() {
  ++tick_;
  const uint64_t now_us = clock_->MonotonicUs();
  if (std::exchange(finished_in_tick_, false)) {
    busy_us_ += std::min(now_us - tick_began_us_, kBusyTickUsMax);
  }
  DetectFloods();
  const bool is_refusing = !late_.empty();
  for (auto& [name, user] : users_) {
    for (auto& entry : user.connections) CollectLate(&entry.second, now_us);
    std::erase_if(user.connections, [this](const auto& entry) {
      const Connection& connection = entry.second;
      return connection.running_bytes + connection.waiting_bytes == 0 && !connection.is_ready &&
             tick_ >
                 std::max(connection.used_in_tick + kIdleTicksMax, connection.floods_until_tick);
    });
  }
  std::erase_if(users_, [](const auto& entry) { return entry.second.connections.empty(); });
  if (users_.empty()) {
    --group_->active_queues;
    group_->ordinary_bytes -= std::exchange(own_ordinary_bytes_, 0);
  } else {
    SetActiveQueues(group_->active_queues);
    TickLater();
  }
  if (!is_refusing) RefuseLate();
}

}  // namespace keel::server_api
