#include <algorithm>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "api/keel/tables.pb.h"
#include "kv/read/table_report.h"
#include "server/api/services/add_services.h"
#include "server/api/services/await_task.h"
#include "server/api/services/methods.h"
#include "server/api/translate/table_messages.h"

namespace keel::server_api {

namespace {

kv::KvError CheckMayReadRows(const kv::ReadView& view, const kv::Origin& origin,
                             const std::string& table) {
  return view.auth().CheckKeys(origin, kv::RowsOf(table), kv::AuthState::Access::kRead);
}

Result<kv::Table> FindReadableTable(const kv::ReadView& view, const kv::Origin& origin,
                                    const std::string& name) {
  KEEL_RETURN_IF_ERROR(StatusOf(CheckMayReadRows(view, origin, name)));
  KEEL_RETURN_IF_ERROR(StatusOf(view.CheckRevision(view.revision())));
  auto table = kv::ReadTable(view, name, view.revision());
  if (!table.ok()) return ReadFailure(table.status());
  if (!table->has_value()) return StatusOf(kv::RefuseForKey(kv::KvError::kNoSuchTable, name));
  return std::move(**table);
}

// Without a name, it describes all tables that the caller may read.
class TableListScan final : public Scan {
 public:
  TableListScan(ApiContext* context, std::string name, kv::Origin origin)
      : context_(context), name_(std::move(name)), origin_(std::move(origin)) {}

  [[nodiscard]] Status Start(const kv::ReadView& view) override {
    view_ = &view;
    if (!name_.empty()) {
      KEEL_ASSIGN_OR_RETURN(tables_.emplace_back(), FindReadableTable(view, origin_, name_));
      return {};
    }
    if (view.auth().enabled()) KEEL_RETURN_IF_ERROR(StatusOf(view.auth().CheckUser(origin_)));
    KEEL_RETURN_IF_ERROR(StatusOf(view.CheckRevision(view.revision())));
    auto all = kv::ReadTables(view);
    if (!all.ok()) return ReadFailure(all.status());
    tables_ = *std::move(all);
    std::erase_if(tables_, [&](const kv::Table& table) {
      return CheckMayReadRows(view, origin_, table.name) != kv::KvError::kNone;
    });
    return {};
  }
  [[nodiscard]] Status Continue(Slice* slice, Output* output) override {
    constexpr size_t kCountCostBytes = size_t{64} << 10;
    for (; std::cmp_less(response_.tables_size(), tables_.size());
         slice->CountStep(kCountCostBytes)) {
      if (slice->is_over()) return {};
      const kv::Table& table = tables_[static_cast<size_t>(response_.tables_size())];
      const auto counts = kv::CountTable(*view_, table, context_->node().TimeMs());
      if (!counts.ok()) return ReadFailure(counts.status());
      Write(table, *counts, response_.add_tables());
    }
    *response_.mutable_header() = context_->Header(view_->revision());
    output->EndWith(net::SerializeMessage(response_));
    return {};
  }

 private:
  ApiContext* const context_;
  const std::string name_;
  const kv::Origin origin_;
  const kv::ReadView* view_ = nullptr;
  std::vector<kv::Table> tables_;
  api::TablesResponse response_;
};

class TableVerifyScan final : public Scan {
 public:
  TableVerifyScan(ApiContext* context, std::string name, kv::Origin origin)
      : context_(context), name_(std::move(name)), origin_(std::move(origin)) {}

  [[nodiscard]] Status Start(const kv::ReadView& view) override {
    KEEL_ASSIGN_OR_RETURN(kv::Table table, FindReadableTable(view, origin_, name_));
    verifier_.emplace(view, std::move(table));
    *response_.mutable_header() = context_->Header(view.revision());
    return {};
  }
  [[nodiscard]] Status Continue(Slice* slice, Output* output) override {
    while (!verifier_->done()) {
      if (slice->is_over()) return {};
      const Result<size_t> bytes = verifier_->Step();
      if (!bytes.ok()) return ReadFailure(bytes.status());
      slice->CountStep(*bytes);
    }
    const kv::TableVerifier::Findings& findings = verifier_->findings();
    response_.set_rows(static_cast<int64_t>(findings.rows));
    response_.set_entries(static_cast<int64_t>(findings.entries));
    for (const std::string& problem : findings.problems) response_.add_problems(problem);
    output->EndWith(net::SerializeMessage(response_));
    return {};
  }

 private:
  ApiContext* const context_;
  const std::string name_;
  const kv::Origin origin_;
  std::optional<kv::TableVerifier> verifier_;
  api::VerifyTableResponse response_;
};

template <class TableScan, class Request>
void ScanTable(const PartsPtr& parts, const Request& message, const Caller& caller,
               const Reply& reply) {
  parts->scans->AddAfterRead(
      reply, std::make_unique<TableScan>(parts->context.get(), message.name(), caller.origin));
}

bool HasAllOf(const kv::ReadView& view, const kv::Origin& origin, const kv::TableOp& op) {
  const Result<kv::Table> old = FindReadableTable(view, origin, op.name);
  if (!old.ok()) return false;
  kv::Table extended = *old;
  return extended.Extend(op, view.revision().Next()).ok() && extended == *old;
}

// A service that creates its tables at each start writes nothing then. So it also starts while the
// cluster is read-only or full, and with permission only to read.
void CreateTable(const PartsPtr& parts, const api::CreateTableRequest& message,
                 const Caller& caller, const Reply& reply) {
  const auto finish = [parts, origin = caller.origin, reply](kv::TableOp op, bool exists) {
    const auto describe = [parts, name = op.name, origin, reply] {
      parts->scans->Add(reply, std::make_unique<TableListScan>(parts->context.get(), name, origin));
    };
    if (exists) return describe();
    parts->proposer.Propose({.command = {origin, std::move(op)}, .reply = reply},
                            [describe, reply](const Result<node::Applied>& applied) {
                              applied.ok() ? describe() : reply.Fail(applied.status());
                            });
  };
  parts->reads.Add([context = parts->context, op = ToTableOp(message), origin = caller.origin,
                    reply, finish](const Result<ViewPtr>& view) {
    if (!view.ok()) return reply.Fail(view.status());
    context->ToPool(reply.consumer(), [context, op, origin, finish] {
      const bool exists = HasAllOf(*context->view(), origin, op);
      context->client_thread().Post([finish, op, exists] { finish(op, exists); });
    });
  });
}

void DropTable(const PartsPtr& parts, const api::DropTableRequest& message, const Caller& caller,
               const Reply& reply) {
  parts->proposer.Propose(
      {.command = {caller.origin, ToTableOp(message)}, .essential = true, .reply = reply},
      [reply](const Result<node::Applied>& applied) {
        if (!applied.ok()) return reply.Fail(applied.status());
        api::TablesResponse response;
        *response.mutable_header() = reply.Header(applied->outcome.revision);
        reply.Send(response);
      });
}

}  // namespace

void AddTables(const PartsPtr& parts, net::MethodTable* methods) {
  const std::string service = "/keel.api.Tables/";
  methods->AddUnary(service + "Create", Unary<api::CreateTableRequest>(parts, {}, CreateTable));
  methods->AddUnary(service + "Drop", Unary<api::DropTableRequest>(parts, {}, DropTable));
  methods->AddUnary(
      service + "List",
      Unary<api::ListTablesRequest>(parts, {}, ScanTable<TableListScan, api::ListTablesRequest>));
  methods->AddUnary(service + "Verify",
                    Unary<api::VerifyTableRequest>(
                        parts, {}, ScanTable<TableVerifyScan, api::VerifyTableRequest>));
  methods->AddStreaming(service + "AwaitTask", MakeAwaitTaskMethod(parts));
}

}  // namespace keel::server_api
