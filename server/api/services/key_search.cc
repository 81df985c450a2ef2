#include "server/api/services/key_search.h"

#include <memory>
#include <utility>

#include "kv/read/range_reader.h"
#include "server/api/scan/scan.h"
#include "server/api/translate/errors.h"

namespace keel::server_api {

namespace {

constexpr uint64_t kSearchSliceUs = 1'000;

struct KeySearch {
  PartsPtr parts;
  std::string user;
  std::string turn;
  ViewPtr view;
  kv::RangeRequest request;
  OnceCallback<Result<FirstKey>> done;
  kv::RangeCollector collector{*view, request, {}};
};

void ContinueSearch(std::unique_ptr<KeySearch> search) {
  const ApiContext& context = *search->parts->context;
  Status status;
  for (Slice slice({.clock = &context.clock(), .duration_us = kSearchSliceUs});
       status.ok() && !search->collector.done();) {
    if (slice.is_over()) {
      const std::string user = search->user;
      return context.workers().Post(&context.pool(), user, [search = std::move(search)]() mutable {
        ContinueSearch(std::move(search));
      });
    }
    const Result<size_t> bytes = search->collector.Step();
    status = bytes.status();
    slice.CountStep(bytes.ok() ? *bytes : 0);
  }
  search->parts->shared->user_turns.Leave(search->turn);
  if (!status.ok()) return std::move(search->done)(std::move(status));
  kv::RangeResult result = search->collector.TakeResult();
  FirstKey first{.view = search->view};
  if (!result.kvs.empty()) first.kv = std::move(result.kvs.front());
  std::move(search->done)(std::move(first));
}

}  // namespace

std::string ReadTurnOf(const std::string& kind, const Caller& caller) {
  return kind + " " + caller.consumer();
}

void FindFirstKey(const PartsPtr& parts, const Caller& caller,
                  std::function<std::optional<kv::RangeRequest>()> make_request,
                  OnceCallback<Result<FirstKey>> done) {
  const std::string turn = ReadTurnOf("search", caller);
  auto start = [parts, user = caller.consumer(), turn, origin = caller.origin,
                make_request = std::move(make_request), done = std::move(done)]() mutable {
    std::optional<kv::RangeRequest> request = make_request();
    if (!request.has_value()) return parts->shared->user_turns.Leave(turn);
    request->skip_count = true;
    const ViewPtr view = parts->context->view();
    Status why = CheckCurrent(view);
    if (why.ok())
      why = StatusOf(view->auth().CheckKeys(origin, request->keys, kv::AuthState::Access::kRead));
    if (!why.ok()) parts->shared->user_turns.Leave(turn);
    parts->context->ToPool(user, [parts, user, turn, view, why, request = *std::move(request),
                                  done = std::move(done)]() mutable {
      if (!why.ok()) return std::move(done)(why);
      // NOLINTNEXTLINE(modernize-make-unique): with clang 14, it cannot make an aggregate.
      ContinueSearch(std::unique_ptr<KeySearch>(
          new KeySearch{parts, user, turn, view, std::move(request), std::move(done)}));
    });
  };
  parts->shared->user_turns.Run(turn, &parts->context->client_thread(), std::move(start));
}

}  // namespace keel::server_api
