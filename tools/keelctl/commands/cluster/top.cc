// top: shows the status screen and the rates per second, and updates them until the user presses q
// or Ctrl-C.
#include <algorithm>
#include <chrono>

#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/cli/keyboard.h"
#include "tools/keelctl/commands/cluster/screens.h"
#include "tools/keelctl/output/table.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

double Rate(const SurveyedMember& now, const SurveyedMember& before, std::string_view name,
            double seconds) {
  return std::max(0.0, (now.metrics.Sum(name) - before.metrics.Sum(name)) / seconds);
}

double CallRate(const SurveyedMember& now, const SurveyedMember& before, const std::string& method,
                double seconds) {
  double calls = 0;
  for (const char* service : {"etcdserverpb.KV", "keel.api.KV"}) {
    const std::string name = "grpc_server_handled_total{grpc_code=\"OK\",grpc_method=\"" + method +
                             "\",grpc_service=\"" + service + "\",grpc_type=\"unary\"}";
    calls += now.metrics.ValueOr(name, 0) - before.metrics.ValueOr(name, 0);
  }
  return std::max(0.0, calls / seconds);
}

std::string SyncCell(const SurveyedMember& now, const SurveyedMember& before) {
  const auto sync =
      now.metrics.Quantile("etcd_disk_wal_fsync_duration_seconds", 0.99, &before.metrics);
  return sync ? "<" + Fixed(*sync * 1000, *sync < 0.0095 ? 1 : 0) + " ms" : "-";
}

std::string RatesTable(const Terminal& terminal, const Survey& now, const Survey& before,
                       double seconds) {
  Table table{.heading = {"NAME", "PUT/S", "RANGE/S", "TXN/S", "CALLS/S", "APPLIED/S", "SYNC P99",
                          "SENT/S", "CPU", "CONNECTIONS", "PENDING"}};
  for (const SurveyedMember& each : now.members) {
    const auto found = std::find_if(
        before.members.begin(), before.members.end(),
        [&each](const SurveyedMember& other) { return other.member.id() == each.member.id(); });
    if (found == before.members.end() || !each.answers || found->metrics.empty()) continue;
    const auto bytes = [](double value) { return HumanBytes(static_cast<uint64_t>(value)); };
    table.rows.push_back(
        {each.name(), HumanCount(CallRate(each, *found, "Put", seconds)),
         HumanCount(CallRate(each, *found, "Range", seconds)),
         HumanCount(CallRate(each, *found, "Txn", seconds)),
         HumanCount(Rate(each, *found, "grpc_server_handled_total", seconds)),
         HumanCount(Rate(each, *found, "etcd_server_proposals_applied_total", seconds)),
         SyncCell(each, *found),
         bytes(Rate(each, *found, "etcd_network_peer_sent_bytes_total", seconds)),
         Fixed(100 * Rate(each, *found, "process_cpu_seconds_total", seconds), 0) + "%",
         HumanCount(each.metrics.ValueOr("keel_client_connections", 0)),
         HumanCount(each.metrics.ValueOr("etcd_server_proposals_pending", 0))});
  }
  return table.DrawWithin(terminal.width(),
                          {"PENDING", "CONNECTIONS", "SENT/S", "CALLS/S", "TXN/S", "RANGE/S"});
}

// Waits until the next screen is due. Returns true if the user wants to quit.
bool WaitsForQuit(Keyboard* keyboard, uint64_t pause_us) {
  const auto until = std::chrono::steady_clock::now() + std::chrono::microseconds(pause_us);
  while (const auto key = keyboard->ReadUntil(until)) {
    if (*key == 'q' || *key == 'Q') return true;
  }
  return interrupt::StopRequested();
}

ExitCode RunTop(CommandContext& context) {
  const uint64_t pause_us = std::max<uint64_t>(context.flags().DurationUs("interval"), 100'000);
  int64_t left = context.flags().Integer("count");
  if (left <= 0 && !context.terminal().is_terminal()) left = 1;
  const bool forever = left <= 0;
  auto before = CollectSurvey(context.calls());
  if (!before.ok()) return context.Fail(before.status());
  auto before_at = std::chrono::steady_clock::now();
  Keyboard keyboard;
  while (forever || left-- > 0) {
    if (WaitsForQuit(&keyboard, pause_us)) break;
    auto now = CollectSurvey(context.calls());
    if (interrupt::StopRequested()) break;
    if (!now.ok()) return context.Fail(now.status());
    const auto now_at = std::chrono::steady_clock::now();
    const double seconds = std::chrono::duration<double>(now_at - before_at).count();
    std::string screen = context.terminal().is_terminal() ? "\x1b[H\x1b[2J" : "";
    screen += StatusScreen(context.terminal(), *now) + "\n" +
              RatesTable(context.terminal(), *now, *before, seconds);
    context.Out(screen);
    before = std::move(now);
    before_at = now_at;
  }
  return ExitCode::kSuccess;
}

constexpr Flag kTopFlags[] = {
    {"interval", 0, FlagKind::kDuration, "2s", "time between updates"},
    {"count", 0, FlagKind::kInteger, "0",
     "how many updates to show (0: until interrupted, or one if the output is not a terminal)"},
};

const Registration kTopCommand(
    heading::kMembers, 10,
    {{"top", "[options]", "Shows the status and the rates of the cluster, updated continuously",
      RunTop, "", kTopFlags}});

}  // namespace
}  // namespace keel::ctl
