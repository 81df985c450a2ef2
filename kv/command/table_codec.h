// Names the fields of the types in table_ops.h for the codec (codec.h), in their order in the log.
#pragma once

#include "kv/command/codec.h"
#include "kv/command/table_ops.h"

namespace keel::kv {

void Visit(auto& a, Is<IndexShape> auto& v) {
  a.Many(v.fields);
  a(v.is_unique);
}

void Visit(auto& a, Is<TableOp> auto& v) {
  a.Limited(v.action, TableAction::kStep);
  a.Many(v.indexes);
  VisitAll(a, v.name, v.is_queue, v.attempts_max, v.backoff_ms, v.revives);
}

void Visit(auto& a, Is<Reference> auto& v) { VisitAll(a, v.field, v.insert); }

void Visit(auto& a, Is<InsertOp> auto& v) {
  VisitAll(a, v.table, v.id, v.value, v.is_task, v.after_ms);
  a.Many(v.references);
}

void Visit(auto& a, Is<FieldAdd> auto& v) {
  VisitAll(a, v.field, v.delta, v.min, v.max, v.initial);
}

void Visit(auto& a, Is<UpdateOp> auto& v) {
  VisitAll(a, v.table, v.id, v.expected, v.set, v.base, v.returns_row);
  a.Many(v.remove);
  a.Many(v.add);
  a.Many(v.references);
}

void Visit(auto& a, Is<QueryBound> auto& v) { VisitAll(a, v.value, v.is_upper, v.is_included); }

void Visit(auto& a, Is<QueryOp> auto& v) {
  VisitAll(a, v.table, v.equal, v.order_by, v.reverse, v.limit, v.cursor, v.revision);
  a.Many(v.bounds);
  Visit(a, v.keys);
  a.Many(v.references);
  a.Many(v.fields);
  VisitAll(a, v.count_only, v.is_check, v.digest);
}

void Visit(auto& a, Is<ClaimOp> auto& v) { VisitAll(a, v.queue, v.duration_ms); }

void Visit(auto& a, Is<SettleOp> auto& v) {
  a.Limited(v.action, SettleAction::kRelease);
  VisitAll(a, v.queue, v.number, v.claim, v.duration_ms, v.error);
}

void Visit(auto& a, Is<InsertResult> auto& v) { a(v.number); }

void Visit(auto& a, Is<UpdateResult> auto& v) { a(v.value); }

void Visit(auto& a, Is<PendingField> auto& v) {
  a(v.row);
  Visit(a, v.reference);
}

void Visit(auto& a, Is<QueryResult> auto& v) {
  a.Many(v.rows);
  a.Many(v.pending_fields);
  VisitAll(a, v.cursor, v.digest, v.count);
}

void Visit(auto& a, Is<ClaimResult> auto& v) {
  VisitAll(a, v.number, v.attempts, v.claim, v.queue);
}

void Visit(auto& a, Is<SettleResult> auto& v) { a(v.is_dead); }

}  // namespace keel::kv
