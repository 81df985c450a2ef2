#include "server/node/members/membership.h"

#include <algorithm>
#include <cctype>
#include <utility>

#include "base/coding.h"
#include "base/text.h"

namespace keel::node {

namespace {

constexpr int kJoinsRestoredFlag = 4;
constexpr int kNameIsReservedFlag = 8;
constexpr int kHasKeyFlag = 16;
constexpr int kMemberFlags = kJoinsRestoredFlag | kNameIsReservedFlag | kHasKeyFlag;

void AppendStrings(std::string* out, const std::vector<std::string>& strings) {
  AppendVarint64(out, strings.size());
  for (const std::string& string : strings) AppendLengthPrefixed(out, string);
}

bool ReadStrings(ByteReader* reader, std::vector<std::string>* strings) {
  uint64_t count = 0;
  // Each string takes at least one byte, so a wrong count cannot make the reader allocate more than
  // it received.
  if (!reader->ReadVarint64(&count) || count > reader->rest().size()) return false;
  for (uint64_t i = 0; i < count; ++i) {
    std::string_view string;
    if (!reader->ReadLengthPrefixed(&string)) return false;
    strings->emplace_back(string);
  }
  return true;
}

bool ReadVersion(ByteReader* reader, ClusterVersion* version) {
  uint8_t number = 0;
  std::string_view program_version;
  if (!reader->ReadByte(&number)) return false;
  if (number > 1 && !reader->ReadLengthPrefixed(&program_version)) return false;
  *version = {.number = number, .program_version = std::string(program_version)};
  return number != 0;
}

bool ById(const MemberInfo& a, const MemberInfo& b) { return a.id < b.id; }

}  // namespace

bool IsPlainName(std::string_view text) {
  return !text.empty() && text.size() <= 64 && std::ranges::all_of(text, [](unsigned char c) {
    return std::isalnum(c) != 0 || c == '-' || c == '_' || c == '.';
  });
}

Result<std::vector<MemberInfo>> ParseInitialCluster(std::string_view text) {
  std::vector<MemberInfo> members;
  while (!text.empty()) {
    const std::string part(text.substr(0, text.find(',')));
    text.remove_prefix(std::min(text.size(), part.size() + 1));
    if (part.empty()) continue;
    const size_t equals = part.find('=');
    if (equals == std::string::npos || equals == 0) {
      return InvalidArgument("--initial-cluster: invalid member \"" + part + "\": want NAME=URL");
    }
    const std::string name = part.substr(0, equals);
    auto member = std::ranges::find(members, name, &MemberInfo::name);
    if (member == members.end()) member = members.insert(member, {.name = name});
    member->peer_urls.push_back(part.substr(equals + 1));
  }
  if (members.empty())
    return InvalidArgument("--initial-cluster is empty: list all members as NAME=URL");
  return members;
}

Result<std::map<std::string, std::string>> ParseMovedMembers(std::string_view text) {
  std::map<std::string, std::string> hosts;
  for (const std::string& part : SplitList(text)) {
    const std::vector<std::string> sides = Split(part, '=');
    const bool is_ipv6 = std::ranges::count(sides.back(), ':') > 1;
    const auto is_of_host = [is_ipv6](unsigned char c) {
      return is_ipv6 ? std::isxdigit(c) != 0 || c == ':'
                     : IsPlainName(std::string(1, static_cast<char>(c)));
    };
    if (sides.size() != 2 || !IsPlainName(sides[0]) || sides[1].empty() ||
        !std::ranges::all_of(sides[1], is_of_host) || !hosts.emplace(sides[0], sides[1]).second) {
      return InvalidArgument("invalid entry for --moved-members, \"" + part +
                             "\": want NAME=HOST, without a port, and each name once");
    }
  }
  return hosts;
}

Membership::Membership(std::vector<MemberInfo> members, ClusterVersion version)
    : members_(std::move(members)), version_(std::move(version)) {
  std::sort(members_.begin(), members_.end(), ById);
}

const MemberInfo* Membership::Find(NodeId id) const {
  const auto found = std::lower_bound(members_.begin(), members_.end(), MemberInfo{.id = id}, ById);
  return found != members_.end() && found->id == id ? &*found : nullptr;
}

NodeId Membership::FindOwner(std::string_view key_hash, const raft::Config& config) const {
  const auto owner = std::ranges::find_if(members_, [&](const MemberInfo& member) {
    return member.key_hash == key_hash && !config.WasRemoved(member.id);
  });
  return key_hash.empty() || owner == members_.end() ? NodeId() : owner->id;
}

bool Membership::IsReadReplica(NodeId id) const {
  const MemberInfo* const member = Find(id);
  return member != nullptr && member->is_read_replica;
}

void Membership::Set(MemberInfo member) {
  const auto found = std::lower_bound(members_.begin(), members_.end(), member, ById);
  if (found != members_.end() && found->id == member.id) {
    *found = std::move(member);
  } else {
    members_.insert(found, std::move(member));
  }
}

bool Membership::AwaitsSecondVoter(const raft::Config& config) const {
  return config.VoterCount() == 1 && std::ranges::any_of(members_, [&](const MemberInfo& member) {
           const raft::Member* const role = config.Find(member.id);
           return member.joins_restored && role != nullptr && role->learns;
         });
}

void Membership::Prune(const raft::Config& config) {
  std::erase_if(members_,
                [&](const MemberInfo& member) { return config.Find(member.id) == nullptr; });
}

std::string Membership::Encode() const {
  std::string bytes(1, static_cast<char>(version_.number));
  // No program is too old for the first cluster version, so none must be named.
  if (version_.number > 1) AppendLengthPrefixed(&bytes, version_.program_version);
  AppendVarint64(&bytes, members_.size());
  for (const MemberInfo& member : members_) {
    AppendVarint64(&bytes, member.id.value());
    const bool is_reserved = member.name.empty() && !member.reserved_name.empty();
    AppendLengthPrefixed(&bytes, is_reserved ? member.reserved_name : member.name);
    AppendStrings(&bytes, member.peer_urls);
    AppendStrings(&bytes, member.client_urls);
    const int role = member.is_read_replica ? 2 : member.votes_once_started ? 1 : 0;
    bytes.push_back(static_cast<char>(role + (member.joins_restored ? kJoinsRestoredFlag : 0) +
                                      (is_reserved ? kNameIsReservedFlag : 0) +
                                      (member.key_hash.empty() ? 0 : kHasKeyFlag)));
    if (!member.key_hash.empty()) AppendLengthPrefixed(&bytes, member.key_hash);
  }
  for (const uint64_t id : replaced_) AppendFixed64(&bytes, id);
  // No cluster has the id 0, so it separates the two lists.
  if (!ancestors_.empty()) AppendFixed64(&bytes, 0);
  for (const uint64_t id : ancestors_) AppendFixed64(&bytes, id);
  return bytes;
}

std::optional<Membership> Membership::Decode(std::string_view bytes) {
  ByteReader reader(bytes);
  Membership membership;
  uint64_t count = 0;
  if (!ReadVersion(&reader, &membership.version_) || !reader.ReadVarint64(&count)) {
    return std::nullopt;
  }
  for (uint64_t i = 0; i < count; ++i) {
    uint64_t id = 0;
    std::string_view name;
    uint8_t flag = 0;
    MemberInfo member;
    if (!reader.ReadVarint64(&id) || !reader.ReadLengthPrefixed(&name) ||
        !ReadStrings(&reader, &member.peer_urls) || !ReadStrings(&reader, &member.client_urls) ||
        !reader.ReadByte(&flag) || (flag & ~kMemberFlags) > 2) {
      return std::nullopt;
    }
    std::string_view key_hash;
    if ((flag & kHasKeyFlag) != 0 && (!reader.ReadLengthPrefixed(&key_hash) || key_hash.empty()))
      return std::nullopt;
    member.key_hash = key_hash;
    member.votes_once_started = (flag & 1) != 0;
    member.is_read_replica = (flag & 2) != 0;
    member.joins_restored = (flag & kJoinsRestoredFlag) != 0;
    member.id = NodeId(id);
    const bool is_reserved = (flag & kNameIsReservedFlag) != 0;
    if (is_reserved && name.empty()) return std::nullopt;
    (is_reserved ? member.reserved_name : member.name) = name;
    // Ids must ascend, so that equal memberships have equal bytes.
    const std::vector<MemberInfo>& members = membership.members_;
    if (!members.empty() && members.back().id >= member.id) return std::nullopt;
    membership.members_.push_back(std::move(member));
  }
  std::set<uint64_t>* ids = &membership.replaced_;
  for (uint64_t id = 0, before = 0; !reader.AtEnd(); before = id) {
    if (!reader.ReadFixed64(&id)) return std::nullopt;
    if (id == 0 && ids == &membership.replaced_ && !reader.AtEnd()) {
      ids = &membership.ancestors_;
      continue;
    }
    if (id <= before) return std::nullopt;
    ids->insert(id);
  }
  return membership;
}

std::optional<ClusterVersion> Membership::DecodeVersion(std::string_view bytes) {
  ByteReader reader(bytes);
  ClusterVersion version;
  if (!ReadVersion(&reader, &version)) return std::nullopt;
  return version;
}

ConfigAndMembers DecodeConfigEntry(std::string_view payload) {
  const raft::Config::Decoded decoded = raft::Config::Decode(payload);
  ConfigAndMembers result{.config = decoded.config};
  if (decoded.config != nullptr && !decoded.context.empty()) {
    result.membership = Membership::Decode(decoded.context);
  }
  return result;
}

}  // namespace keel::node
