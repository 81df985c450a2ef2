#include "jepsen/sandbox/sandbox.h"

#include <algorithm>
#include <map>

#include "base/numbers.h"
#include "base/text.h"

namespace keel::jepsen {
namespace {

// Data that is under way keeps its delay, so this also limits how long `heal` takes.
constexpr uint64_t kDelayNsMax = 10'000'000'000;

// Parses "50ms" or "20ms-70ms".
Result<LinkState> ParseDelay(const std::string& text) {
  const std::vector<std::string> parts = Split(text, '-');
  const auto low_ns = ParseDurationNs(parts.front());
  const auto high_ns = ParseDurationNs(parts.back());
  if (parts.size() > 2 || !low_ns || !high_ns || *low_ns > *high_ns || *high_ns > kDelayNsMax) {
    return InvalidArgument("invalid delay '" + text +
                           "': want a time up to 10s, such as 50ms, or a range, such as 20ms-70ms");
  }
  return LinkState{.delay_us = *low_ns / 1'000, .jitter_us = (*high_ns - *low_ns) / 1'000};
}

}  // namespace

Sandbox::Sandbox(Cluster* cluster, Disks* disks)
    : cluster_(cluster), disks_(disks), links_(cluster->size()) {
  // The user's program may remove a member, and the user may kill one.
  for (size_t node = 0; node < cluster->size(); node++) cluster->AllowEnd(node, true);
}

Sandbox::Handler Sandbox::FindChange(const std::string& command) {
  static const std::map<std::string, Handler> kChanges = {
      {"cut", &Sandbox::Cut},           {"split", &Sandbox::Split},
      {"bridge", &Sandbox::Bridge},     {"delay", &Sandbox::Delay},
      {"freeze", &Sandbox::Freeze},     {"kill", &Sandbox::Kill},
      {"restart", &Sandbox::Restart},   {"heal", &Sandbox::Heal},
      {"slow-disk", &Sandbox::SlowDisk}};
  const auto found = kChanges.find(command);
  return found == kChanges.end() ? nullptr : found->second;
}

bool Sandbox::IsChange(const std::string& line) {
  return FindChange(keel::Split(line, ' ').front()) != nullptr;
}

Result<std::string> Sandbox::Execute(const std::string& line) {
  survey_.reset();
  Words words = keel::Split(line, ' ');
  const std::string command = words.front();
  words.erase(words.begin());
  const Handler change = FindChange(command);
  return change == nullptr ? Report(command, words) : (this->*change)(words);
}

std::vector<std::string> Sandbox::TakeExits() {
  (void)cluster_->RunningNodes();  // notices the exits
  std::vector<std::string> notes;
  for (size_t node = 0; node < cluster_->size(); node++) {
    if (!cluster_->HasGivenUp(node) || !noted_exits_.insert(node).second) continue;
    (void)cluster_->network()->SetListening(node, false);
    notes.push_back(cluster_->NameOf(node) + " has exited; its log is " + cluster_->LogOf(node));
  }
  return notes;
}

Result<std::string> Sandbox::Report(const std::string& command, const Words& words) {
  if (command == "endpoints") return EndpointsOf(cluster_);
  if (command == "status") return words.empty() ? GetSurvey().ToText() : GetSurvey().ToJson();
  if (command == "leader") {
    KEEL_ASSIGN_OR_RETURN(const size_t leader, GetSurvey().FindLeader());
    return cluster_->NameOf(leader);
  }
  if (command != "recovered") return InvalidArgument("unknown command '" + command + "'");
  KEEL_RETURN_IF_ERROR(GetSurvey().CheckRecovered());
  return std::string();
}

// ---- names ----

const Survey& Sandbox::GetSurvey() {
  if (!survey_) survey_.emplace(cluster_, &links_, disks_);
  return *survey_;
}

Result<Sandbox::Ends> Sandbox::Resolve(const std::string& list) {
  Ends ends;
  for (const std::string& name : keel::Split(list, ',')) {
    if (name == "all") {
      ends.merge(MembersExcept({}));
    } else if (name == "leader" || name == "follower") {
      const Survey& survey = GetSurvey();
      KEEL_ASSIGN_OR_RETURN(const size_t node,
                            name == "leader" ? survey.FindLeader() : survey.FindFollower());
      ends.insert(node);
    } else {
      size_t end = 0;
      while (end <= links_.clients() && NameOfEnd(*cluster_, end) != name) end++;
      if (end > links_.clients()) {
        return InvalidArgument("unknown member '" + name + "': want n1 to " +
                               cluster_->NameOf(cluster_->size() - 1) +
                               ", leader, follower or all");
      }
      ends.insert(end);
    }
  }
  return ends;
}

Result<Sandbox::Ends> Sandbox::ResolveMembers(const std::string& list) {
  KEEL_ASSIGN_OR_RETURN(Ends ends, Resolve(list));
  if (ends.contains(links_.clients())) {
    return InvalidArgument("this command takes only members; use cut or delay for the clients");
  }
  return ends;
}

Result<Sandbox::Selection> Sandbox::Select(Words words) {
  const bool has_clients = std::erase(words, "--clients") > 0;
  Selection selection{.is_one_way = std::erase(words, "--one-way") > 0};
  KEEL_ASSIGN_OR_RETURN(selection.from, Resolve(words.empty() ? "all" : words[0]));
  if (words.size() > 1) {
    KEEL_ASSIGN_OR_RETURN(selection.to, Resolve(words[1]));
  } else {
    selection.to = MembersExcept(selection.from);
    if (selection.to.empty()) selection.to = MembersExcept({});
  }
  if (has_clients) selection.to.insert(links_.clients());
  if (selection.from.size() == 1 && selection.from == selection.to) {
    return InvalidArgument("both ends of the link are " + NamesOf(selection.from) +
                           ": name two different ones");
  }
  return selection;
}

Sandbox::Ends Sandbox::MembersExcept(const Ends& excepted) const {
  Ends members;
  for (size_t node = 0; node < cluster_->size(); node++) {
    if (!excepted.contains(node)) members.insert(node);
  }
  return members;
}

std::string Sandbox::NamesOf(const Ends& ends) const {
  Words names;
  for (const size_t end : ends) names.push_back(NameOfEnd(*cluster_, end));
  return Join(names, ",");
}

// ---- links ----

Status Sandbox::ApplyLinks() {
  return cluster_->network()->Change([this](Links* links) { *links = links_; });
}

Result<std::string> Sandbox::ChangeLinks(const Selection& selection, const std::string& effect,
                                         const std::function<void(LinkState*)>& change) {
  for (const size_t from : selection.from) {
    for (const size_t to : selection.to) {
      if (from == to) continue;
      change(&links_.At({.from = from, .to = to}));
      if (!selection.is_one_way) change(&links_.At({.from = to, .to = from}));
    }
  }
  KEEL_RETURN_IF_ERROR(ApplyLinks());
  Ends others = selection.to;
  if (!selection.is_one_way) others.erase(links_.clients());
  if (selection.from == others)
    return "every link among " + NamesOf(selection.to) + " is " + effect;
  return NamesOf(selection.from) + (selection.is_one_way ? " -> " : " <-> ") +
         NamesOf(selection.to) + " is " + effect;
}

Result<std::string> Sandbox::Cut(const Words& words) {
  KEEL_ASSIGN_OR_RETURN(const Selection selection, Select(words));
  return ChangeLinks(selection, "cut", [](LinkState* link) { link->is_cut = true; });
}

Result<std::string> Sandbox::Delay(const Words& words) {
  KEEL_ASSIGN_OR_RETURN(const LinkState delay, ParseDelay(words.empty() ? "" : words[0]));
  KEEL_ASSIGN_OR_RETURN(const Selection selection, Select({words.begin() + 1, words.end()}));
  return ChangeLinks(selection, DescribeDelay(delay), [&](LinkState* link) {
    link->delay_us = delay.delay_us;
    link->jitter_us = delay.jitter_us;
  });
}

// Cuts the links between members that share no group. The members without a group form one.
Result<std::string> Sandbox::Separate(std::vector<Ends> groups) {
  Ends grouped;
  for (const Ends& group : groups) grouped.insert(group.begin(), group.end());
  if (grouped.size() < cluster_->size()) groups.push_back(MembersExcept(grouped));
  bool has_cut = false;
  for (const size_t from : MembersExcept({})) {
    Ends reached;
    for (const Ends& group : groups) {
      if (group.contains(from)) reached.insert(group.begin(), group.end());
    }
    for (const size_t to : MembersExcept(reached)) {
      has_cut = links_.At({.from = from, .to = to}).is_cut = true;
    }
  }
  if (!has_cut) return InvalidArgument("these groups separate no members: name fewer in each");
  KEEL_RETURN_IF_ERROR(ApplyLinks());
  Words names;
  for (const Ends& group : groups) names.push_back(NamesOf(group));
  return "split into " + Join(names, " | ");
}

Result<std::string> Sandbox::Split(const Words& words) {
  std::vector<Ends> groups;
  // By default the leader is in the largest possible minority.
  const Words minority = {cluster_->size() > 3 ? "leader,follower" : "leader"};
  for (const std::string& list : words.empty() ? minority : words) {
    KEEL_ASSIGN_OR_RETURN(groups.emplace_back(), ResolveMembers(list));
  }
  return Separate(std::move(groups));
}

Result<std::string> Sandbox::Bridge(const Words& words) {
  KEEL_ASSIGN_OR_RETURN(const Ends bridge, ResolveMembers(Join(words, ",")));
  if (bridge.size() > 1) return InvalidArgument("a bridge is one member, not " + NamesOf(bridge));
  std::vector<Ends> groups(2, bridge);
  for (const size_t node : MembersExcept(bridge)) {
    groups[groups[0].size() > cluster_->size() / 2 ? 1 : 0].insert(node);
  }
  KEEL_RETURN_IF_ERROR(Separate(groups).status());
  for (Ends& group : groups) group.erase(*bridge.begin());
  return NamesOf(groups[0]) + " <-> " + NamesOf(groups[1]) + " is cut, and " + NamesOf(bridge) +
         " is between them";
}

// ---- disks ----

Result<std::string> Sandbox::SlowDisk(const Words& words) {
  const std::string time = words.empty() ? "" : words[0];
  const auto delay_ns = ParseDurationNs(time);
  if (!delay_ns) return InvalidArgument("invalid time '" + time + "': want one such as 50ms or 7s");
  KEEL_ASSIGN_OR_RETURN(const Ends members, ResolveMembers(words.size() > 1 ? words[1] : "all"));
  for (const size_t node : members) {
    if (disks_->CanDelay(node)) continue;
    return FailedPrecondition(cluster_->NameOf(node) +
                              " has not loaded the library that delays its syncs: the server must "
                              "be linked dynamically, and get LD_PRELOAD; its log is " +
                              cluster_->LogOf(node));
  }
  for (const size_t node : members) disks_->SetDelayUs(node, *delay_ns / 1'000);
  return "each sync of " + NamesOf(members) + " is " +
         DescribeDelay({.delay_us = *delay_ns / 1'000});
}

// ---- processes ----

Result<std::string> Sandbox::Freeze(const Words& words) {
  KEEL_ASSIGN_OR_RETURN(const Ends members, ResolveMembers(Join(words, ",")));
  for (const size_t node : members) {
    if (cluster_->StateOf(node) != Cluster::NodeState::kDown) continue;
    return FailedPrecondition(cluster_->NameOf(node) + " is down: restart it first");
  }
  for (const size_t node : members) KEEL_RETURN_IF_ERROR(cluster_->PauseNode(node));
  return "froze " + NamesOf(members);
}

Result<std::string> Sandbox::Kill(const Words& words) {
  KEEL_ASSIGN_OR_RETURN(const Ends members, ResolveMembers(Join(words, ",")));
  std::vector<size_t> alive;
  for (const size_t node : members) {
    // The ports close first, so that whoever loses a connection finds them closed, as after a
    // crash.
    KEEL_RETURN_IF_ERROR(cluster_->network()->SetListening(node, false));
    if (cluster_->StateOf(node) != Cluster::NodeState::kDown) alive.push_back(node);
  }
  KEEL_RETURN_IF_ERROR(cluster_->KillNodes(alive));
  return "killed " + NamesOf(members);
}

Status Sandbox::StopMember(size_t node) {
  if (cluster_->StateOf(node) == Cluster::NodeState::kDown) return {};
  KEEL_RETURN_IF_ERROR(cluster_->ResumeNode(node));
  KEEL_RETURN_IF_ERROR(cluster_->RequestStop(node));
  auto outcome = cluster_->TakeStop(node);
  while (outcome.ok() && !*outcome) outcome = cluster_->TakeStop(node);
  if (!outcome.ok() && !cluster_->TakeEnd(node, std::chrono::milliseconds(0))) {
    KEEL_RETURN_IF_ERROR(cluster_->KillNodes({node}));
  }
  KEEL_RETURN_IF_ERROR(cluster_->network()->SetListening(node, false));
  return outcome.status();
}

Status Sandbox::StartMembers(const Ends& members) {
  for (const size_t node : members) {
    KEEL_RETURN_IF_ERROR(cluster_->ResumeNode(node));
    if (cluster_->StateOf(node) != Cluster::NodeState::kDown) continue;
    noted_exits_.erase(node);
    Status started = cluster_->network()->SetListening(node, true);
    if (started.ok()) started = cluster_->StartNode(node);
    if (started.ok()) started = cluster_->AwaitPort(node);
    // The code must not be kNotYet, because the command has had an effect.
    if (!started.ok()) {
      return Internal("cannot start " + cluster_->NameOf(node) + ": " +
                      std::string(started.message()));
    }
  }
  return {};
}

Result<std::string> Sandbox::Restart(const Words& words) {
  const auto first_flag =
      std::ranges::find_if(words, [](const std::string& word) { return word.starts_with('-'); });
  const Words flags(first_flag, words.end());
  KEEL_ASSIGN_OR_RETURN(const Ends members,
                        ResolveMembers(Join(Words(words.begin(), first_flag), ",")));
  // A stop and a start take many syncs, and no other command could run meanwhile.
  for (const size_t node : members) disks_->SetDelayUs(node, 0);
  for (const size_t node : members) KEEL_RETURN_IF_ERROR(StopMember(node));
  for (const size_t node : members) {
    Words* const kept = cluster_->FlagsOf(node);
    kept->insert(kept->end(), flags.begin(), flags.end());
  }
  const Status started = StartMembers(members);
  if (!started.ok() && !flags.empty()) {
    // The member must not keep flags that it refuses, or it could never start again.
    for (const size_t node : members) {
      cluster_->FlagsOf(node)->resize(cluster_->FlagsOf(node)->size() - flags.size());
    }
    (void)cluster_->RunningNodes();  // notices the exit
    for (const size_t node : members) KEEL_RETURN_IF_ERROR(StopMember(node));
    KEEL_RETURN_IF_ERROR(StartMembers(members));
    return Internal(std::string(Trim(started.message())) + "\nrestarted " + NamesOf(members) +
                    " without " + Join(flags, " "));
  }
  KEEL_RETURN_IF_ERROR(started);
  return "restarted " + NamesOf(members) + (flags.empty() ? "" : " with " + Join(flags, " "));
}

Result<std::string> Sandbox::Heal(const Words& words) {
  KEEL_ASSIGN_OR_RETURN(const Ends ends, Resolve(words.empty() ? "all" : Join(words, ",")));
  Ends everybody = MembersExcept({});
  everybody.insert(links_.clients());
  KEEL_RETURN_IF_ERROR(ChangeLinks({.from = ends, .to = everybody}, "", [](LinkState* link) {
                         *link = {};
                       }).status());
  Ends members = ends;
  members.erase(links_.clients());
  for (const size_t node : members) disks_->SetDelayUs(node, 0);
  KEEL_RETURN_IF_ERROR(StartMembers(members));
  return "healed " + NamesOf(ends);
}

}  // namespace keel::jepsen
