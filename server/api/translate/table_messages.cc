#include "server/api/translate/table_messages.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "kv/table/query_reader.h"
#include "server/api/translate/errors.h"

namespace keel::server_api {

namespace {

uint64_t AsUnsigned(int64_t number) { return static_cast<uint64_t>(number); }
int64_t AsSigned(uint64_t number) { return static_cast<int64_t>(number); }

kv::IndexShape ToShape(const api::Index& from) {
  return {.fields = {from.fields().begin(), from.fields().end()}, .is_unique = from.unique()};
}

std::vector<kv::Reference> ToReferences(
    const google::protobuf::RepeatedPtrField<api::Reference>& from) {
  std::vector<kv::Reference> to;
  for (const api::Reference& one : from) to.push_back({one.field(), one.insert()});
  return to;
}

}  // namespace

kv::TableOp ToTableOp(const api::CreateTableRequest& from) {
  kv::TableOp to{.name = from.name(),
                 .is_queue = from.has_queue(),
                 .attempts_max = AsUnsigned(from.queue().max_attempts()),
                 .backoff_ms = AsUnsigned(from.queue().backoff_ms()),
                 .revives = from.revive()};
  for (const api::Index& index : from.indexes()) to.indexes.push_back(ToShape(index));
  return to;
}

kv::TableOp ToTableOp(const api::DropTableRequest& from) {
  kv::TableOp to{.action = kv::TableAction::kDrop, .name = from.name()};
  if (from.has_index()) to.indexes.push_back(ToShape(from.index()));
  return to;
}

kv::InsertOp ToInsert(api::InsertRequest* from) {
  return {.table = from->table(),
          .id = from->id(),
          .value = std::move(*from->mutable_value()),
          .references = ToReferences(from->references()),
          .after_ms = AsUnsigned(from->ttl_ms())};
}

kv::InsertOp ToEnqueue(api::EnqueueRequest* from) {
  return {.table = from->queue(),
          .value = std::move(*from->mutable_body()),
          .references = ToReferences(from->references()),
          .is_task = true,
          .after_ms = AsUnsigned(from->delay_ms())};
}

kv::UpdateOp ToUpdate(api::UpdateRequest* from) {
  kv::UpdateOp to{.table = from->table(),
                  .id = from->id(),
                  .expected = std::move(*from->mutable_expected()),
                  .set = std::move(*from->mutable_set()),
                  .base = std::move(*from->mutable_base()),
                  .remove = {from->remove().begin(), from->remove().end()},
                  .references = ToReferences(from->references()),
                  .returns_row = from->returns_row()};
  for (const api::UpdateRequest::Add& add : from->add()) {
    to.add.push_back({.field = add.field(),
                      .delta = add.delta(),
                      .min = add.has_min() ? add.min() : INT64_MIN,
                      .max = add.has_max() ? add.max() : INT64_MAX,
                      .initial = add.initial()});
  }
  return to;
}

// Other negative limits than -1 count as 0, and so do negative revisions.
kv::QueryOp ToQuery(const api::QueryRequest& from) {
  kv::QueryOp to{.table = from.table(),
                 .equal = from.equal(),
                 .order_by = from.order_by(),
                 .bounds = {{.value = from.at_least(), .is_included = true},
                            {.value = from.above()},
                            {.value = from.at_most(), .is_upper = true, .is_included = true},
                            {.value = from.below(), .is_upper = true}},
                 .reverse = from.reverse(),
                 .limit = AsUnsigned(std::max<int64_t>(from.limit(), 0)),
                 .cursor = from.cursor(),
                 .revision = Revision(
                     AsUnsigned(from.has_digest() ? 0 : std::max<int64_t>(from.revision(), 0))),
                 .keys = {from.key(), from.range_end()},
                 .references = ToReferences(from.references()),
                 .fields = {from.fields().begin(), from.fields().end()},
                 .count_only = from.count_only(),
                 .is_check = from.has_digest(),
                 .digest = from.digest(),
                 .is_row = from.is_row()};
  if (from.limit() == -1 && !to.table.empty()) to.limit = kv::kLimitBySize;
  std::erase_if(to.bounds, [](const kv::QueryBound& bound) { return bound.value.empty(); });
  return to;
}

kv::ClaimOp ToClaim(const api::ClaimRequest& from) {
  return {.queue = from.queue(), .duration_ms = AsUnsigned(from.duration_ms())};
}

Result<kv::SettleOp> ToSettle(const api::SettleRequest& from) {
  if (!api::SettleRequest::Action_IsValid(from.action())) return StatusOf(ApiError::kBadRequest);
  return kv::SettleOp{.queue = from.queue(),
                      .number = AsUnsigned(from.number()),
                      .claim = Revision(AsUnsigned(from.claim())),
                      .action = static_cast<kv::SettleAction>(from.action()),
                      .duration_ms = AsUnsigned(from.duration_ms()),
                      .error = from.error()};
}

void Write(kv::ClaimResult&& from, api::ClaimResponse* to) {
  if (from.number == 0) return;
  api::Task* const task = to->mutable_task();
  task->set_number(AsSigned(from.number));
  task->set_body(std::move(from.body));
  task->set_attempts(AsSigned(from.attempts));
  task->set_claim(AsSigned(from.claim.value()));
  task->set_error(std::move(from.error));
}

void Write(const kv::Table& from, const kv::TableCounts& counts, api::Table* to) {
  to->set_name(from.name);
  to->set_rows(AsSigned(counts.rows));
  for (const kv::TableIndex& index : from.indexes) {
    api::Index* const added = to->add_indexes();
    for (const std::string& field : index.shape.fields) added->add_fields(field);
    added->set_unique(index.shape.is_unique);
    added->set_state(static_cast<api::Index::State>(index.state));
    if (index.state != kv::IndexState::kReady) added->set_rows_done(AsSigned(index.rows_done));
    added->set_failure(index.failure);
  }
  if (!from.is_queue) return;
  api::Queue* const queue = to->mutable_queue();
  queue->mutable_settings()->set_max_attempts(AsSigned(from.attempts_max));
  queue->mutable_settings()->set_backoff_ms(AsSigned(from.backoff_ms));
  queue->set_ready(AsSigned(counts.ready));
  queue->set_later(AsSigned(counts.later));
  queue->set_dead(AsSigned(counts.dead));
  queue->set_oldest_ms(AsSigned(counts.oldest_ms));
}

}  // namespace keel::server_api
