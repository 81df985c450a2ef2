#include "server/api/call/read_queue.h"

#include <utility>
#include <variant>

#include "base/check.h"
#include "server/api/translate/errors.h"

namespace keel::server_api {

Status CheckCurrent(const Result<ViewPtr>& view) {
  if (!view.ok()) return view.status();
  const bool is_fenced = (*view)->fence() == kv::Fence::kReadsAndWrites;
  return is_fenced ? StatusOf(kv::KvError::kFenced) : Status();
}

void ReadQueue::Add(ViewDone done, Trace* trace) {
  if (is_closed_) return;
  ClientThread& client_thread = context_->client_thread();
  KEEL_CHECK(client_thread.IsCurrent()) << "only the client thread may read";
  if (waiting_ == kWaitingMax) {
    return client_thread.Post([done = std::move(done)]() mutable {
      std::move(done)(StatusOf(raft::ReadRefusal::kTooMany));
    });
  }
  if (batch_.empty()) client_thread.Post([this] { Submit(); });
  batch_.push_back({.done = std::move(done), .trace = trace});
  ++waiting_;
}

void ReadQueue::Submit() {
  node::Node::RequestBatch request;
  request.reads.emplace_back([this, context = context_, readers = std::exchange(batch_, {})](
                                 const node::ReadOutcome& outcome,
                                 const node::ReadTimes& times) mutable {
    context->client_thread().Post([this, readers = std::move(readers), outcome, times]() mutable {
      Answer(std::move(readers), outcome, times);
    });
  });
  context_->node().Submit(std::move(request));
}

void ReadQueue::Answer(std::vector<Reader> readers, const node::ReadOutcome& outcome,
                       const node::ReadTimes& times) {
  waiting_ -= readers.size();
  const auto* refusal = std::get_if<raft::ReadRefusal>(&outcome);
  const auto view = refusal != nullptr ? Result<ViewPtr>(StatusOf(*refusal))
                                       : Result<ViewPtr>(std::get<ViewPtr>(outcome));
  for (Reader& reader : readers) {
    if (reader.trace != nullptr) reader.trace->Note(times);
    std::move(reader.done)(view);
  }
}

void ReadQueue::Close() {
  is_closed_ = true;
  batch_.clear();
}

}  // namespace keel::server_api
