// feed: keeps tables in PostgreSQL equal to Keel's, or prints their changes.
#include "tools/keelctl/feed/feed.h"

#include <memory>
#include <optional>
#include <set>

#include "tools/keelctl/commands/table/common.h"
#include "tools/keelctl/feed/metrics_server.h"
#include "tools/keelctl/feed/schema.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

Status CheckFeedFlags(const FlagValues& flags) {
  if (!flags.IsSet("to")) {
    return InvalidArgument("add --to postgresql://USER@HOST/DATABASE, or --to - for JSON lines");
  }
  if (flags.Text("to") != "-") {
    if (!flags.IsSet("from")) return feed::CheckSchemaFlags(flags);
    return InvalidArgument("--from is only for --to -: a database stores the position itself");
  }
  if (!flags.IsSet("schema") && !flags.IsSet("accept-cluster")) return {};
  return InvalidArgument("--schema and --accept-cluster are only for a database, not for --to -");
}

Result<std::unique_ptr<feed::Sink>> MakeFeedSink(const CommandContext& context,
                                                 feed::Schema* schema) {
  const FlagValues& flags = context.flags();
  KEEL_RETURN_IF_ERROR(CheckFeedFlags(flags));
  const std::set<std::string> names(context.words().begin(), context.words().end());
  std::vector<std::string> tables(names.begin(), names.end());
  if (flags.Text("to") != "-")
    return feed::MakeSqlSink(schema, &context.terminal(), std::move(tables));
  std::optional<feed::Position> from;
  // A script can pass its stored position before it has one.
  if (!flags.Text("from").empty()) {
    KEEL_ASSIGN_OR_RETURN(from, feed::Position::Parse(flags.Text("from")));
  }
  return feed::MakeLineSink(std::move(from), std::move(tables));
}

// Only a new table must exist, to catch a wrong name. The rows of a dropped one stay in Keel.
Status CheckFedTable(CommandContext& context, const std::string& table, bool is_new) {
  if (table.empty()) return InvalidArgument("the name of a table cannot be empty");
  const Status status = is_new ? ListTables(context, table).status()
                               : feed::ReadHead(context.calls(), table).status();
  return status.ok() ? status : DescribeWithContext(status, "reading the table " + Quote(table));
}

ExitCode RunFeed(CommandContext& context) {
  if (const auto refusal = RefuseUsage(context, {})) return *refusal;
  const FlagValues& flags = context.flags();
  feed::Schema schema(flags);
  const Result<std::unique_ptr<feed::Sink>> sink = MakeFeedSink(context, &schema);
  if (!sink.ok()) return context.Fail(ExitCode::kBadArguments, sink.status().message());
  feed::Feed runner(&context.calls(), sink->get(), &context.terminal(),
                    {.first_table = context.words()[0],
                     .is_once = flags.Switch("once"),
                     .check_table = std::bind_front(CheckFedTable, std::ref(context))});
  feed::MetricsServer metrics(&context.calls(), &runner);
  if (!flags.Text("listen-metrics").empty()) {
    const Status status = metrics.Listen(flags.Text("listen-metrics"));
    if (!status.ok())
      return context.Fail(ExitCode::kError, "--listen-metrics: " + status.message());
  }
  const Status status = runner.Run();
  if (status.ok()) return ExitCode::kSuccess;
  if (status.code() != Code::kCancelled) return context.Fail(status);
  if (!flags.Switch("once")) return ExitCode::kSuccess;
  return context.Fail(ExitCode::kInterrupted, "interrupted before the feed had caught up");
}

constexpr Flag kFeedFlags[] = {
    {"to", 0, FlagKind::kText, "", "postgresql://USER@HOST/DATABASE, or - for JSON lines"},
    feed::kSchemaFlag,
    {"once", 0, FlagKind::kSwitch, "false", "exit when the feed has caught up"},
    {"listen-metrics", 0, FlagKind::kText, "", "serve the lag at http://HOST:PORT/metrics"},
    feed::kAcceptClusterFlag,
    {"from", 0, FlagKind::kText, "", "with --to -: continue after the line with this position"},
};
constexpr std::string_view kFeedDetails =
    "Copies the tables, and then follows them until you stop it. Each SQL table has the columns\n"
    "id, data (jsonb) and revision. Every change arrives exactly once, and a query always sees a\n"
    "state that Keel once had. The feed only reads from Keel, and resumes where it stopped.\n"
    "PostgreSQL's password comes from ~/.pgpass or PGPASSWORD.\n\n"
    "Example:\n"
    "  keelctl feed orders users --to postgresql:///reports\n"
    "  psql reports -c \"SELECT data->>'status', count(*) FROM keel.orders GROUP BY 1\"\n";

const Registration kFeedCommand(heading::kTables, 30,
                                {{"feed", "<table>... --to <database> [options]",
                                  "Replicates tables to PostgreSQL (change data capture)", RunFeed,
                                  kFeedDetails, kFeedFlags}});

}  // namespace
}  // namespace keel::ctl
