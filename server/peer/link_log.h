// Writes the log lines about one connection between two members. Any thread.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/log_event.h"
#include "net/io/url.h"
#include "server/node/messages/transport.h"
#include "server/peer/handshake.h"

namespace keel::peers {

// Returns an event whose fields name the connection.
[[nodiscard]] LogEvent LinkEvent(std::string_view name, NodeId peer, node::Traffic traffic);

// `direction` is "incoming" or "outgoing".
void LogTimeout(NodeId peer, node::Traffic traffic, std::string_view direction);

// Logs that this member has refused the greeting of the peer at `address`.
void LogRefusal(const Hello& hello, std::string_view address, const HelloReply& reply);

// Parses the URLs of a peer, and logs those that are invalid.
[[nodiscard]] std::vector<net::Address> AddressesOf(NodeId peer,
                                                    const std::vector<std::string>& urls);

}  // namespace keel::peers
