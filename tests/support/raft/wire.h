// The messages between the members of a test cluster, in the order in which they were sent.
//
// A link is one direction between two members. An open link delivers its messages when the cluster
// settles. A held link keeps them until the test delivers, drops or releases them. A cut link loses
// every message. One thread.
#pragma once

#include <list>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "raft/message.h"

namespace keel::raft {

struct Link {
  NodeId from;
  NodeId to;

  friend auto operator<=>(const Link&, const Link&) = default;
};

class Wire {
 public:
  void Send(Message message);

  void Hold(Link link) { held_.insert(link); }
  void Release(Link link) { held_.erase(link); }
  void Cut(Link link);
  [[nodiscard]] const std::set<Link>& cut_links() const { return cut_; }
  void Reconnect(Link link) { cut_.erase(link); }
  // Simulates a broken bulk connection: the link loses appends and snapshots, but delivers
  // heartbeats and votes.
  void CutBulk(Link link) { bulk_cut_.insert(link); }
  void ReconnectAll() { cut_.clear(); }

  // Removes and returns the oldest message on any open link.
  [[nodiscard]] std::optional<Message> TakeNextOpen();
  // Removes and returns the oldest (or newest) message on this link, even if the link is held.
  [[nodiscard]] std::optional<Message> TakeFrom(Link link, bool newest = false);
  // Returns the oldest message on this link without removing it.
  [[nodiscard]] const Message* PeekAt(Link link) const;
  size_t DropAll(Link link);
  // Reverses the order of the messages on this link.
  void Reverse(Link link);
  // Drops every message to this member, as when its process crashes. Messages from it stay.
  void DropAllTo(NodeId to);

  // Returns all messages that were sent over this link, lost and delivered ones included.
  [[nodiscard]] const std::vector<Message>& SentOn(Link link) { return sent_[link]; }
  // The total payload size of all entries that were sent over this link, lost ones included.
  [[nodiscard]] size_t entry_bytes(Link link);
  [[nodiscard]] size_t CountOn(Link link) const;
  [[nodiscard]] const std::list<Message>& messages() const { return messages_; }

 private:
  static Link LinkOf(const Message& message) { return {message.from, message.to}; }

  std::list<Message> messages_;
  std::set<Link> held_;
  std::set<Link> cut_;
  std::set<Link> bulk_cut_;
  std::map<Link, std::vector<Message>> sent_;
};

}  // namespace keel::raft
