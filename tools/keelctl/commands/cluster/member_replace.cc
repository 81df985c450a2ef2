// member replace OLD NEW-URL: adds the new member as a learner, waits until it has caught up and
// become a voter, and then removes the old one. So the cluster never has fewer voters than before.
//
// The old member is removed first only if there is no other way: it is down, and either the new
// member uses its address, or the server refuses to add a member while a voter is down (etcd). The
// command prints this before it does it. It continues with a learner at the new address only if
// an earlier run has added it for the same old member. It never accepts a voter as the new member,
// because then it would only remove the old one.
//
// The command refuses to start without a majority, and relies only on the committed member list: a
// removal that exists only in the leader's log would remove a healthy member when the others are
// back.
#include <algorithm>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <optional>
#include <set>
#include <thread>

#include "api/errors/list.h"
#include "net/io/resolve.h"
#include "net/io/url.h"
#include "tools/keelctl/calls/interrupt.h"
#include "tools/keelctl/calls/methods.h"
#include "tools/keelctl/cli/command.h"
#include "tools/keelctl/commands/cluster/member_name.h"
#include "tools/keelctl/commands/cluster/start_command.h"
#include "tools/keelctl/commands/cluster/survey.h"
#include "tools/keelctl/commands/endpoints.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

constexpr std::chrono::milliseconds kReplacePollInterval(200);
constexpr std::chrono::seconds kRetryTimeout(20);
constexpr std::chrono::seconds kReminderInterval(10);

std::string NameAndId(const pb::Member& member) {
  return (member.name().empty() ? "a member" : member.name()) + " (" + Hex(member.id()) + ")";
}

// Returns the IP addresses of the URL's host with its port, and the URL itself, which is all if the
// host cannot be resolved.
std::set<std::string> AddressesOf(const std::string& url) {
  std::set<std::string> addresses{url};
  const auto address = ParseEndpoint(url);
  if (!address.ok()) return addresses;
  if (const auto hosts = net::Resolve(address->host); hosts.ok()) {
    for (const std::string& host : *hosts) {
      addresses.insert(net::Address{.host = host, .port = address->port}.ToString());
    }
  }
  return addresses;
}

bool HasAddress(const pb::Member& member, const std::set<std::string>& wanted) {
  for (const std::string& peer : member.peerurls()) {
    for (const std::string& address : AddressesOf(peer)) {
      if (wanted.contains(address)) return true;
    }
  }
  return false;
}

// Finds a member by its peer URLs, even if the host is written differently.
const pb::Member* MemberAt(const pb::MemberListResponse& list, const std::string& url) {
  const std::set<std::string> wanted = AddressesOf(url);
  for (const pb::Member& member : list.members()) {
    if (HasAddress(member, wanted)) return &member;
  }
  return nullptr;
}

// Returns whether the member answers or is connected to one that answers. Returns true if the
// survey fails, because a member is removed first only if it is known to be down.
bool IsUp(CommandContext& context, const pb::Member& member) {
  const auto survey = CollectSurvey(context.calls());
  if (!survey.ok() || !survey->has_list) return true;
  return std::none_of(survey->members.begin(), survey->members.end(),
                      [&](const SurveyedMember& each) {
                        return each.member.id() == member.id() && survey->IsDown(each);
                      });
}

const pb::Member* MemberWithId(const pb::MemberListResponse& list, uint64_t id) {
  for (const pb::Member& member : list.members()) {
    if (member.id() == id) return &member;
  }
  return nullptr;
}

// Returns the file that names the member which the learner at `url` replaces. The cluster cannot
// store this: etcd's members have no field for it.
std::filesystem::path ReplacementFile(uint64_t cluster_id, const std::string& url) {
  const char* const state = std::getenv("XDG_STATE_HOME");
  const char* const home = std::getenv("HOME");
  const std::string directory =
      state != nullptr ? state : std::string(home != nullptr ? home : ".") + "/.local/state";
  return directory + "/keelctl/replace-" + Hex(cluster_id) + "-" +
         Hex(std::hash<std::string>()(url));
}

class Replacement {
 public:
  explicit Replacement(CommandContext* context)
      : context_(*context), old_name_(context->words()[0]), url_(context->words()[1]) {}

  // Finds the old member, and the new one if an earlier run has added it. Returns INVALID_ARGUMENT
  // if there is nothing to replace. Changes nothing.
  Status Find(const pb::MemberListResponse& list) {
    const pb::Member* existing = MemberAt(list, url_);
    if (existing != nullptr && existing->islearner()) added_ = *existing;
    file_ = ReplacementFile(list.header().cluster_id(), url_);
    if (added_) KEEL_RETURN_IF_ERROR(CheckOwnLearner());
    for (const pb::Member& member : list.members()) {
      // The new member may have the same name as the old one.
      if (!HasNameOrId(member, old_name_) || (added_ && added_->id() == member.id())) continue;
      if (old_) {
        return InvalidArgument("several members have the name " + Quote(old_name_) +
                               ": use the ID of the member (keelctl member list)");
      }
      old_ = member;
    }
    if (existing != nullptr && !added_) KEEL_RETURN_IF_ERROR(CheckAddressOf(*existing));
    if (!old_ && !added_) {
      return InvalidArgument(
          "there is no member " + Quote(old_name_) +
          " (keelctl member list); if an earlier run has removed it, continue with " +
          AddCommand());
    }
    for (const pb::Member& member : list.members()) {
      const bool leaves_first = has_same_address_ && member.id() == old_->id();
      const bool is_new = added_ && added_->id() == member.id();
      if (leaves_first || is_new || member.name() != NewName()) continue;
      return InvalidArgument("the name " + Quote(NewName()) + " is already used by " +
                             NameAndId(member) +
                             ": choose another one for the new member with --name");
    }
    for (const pb::Member& member : list.members()) {
      if (!has_same_address_ || !member.islearner()) continue;
      return InvalidArgument(NameAndId(member) +
                             " is a learner, and the cluster may refuse a second one: promote it, "
                             "or remove it with `keelctl member remove " +
                             Hex(member.id()) + "`; nothing was changed");
    }
    if (!old_) {
      context_.terminal().Note("there is no member " + Quote(old_name_) +
                               ": waiting only for the learner at " + url_ + "");
    }
    return {};
  }

  // Adds the new member as a learner, unless an earlier run has added it.
  Status Add() {
    if (added_) return {};
    // Without the file, a second run only says how to finish by hand.
    std::error_code ignored;
    std::filesystem::create_directories(file_.parent_path(), ignored);
    std::ofstream(file_) << old_->SerializeAsString();
    if (has_same_address_) {
      KEEL_RETURN_IF_ERROR(RemoveFirst("the new member uses its address"));
    }
    pb::MemberAddRequest request;
    request.add_peerurls(url_);
    request.set_islearner(true);
    const Status status = RetryWhileUnhealthy([&] {
      Status refusal = TryToAdd(request);
      if (!IsUnhealthy(refusal) || !old_ || is_old_removed_ || IsUp(context_, *old_)) {
        return refusal;
      }
      KEEL_RETURN_IF_ERROR(RemoveFirst("the server adds no member while another one is down"));
      return TryToAdd(request);
    });
    if (status.ok()) return {};
    if (status.code() == Code::kCancelled) {
      return Cancelled("interrupted; `keelctl member list` shows whether the new member was added");
    }
    std::string words = "the new member was not added: " + DescribeFailure(status);
    if (HasReason(status, ApiError::kTooManyLearners)) {
      words += "; promote or remove the learner that `keelctl member list` shows first";
    }
    if (is_old_removed_) words += "; continue with " + AddCommand();
    return status.WithMessage(words);
  }

  // Waits until the new member is a voter: it must be started and catch up. Some servers promote it
  // automatically.
  Status WaitUntilItVotes(uint64_t timeout_us) {
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::microseconds(timeout_us);
    auto remind_at = std::chrono::steady_clock::now() + kReminderInterval;
    std::string last_state;
    while (std::chrono::steady_clock::now() < deadline) {
      if (interrupt::StopRequested()) {
        return Cancelled(
            "interrupted before the new member became a voter: run the same command again to "
            "continue");
      }
      const auto list = CommittedMembersOf(context_.calls());
      const pb::Member* now = list.ok() ? MemberWithId(*list, added_->id()) : nullptr;
      if (list.ok() && now == nullptr)
        return NotFound("another client has removed the new member while this command was waiting");
      if (now != nullptr && !now->islearner()) return {};
      has_started_ |= now != nullptr && !now->name().empty();
      const std::string state = has_started_ ? "catching up" : "waiting until it starts";
      if (state != last_state) context_.Out(state + "\n");
      last_state = state;
      if (std::chrono::steady_clock::now() >= remind_at) {
        remind_at += kReminderInterval;
        context_.Out("still waiting: " +
                     (list.ok() ? ExplainWait() : DescribeFailure(list.status())) + "\n");
      }
      if (has_started_ && now != nullptr) Promote();
      std::this_thread::sleep_for(kReplacePollInterval);
    }
    return DeadlineExceeded(ExplainWait() + "; then run the same command again to continue");
  }

  // Removes the old member, unless it was removed already.
  Status RemoveOld() {
    if (!old_ || is_old_removed_) return {};
    // The removed member may be the one that handles this call, or the leader, and may stop before
    // it answers. Then the committed member list shows whether it was removed.
    pb::MemberRemoveRequest request;
    request.set_id(old_->id());
    const Status status = RetryWhileUnhealthy([&] {
      const auto answer =
          context_.calls().Any<pb::MemberRemoveResponse>(method::kMemberRemove, request);
      return answer.ok() || IsOldRemoved() ? Status() : answer.status();
    });
    if (status.ok()) {
      is_old_removed_ = true;
      context_.Out("removed " + Hex(old_->id()) + "\n");
      return {};
    }
    const std::string id = Hex(old_->id());
    const bool is_unknown = IsTemporary(status) || status.code() == Code::kCancelled;
    return {status.code() == Code::kCancelled ? Code::kCancelled : Code::kUnknown,
            (is_unknown ? "the removal of " + id + " is not confirmed (" + DescribeFailure(status) +
                              "), and may still take effect"
                        : id + " was not removed: " + DescribeFailure(status)) +
                "; if `keelctl member list` shows it, remove it with `keelctl member remove " + id +
                "`"};
  }

  void Finish() {
    std::error_code ignored;
    std::filesystem::remove(file_, ignored);
  }

  [[nodiscard]] const pb::Member& added() const { return *added_; }

  // Returns the new member's name for the command that starts it.
  [[nodiscard]] std::string NewName() const {
    const std::string& name = context_.flags().Text("name");
    if (!name.empty()) return name;
    if (old().name().empty()) return "member-new";
    // On the same host, the old name lets the member's service start it with its usual flags.
    return IsAtOldAddress() ? old().name() : old().name() + "-new";
  }

  [[nodiscard]] NewMember Describe() const {
    return {.id = added_->id(),
            .name = NewName(),
            .peer_url = url_,
            .replaces_at_same_address = IsAtOldAddress() ? &old() : nullptr};
  }

 private:
  [[nodiscard]] const pb::Member& old() const { return old_ ? *old_ : recorded_; }
  [[nodiscard]] bool IsAtOldAddress() const {
    return has_same_address_ || HasAddress(old(), AddressesOf(url_));
  }
  [[nodiscard]] std::string ExplainWait() const {
    if (has_started_) return "the new member has not caught up: check its log and its disk";
    return "no member has started at " + url_ +
           ": start it as shown above, or read in its log why it cannot join";
  }

  // Returns whether the error is temporary. A leader that fails loses its running requests. They
  // may have been executed, and if not, they can be repeated.
  static bool IsTemporary(const Status& status) {
    return status.code() == Code::kUnavailable || status.code() == Code::kDeadlineExceeded;
  }
  static bool IsUnhealthy(const Status& status) { return HasReason(status, ApiError::kUnhealthy); }

  // Repeats the request for some time, because a cluster that has just lost a member accepts no
  // change for some seconds.
  template <typename SendRequest>
  Status RetryWhileUnhealthy(const SendRequest& send_request) {
    const auto deadline = std::chrono::steady_clock::now() + kRetryTimeout;
    while (true) {
      const Status status = send_request();
      const bool settling = IsTemporary(status) || IsUnhealthy(status);
      if (!settling || std::chrono::steady_clock::now() >= deadline) return status;
      if (interrupt::StopRequested()) return Cancelled("interrupted");
      std::this_thread::sleep_for(kReplacePollInterval);
    }
  }

  // Returns whether an earlier run has begun to replace the same member by one at the same URL.
  bool HasBegunBefore() {
    std::ifstream file(file_);
    return recorded_.ParseFromIstream(&file) && recorded_.id() != 0 &&
           HasNameOrId(recorded_, old_name_);
  }

  Status CheckOwnLearner() {
    if (HasBegunBefore()) return {};
    const std::string learner = "the learner " + Hex(added_->id()) + " at " + url_;
    if (recorded_.id() != 0) {
      return InvalidArgument(learner + " replaces " + NameAndId(recorded_) + ", not " +
                             Quote(old_name_) +
                             ": name that member to continue; nothing was changed");
    }
    return InvalidArgument(learner +
                           " was not added by `member replace` on this machine: use `member "
                           "promote` and `member remove` instead; nothing was changed");
  }

  // A voter already has the new address. This is allowed only if it is the old member and is down.
  Status CheckAddressOf(const pb::Member& voter) {
    if (!old_ || old_->id() != voter.id()) {
      std::string advice = "use the peer URL of a new member";
      if (!old_) {
        advice += "; if an earlier run has replaced " + Quote(old_name_) +
                  ", there is nothing left to do";
      } else if (HasBegunBefore()) {
        advice = "an earlier run has added it, so finish with `keelctl member remove " +
                 Hex(old_->id()) + "`";
      }
      return InvalidArgument(NameAndId(voter) + " at " + url_ + " is already a voter: " + advice);
    }
    if (IsUp(context_, voter)) {
      return InvalidArgument(
          NameAndId(voter) + " runs at " + url_ +
          ": choose another peer URL, or stop this member to replace it at the same URL (a member "
          "that has just stopped counts as running for some seconds)");
    }
    has_same_address_ = true;
    return {};
  }

  Status RemoveFirst(const std::string& reason) {
    context_.Out(NameAndId(*old_) + " is down and is removed first, because " + reason +
                 "; until the new member is a voter, the cluster has one voter fewer. If this "
                 "command is interrupted before it says \"added\", continue with " +
                 AddCommand() + "\n");
    return RemoveOld();
  }

  [[nodiscard]] std::string AddCommand() const {
    return "`keelctl member add " + NewName() + " --peer-urls=" + url_ + "`";
  }

  Status TryToAdd(const pb::MemberAddRequest& request) {
    const auto answer = context_.calls().Any<pb::MemberAddResponse>(method::kMemberAdd, request);
    if (answer.ok()) {
      added_ = answer->member();
      return {};
    }
    if (!IsTemporary(answer.status())) return answer.status();
    // The member may have been added although the reply was lost.
    const auto list = CommittedMembersOf(context_.calls());
    const pb::Member* known = list.ok() ? MemberAt(*list, url_) : nullptr;
    if (known == nullptr) return answer.status();
    added_ = *known;
    return {};
  }

  bool IsOldRemoved() {
    const auto list = CommittedMembersOf(context_.calls());
    return list.ok() && MemberWithId(*list, old_->id()) == nullptr;
  }

  void Promote() {
    pb::MemberPromoteRequest request;
    request.set_id(added_->id());
    // The cluster refuses the promotion until the learner has caught up.
    (void)context_.calls().Any<pb::MemberPromoteResponse>(method::kMemberPromote, request);
  }

  CommandContext& context_;
  const std::string old_name_;
  const std::string url_;
  std::filesystem::path file_;
  pb::Member recorded_;  // the old member, as the file names it
  std::optional<pb::Member> old_;
  bool has_same_address_ = false;  // the new member uses the address of the old one
  bool is_old_removed_ = false;
  bool has_started_ = false;
  std::optional<pb::Member> added_;
};

// Returns the committed member list. A cluster that has just lost its leader has --command-timeout
// to elect a new one.
Result<pb::MemberListResponse> AwaitMembers(CommandContext& context) {
  const auto deadline = std::chrono::steady_clock::now() +
                        std::chrono::microseconds(context.settings().calls.command_timeout_us);
  while (true) {
    auto list = CommittedMembersOf(context.calls());
    const bool may_change = !list.ok() && list.status().code() == Code::kUnavailable &&
                            !NeverSent(list.status()) && !interrupt::StopRequested();
    if (!may_change || std::chrono::steady_clock::now() >= deadline) return list;
    std::this_thread::sleep_for(kReplacePollInterval);
  }
}

ExitCode FailWithoutMembers(CommandContext& context, const Status& status) {
  const bool lacks_majority = !NeverSent(status) && (status.code() == Code::kUnavailable ||
                                                     status.code() == Code::kDeadlineExceeded);
  if (!lacks_majority) return context.Fail(status);
  return context.Fail(ExitCode::kError,
                      "no majority of the members answers (" + DescribeFailure(status) +
                          "), so no member can be replaced; nothing was changed: start members "
                          "until more than half run, then run this again");
}

// The error message says what was done and how to continue, also after an interruption.
ExitCode FailHalfway(CommandContext& context, const Status& status) {
  return context.Fail(status.code() == Code::kCancelled ? ExitCode::kInterrupted : ExitCode::kError,
                      status.message(), status);
}

ExitCode RunMemberReplace(CommandContext& context) {
  if (const Status allowed = CheckMembersAreAddedByHand(context); !allowed.ok())
    return context.Fail(allowed);
  if (context.words().size() != 2) {
    return context.Fail(ExitCode::kBadArguments,
                        "member replace needs the old member (id or name) and the new peer URL");
  }
  const std::string& url = context.words()[1];
  if (!net::ParseUrl(url, {.allows_unix = false}).ok()) {
    return context.Fail(
        ExitCode::kBadArguments,
        "the new peer URL " + Quote(url) + " is not http://HOST:PORT or https://HOST:PORT");
  }
  const auto before = AwaitMembers(context);
  if (!before.ok()) return FailWithoutMembers(context, before.status());
  Replacement replacement(&context);
  if (const Status found = replacement.Find(*before); !found.ok()) {
    return context.Fail(ExitCode::kBadArguments, found.message());
  }
  if (const Status added = replacement.Add(); !added.ok()) return FailHalfway(context, added);
  const auto list = AwaitMembers(context);
  if (!list.ok()) {
    return FailHalfway(context, {list.status().code(),
                                 "the new member was added, but the members cannot be listed (" +
                                     DescribeFailure(list.status()) +
                                     "): run the same command again to continue"});
  }
  context.Out("added " + Hex(replacement.added().id()) +
              " as a learner; if it is not running, start it " +
              ExplainStart(context, *list, replacement.Describe()));
  if (const Status votes = replacement.WaitUntilItVotes(context.flags().DurationUs("wait"));
      !votes.ok()) {
    return FailHalfway(context, votes);
  }
  context.Out(Hex(replacement.added().id()) + " votes\n");
  const Status removed = replacement.RemoveOld();
  if (!removed.ok()) return FailHalfway(context, removed);
  replacement.Finish();
  return ExitCode::kSuccess;
}

constexpr Flag kMemberReplaceFlags[] = {
    {"name", 0, FlagKind::kText, "", "the new member's name, for the command that starts it"},
    {"data-dir", 0, FlagKind::kText, "",
     "its data directory, for that command (default: NAME.keel)"},
    {"client-url", 0, FlagKind::kText, "",
     "its client URL, for that command (default: the old one, or the port below the peer URL's)"},
    {"wait", 0, FlagKind::kDuration, "10m", "how long to wait until the new member has caught up"},
};
constexpr std::string_view kMemberReplaceDetails =
    "Adds the new member as a learner, waits until it has started, caught up and become a\n"
    "voter, and then removes the old one. If the old member is down, it may have to be removed\n"
    "first; the command then says so. After an interruption, run it again to continue.\n";

const Registration kMemberReplaceCommand(heading::kMembers, 30,
                                         {{"member replace",
                                           "<old member's name or ID> <new peer URL> [options]",
                                           "Replaces a member with a new one", RunMemberReplace,
                                           kMemberReplaceDetails, kMemberReplaceFlags}});

}  // namespace
}  // namespace keel::ctl
