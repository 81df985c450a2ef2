#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "api/keel/history.pb.h"
#include "base/coding.h"
#include "kv/read/key_history.h"
#include "server/api/scan/scan_queue.h"
#include "server/api/services/add_services.h"
#include "server/api/services/methods.h"

namespace keel::server_api {

namespace {

constexpr int64_t kPageChangesDefault = 100;
constexpr int64_t kPageChangesMax = 1000;

int64_t ToNumber(Revision revision) { return static_cast<int64_t>(revision.value()); }

Revision OldestRevision(const kv::ReadView& view) {
  return std::max(view.compacted(), Revision(1));
}

Result<int64_t> ReadTimeMs(const kv::ReadView& view, Revision revision) {
  const auto origin = view.OriginOf(revision);
  if (!origin.ok()) return ReadFailure(origin.status());
  return static_cast<int64_t>(origin->has_value() ? (*origin)->time_ms : 0);
}

// Sets the fields that both replies have, and ends the scan with the reply.
template <class Response>
Status EndWithReply(const Context& context, const kv::ReadView& view, Response* response,
                    Scan::Output* output) {
  *response->mutable_header() = context.Header(view.revision());
  KEEL_ASSIGN_OR_RETURN(const int64_t time_ms, ReadTimeMs(view, OldestRevision(view)));
  response->mutable_start()->set_revision(ToNumber(OldestRevision(view)));
  response->mutable_start()->set_time_ms(time_ms);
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
  if (from->before.has_value()) WriteVersion(&*from->before, to->mutable_before());
  if (from->after.has_value()) WriteVersion(&*from->after, to->mutable_after());
}

class ChangesScan final : public Scan {
 public:
  ChangesScan(Context* context, kv::ChangePageReader::Options options, kv::Origin origin)
      : context_(context), options_(std::move(options)), origin_(std::move(origin)) {}

  [[nodiscard]] Status Start(const kv::ReadView& view) override {
    KEEL_RETURN_IF_ERROR(
        StatusOf(view.auth().CheckKeys(origin_, options_.keys, kv::AuthState::Access::kRead)));
    KEEL_RETURN_IF_ERROR(StatusOf(view.CheckRevision(view.revision())));
    view_ = &view;
    options_.start = std::max(options_.start, {.revision = view.revision()});
    options_.after = std::max(options_.after, OldestRevision(view));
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
    context_->counts().AddRead(1);
    return EndWithReply(*context_, *view_, &response, output);
  }

  [[nodiscard]] size_t held_bytes() const override { return reader_->held_bytes(); }

 private:
  Context* const context_;
  kv::ChangePageReader::Options options_;
  const kv::Origin origin_;
  const kv::ReadView* view_ = nullptr;
  std::optional<kv::ChangePageReader> reader_;
};

// The search is short, but may wait for the disk.
class RevisionAtScan final : public Scan {
 public:
  RevisionAtScan(Context* context, uint64_t time_ms) : context_(context), time_ms_(time_ms) {}

  [[nodiscard]] Status Start(const kv::ReadView& view) override {
    view_ = &view;
    return StatusOf(view.CheckRevision(view.revision()));
  }

  [[nodiscard]] Status Continue(Slice* /*slice*/, Output* output) override {
    const Result<Revision> found = kv::FindRevisionAt(*view_, OldestRevision(*view_), time_ms_);
    if (!found.ok()) return ReadFailure(found.status());
    KEEL_ASSIGN_OR_RETURN(const int64_t time_ms, ReadTimeMs(*view_, *found));
    api::RevisionAtResponse response;
    response.set_revision(ToNumber(*found));
    response.set_time_ms(time_ms);
    return EndWithReply(*context_, *view_, &response, output);
  }

 private:
  Context* const context_;
  const uint64_t time_ms_;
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

void FindRevision(const PartsPtr& parts, const api::RevisionAtRequest& message,
                  const Caller& /*caller*/, const Reply& reply) {
  if (message.time_ms() < 0) return reply.Fail(InvalidArgument("time_ms must not be negative"));
  const auto time_ms = static_cast<uint64_t>(message.time_ms());
  parts->scans->AddAfterRead(reply,
                             std::make_unique<RevisionAtScan>(parts->context.get(), time_ms));
}

}  // namespace

void AddHistory(const PartsPtr& parts, net::MethodTable* methods) {
  methods->AddUnary("/keel.api.History/Changes",
                    Unary<api::ChangesRequest>(parts, {}, ListChanges));
  methods->AddUnary("/keel.api.History/RevisionAt",
                    Unary<api::RevisionAtRequest>(parts, {}, FindRevision));
}

}  // namespace keel::server_api
