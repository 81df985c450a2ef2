#include "tools/keelctl/calls/bulk_writer.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <deque>
#include <string>
#include <utility>

#include "base/mutex.h"
#include "client/cpp/core/raw.h"
#include "keel/types.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/transactions.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

constexpr size_t kBulkInFlightMax = 16;
constexpr std::chrono::milliseconds kBulkPollInterval(20);
// The writer retries a write for at least this long, which is longer than an election takes.
constexpr keel::Milliseconds kWaitTimeout(30'000);

keel::Options OptionsFor(const CallsOptions& options) {
  keel::Options out = ToClientOptions(options);
  out.timeout = std::max(kWaitTimeout, out.timeout);
  return out;
}

// Splits a transaction that a server has refused as too large (see IsTooLarge) into two halves. If
// it has only one key, returns `refusal` with that key added to the message. The transaction must
// have no compares, or only one key.
Result<std::array<api::TxnRequest, 2>> SplitTooLarge(const api::TxnRequest& request,
                                                     const Status& refusal) {
  const int size = request.success_size();
  if (size == 1) {
    return refusal.WithContext("the key " + Quote(request.success(0).request_put().key()) +
                               " and its value are larger than the server accepts: raise "
                               "--max-request-bytes on its members");
  }
  std::array<api::TxnRequest, 2> halves;
  for (int i = 0; i < size; ++i) {
    *halves.at(i < size / 2 ? 0 : 1).add_success() = request.success(i);
  }
  return halves;
}

}  // namespace

struct BulkWriter::State {
  mutable Mutex mutex;
  ConditionVariable changed;
  // For each transaction from number `done` on: how many of its parts are not executed yet.
  std::deque<size_t> parts KEEL_GUARDED_BY(mutex);
  uint64_t done KEEL_GUARDED_BY(mutex) = 0;
  size_t in_flight KEEL_GUARDED_BY(mutex) = 0;
  Status failure KEEL_GUARDED_BY(mutex);

  void FinishPart(uint64_t number) KEEL_REQUIRES(mutex) {
    if (--parts.at(number - done) > 0) return;
    --in_flight;
    while (!parts.empty() && parts.front() == 0) {
      parts.pop_front();
      ++done;
    }
  }
};

BulkWriter::BulkWriter(const CallsOptions& options)
    : state_(std::make_unique<State>()),
      client_(std::make_unique<keel::Client>(OptionsFor(options))) {}

BulkWriter::~BulkWriter() = default;

void BulkWriter::Start(uint64_t number, std::shared_ptr<const api::TxnRequest> request, bool once) {
  std::string bytes = request->SerializeAsString();
  const std::string path(TxnMethodFor(*request));
  const keel::RawOptions options{.retry = once ? keel::Retry::kOnce : keel::Retry::kIdempotent};
  keel::StartRaw(*client_, path, std::move(bytes), options,
                 [this, number, request = std::move(request),
                  once](const Result<std::string>& answer) mutable {
                   if (once && keel::IsOutcomeUnknown(answer.status())) {
                     return Start(number, std::move(request), /*once=*/false);
                   }
                   OnAnswer(number, *request, answer.status());
                 });
}

void BulkWriter::OnAnswer(uint64_t number, const api::TxnRequest& request, Status status) {
  if (keel::IsTooLarge(status)) {
    const auto halves = SplitTooLarge(request, status);
    if (halves.ok()) {
      {
        const MutexLock lock(&state_->mutex);
        ++state_->parts.at(number - state_->done);
      }
      for (const api::TxnRequest& half : *halves) {
        Start(number, std::make_shared<const api::TxnRequest>(half), /*once=*/true);
      }
      return;
    }
    status = halves.status();
  }
  const MutexLock lock(&state_->mutex);
  if (status.ok()) {
    state_->FinishPart(number);
  } else if (state_->failure.ok()) {
    state_->failure = std::move(status);
  }
  state_->changed.NotifyOne();
}

Status BulkWriter::AwaitFewerThan(size_t count) {
  const MutexLock lock(&state_->mutex);
  while (state_->failure.ok() && state_->in_flight >= count) {
    if (interrupt::StopRequested()) return Cancelled("interrupted");
    state_->changed.WaitUntil(&state_->mutex, ConditionVariable::After(kBulkPollInterval));
  }
  return state_->failure;
}

Status BulkWriter::Send(const api::TxnRequest& request) {
  KEEL_RETURN_IF_ERROR(AwaitFewerThan(kBulkInFlightMax));
  uint64_t number = 0;
  {
    const MutexLock lock(&state_->mutex);
    number = state_->done + state_->parts.size();
    state_->parts.push_back(1);
    ++state_->in_flight;
  }
  Start(number, std::make_shared<const api::TxnRequest>(request), /*once=*/true);
  return {};
}

Status BulkWriter::Flush() { return AwaitFewerThan(1); }

uint64_t BulkWriter::done() const {
  const MutexLock lock(&state_->mutex);
  return state_->done;
}

}  // namespace keel::ctl
