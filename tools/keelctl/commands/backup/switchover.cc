// switchover confirm, undo: the steps after `migrate --switch`, or after a mistaken replacement.

#include <chrono>
#include <string>
#include <vector>

#include "base/text.h"
#include "tools/keelctl/calls/http.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/calls/metrics.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/backup/cluster_copy.h"
#include "tools/keelctl/output/print_changes.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

ExitCode RunSwitchoverConfirm(CommandContext& context) {
  const auto before = ReadStandby(context.calls());
  if (!before.ok()) return context.Fail(before.status());
  if (before->is_standby() || before->fence() != api::FENCE_NONE) {
    return context.Fail(
        ExitCode::kError,
        "this cluster has not taken over: run the command at the target, after the switch");
  }
  if (!before->holds_leases()) {
    context.Out("No leases are held, so there is nothing to confirm.\n");
    return ExitCode::kSuccess;
  }
  const auto released = context.calls().Any<api::StandbyResponse>(
      method::kReleaseLeases, api::ReleaseLeasesRequest(), {.is_idempotent = true});
  if (!released.ok()) return context.Fail(released.status());
  context.Out("Confirmed. All leases start again with their full time, and can expire.\n");
  return ExitCode::kSuccess;
}

// The successor may have another CA. These pages are only hints: calls with a login do the rest.
std::vector<Metrics> ReadPages(const CallsOptions& given, const std::vector<std::string>& urls) {
  return QueryEach(urls, [&given](const std::string& url) {
    CallsOptions options = given;
    if (url.starts_with("https://") && !options.tls.has_value()) options.tls.emplace();
    if (options.tls.has_value()) options.tls->verifies_server = false;
    const auto page = HttpGet(options, url, "/metrics", given.dial_timeout_us);
    return page.ok() ? Metrics::Parse(page->body) : Metrics();
  });
}

// Returns the sign that a successor runs, or an empty text. It looks at the given endpoints, those
// of the target of a switchover, and those of the members, who call their former peers every
// second.
std::string FindRunningSuccessor(const CallsOptions& given, Calls& source,
                                 const api::StandbyResponse& fence) {
  constexpr int kSilenceSeconds = 4;
  std::vector<std::string> urls = SplitList(fence.fence_target_urls());
  urls.insert(urls.end(), given.endpoints.begin(), given.endpoints.end());
  const auto list = source.Any<pb::MemberListResponse>(method::kMemberList, pb::MemberListRequest())
                        .value_or(pb::MemberListResponse());
  for (const pb::Member& member : list.members())
    urls.insert(urls.end(), member.clienturls().begin(), member.clienturls().end());
  for (bool has_waited = false;; has_waited = true) {
    const std::vector<Metrics> pages = ReadPages(given, urls);
    std::string sign;
    for (size_t i = 0; i < urls.size(); ++i) {
      const MemberLabels member = FindMemberLabels(pages[i]).value_or(MemberLabels());
      if (member.id != 0 && member.cluster_id == fence.fence_target_id() &&
          pages[i].ValueOr("keel_standby", 0) == 0) {
        return "the cluster " + Hex(member.cluster_id) + " runs at " + Printable(urls[i]);
      }
      if (member.cluster_id != fence.header().cluster_id()) continue;
      for (const auto& [id, age] :
           pages[i].ByLabel("keel_successor_answer_age_seconds", "cluster_id")) {
        if (age < kSilenceSeconds)
          sign = "the cluster " + Printable(id) + " runs, and answers the member " +
                 Printable(member.name);
      }
    }
    if (sign.empty() || has_waited) return sign;
    // The successor may have been stopped a moment ago.
    interrupt::SleepUntil(std::chrono::steady_clock::now() + std::chrono::seconds(kSilenceSeconds));
  }
}

ExitCode RunSwitchoverUndo(CommandContext& context) {
  const CallsOptions& given = context.calls().options();
  CallsOptions options = given;
  options.avoid_fenced = false;
  // The successor may have taken over some of the endpoints.
  const std::vector<Metrics> pages = ReadPages(given, given.endpoints);
  std::vector<std::string> fenced;
  for (size_t i = 0; i < pages.size(); ++i) {
    if (pages[i].ValueOr("keel_fenced", 0) != 0) fenced.push_back(given.endpoints[i]);
  }
  if (!fenced.empty()) options.endpoints = fenced;
  Calls source(options);
  const auto before = source.Any<api::StandbyResponse>(
      method::kStandbyStatus, api::StandbyStatusRequest(), {.is_idempotent = true});
  if (before.status().code() == Code::kUnimplemented) {
    return context.Fail(ExitCode::kError, "this cluster is etcd: run `keelctl alarm disarm`");
  }
  if (!before.ok()) return context.Fail(before.status());
  if (before->fence() == api::FENCE_NONE) {
    return context.Fail(
        ExitCode::kError,
        "this cluster is not fenced, so there is nothing to undo here: run the "
        "command at the old cluster. If it has only just started, repeat the command");
  }
  const std::string sign =
      context.flags().Switch("force") ? "" : FindRunningSuccessor(given, source, *before);
  if (!sign.empty()) {
    return context.Fail(ExitCode::kError,
                        "nothing has changed, because " + sign +
                            ", and both clusters would take writes: stop all its members first, or "
                            "add --force if you cannot");
  }
  const auto lifted = SetFence(source, api::FENCE_NONE, 0);
  if (!lifted.ok()) return context.Fail(lifted.status());
  context.Out(
      "The fence is lifted. This cluster serves clients again; make sure that the cluster " +
      Hex(before->fence_target_id()) + " does not.\nThat cluster cannot fence this one again.\n");
  return ExitCode::kSuccess;
}

constexpr std::string_view kSwitchoverConfirmDetails =
    "Run it on the new cluster, after you have stopped all members of etcd. As long as etcd\n"
    "runs, it keeps renewing leases, so the new cluster lets no lease expire until you confirm.\n";
constexpr std::string_view kSwitchoverUndoDetails =
    "Run it on the old cluster, and only if the new one is still a standby or is permanently\n"
    "stopped. Otherwise both accept writes (split brain). Writes that the new cluster has\n"
    "accepted are not copied back.\n"
    "It also undoes a mistaken `restore --replace`. The replacement then cannot fence this\n"
    "cluster again, and later restores ignore it.\n";
constexpr Flag kSwitchoverUndoFlags[] = {
    {"force", 0, FlagKind::kSwitch, "false",
     "serve clients again even if the other cluster is running"}};

const Registration kSwitchoverCommands(
    heading::kMigration, 20,
    {{"switchover confirm", "", "Confirms that the source is stopped, so that leases expire again",
      RunSwitchoverConfirm, kSwitchoverConfirmDetails},
     {"switchover undo", "[options]",
      "Lets the old cluster serve clients again after a switchover or a restore", RunSwitchoverUndo,
      kSwitchoverUndoDetails, kSwitchoverUndoFlags}},
    "The steps after migrate --switch");

}  // namespace
}  // namespace keel::ctl
