// The commands for time and for the network.
#include <algorithm>
#include <utility>

#include "base/numbers.h"
#include "tests/sim/scenarios/commands.h"

namespace keel::raft {

namespace {

// ---- time ----

void Advance(ScenarioContext& stage, Words& words) {
  const DurationMs duration_ms = words.TakeNumber("milliseconds");
  if (words.ok()) stage.cluster().Advance(duration_ms);
}

void Jump(ScenarioContext& stage, Words& words) {
  stage.cluster().Jump(words.TakeNumber("milliseconds"));
}

void TickMember(ScenarioContext& stage, Words& words) {
  while (!words.AtEnd()) {
    const Node* node = stage.TakeUpNode(words);
    if (node == nullptr) return;
    stage.cluster().Tick(node->id());
  }
}

void Expire(ScenarioContext& stage, Words& words) {
  Node* node = stage.TakeUpNode(words);
  const Timer timer = TakeTimer(words);
  if (words.ok()) node->Expire(timer);
}

void Campaign(ScenarioContext& stage, Words& words) {
  if (const Node* node = stage.TakeUpNode(words)) stage.cluster().Campaign(node->id());
}

void Elect(ScenarioContext& stage, Words& words) {
  const Node* node = stage.TakeUpNode(words);
  if (node == nullptr) return;
  stage.cluster().Elect(node->id());
  if (node->core().role() != Role::kLeader) words.Fail("the member was not elected");
}

void Settle(ScenarioContext& stage, Words&) { stage.cluster().Settle(); }

// ---- the wire ----

// Reads links: "1>2" is one link, "1" means every link from and to member 1, and no argument means
// all links.
std::vector<Link> TakeLinks(ScenarioContext& stage, Words& words) {
  std::vector<Link> links;
  const auto add = [&](NodeId from, NodeId to) {
    if (from != to) links.push_back({from, to});
  };
  if (words.AtEnd()) {
    for (const auto& [from, node] : stage.cluster().nodes()) {
      for (const auto& [to, other] : stage.cluster().nodes()) add(from, to);
    }
  }
  while (!words.AtEnd() && words.ok()) {
    if (const auto number = ParseNumber<uint64_t>(words.Peek())) {
      const NodeId id = words.TakeNode();
      for (const auto& [other, node] : stage.cluster().nodes()) {
        add(id, other);
        add(other, id);
      }
    } else {
      links.push_back(words.TakeLink());
    }
  }
  return links;
}

void Hold(ScenarioContext& stage, Words& words) {
  for (Link link : TakeLinks(stage, words)) stage.cluster().wire().Hold(link);
}

void Release(ScenarioContext& stage, Words& words) {
  for (Link link : TakeLinks(stage, words)) stage.cluster().wire().Release(link);
}

void Drop(ScenarioContext& stage, Words& words) {
  for (Link link : TakeLinks(stage, words)) stage.cluster().wire().DropAll(link);
}

void CutOne(ScenarioContext& stage, Words& words) {
  const Link link = words.TakeLink();
  if (words.ok()) stage.cluster().wire().Cut(link);
}

// `cut 1 | 2 3` or `cut 1>2`
void Cut(ScenarioContext& stage, Words& words) {
  if (words.Peek().find('>') != std::string::npos) {
    while (!words.AtEnd() && words.ok()) CutOne(stage, words);
    return;
  }
  const std::vector<NodeId> one = words.TakeNodes();
  if (!words.TakeIf("|")) return words.Fail("the second group is missing, as in `cut 1 | 2 3`");
  stage.cluster().Cut(one, words.TakeNodes());
}

void CutBulk(ScenarioContext& stage, Words& words) {
  while (!words.AtEnd() && words.ok()) {
    const Link link = words.TakeLink();
    if (words.ok()) stage.cluster().wire().CutBulk(link);
  }
}

void Heal(ScenarioContext& stage, Words&) { stage.cluster().Heal(); }

void Deliver(ScenarioContext& stage, Words& words) {
  const Link link = words.TakeLink();
  size_t count = 1;
  bool newest = false;
  if (words.TakeIf("all")) {
    count = stage.cluster().wire().CountOn(link);
  } else if (words.TakeIf("newest")) {
    newest = true;
  } else if (!words.AtEnd()) {
    count = words.TakeNumber("a count");
  }
  for (size_t i = 0; i < count && words.ok(); ++i) {
    std::optional<Message> message = stage.cluster().wire().TakeFrom(link, newest);
    if (!message.has_value()) return words.Fail("the link has no message");
    stage.cluster().AddTraceLine(ToString(*message));
    stage.cluster().Inject(*message);
  }
}

void Replay(ScenarioContext& stage, Words& words) {
  const Link link = words.TakeLink();
  const size_t number = words.TakeNumber("the number of a message");
  if (!words.ok()) return;
  const std::vector<Message>& sent = stage.cluster().wire().SentOn(link);
  if (number == 0 || number > sent.size()) return words.Fail("the link has had no such message");
  const Message message = sent[number - 1];
  stage.cluster().AddTraceLine(ToString(message));
  stage.cluster().Inject(message);
}

void Copy(ScenarioContext& stage, Words& words) {
  const Link link = words.TakeLink();
  const bool newest = words.TakeIf("newest");
  if (!words.TakeIf("as"))
    return words.Fail("the name of the copy is missing, as in `copy 1>2 as old`");
  const std::string name = words.Take("a name");
  std::optional<Message> message = stage.cluster().wire().TakeFrom(link, newest);
  if (!message.has_value()) return words.Fail("the link has no message");
  stage.copies[name] = *message;
  // The original message stays on the link, after all other messages.
  stage.cluster().wire().Send(std::move(*message));
}

void Inject(ScenarioContext& stage, Words& words) {
  const std::string name = words.Take("a name");
  const auto found = stage.copies.find(name);
  if (found == stage.copies.end()) return words.Fail("unknown copy '" + name + "'");
  stage.cluster().AddTraceLine(ToString(found->second));
  stage.cluster().Inject(found->second);
}

// Reads a message in the format of ToString, without its commas. Supports only the kinds that
// scenarios need.
std::optional<Message> TakeMessage(Words& words) {
  const Link link = words.TakeLink();
  const std::string kind = words.Take("the kind of message");
  if (!words.TakeIf("term")) words.Fail("the sender's term is missing, as in `append, term 2`");
  const Term term = words.TakeTerm();
  if (kind != "append") words.Fail("unknown kind of message '" + kind + "': want append");
  AppendRequest append;
  if (words.TakeIf("after")) append.prev = words.TakePosition();
  if (words.TakeIf("commit")) append.commit = words.TakeIndex();
  if (!words.ok()) return std::nullopt;
  return Message{link.from, link.to, term, std::move(append)};
}

// `message 2>3 append, term 2, after 1:1, commit 3` delivers a message as if member 2 had sent it.
void SendMessage(ScenarioContext& stage, Words& words) {
  std::string text = words.TakeRest();
  std::erase(text, ',');
  Words plain(text);
  const std::optional<Message> message = TakeMessage(plain);
  if (plain.ok() && !plain.AtEnd()) plain.Fail("'" + plain.Peek() + "' was not expected here");
  if (!plain.ok()) return words.Fail(plain.failure());
  stage.cluster().Inject(*message);
}

void Reverse(ScenarioContext& stage, Words& words) {
  const Link link = words.TakeLink();
  if (words.ok()) stage.cluster().wire().Reverse(link);
}

// `lost 1 of 2 [refused]` tells member 2 that its connection to member 1 broke.
void Lost(ScenarioContext& stage, Words& words) {
  const NodeId peer = words.TakeNode();
  if (!words.TakeIf("of")) return words.Fail("the member is missing, as in `lost 1 of 2`");
  const Node* node = stage.TakeUpNode(words);
  const bool refused = words.TakeIf("refused");
  if (node != nullptr) stage.cluster().LosePeer(node->id(), peer, refused);
}

constexpr Command kWorldCommands[] = {
    {"advance", "MS", "moves the clock; members run their timers and all work is done", true,
     Advance},
    {"jump", "MS", "moves the clock without running timers", true, Jump},
    {"tick", "1 2", "runs the timers of members", true, TickMember},
    {"expire", "1 election | heartbeat | quorum | transfer",
     "runs this timer now, and moves no clock", true, Expire},
    {"campaign", "1", "lets all followers suspect their leader, and this one campaign", true,
     Campaign},
    {"elect", "1", "lets it campaign and does all work; it must become leader", true, Elect},
    {"settle", "", "delivers all messages and completes all work not held back", true, Settle},
    {"hold", "[1>2 | 1]...", "holds back the messages on these links", true, Hold},
    {"release", "[1>2 | 1]...", "lets these links deliver again", true, Release},
    {"drop", "[1>2 | 1]...", "drops the messages on these links", true, Drop},
    {"cut", "1 | 2 3, or 1>2", "cuts these links", true, Cut},
    {"cut-bulk", "1>2 1>3", "cuts these links for entries and snapshots", true, CutBulk},
    {"heal", "", "restores all cut links", true, Heal},
    {"deliver", "1>2 [N | all | newest]", "delivers messages, even if the link is held", true,
     Deliver},
    {"replay", "1>2 N", "delivers a copy of the Nth message ever sent on this link", true, Replay},
    {"copy", "1>2 [newest] as NAME", "saves a copy of a message on this link", true, Copy},
    {"inject", "NAME", "delivers a saved message again", true, Inject},
    {"message", "2>3 append, term 2, after 1:1, commit 3",
     "delivers a message as if member 2 had sent it", true, SendMessage},
    {"reverse", "1>2", "reverses the order of the messages on this link", true, Reverse},
    {"lost", "1 of 2 [refused]", "breaks the connection of member 2 to member 1", true, Lost},
};

}  // namespace

Timer TakeTimer(Words& words) {
  if (words.TakeIf("heartbeat")) return Timer::kHeartbeat;
  if (words.TakeIf("quorum")) return Timer::kQuorum;
  if (words.TakeIf("transfer")) return Timer::kTransfer;
  if (!words.TakeIf("election")) words.Fail("the timer is missing, as in `expire 1 election`");
  return Timer::kElection;
}

std::span<const Command> TimeAndWireCommands() { return kWorldCommands; }

}  // namespace keel::raft
