// plan: forecasts what a workload needs, from given numbers or from the cluster's own metrics.
#include <algorithm>
#include <array>
#include <chrono>
#include <cmath>
#include <optional>

#include "base/numbers.h"
#include "kv/index/settings.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/cluster/forecast.h"
#include "tools/keelctl/commands/cluster/survey.h"
#include "tools/keelctl/output/json.h"
#include "tools/keelctl/output/table.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

constexpr double kDay = 86400;
constexpr std::array<double, 5> kMoments = {0, kDay, 30 * kDay, 182 * kDay, 365 * kDay};

Result<double> NumberOf(const CommandContext& context, std::string_view flag) {
  const std::string& text = context.flags().Text(flag);
  const auto number = ParseNumber<double>(text);
  if (!number.has_value() || *number < 0) {
    return InvalidArgument("--" + std::string(flag) + ": " + Quote(text) + " is not a number");
  }
  return *number;
}

Result<double> BytesOf(const CommandContext& context, std::string_view flag) {
  const auto bytes = ParseBytes(context.flags().Text(flag));
  if (bytes.ok()) return static_cast<double>(*bytes);
  return InvalidArgument("--" + std::string(flag) + ": " + std::string(bytes.status().message()));
}

// Reads the workload from the command line.
Result<Workload> GivenWorkload(const CommandContext& context) {
  const FlagValues& flags = context.flags();
  Workload workload;
  const auto key = BytesOf(context, "key-size");
  const auto value = BytesOf(context, "value-size");
  const auto part = NumberOf(context, "new-keys");
  const auto compression = NumberOf(context, "compression");
  const auto growth = NumberOf(context, "growth");
  for (const auto* each : {&key, &value, &part, &compression, &growth}) {
    if (!each->ok()) return each->status();
  }
  if (*part > 1) return InvalidArgument("--new-keys must be between 0 and 1");
  workload.key_bytes = *key;
  workload.value_bytes = *value;
  workload.new_keys_part = *part;
  workload.compression = *compression;
  workload.growth_per_month = *growth / 100;
  workload.keys = static_cast<double>(flags.Integer("keys"));
  workload.puts_per_second = static_cast<double>(flags.Integer("writes"));
  workload.history_seconds = static_cast<double>(flags.DurationUs("history")) / 1e6;
  if (!flags.IsSet("history")) workload.history_bytes_min = kv::kAutoHistoryBytes;
  workload.members = static_cast<double>(flags.Integer("members"));
  return workload;
}

const SurveyedMember* SourceOf(const Survey& survey) {
  if (const SurveyedMember* leader = survey.leader()) return leader;
  for (const SurveyedMember& each : survey.members) {
    if (each.answers && !each.metrics.empty()) return &each;
  }
  return nullptr;
}

struct Rates {
  double puts = 0;
  double new_keys = 0;  // new keys per second
};

// Measures puts and new keys per second from the metrics of one member at two times.
Result<Rates> MeasureRates(CommandContext& context, const SurveyedMember& source) {
  const uint64_t duration_us = context.flags().DurationUs("measure");
  const auto began = std::chrono::steady_clock::now();
  interrupt::SleepUntil(began + std::chrono::microseconds(duration_us));
  if (interrupt::StopRequested()) return Cancelled("interrupted");
  const auto now = FetchMetrics(context.calls(), source.endpoint, 2'000'000);
  if (!now.ok()) return now.status();
  const double seconds =
      std::chrono::duration<double>(std::chrono::steady_clock::now() - began).count();
  const auto rate = [&](std::string_view name) {
    return std::max(0.0,
                    (now->metrics.ValueOr(name, 0) - source.metrics.ValueOr(name, 0)) / seconds);
  };
  return Rates{.puts = rate("etcd_debugging_mvcc_current_revision"),
               .new_keys = rate("etcd_debugging_mvcc_keys_total")};
}

// Fills in the values that the command line does not set from the cluster's metrics.
Status FillFromCluster(CommandContext& context, const SurveyedMember& source, double voters,
                       Workload* workload) {
  const double keys = source.metrics.ValueOr("etcd_debugging_mvcc_keys_total", 0);
  const double live = UsedBytes(source);
  if (!context.flags().IsSet("members")) workload->members = std::max(1.0, voters);
  if (workload->keys == 0) workload->keys = keys;
  if (workload->key_bytes == 0 && workload->value_bytes == 0 && keys > 0) {
    // Only the average size of key and value together is known. Assume that a tenth of it is the
    // key, at most 32 bytes.
    workload->key_bytes = std::min(32.0, live / keys / 10);
    workload->value_bytes = live / keys - workload->key_bytes;
  }
  if (context.flags().DurationUs("measure") == 0) return {};
  const auto rates = MeasureRates(context, source);
  if (!rates.ok()) return rates.status();
  if (workload->puts_per_second == 0) workload->puts_per_second = rates->puts;
  if (!context.flags().IsSet("new-keys") && rates->puts > 0) {
    workload->new_keys_part = std::min(1.0, rates->new_keys / rates->puts);
  }
  return {};
}

// Other files may share a disk, so only a member's own and the free space count.
std::optional<double> FindSmallestDisk(const Survey& survey) {
  std::optional<double> smallest;
  for (const SurveyedMember& each : survey.members) {
    const double free_bytes = each.metrics.ValueOr("keel_disk_available_bytes", -1);
    if (free_bytes < 0) continue;
    const double bytes = free_bytes + each.metrics.ValueOr("etcd_mvcc_db_total_size_in_bytes", 0);
    smallest = std::min(bytes, smallest.value_or(bytes));
  }
  return smallest;
}

std::string When(double seconds) { return seconds == 0 ? "now" : "in " + HumanSeconds(seconds); }

struct Advice {
  bool exceeds_one_cluster = false;
  std::string text;
};

// docs/guides/scaling.md states the same limits: about the highest rate that we have measured, and
// the size of a large host.
Advice Advise(const Workload& workload, double horizon) {
  // A member may receive a snapshot while its old state still exists, and that may use the reserve.
  // The kernel's cache needs memory too.
  const Needs end = NeedsAfter(workload, horizon);
  const double disk_bytes =
      end.state_bytes + end.log_bytes + std::max(end.state_bytes, end.reserve_bytes);
  const double memory_bytes = 4 * end.memory_bytes;
  std::string limits;
  if (end.puts_per_second > 40'000) limits += ", more than 40,000 puts a second";
  if (disk_bytes > 16e12) limits += ", more than 16 TB of disk";
  if (memory_bytes > 512e9) limits += ", more than 512 GB of memory";
  if (!limits.empty()) {
    return {.exceeds_one_cluster = true,
            .text = "this load exceeds one cluster within " + HumanSeconds(horizon) + ": it needs" +
                    limits.substr(1) + "; docs/guides/scaling.md says what to do"};
  }
  return {.text = "advice for " + HumanSeconds(horizon) + ": disk " + HumanEstimate(disk_bytes) +
                  ", memory " + HumanEstimate(memory_bytes) + ", network " +
                  HumanEstimate(4 * end.network_bytes_per_second) + "/s for each member"};
}

std::string AsText(const Workload& workload, double disk_bytes, double horizon) {
  std::string out =
      HumanCount(workload.keys) + " keys of " + Fixed(workload.key_bytes, 0) + " + " +
      Fixed(workload.value_bytes, 0) + " bytes, " + Fixed(workload.puts_per_second, 1) +
      " puts/s (" + Fixed(100 * workload.new_keys_part, 0) + "% new keys), history of " +
      HumanSeconds(workload.history_seconds) + ", " + Fixed(workload.members, 0) + " members\n\n";
  Table table{.heading = {"WHEN", "KEYS", "STORE", "LOG", "RESERVE", "DISK", "MEMORY",
                          "LEADER SENDS", "DISK WRITES"}};
  for (const double moment : kMoments) {
    if (moment > horizon) break;
    const Needs needs = NeedsAfter(workload, moment);
    table.rows.push_back({When(moment), HumanCount(needs.keys), HumanEstimate(needs.state_bytes),
                          HumanEstimate(needs.log_bytes), HumanEstimate(needs.reserve_bytes),
                          HumanEstimate(needs.disk_bytes()), HumanEstimate(needs.memory_bytes),
                          HumanEstimate(needs.network_bytes_per_second) + "/s",
                          HumanEstimate(needs.disk_bytes_per_second) + "/s"});
  }
  out += table.DrawPlain();
  const auto full = FullAfter(workload, disk_bytes, horizon);
  out += "\na disk of " + HumanEstimate(disk_bytes) +
         (full ? *full == 0 ? " is too small now" : " is full in " + HumanSeconds(*full)
               : " is not full within " + HumanSeconds(horizon)) +
         "\n";
  return out + Advise(workload, horizon).text + "\n";
}

std::string AsJson(const Workload& workload, double disk_bytes, double horizon) {
  JsonArray moments;
  for (const double moment : kMoments) {
    if (moment > horizon) break;
    const Needs needs = NeedsAfter(workload, moment);
    moments.Add(JsonObject()
                    .Real("seconds", moment)
                    .Real("keys", needs.keys)
                    .Real("stateBytes", needs.state_bytes)
                    .Real("logBytes", needs.log_bytes)
                    .Real("reserveBytes", needs.reserve_bytes)
                    .Real("memoryBytes", needs.memory_bytes)
                    .Real("networkBytesPerSecond", needs.network_bytes_per_second)
                    .Real("diskBytesPerSecond", needs.disk_bytes_per_second)
                    .End());
  }
  const auto full = FullAfter(workload, disk_bytes, horizon);
  const Advice advice = Advise(workload, horizon);
  return JsonObject()
             .Real("keys", workload.keys)
             .Real("keyBytes", workload.key_bytes)
             .Real("valueBytes", workload.value_bytes)
             .Real("putsPerSecond", workload.puts_per_second)
             .Real("newKeysPart", workload.new_keys_part)
             .Raw("forecast", moments.End())
             .Raw("fullInSeconds", full ? Fixed(*full, 0) : "null")
             .Bool("exceedsOneCluster", advice.exceeds_one_cluster)
             .Text("advice", advice.text)
             .End() +
         "\n";
}

ExitCode RunPlan(CommandContext& context) {
  auto workload = GivenWorkload(context);
  if (!workload.ok()) return context.Fail(ExitCode::kBadArguments, workload.status().message());
  auto disk = BytesOf(context, "disk");
  if (!disk.ok()) return context.Fail(ExitCode::kBadArguments, disk.status().message());
  const bool all_given = workload->keys > 0 && workload->puts_per_second > 0 &&
                         workload->value_bytes > 0 && !context.flags().IsSet("measure");
  if (!all_given) {
    const auto survey = CollectSurvey(context.calls());
    const SurveyedMember* source = survey.ok() ? SourceOf(*survey) : nullptr;
    if (source != nullptr) {
      const Status status =
          FillFromCluster(context, *source, static_cast<double>(survey->voters()), &*workload);
      if (!status.ok()) return context.Fail(status);
      if (!context.flags().IsSet("disk")) *disk = FindSmallestDisk(*survey).value_or(*disk);
    } else if (workload->puts_per_second == 0) {
      return context.Fail(survey.ok() ? Unavailable("no member returned its metrics")
                                      : survey.status());
    }
  }
  if (workload->key_bytes == 0) workload->key_bytes = 32;
  if (workload->value_bytes == 0) workload->value_bytes = 256;
  const double horizon = static_cast<double>(context.flags().DurationUs("horizon")) / 1e6;
  return context.Print(
      Show(context.style(), {.simple = [&] { return AsText(*workload, *disk, horizon); },
                             .json = [&] { return AsJson(*workload, *disk, horizon); }}));
}

constexpr Flag kPlanFlags[] = {
    {"measure", 0, FlagKind::kDuration, "0", "measure the cluster's write rates for this time"},
    {"writes", 0, FlagKind::kInteger, "0", "puts per second (0: the measured rate, or none)"},
    {"key-size", 0, FlagKind::kText, "0", "size of a key (0: the cluster's average, or 32)"},
    {"value-size", 0, FlagKind::kText, "0", "size of a value (0: the cluster's average, or 256)"},
    {"keys", 0, FlagKind::kInteger, "0", "number of live keys now (0: as many as the cluster has)"},
    {"new-keys", 0, FlagKind::kText, "0",
     "the fraction of puts that create a new key, from 0 to 1"},
    {"history", 0, FlagKind::kDuration, "1h",
     "how long old versions stay (if not set, at least 256 MiB of them)"},
    {"compression", 0, FlagKind::kText, "1",
     "size on disk divided by size of the data (0.5: half)"},
    {"growth", 0, FlagKind::kText, "0", "growth of the write rate per month, in percent"},
    {"disk", 0, FlagKind::kText, "100GB", "disk size of a member, if there is no cluster to ask"},
    {"horizon", 0, FlagKind::kDuration, "365d", "how far to look ahead"},
    {"members", 0, FlagKind::kInteger, "3", "number of members, if there is no cluster to ask"},
};
constexpr std::string_view kPlanDetails =
    "Values that are not given are taken from the cluster at --endpoints, if it answers: the\n"
    "number of keys, their sizes and, with --measure, the rate of writes. Without a cluster,\n"
    "set --writes and --keys. The forecast is for one member; every member stores all data.\n";

const Registration kPlanCommand(
    heading::kMembers, 90,
    {{"plan", "[options]", "Forecasts disk, memory and network, and when a disk will be full",
      RunPlan, kPlanDetails, kPlanFlags}});

}  // namespace
}  // namespace keel::ctl
