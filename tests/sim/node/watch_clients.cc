#include "tests/sim/node/watch_clients.h"

#include <algorithm>
#include <utility>

namespace keel::nodesim {

namespace {

constexpr size_t kPullBytes = 4'000;
constexpr uint64_t kSwitchMemberUs = 4'000'000;

std::string NameOf(const kv::KeyRange& keys) {
  if (keys == kv::PrefixRange("")) return "the watch of all keys";
  return "the watch of '" + keys.begin + "'";
}

}  // namespace

WatchClient::WatchClient(Options options) : options_(std::move(options)) {
  watcher_ =
      options_.member->node().hub().Add({.keys = options_.keys, .start = options_.from}, this);
  PullLater();
}

void WatchClient::Remove() { options_.member->node().hub().Remove(watcher_); }

void WatchClient::OnReady(kv::WatcherId /*watcher*/) { PullLater(); }

void WatchClient::PullLater() {
  const uint64_t delay_us =
      options_.delay_us_max == 0 ? 0 : options_.tracker->prng().Below(options_.delay_us_max);
  options_.tracker->After(delay_us, [this, is_alive = is_alive_] {
    if (*is_alive) Pull();
  });
}

void WatchClient::Pull() {
  node::Node& node = options_.member->node();
  const auto view = node.view();
  const Result<kv::Pulled> pulled = node.hub().Pull(watcher_, *view, kPullBytes);
  if (!pulled.ok()) return PullLater();  // the disk fails; the node reports it
  for (const kv::WatchedRevision& revision : pulled->revisions) options_.sink(revision);
  if (pulled->compacted.has_value()) return options_.on_compacted(*pulled->compacted);
  if (!pulled->synced) PullLater();
}

// ---- watches that fill the revision history ----

void WatchClients::OnOpened(node_test::SimMember* member) {
  const Revision opened = member->node().view()->revision();
  const Revision next = revision_history_->last().Next();
  Tap(member, opened < RevisionHistory::kFirst ? next : std::min(next, opened.Next()));
}

void WatchClients::Tap(node_test::SimMember* member, Revision from) {
  taps_[member] = std::make_unique<WatchClient>(WatchClient::Options{
      .tracker = tracker_,
      .member = member,
      .keys = kv::PrefixRange(""),
      .from = from,
      .sink =
          [this, member](const kv::WatchedRevision& revision) {
            auto copy = std::make_shared<kv::RevisionEvents>();
            copy->revision = revision.revision.number();
            for (const auto& event : revision.revision.events)
              copy->events.push_back(CopyOf(event));
            std::string wrong = revision_history_->Add(std::move(copy), tracker_->now_us());
            if (wrong.empty()) return;
            tracker_->Report("one-history",
                             "member " + std::to_string(member->id().value()) + ": " + wrong);
          },
      .on_compacted =
          [this, member](Revision compacted) {
            // Replace the watch in a later task, because this callback runs inside it.
            tracker_->After(0, [this, member, compacted, starts = member->starts()] {
              if (member->IsUp() && member->starts() == starts) Tap(member, compacted.Next());
            });
          }});
}

void WatchClients::OnEnded(const node_test::SimMember* member) {
  taps_.erase(member);
  for (auto& client : clients_) {
    if (client->member != member) continue;
    client->follower.reset();
    client->member = nullptr;
    tracker_->After(tracker_->prng().Below(200'000), [this, to = client.get()] { Attach(to); });
  }
}

// ---- clients ----

void WatchClients::StartClients() {
  for (const char* prefix : {"key/", "bank/", "session/", ""}) {
    clients_.push_back(std::make_unique<Client>());
    clients_.back()->keys = kv::PrefixRange(prefix);
    Client* client = clients_.back().get();
    Attach(client);
    SwitchMember(client);
  }
}

void WatchClients::Attach(Client* client) {
  if (client->follower != nullptr) return;
  node_test::SimMember* member = tracker_->Pick(false);
  if (member == nullptr) return tracker_->After(100'000, [this, client] { Attach(client); });
  client->member = member;
  client->follower = std::make_unique<WatchClient>(WatchClient::Options{
      .tracker = tracker_,
      .member = member,
      .keys = client->keys,
      .from = client->next,
      .delay_us_max = tracker_->prng().OneIn(3) ? 500'000u : 2'000u,
      .sink =
          [client](const kv::WatchedRevision& revision) {
            Given given{.revision = revision.revision.number()};
            for (size_t i = 0; i < revision.picked.size(); ++i) {
              given.events.push_back(CopyOf(revision.revision.events[revision.picked[i]]));
            }
            client->next = given.revision.Next();
            client->given.push_back(std::move(given));
          },
      .on_compacted =
          [this](Revision compacted) {
            tracker_->Report("watch",
                             "a watch still needs events that were compacted, up to revision " +
                                 std::to_string(compacted.value()));
          }});
}

// Moves the client's watch to another member from time to time.
void WatchClients::SwitchMember(Client* client) {
  tracker_->After(tracker_->prng().Below(kSwitchMemberUs), [this, client] {
    if (client->follower != nullptr) Move(client);
    SwitchMember(client);
  });
}

void WatchClients::Move(Client* client) {
  client->follower->Remove();
  client->follower.reset();
  client->member = nullptr;
  Attach(client);
}

Revision WatchClients::Floor() const {
  Revision floor = revision_history_->last();
  for (const auto& client : clients_) floor = std::min(floor, client->next);
  return floor;
}

std::vector<WatchClients::Given> WatchClients::DueTo(const Client& client) const {
  std::vector<Given> due;
  for (Revision r = RevisionHistory::kFirst; r <= revision_history_->last(); r = r.Next()) {
    Given given{.revision = r};
    for (const kv::Event& event : revision_history_->At(r).events) {
      if (client.keys.Contains(event.kv.key)) given.events.push_back(event);
    }
    if (!given.events.empty()) due.push_back(std::move(given));
  }
  return due;
}

std::string WatchClients::WhyNotComplete() const {
  for (const auto& client : clients_) {
    const std::vector<Given> due = DueTo(*client);
    if (!due.empty() && client->next <= due.back().revision) {
      return NameOf(client->keys) + " has received revision " +
             std::to_string(client->next.value()) + " of " +
             std::to_string(due.back().revision.value());
    }
  }
  return "";
}

void WatchClients::Check() const {
  for (const auto& client : clients_) {
    const std::vector<Given> due = DueTo(*client);
    const auto is_same = [](const Given& a, const Given& b) {
      return a.revision == b.revision && a.events == b.events;
    };
    const auto [given, wanted] =
        std::mismatch(client->given.begin(), client->given.end(), due.begin(), due.end(), is_same);
    if (given == client->given.end() && wanted == due.end()) continue;
    const auto name = [](auto at, auto end) {
      return at == end ? std::string("nothing")
                       : "revision " + std::to_string(at->revision.value());
    };
    tracker_->Report("watch", NameOf(client->keys) + " received " +
                                  name(given, client->given.end()) + " where " +
                                  name(wanted, due.end()) + " was expected");
  }
}

}  // namespace keel::nodesim
