// lease grant, revoke, timetolive, list, keep-alive.
#include <algorithm>
#include <chrono>

#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/requests.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

// Parses the lease id, which must be the only argument. If it is missing or invalid, prints an
// error, sets *code and returns false.
bool TakeLease(CommandContext& context, std::string_view complaint, int64_t* lease,
               ExitCode* code) {
  if (context.words().size() != 1) {
    *code = context.Fail(ExitCode::kBadArguments, complaint);
    return false;
  }
  const auto id = LeaseOf(context.words()[0]);
  if (!id.ok()) {
    *code = context.Fail(ExitCode::kBadArguments, id.status().message());
    return false;
  }
  *lease = *id;
  return true;
}

std::string ExpiredLine(int64_t lease) {
  return "lease " + SignedHex16(lease) + " expired or revoked.\n";
}

ExitCode RunLeaseGrant(CommandContext& context) {
  if (context.words().size() != 1) {
    return context.Fail(ExitCode::kBadArguments, "lease grant command needs TTL argument");
  }
  const auto ttl = LeaseTtlOf(context.words()[0]);
  if (!ttl.ok()) return context.Fail(ExitCode::kBadArguments, ttl.status().message());
  pb::LeaseGrantRequest request;
  request.set_ttl(*ttl);
  const auto answer = context.calls().Any<pb::LeaseGrantResponse>(method::kLeaseGrant, request);
  if (!answer.ok()) {
    return context.Fail(ExitCode::kError,
                        "failed to grant lease (" + DescribeFailure(answer.status()) + ")",
                        answer.status());
  }
  return context.Print(PrintGrant(context.style(), *answer));
}

ExitCode RunLeaseRevoke(CommandContext& context) {
  int64_t lease = 0;
  ExitCode code{};
  if (!TakeLease(context, "lease revoke command needs 1 argument", &lease, &code)) return code;
  pb::LeaseRevokeRequest request;
  request.set_id(lease);
  const auto answer = context.calls().Any<pb::LeaseRevokeResponse>(method::kLeaseRevoke, request);
  if (!answer.ok()) {
    return context.Fail(ExitCode::kError,
                        "failed to revoke lease (" + DescribeFailure(answer.status()) + ")",
                        answer.status());
  }
  return context.Print(PrintRevoke(context.style(), lease, *answer));
}

ExitCode RunLeaseTimeToLive(CommandContext& context) {
  int64_t lease = 0;
  ExitCode code{};
  if (!TakeLease(context, "lease timetolive command needs lease ID as argument", &lease, &code)) {
    return code;
  }
  pb::LeaseTimeToLiveRequest request;
  request.set_id(lease);
  request.set_keys(context.flags().Switch("keys"));
  const auto answer =
      context.calls().Any<pb::LeaseTimeToLiveResponse>(method::kLeaseTimeToLive, request);
  if (!answer.ok())
    return context.Fail(ExitCode::kBadConnection, DescribeFailure(answer.status()),
                        answer.status());
  return context.Print(PrintTimeToLive(context.style(), *answer, request.keys()));
}

ExitCode RunLeaseList(CommandContext& context) {
  const auto answer =
      context.calls().Any<pb::LeaseLeasesResponse>(method::kLeaseLeases, pb::LeaseLeasesRequest());
  if (!answer.ok())
    return context.Fail(ExitCode::kBadConnection, DescribeFailure(answer.status()),
                        answer.status());
  return context.Print(PrintLeases(context.style(), *answer));
}

ExitCode RunLeaseKeepAlive(CommandContext& context) {
  int64_t lease = 0;
  ExitCode code{};
  if (!TakeLease(context, "lease keep-alive command needs lease ID as argument", &lease, &code)) {
    return code;
  }
  const bool once = context.flags().Switch("once");
  const bool simple = context.style().format == Format::kSimple;
  pb::LeaseKeepAliveRequest request;
  request.set_id(lease);
  // If the first renewal fails, the command ends. Later ones are repeated at other members.
  Limits limits;
  while (true) {
    // A stream of requests and responses. With one of each, it works like a unary call.
    const auto answer =
        context.calls().Any<pb::LeaseKeepAliveResponse>(method::kLeaseKeepAlive, request, limits);
    if (!answer.ok()) {
      return interrupt::StopRequested()
                 ? context.Fail(answer.status())
                 : context.Fail(ExitCode::kBadConnection, DescribeFailure(answer.status()),
                                answer.status());
    }
    if (answer->ttl() <= 0) {
      if (once) {
        return context.Fail(ExitCode::kBadConnection, "etcdserver: requested lease not found");
      }
      if (simple) context.Out(ExpiredLine(lease));
      return ExitCode::kSuccess;
    }
    if (const ExitCode printed = context.Print(PrintKeepAlive(context.style(), *answer));
        once || printed != ExitCode::kSuccess) {
      return printed;
    }
    limits.is_idempotent = true;
    interrupt::SleepUntil(
        std::chrono::steady_clock::now() +
        std::chrono::milliseconds(std::max<int64_t>(answer->ttl() * 1000 / 3, 250)));
    if (interrupt::StopRequested()) return ExitCode::kInterrupted;
  }
}

constexpr std::string_view kLeaseGrantDetails =
    "The TTL is a duration such as 30m, which is rounded up to seconds, or a number of seconds.\n";
constexpr Flag kLeaseTimeToLiveFlags[] = {
    {"keys", 0, FlagKind::kSwitch, "false", "also show the keys that are attached to the lease"}};
constexpr Flag kLeaseKeepAliveFlags[] = {
    {"once", 0, FlagKind::kSwitch, "false", "renew the lease once and end"}};

const Registration kLeaseCommands(
    heading::kLeases, 10,
    {{"lease grant", "<ttl>", "Creates a lease with a time to live", RunLeaseGrant,
      kLeaseGrantDetails},
     {"lease revoke", "<leaseID>", "Revokes a lease and deletes its keys", RunLeaseRevoke},
     {"lease timetolive", "<leaseID> [options]", "Shows the remaining time of a lease",
      RunLeaseTimeToLive, "", kLeaseTimeToLiveFlags},
     {"lease list", "", "Lists all active leases", RunLeaseList},
     {"lease keep-alive", "[options] <leaseID>", "Keeps a lease alive by renewing it",
      RunLeaseKeepAlive, "", kLeaseKeepAliveFlags}},
    "Leases, which delete their keys when they expire");

}  // namespace
}  // namespace keel::ctl
