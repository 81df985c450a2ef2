// table retire: moves old rows to PostgreSQL (docs/design/feed.md).
//
// A row is deleted only after PostgreSQL has committed an equal copy, and only if it is unchanged.
#include <algorithm>
#include <chrono>
#include <optional>
#include <set>
#include <span>

#include "base/numbers.h"
#include "base/timestamp.h"
#include "kv/table/json.h"
#include "kv/table/sortable_time.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/progress.h"
#include "tools/keelctl/commands/table/common.h"
#include "tools/keelctl/feed/pages.h"
#include "tools/keelctl/feed/schema.h"
#include "tools/keelctl/feed/sql_rows.h"
#include "tools/keelctl/history/history_access.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

using KeelRow = mvccpb::KeyValue;

constexpr size_t kRetiredAtOnceMax = 100;

// Returns a text that sorts like the instant. A date is its midnight, as in an index, and a
// timestamp of SQL without a zone is in UTC.
std::optional<std::string> ToInstant(const std::string& text) {
  if (std::optional<std::string> instant = kv::ToSortableTime(text)) return instant;
  return kv::ToSortableTime(text + (text.size() == sizeof("2026-01-01") - 1 ? "T00:00Z" : "Z"));
}

// The value of --before.
struct AgeBound {
  static Result<AgeBound> Parse(const std::string& text);
  // Returns nothing if the row's field cannot be compared with the bound.
  [[nodiscard]] std::optional<bool> IsOld(const KeelRow& row) const;
  [[nodiscard]] std::string Describe() const {
    if (number.has_value()) return field + " below " + std::to_string(*number);
    return field + " before " + instant + (instant.find('T') == std::string::npos ? "" : "Z");
  }

  std::string field;
  std::optional<int64_t> number;
  std::string instant;  // if there is no number
};

Result<AgeBound> AgeBound::Parse(const std::string& text) {
  const size_t equals = text.find('=');
  const std::string value = equals == std::string::npos ? "" : text.substr(equals + 1);
  AgeBound bound{.field = text.substr(0, equals), .number = ParseNumber<int64_t>(value)};
  // Only seconds after it, as in 1m30s, show that m means minutes.
  if (ParseDurationUs(value).ok() && value.find('m') != std::string::npos &&
      !value.ends_with('s')) {
    return InvalidArgument(
        "invalid --before " + Quote(text) +
        ": m could mean months or minutes, so write days such as 90d, or seconds such as 60s");
  }
  std::optional<std::string> instant = ToInstant(value);
  if (const Result<uint64_t> age_us = ParseDurationUs(value); age_us.ok()) {
    const auto now = std::chrono::system_clock::now().time_since_epoch();
    const auto now_ms = static_cast<uint64_t>(now / std::chrono::milliseconds(1));
    instant = ToInstant(FormatTimestamp(now_ms - std::min(now_ms, *age_us / 1000)));
  }
  if (bound.field.empty() || !(bound.number.has_value() || instant.has_value())) {
    return InvalidArgument("invalid --before " + Quote(text) +
                           ": want a field and an age, a time or an integer, such as created=90d "
                           "or created=2026-01-01");
  }
  bound.instant = instant.value_or("");
  return bound;
}

std::optional<bool> AgeBound::IsOld(const KeelRow& row) const {
  const Result<kv::JsonFields> fields = kv::JsonFields::Parse(row.value());
  if (!fields.ok()) return std::nullopt;
  const std::string_view json = fields->Get(field);
  const std::optional<int64_t> integer = kv::JsonInteger(json);
  // Programs write 0, or the zero time of Go or C++, for a time that is not set yet.
  if (integer == 0) return std::nullopt;
  if (number.has_value()) return integer ? std::optional(*integer < *number) : std::nullopt;
  // Only 13 digits are milliseconds. Seconds would all seem to be in 1970, and be retired.
  const bool is_ms = integer >= 1'000'000'000'000 && integer <= 9'999'999'999'999;
  const std::optional<std::string> time = ToInstant(
      is_ms ? FormatTimestamp(static_cast<uint64_t>(*integer)) : kv::JsonString(json).value_or(""));
  if (!time.has_value() || time == "0001-01-01" || time == "1970-01-01") return std::nullopt;
  return *time < instant;
}

bool Expires(const KeelRow& row) { return row.lease() != 0 || row.expires_at_ms() != 0; }

class Retirement {
 public:
  Retirement(CommandContext* context, AgeBound bound)
      : context_(*context),
        table_(context->words()[0]),
        bound_(std::move(bound)),
        schema_(context->flags()),
        pages_(&context->calls()) {}

  struct Counts {
    uint64_t all = 0;
    uint64_t old = 0;
    uint64_t incomparable = 0;
    uint64_t expiring = 0;
    uint64_t moved = 0;
    uint64_t changed = 0;
    uint64_t conflicting = 0;
  };
  // Checks that the schema is this cluster's. With `creates`, it also creates the SQL table.
  Status OpenSchema(bool creates);
  Status Count();
  Status Move();

  [[nodiscard]] const Counts& counts() const { return counts_; }
  [[nodiscard]] bool is_fed() const { return is_fed_; }
  [[nodiscard]] std::string target() const {
    return schema_.Describe(retired_) + " in " + schema_.database().description();
  }

 private:
  // Returns those rows of which PostgreSQL has committed an equal copy.
  Result<std::vector<KeelRow>> Copy(std::vector<KeelRow> rows);
  Status Delete(std::span<const KeelRow> rows);

  CommandContext& context_;
  const std::string table_;
  const std::string retired_ = feed::SqlNameOf(table_) + "_retired";
  const AgeBound bound_;
  feed::Schema schema_;
  feed::PageReader pages_;
  std::string cluster_;
  std::string generation_;
  bool is_fed_ = false;
  Counts counts_;
  // The old rows lie between these key parts, so the move need not read the newer ones again.
  std::string first_;
  std::string last_;
};

Status Retirement::OpenSchema(bool creates) {
  // A run that moves nothing must not claim a new schema for this cluster.
  KEEL_ASSIGN_OR_RETURN(const bool is_created, schema_.IsCreated());
  if (!is_created && !creates) return {};
  return schema_.database().Transact([&]() -> Status {
    KEEL_ASSIGN_OR_RETURN(feed::Schema::State state,
                          schema_.Open([&] { return feed::ReadHead(context_.calls(), table_); }));
    cluster_ = state.head.cluster;
    generation_ = state.generation;
    const feed::Schema::Table& record = state.tables[table_];
    is_fed_ = record.is_fed;
    if (record.has_retired) return {};
    return creates ? schema_.CreateTables(table_, record, /*with_rows=*/false)
                   : schema_.RequireFreeNames(table_, record);
  });
}

Status Retirement::Count() {
  Progress progress(&context_.terminal(), {.what = "read", .write = HumanCount});
  for (std::optional<std::string> next = ""; next.has_value();) {
    KEEL_ASSIGN_OR_RETURN(const feed::Page page, pages_.Read(table_, *next));
    for (const KeelRow& row : page.rows) {
      const std::optional<bool> is_old = bound_.IsOld(row);
      if (!is_old.has_value()) ++counts_.incomparable;
      if (!is_old.value_or(false)) continue;
      if (Expires(row)) {
        ++counts_.expiring;
        continue;
      }
      if (counts_.old++ == 0) first_ = row.key();
      last_ = row.key();
    }
    progress.Update(counts_.all += page.rows.size());
    next = page.next;
  }
  return {};
}

Status Retirement::Move() {
  // Rows that cannot be deleted must not be copied. This deletes the row only if it does not exist.
  KeelRow absent;
  absent.set_key(first_);
  KEEL_RETURN_IF_ERROR(Delete({&absent, 1}));
  counts_.moved = counts_.changed = 0;
  KEEL_RETURN_IF_ERROR(OpenSchema(/*creates=*/true));
  Progress progress(&context_.terminal(),
                    {.what = "retired", .write = HumanCount, .total = counts_.old});
  for (std::optional<std::string> next = first_; next.has_value() && *next <= last_;) {
    KEEL_ASSIGN_OR_RETURN(feed::Page page, pages_.Read(table_, *next));
    if (page.head.cluster != cluster_) return Aborted("the cluster was replaced meanwhile");
    next = page.next;
    std::erase_if(page.rows, [&](const KeelRow& row) {
      return row.key() > last_ || Expires(row) || !bound_.IsOld(row).value_or(false);
    });
    if (page.rows.empty()) continue;
    KEEL_ASSIGN_OR_RETURN(const std::vector<KeelRow> copied, Copy(std::move(page.rows)));
    for (size_t at = 0; at < copied.size(); at += kRetiredAtOnceMax) {
      KEEL_RETURN_IF_ERROR(
          Delete(std::span(copied).subspan(at, std::min(kRetiredAtOnceMax, copied.size() - at))));
      progress.Update(counts_.moved);
    }
  }
  return {};
}

Result<std::vector<KeelRow>> Retirement::Copy(std::vector<KeelRow> rows) {
  std::vector<feed::SqlRow> sql_rows;
  for (const KeelRow& row : rows) {
    sql_rows.push_back(
        {.id = feed::ToSqlId(row.key()), .revision = row.mod_revision(), .value = row.value()});
  }
  feed::Postgres& database = schema_.database();
  const std::string target = schema_.Qualify(retired_);
  const std::string insert = "INSERT INTO " + target + " (generation, " + feed::kRowColumns +
                             ") SELECT " + generation_ + ", " + feed::kRowColumns + " FROM " +
                             feed::kNewRows + " ON CONFLICT DO NOTHING";
  // If the cluster has gone back unnoticed, another row may have had the same id and revision.
  const std::string verify = std::string("SELECT n.id FROM ") + feed::kNewRows + " JOIN " + target +
                             " r ON r.id = n.id AND r.revision = n.revision AND r.data IS NOT "
                             "DISTINCT FROM n.data AND r.unparsed IS NOT DISTINCT FROM n.unparsed";
  std::set<std::string> stored;
  const Status status = feed::TransactWithRows(database, {std::span(sql_rows)}, [&]() -> Status {
    // The commit must reach the disk and the synchronous standbys. It waits for them only if it has
    // written something, which the inserts of a repeated run do not.
    KEEL_RETURN_IF_ERROR(database.Execute("SET LOCAL synchronous_commit = on"));
    KEEL_RETURN_IF_ERROR(database.Execute(
        "UPDATE " + schema_.Qualify("keel_tables") + " SET retired_at = now() WHERE name = $1",
        {table_}));
    KEEL_RETURN_IF_ERROR(feed::QueryWithRows(database, insert, sql_rows).status());
    KEEL_ASSIGN_OR_RETURN(const auto found, feed::QueryWithRows(database, verify, sql_rows));
    for (const feed::Postgres::Texts& row : found) stored.insert(row[0]);
    return {};
  });
  KEEL_RETURN_IF_ERROR(status);
  counts_.conflicting += std::erase_if(
      rows, [&](const KeelRow& row) { return !stored.contains(feed::ToSqlId(row.key())); });
  return rows;
}

Status Retirement::Delete(std::span<const KeelRow> rows) {
  pb::TxnRequest request;
  for (const KeelRow& row : rows) {
    pb::TxnRequest& one = *request.add_success()->mutable_request_txn();
    pb::Compare& is_unchanged = *one.add_compare();
    is_unchanged.set_key(table_ + "/" + row.key());
    is_unchanged.set_target(pb::Compare::MOD);
    is_unchanged.set_mod_revision(row.mod_revision());
    one.add_success()->mutable_request_delete_range()->set_key(is_unchanged.key());
    pb::RangeRequest& exists = *one.add_failure()->mutable_request_range();
    exists.set_key(is_unchanged.key());
    exists.set_count_only(true);
  }
  const auto reply =
      context_.calls().Any<pb::TxnResponse>(method::kTxn, request, {.is_idempotent = true});
  // The cluster's limits for a transaction are settings, and lower on a full disk.
  const Code code = reply.status().code();
  if (rows.size() > 1 && (code == Code::kInvalidArgument || code == Code::kResourceExhausted)) {
    KEEL_RETURN_IF_ERROR(Delete(rows.first(rows.size() / 2)));
    return Delete(rows.subspan(rows.size() / 2));
  }
  KEEL_RETURN_IF_ERROR(reply.status());
  for (const pb::ResponseOp& op : reply->responses()) {
    // A row that is gone counts as moved, because the reply to a first attempt may have been lost.
    const pb::TxnResponse& one = op.response_txn();
    const bool stays = !one.succeeded() && one.responses(0).response_range().count() > 0;
    ++(stays ? counts_.changed : counts_.moved);
  }
  return {};
}

Status CheckRetirable(CommandContext& context) {
  KEEL_ASSIGN_OR_RETURN(const api::TablesResponse listed, ListTables(context, context.words()[0]));
  if (!listed.tables(0).has_queue()) return {};
  return FailedPrecondition(
      Quote(context.words()[0]) +
      " is a queue, whose tasks are not done yet: only a table can be retired");
}

// Shows what the command has found. Returns an exit code if it must not go on.
std::optional<ExitCode> ConfirmRetirement(CommandContext& context, const Retirement& retirement,
                                          const AgeBound& bound) {
  const Retirement::Counts& counts = retirement.counts();
  const std::string wanted =
      bound.number.has_value() ? "an integer" : "a date, a time, or milliseconds since 1970";
  if (counts.all > 0 && counts.incomparable == counts.all) {
    return context.Fail(ExitCode::kError, "no row has " + wanted + " in the top-level field " +
                                              Quote(bound.field) + ": see keelctl table query " +
                                              context.words()[0]);
  }
  Terminal& terminal = context.terminal();
  terminal.Note("Rows to retire: " + std::to_string(counts.old) + " of " +
                std::to_string(counts.all) + ", with " + bound.Describe() + ".");
  if (counts.incomparable > 0) {
    terminal.Note("Rows that stay because they lack " + wanted +
                  " in that field: " + std::to_string(counts.incomparable) + ".");
  }
  if (counts.expiring > 0) {
    terminal.Note("Old rows that stay because they have a TTL or a lease: " +
                  std::to_string(counts.expiring) + ".");
  }
  if (counts.old > 0 && !retirement.is_fed()) {
    terminal.Note(
        "No feed writes this table to that schema. If you have one, check --to and --schema.");
  }
  if (counts.old == 0 || context.flags().Switch("yes")) return std::nullopt;
  terminal.Note(
      "PostgreSQL will have their only copy, so it needs backups of its own. Unique indexes in "
      "Keel forget these rows.");
  const ExitCode answer = Confirm(context, "Move them to " + retirement.target() + "?");
  return answer == ExitCode::kSuccess ? std::nullopt : std::optional(answer);
}

ExitCode PrintRetired(CommandContext& context, const Retirement& retirement) {
  const Retirement::Counts& counts = retirement.counts();
  const auto simple = [&] {
    const std::string changed =
        " Rows that stay because they have changed meanwhile: " + std::to_string(counts.changed) +
        ".";
    return "Retired " + std::to_string(counts.moved) + (counts.moved == 1 ? " row" : " rows") +
           " to " + retirement.target() + "." + (counts.changed > 0 ? changed : "") + "\n";
  };
  const auto json = [&] {
    return JsonObject()
               .Unsigned("retired", counts.moved)
               .Unsigned("changed", counts.changed)
               .End() +
           "\n";
  };
  const ExitCode code = context.Print(Show(context.style(), {simple, json}));
  if (counts.conflicting == 0) return code;
  return context.Fail(ExitCode::kError,
                      std::to_string(counts.conflicting) + " rows stay in Keel, because " +
                          retirement.target() +
                          " has other rows with their ids and revisions: write them once more, so "
                          "that they get new revisions");
}

ExitCode RunTableRetire(CommandContext& context) {
  if (const auto refusal = RefuseUsage(context, {.max = 1})) return *refusal;
  const Result<AgeBound> bound = AgeBound::Parse(context.flags().Text("before"));
  Status status = bound.ok() ? feed::CheckSchemaFlags(context.flags()) : bound.status();
  if (!status.ok()) return context.Fail(ExitCode::kBadArguments, status.message());
  Retirement retirement(&context, *bound);
  status = CheckRetirable(context);
  if (status.ok()) status = retirement.OpenSchema(/*creates=*/false);
  if (status.ok()) status = retirement.Count();
  if (!status.ok()) return context.Fail(status);
  if (const auto refusal = ConfirmRetirement(context, retirement, *bound)) return *refusal;
  if (retirement.counts().old > 0) status = retirement.Move();
  if (status.ok()) return PrintRetired(context, retirement);
  const ExitCode code = context.Fail(status);
  context.terminal().Note("Rows retired so far: " + std::to_string(retirement.counts().moved) +
                          ". No row is lost: run the command again to go on.");
  return code;
}

constexpr Flag kTableRetireFlags[] = {
    {"before", 0, FlagKind::kText, "", "FIELD=TIME, such as created=90d or created=2026-01-01"},
    {"to", 0, FlagKind::kText, "", "the database: postgresql://USER@HOST/DATABASE"},
    feed::kSchemaFlag,
    {"yes", 'y', FlagKind::kSwitch, "false", "move the rows without asking"},
    feed::kAcceptClusterFlag,
    kNoteFlag,
};
constexpr std::string_view kTableRetireDetails =
    "Copies the rows whose field is before the time into the SQL table TABLE_retired, and then\n"
    "deletes them from Keel, unless they have changed. The view TABLE_all shows them together\n"
    "with the rows of `keelctl feed`. You can interrupt the command, and run it from a timer.\n"
    "The field must hold a date, a time, or milliseconds since 1970. For any other\n"
    "integers, give an integer as the time.\n"
    "PostgreSQL then has the only copy, so it needs backups of its own. Unique indexes forget\n"
    "retired rows, so new rows can take their values.\n"
    "\n"
    "Example:\n"
    "  keelctl table retire orders --before created=90d --to postgresql:///reports\n";

const Registration kTableRetireCommand(
    heading::kTables, 14,
    {{"table retire", "<name> --before <field>=<time> --to <database> [options]",
      "Moves old rows to PostgreSQL", RunTableRetire, kTableRetireDetails, kTableRetireFlags}});

}  // namespace
}  // namespace keel::ctl
