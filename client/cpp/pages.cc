#include "keel/pages.h"

#include <algorithm>
#include <utility>

#include "client/cpp/core/dispatcher.h"

namespace keel {

struct Pages::State {
  // Returns nothing after the last page.
  [[nodiscard]] std::optional<GetRequest> PlanFetch();
  void OnFetched(Result<GetResult> page);
  [[nodiscard]] bool RepeatsEmptyKey() const;

  Kv kv;
  GetRequest next;
  uint64_t left = 0;  // the rest of the request's own limit; 0 means no limit
  GetResult fetched = {};
  size_t position = 0;  // of the next key in the page
  uint64_t count = 0;
  bool has_fetched = false;
  bool last_page = false;
  bool finished = false;
  Status status = {};
};

Pages::Pages(Kv kv, GetRequest request, uint64_t page_size)
    : state_(std::make_shared<State>(State{std::move(kv), std::move(request)})) {
  State& state = *state_;
  state.left = std::exchange(state.next.limit, page_size);
  if (page_size == 0) {
    state.status = InvalidArgument("the size of a page must be at least 1");
  } else if (state.next.order_by != GetRequest::Target::kKey) {
    // All keys would have to be read before the first page.
    state.status = InvalidArgument("List() can sort only by key: use Get() for other orders");
  }
  state.finished = !state.status.ok();
}

Revision Pages::revision() const { return state_->next.revision; }
uint64_t Pages::count() const { return state_->count; }
const Dispatcher& Pages::core() const { return *state_->kv.view().core; }

Pages::Iterator Pages::begin() {
  if (!current_.has_value()) Advance();
  return Iterator(this);
}

void Pages::Advance() {
  if (current_.has_value() && !current_->ok()) return current_.reset();
  current_.reset();
  State& state = *state_;
  while (!state.finished && state.position >= state.fetched.kvs.size()) {
    if (std::optional<GetRequest> request = state.PlanFetch())
      state.OnFetched(state.kv.Get(std::move(*request)));
  }
  if (!state.finished) current_.emplace(std::move(state.fetched.kvs[state.position++]));
  if (!state.status.ok()) current_.emplace(state.status);
}

Operation Pages::StartNext(const std::shared_ptr<State>& state, Done<Page> done) {
  auto report = [state, done = std::move(done)]() mutable {
    state->status.ok() ? done(std::exchange(state->fetched.kvs, {})) : done(state->status);
  };
  std::optional<GetRequest> request = state->PlanFetch();
  if (!request.has_value()) {
    Dispatcher* const core = state->kv.view().core;
    core->process().IsForked() ? report() : core->Defer(std::move(report));
    return {};
  }
  return state->kv.StartGet(std::move(*request),
                            [state, report = std::move(report)](Result<GetResult> page) mutable {
                              state->OnFetched(std::move(page));
                              report();
                            });
}

// In a view, a range from "\0" includes the empty key, so the page after that key has it again.
bool Pages::State::RepeatsEmptyKey() const {
  return has_fetched && next.order != GetRequest::Order::kDescend &&
         next.range.begin == KeyRange::All().begin;
}

std::optional<GetRequest> Pages::State::PlanFetch() {
  position = 0;
  fetched.kvs.clear();
  if (last_page) finished = true;
  if (finished) return std::nullopt;
  GetRequest request = next;
  if (left != 0) request.limit = std::min(left, request.limit);
  if (RepeatsEmptyKey()) ++request.limit;
  return request;
}

void Pages::State::OnFetched(Result<GetResult> page) {
  if (!page.ok()) {
    status = page.status();
    finished = true;
    return;
  }
  fetched = std::move(*page);
  if (RepeatsEmptyKey())
    std::erase_if(fetched.kvs, [](const KeyValue& each) { return each.key.empty(); });
  has_fetched = true;
  if (std::exchange(next.with_count, false)) count = fetched.count;
  if (next.revision.IsNone()) next.revision = fetched.header.revision;
  last_page = !fetched.more || next.range.IsOne();
  if (left != 0) {
    left -= std::min<uint64_t>(left, fetched.kvs.size());
    if (left == 0) last_page = true;
  }
  if (fetched.kvs.empty()) {
    finished = true;
  } else if (next.order == GetRequest::Order::kDescend) {
    // The end "\0" would mean that the range has no end.
    if (fetched.kvs.back().key == KeyRange::All().begin) last_page = true;
    next.range.end = fetched.kvs.back().key;
  } else {
    // The smallest key that is greater than the last one.
    next.range.begin = fetched.kvs.back().key + '\0';
  }
}

}  // namespace keel
