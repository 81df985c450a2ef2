// queue: defines queues, adds tasks, and shows and retries dead letters.
#include <algorithm>
#include <span>
#include <string>
#include <vector>

#include "base/timestamp.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/table/common.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/output/print_changes.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

// Below the 128 operations that a server accepts in one transaction by default.
constexpr size_t kRetriedTasksPerTxn = 100;

ExitCode PrintQueues(CommandContext& context, const api::TablesResponse& reply) {
  Table columns{
      .heading = {"QUEUE", "READY", "LATER", "DEAD", "LONGEST WAIT", "MAX ATTEMPTS", "BACKOFF"}};
  JsonArray json;
  for (const api::Table& table : reply.tables()) {
    if (!table.has_queue()) continue;
    const api::Queue& queue = table.queue();
    const api::QueueSettings& settings = queue.settings();
    columns.rows.push_back(
        {table.name(), std::to_string(queue.ready()), std::to_string(queue.later()),
         std::to_string(queue.dead()),
         queue.ready() == 0 ? "-" : HumanSeconds(static_cast<double>(queue.oldest_ms()) / 1000),
         std::to_string(settings.max_attempts()),
         FormatDuration(static_cast<uint64_t>(settings.backoff_ms()) * 1'000'000)});
    json.Add(JsonObject()
                 .Text("name", table.name())
                 .Number("ready", queue.ready())
                 .Number("later", queue.later())
                 .Number("dead", queue.dead())
                 .Number("oldest_ms", queue.oldest_ms())
                 .Fields(settings)
                 .End());
  }
  const auto simple = [&] { return columns.rows.empty() ? "no queues\n" : columns.DrawPlain(); };
  return context.Print(Show(context.style(), {simple, [&] { return json.End() + "\n"; }}));
}

api::QueryRequest DeadLetterQuery(const std::string& queue) {
  api::QueryRequest query;
  query.set_table(queue);
  query.set_order_by("dead_ms");
  return query;
}

Table DeadLettersToColumns(const Terminal& terminal, const RowPage& page) {
  Table columns{.heading = {"TASK", "DEAD SINCE", "ATTEMPTS", "ERROR", "BODY"}};
  for (const TableRow& row : page.rows) {
    const auto cell = [&](const char* field) {
      return FormatCell(terminal, row.value.Find(field));
    };
    columns.rows.push_back({Printable(row.id.text),
                            FormatTimestamp(ParseUint(cell("dead_ms"), 10).value_or(0)),
                            cell("attempts"), cell("error"), cell("body")});
  }
  return columns;
}

// All are listed before the first retry, or tasks that die again could keep the command running.
Result<std::vector<int64_t>> ListDeadLetters(CommandContext& context) {
  std::vector<int64_t> numbers;
  api::QueryRequest query = DeadLetterQuery(context.words()[0]);
  query.set_limit(static_cast<int64_t>(kRetriedTasksPerTxn));
  do {
    KEEL_ASSIGN_OR_RETURN(const RowPage page, QueryRows(context, query));
    for (const TableRow& row : page.rows) {
      if (const auto number = ParseRowNumber(row.id.text)) numbers.push_back(*number);
    }
    query.set_cursor(page.cursor);
  } while (!query.cursor().empty());
  return numbers;
}

ExitCode RetryDeadLetters(CommandContext& context, const std::vector<int64_t>& numbers) {
  for (size_t done = 0; done < numbers.size(); done += kRetriedTasksPerTxn) {
    api::TxnRequest request;
    for (size_t i = done; i < std::min(numbers.size(), done + kRetriedTasksPerTxn); ++i) {
      api::SettleRequest* settle = request.add_success()->mutable_request_settle();
      settle->set_queue(context.words()[0]);
      settle->set_number(numbers[i]);
      settle->set_action(api::SettleRequest::RETRY);
    }
    const Status status = WriteRows(context, request).status();
    if (status.ok()) continue;
    if (done > 0)
      context.terminal().Note("The first " + std::to_string(done) + " tasks were retried.");
    return context.Fail(status);
  }
  const auto simple = [&] {
    return "Retried " + std::to_string(numbers.size()) +
           (numbers.size() == 1 ? " task.\n" : " tasks.\n");
  };
  const auto json = [&] { return JsonObject().Unsigned("retried", numbers.size()).End() + "\n"; };
  return context.Print(Show(context.style(), {.simple = simple, .json = json}));
}

ExitCode RunQueueCreate(CommandContext& context) {
  if (const auto refusal = RefuseUsage(context, {.max = 1})) return *refusal;
  api::CreateTableRequest request;
  request.set_name(context.words()[0]);
  request.set_revive(context.flags().Switch("revive"));
  api::QueueSettings* settings = request.mutable_queue();
  settings->set_max_attempts(context.flags().Integer("max-attempts"));
  settings->set_backoff_ms(ToMilliseconds(context.flags().DurationUs("backoff")).count());
  return CreateAndWait(context, request, PrintQueues);
}

ExitCode RunQueueList(CommandContext& context) {
  if (const auto refusal = RefuseUsage(context, {.min = 0, .max = 1})) return *refusal;
  const auto reply = ListTables(context, context.words().empty() ? "" : context.words()[0]);
  return reply.ok() ? PrintQueues(context, *reply) : context.Fail(reply.status());
}

ExitCode RunQueueEnqueue(CommandContext& context) {
  if (const auto refusal = RefuseUsage(context, {.min = 2, .max = 2})) return *refusal;
  api::TxnRequest request;
  api::EnqueueRequest* enqueue = request.add_success()->mutable_request_enqueue();
  enqueue->set_queue(context.words()[0]);
  enqueue->set_body(context.words()[1]);
  enqueue->set_delay_ms(ToMilliseconds(context.flags().DurationUs("delay")).count());
  return InsertAndPrint(context, request);
}

ExitCode RunQueueDead(CommandContext& context) {
  if (const auto refusal = RefuseUsage(context, {.max = 1})) return *refusal;
  return PrintQuery(context, DeadLetterQuery(context.words()[0]), DeadLettersToColumns);
}

ExitCode RunQueueRetry(CommandContext& context) {
  const bool retries_all = context.flags().Switch("all");
  const WordCount count = retries_all ? WordCount{.max = 1} : WordCount{.min = 2};
  if (const auto refusal = RefuseUsage(context, count)) return *refusal;
  if (retries_all) {
    const Result<std::vector<int64_t>> all = ListDeadLetters(context);
    return all.ok() ? RetryDeadLetters(context, *all) : context.Fail(all.status());
  }
  std::vector<int64_t> numbers;
  for (const std::string& word : std::span(context.words()).subspan(1)) {
    const std::optional<int64_t> number = ParseRowNumber(word);
    if (!number.has_value()) {
      return context.Fail(ExitCode::kBadArguments, "invalid task " + Quote(word) +
                                                       ": want a number from keelctl queue dead");
    }
    numbers.push_back(*number);
  }
  return RetryDeadLetters(context, numbers);
}

ExitCode RunQueueDrop(CommandContext& context) {
  if (const auto refusal = RefuseUsage(context, {.max = 1})) return *refusal;
  api::DropTableRequest request;
  request.set_name(context.words()[0]);
  return ConfirmAndDrop(context, request, /*must_be_queue=*/true);
}

constexpr Flag kQueueCreateFlags[] = {
    {"max-attempts", 0, FlagKind::kInteger, "0",
     "attempts before a task becomes a dead letter (default for a new queue: 36, which take about "
     "a day)"},
    {"backoff", 0, FlagKind::kDuration, "0",
     "the wait after a task's first failure, which then doubles (1s for a new queue)"},
    kReviveFlag,
};
constexpr Flag kQueueEnqueueFlags[] = {
    kNoteFlag,
    {"delay", 0, FlagKind::kDuration, "0", "hold the task back for this long"},
};
constexpr Flag kQueueDeadFlags[] = {kPageLimitFlag, kCursorFlag};
constexpr Flag kQueueRetryFlags[] = {
    kNoteFlag,
    {"all", 0, FlagKind::kSwitch, "false", "retry all dead letters"},
};
constexpr Flag kQueueDropFlags[] = {kDropYesFlag};

const Registration kQueueCommands(
    heading::kTables, 20,
    {{"queue create", "<name> [options]", "Creates a queue, or changes its settings",
      RunQueueCreate, "", kQueueCreateFlags},
     {"queue list", "[name]", "Lists the queues with their depth and age", RunQueueList},
     {"queue enqueue", "<name> <JSON> [options]", "Adds a task, and prints its number",
      RunQueueEnqueue, "", kQueueEnqueueFlags},
     {"queue dead", "<name> [options]", "Lists the dead letters, the oldest first", RunQueueDead,
      "", kQueueDeadFlags},
     {"queue retry", "<name> <task>... | <name> --all", "Puts dead letters back into the queue",
      RunQueueRetry, "", kQueueRetryFlags},
     {"queue drop", "<name> [options]", "Drops a queue; its tasks stay as keys", RunQueueDrop, "",
      kQueueDropFlags}},
    "Tasks for workers, and dead letters");

}  // namespace
}  // namespace keel::ctl
