#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "api/keel/history.pb.h"
#include "base/coding.h"
#include "base/timestamp.h"
#include "kv/read/key_history.h"
#include "server/api/scan/scan_queue.h"
#include "server/api/services/add_services.h"
#include "server/api/services/methods.h"

namespace keel::server_api {

namespace {

constexpr int64_t kPageChangesDefault = 100;
constexpr int64_t kPageChangesMax = 1000;

int64_t ToNumber(Revision revision) { return static_cast<int64_t>(revision.value()); }

void WriteStart(const kv::HistoryStart& from, api::HistoryStart* to) {
  to->set_revision(ToNumber(from.revision));
  to->set_time_ms(static_cast<int64_t>(from.time_ms));
}

Status CheckMayRead(const kv::ReadView& view, const kv::Origin& origin, const kv::KeyRange& keys) {
  return StatusOf(view.auth().CheckKeys(origin, keys, kv::AuthState::Access::kRead));
}

Result<kv::HistoryExtent> ReadExtent(const kv::ReadView& view, const kv::KeyRange& keys) {
  Result<kv::HistoryExtent> extent = kv::HistoryExtent::Of(view, keys);
  return extent.ok() ? extent : ReadFailure(extent.status());
}

template <class Response>
Status EndWithReply(const ApiContext& context, const kv::ReadView& view, Response* response,
                    Scan::Output* output) {
  *response->mutable_header() = context.Header(view.revision());
  output->EndWith(net::SerializeMessage(*response));
  return {};
}

void WriteVersion(kv::PastChange::Version* from, api::KeyVersion* to) {
  to->set_value(std::move(from->kv.value));
  to->set_value_size(static_cast<int64_t>(from->value_bytes));
  to->set_create_revision(ToNumber(from->kv.create));
  to->set_mod_revision(ToNumber(from->kv.mod));
  to->set_version(static_cast<int64_t>(from->kv.version));
  to->set_lease(static_cast<int64_t>(from->kv.lease.value()));
  to->set_expires_at_ms(static_cast<int64_t>(from->kv.expires_at_ms));
}

void WriteChange(kv::PastChange* from, api::KeyChange* to) {
  to->set_key(std::move(from->key));
  to->set_revision(ToNumber(from->revision));
  to->set_time_ms(static_cast<int64_t>(from->origin.time_ms));
  to->set_user(std::move(from->origin.user));
  to->set_note(std::move(from->origin.note));
  if (from->before.has_value()) WriteVersion(&*from->before, to->mutable_before());
  if (from->after.has_value()) WriteVersion(&*from->after, to->mutable_after());
}

class ChangesScan final : public Scan {
 public:
  ChangesScan(ApiContext* context, kv::ChangePageReader::Options options, kv::Origin origin)
      : context_(context), options_(std::move(options)), origin_(std::move(origin)) {}

  [[nodiscard]] Status Start(const kv::ReadView& view) override {
    KEEL_RETURN_IF_ERROR(CheckMayRead(view, origin_, options_.keys));
    KEEL_RETURN_IF_ERROR(StatusOf(view.CheckRevision(view.revision())));
    view_ = &view;
    options_.start = std::max(options_.start, {.revision = view.revision()});
    KEEL_ASSIGN_OR_RETURN(options_.extent, ReadExtent(view, options_.keys));
    options_.after = std::max(options_.after, options_.extent.start.revision);
    reader_.emplace(view, options_);
    return {};
  }

  [[nodiscard]] Status Continue(Slice* slice, Output* output) override {
    while (!reader_->done()) {
      if (slice->is_over()) return {};
      const Result<size_t> bytes = reader_->Step();
      if (!bytes.ok()) return ReadFailure(bytes.status());
      slice->CountStep(*bytes);
    }
    api::ChangesResponse response;
    for (kv::PastChange& change : reader_->changes()) WriteChange(&change, response.add_changes());
    if (const std::optional<kv::ChangePosition> next = reader_->next()) {
      AppendVarint64(response.mutable_next_page_token(), next->revision.value());
      AppendVarint32(response.mutable_next_page_token(), next->sub);
    }
    WriteStart(options_.extent.start, response.mutable_start());
    context_->counts().AddRead(1);
    return EndWithReply(*context_, *view_, &response, output);
  }

  [[nodiscard]] size_t held_bytes() const override { return reader_->held_bytes(); }

 private:
  ApiContext* const context_;
  kv::ChangePageReader::Options options_;
  const kv::Origin origin_;
  const kv::ReadView* view_ = nullptr;
  std::optional<kv::ChangePageReader> reader_;
};

// Makes a reply by work that is short, but may wait for the disk.
template <class Response>
class ShortScan final : public Scan {
 public:
  using Answer = std::function<Status(const kv::ReadView&, Response*)>;
  ShortScan(ApiContext* context, Answer answer) : context_(context), answer_(std::move(answer)) {}

  [[nodiscard]] Status Start(const kv::ReadView& view) override {
    view_ = &view;
    return StatusOf(view.CheckRevision(view.revision()));
  }

  [[nodiscard]] Status Continue(Slice* /*slice*/, Output* output) override {
    Response response;
    KEEL_RETURN_IF_ERROR(answer_(*view_, &response));
    return EndWithReply(*context_, *view_, &response, output);
  }

 private:
  ApiContext* const context_;
  const Answer answer_;
  const kv::ReadView* view_ = nullptr;
};

Result<kv::ChangePageReader::Options> ToPageOptions(const api::ChangesRequest& message) {
  if (message.key().empty()) return StatusOf(kv::KvError::kEmptyKey);
  if (std::min({message.min_revision(), message.max_revision(), message.limit(),
                message.value_bytes_max()}) < 0) {
    return InvalidArgument("revisions and limits must not be negative; 0 means no bound");
  }
  const auto newest = static_cast<uint64_t>(message.max_revision());
  const int64_t limit = message.limit() == 0 ? kPageChangesDefault : message.limit();
  kv::ChangePageReader::Options options{
      .keys = {message.key(), message.range_end()},
      .start = {.revision = Revision(newest == 0 ? UINT64_MAX : newest)},
      .after = Revision(static_cast<uint64_t>(std::max<int64_t>(message.min_revision() - 1, 0))),
      .changes_max = static_cast<size_t>(std::min(limit, kPageChangesMax))};
  if (message.value_bytes_max() != 0) {
    options.value_bytes_max = static_cast<size_t>(message.value_bytes_max());
  }
  if (message.keys_only()) options.value_bytes_max = 0;
  if (message.page_token().empty()) return options;
  ByteReader token(message.page_token());
  uint64_t revision = 0;
  uint32_t sub = 0;
  if (!token.ReadVarint64(&revision) || !token.ReadVarint32(&sub) || !token.AtEnd()) {
    return InvalidArgument("invalid page_token: pass the next_page_token of the previous reply");
  }
  options.start = std::max(options.start, {Revision(revision), sub});
  return options;
}

void ListChanges(const PartsPtr& parts, const api::ChangesRequest& message, const Caller& caller,
                 const Reply& reply) {
  reply.trace()->SetKey(message.key());
  Result<kv::ChangePageReader::Options> options = ToPageOptions(message);
  if (!options.ok()) return reply.Fail(options.status());
  parts->scans->AddAfterRead(reply, std::make_unique<ChangesScan>(
                                        parts->context.get(), std::move(*options), caller.origin));
}

Result<kv::TimeJumps::Span> FindTimeSpan(const kv::ReadView& view,
                                         const kv::TimeJumps::Search& search) {
  // For the caller the time is past, but the cluster's clock has not reached it.
  if (search.end_ms + kv::kCallerSkewMsMax < search.caller_ms && search.end_ms < search.time_ms &&
      search.time_ms <= search.caller_ms) {
    return FailedPrecondition("the time " + FormatTimestamp(search.time_ms) +
                              " is ambiguous, because the cluster's clock shows " +
                              FormatTimestamp(search.end_ms) + " and yours " +
                              FormatTimestamp(search.caller_ms) +
                              ": correct the wrong clock, or give a revision instead of a time");
  }
  return view.time_jumps().Find(search);
}

void FindRevision(const PartsPtr& parts, const api::RevisionAtRequest& message,
                  const Caller& caller, const Reply& reply) {
  if (message.time_ms() < 0) return reply.Fail(InvalidArgument("time_ms must not be negative"));
  auto answer = [message, origin = caller.origin, now_ms = parts->context->node().TimeMs()](
                    const kv::ReadView& view, api::RevisionAtResponse* response) -> Status {
    const kv::KeyRange keys{message.key(), message.range_end()};
    if (!keys.begin.empty()) KEEL_RETURN_IF_ERROR(CheckMayRead(view, origin, keys));
    KEEL_ASSIGN_OR_RETURN(const kv::HistoryExtent extent, ReadExtent(view, keys));
    const kv::TimeJumps::Search search{.time_ms = static_cast<uint64_t>(message.time_ms()),
                                       .end_ms = std::max(now_ms, view.clock().time_ms),
                                       .caller_ms = message.caller_time_ms()};
    // With the time 0, callers ask only where the history begins.
    KEEL_ASSIGN_OR_RETURN(const auto span,
                          search.time_ms == 0 ? kv::TimeJumps::Span() : FindTimeSpan(view, search));
    const auto found = kv::FindStateAt(view, extent, search.time_ms, span.revisions);
    if (!found.ok()) return ReadFailure(found.status());
    response->set_revision(ToNumber(found->revision));
    response->set_time_ms(static_cast<int64_t>(found->time_ms));
    WriteStart(extent.start, response->mutable_start());
    return {};
  };
  parts->scans->AddAfterRead(reply, std::make_unique<ShortScan<api::RevisionAtResponse>>(
                                        parts->context.get(), std::move(answer)));
}

void KeepHistory(const PartsPtr& parts, const api::KeepRequest& message, const Caller& caller,
                 const Reply& reply) {
  if (message.for_ms() < 0 || message.versions() < 0) {
    return reply.Fail(InvalidArgument("for_ms and versions must not be negative"));
  }
  const kv::KeepHistoryOp op{.prefix = message.prefix(),
                             .for_ms = static_cast<uint64_t>(message.for_ms()),
                             .versions = static_cast<uint64_t>(message.versions())};
  parts->proposer.Propose({.command = {caller.origin, op}, .essential = true, .reply = reply},
                          [reply](const Result<node::Applied>& applied) {
                            if (!applied.ok()) return reply.Fail(applied.status());
                            api::KeepResponse response;
                            *response.mutable_header() = reply.Header(applied->outcome.revision);
                            reply.Send(response);
                          });
}

void ListKept(const PartsPtr& parts, const api::ListKeptRequest& /*message*/, const Caller& caller,
              const Reply& reply) {
  auto answer = [origin = caller.origin](const kv::ReadView& view,
                                         api::ListKeptResponse* response) -> Status {
    const auto all = kv::KeepRules::Load(view.engine(), view.snapshot());
    if (!all.ok()) return ReadFailure(all.status());
    const auto queues = kv::LoadKeptQueues(view.engine(), view.snapshot());
    if (!queues.ok()) return ReadFailure(queues.status());
    for (const kv::KeepRule& rule : all->rules) {
      if (!CheckMayRead(view, origin, kv::PrefixRange(rule.prefix)).ok()) continue;
      api::KeptPrefix* const kept = response->add_prefixes();
      kept->set_prefix(rule.prefix);
      kept->set_for_ms(static_cast<int64_t>(rule.for_ms));
      kept->set_versions(static_cast<int64_t>(rule.versions));
      WriteStart(kv::StartOf(rule, *queues), kept->mutable_start());
    }
    return {};
  };
  parts->scans->AddAfterRead(reply, std::make_unique<ShortScan<api::ListKeptResponse>>(
                                        parts->context.get(), std::move(answer)));
}

}  // namespace

void AddHistory(const PartsPtr& parts, net::MethodTable* methods) {
  methods->AddUnary("/keel.api.History/Changes",
                    Unary<api::ChangesRequest>(parts, {}, ListChanges));
  methods->AddUnary("/keel.api.History/RevisionAt",
                    Unary<api::RevisionAtRequest>(parts, {}, FindRevision));
  methods->AddUnary("/keel.api.History/Keep",
                    Unary<api::KeepRequest>(parts, {.access = Access::kRoot}, KeepHistory));
  methods->AddUnary("/keel.api.History/ListKept", Unary<api::ListKeptRequest>(parts, {}, ListKept));
}

}  // namespace keel::server_api
