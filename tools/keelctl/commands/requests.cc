#include "tools/keelctl/commands/requests.h"

#include <array>
#include <optional>

#include "base/text.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

constexpr std::array<Flag, 10> kGetFlags = {{
    {"consistency", 0, FlagKind::kText, "l",
     "l: linearizable, the newest data; s: serializable, this member's data"},
    {"order", 0, FlagKind::kText, "", "ASCEND or DESCEND"},
    {"sort-by", 0, FlagKind::kText, "", "CREATE, KEY, MODIFY, VALUE or VERSION"},
    {"limit", 0, FlagKind::kInteger, "0", "the maximum number of keys to return (0: all)"},
    {"prefix", 0, FlagKind::kSwitch, "false", "use all keys that begin with the key"},
    {"from-key", 0, FlagKind::kSwitch, "false", "use the key and all greater keys"},
    {"rev", 0, FlagKind::kText, "0",
     "read at this revision or moment, such as 15m (0: the newest)"},
    {"keys-only", 0, FlagKind::kSwitch, "false", "return only the keys"},
    {"count-only", 0, FlagKind::kSwitch, "false",
     "return only the number of keys (needs -w fields)"},
    {"print-value-only", 0, FlagKind::kSwitch, "false",
     "print only the values (only with --write-out=simple)"},
}};

constexpr std::array<Flag, 6> kPutFlags = {{
    kNoteFlag,
    {"ttl", 0, FlagKind::kText, "", "delete the key after this time, such as 30m or 12h"},
    {"lease", 0, FlagKind::kText, "0", "the ID of the lease to attach to the key (hexadecimal)"},
    {"prev-kv", 0, FlagKind::kSwitch, "false", "also show the previous value"},
    {"ignore-value", 0, FlagKind::kSwitch, "false", "keep the current value"},
    {"ignore-lease", 0, FlagKind::kSwitch, "false", "keep the current lease or TTL"},
}};

constexpr std::array<Flag, 5> kDeleteFlags = {{
    kNoteFlag,
    {"prefix", 0, FlagKind::kSwitch, "false", "delete all keys that begin with the key"},
    {"prev-kv", 0, FlagKind::kSwitch, "false", "also show the deleted keys and values"},
    {"from-key", 0, FlagKind::kSwitch, "false", "delete the key and all greater keys"},
    {"range", 0, FlagKind::kSwitch, "false", "use the second key as the end of a range"},
}};

constexpr std::array<Flag, 3> kAddFlags = {{
    kNoteFlag,
    {"min", 0, FlagKind::kInteger, "", "fail if the new value would be below this number"},
    {"max", 0, FlagKind::kInteger, "", "fail if the new value would be above this number"},
}};

std::optional<pb::RangeRequest::SortOrder> OrderNamed(const std::string& name) {
  if (name.empty()) return pb::RangeRequest::NONE;
  if (name == "ASCEND") return pb::RangeRequest::ASCEND;
  if (name == "DESCEND") return pb::RangeRequest::DESCEND;
  return std::nullopt;
}

std::optional<pb::RangeRequest::SortTarget> TargetNamed(const std::string& name) {
  struct Row {
    std::string_view name;
    pb::RangeRequest::SortTarget target;
  };
  constexpr std::array<Row, 6> kRows = {{{"", pb::RangeRequest::KEY},
                                         {"KEY", pb::RangeRequest::KEY},
                                         {"CREATE", pb::RangeRequest::CREATE},
                                         {"MODIFY", pb::RangeRequest::MOD},
                                         {"VALUE", pb::RangeRequest::VALUE},
                                         {"VERSION", pb::RangeRequest::VERSION}}};
  for (const Row& row : kRows) {
    if (row.name == name) return row.target;
  }
  return std::nullopt;
}

// Returns the range that the arguments and --prefix or --from-key describe.
Result<KeyRange> RangeOf(const FlagValues& flags, const WordList& words) {
  const bool prefix = flags.Switch("prefix");
  const bool from_key = flags.Switch("from-key");
  if (prefix && from_key) {
    return InvalidArgument(
        "`--prefix` and `--from-key` cannot be set at the same time, choose one");
  }
  KeyRange range{.key = words[0]};
  if (words.size() > 1) {
    if (prefix || from_key) {
      return InvalidArgument(
          "too many arguments, only accept one argument when `--prefix` or `--from-key` is set");
    }
    range.end = words[1];
    return range;
  }
  const std::string zero(1, '\0');
  if ((prefix || from_key) && range.key.empty()) return KeyRange{.key = zero, .end = zero};
  if (prefix) range.end = PrefixEnd(range.key);
  if (from_key) range.end = zero;
  return range;
}

}  // namespace

std::span<const Flag> GetFlags() { return kGetFlags; }
std::span<const Flag> PutFlags() { return kPutFlags; }
std::span<const Flag> DeleteFlags() { return kDeleteFlags; }
std::span<const Flag> AddFlags() { return kAddFlags; }

Result<pb::RangeRequest> RangeRequestOf(const FlagValues& flags, const WordList& words) {
  if (words.empty()) {
    return InvalidArgument(
        "get command needs one argument as key and an optional argument as range_end");
  }
  if (words.size() > 2) return InvalidArgument("too many arguments: get takes a key and range_end");
  if (flags.Switch("keys-only") && flags.Switch("count-only")) {
    return InvalidArgument(
        "`--keys-only` and `--count-only` cannot be set at the same time, choose one");
  }
  const std::string& consistency = flags.Text("consistency");
  if (consistency != "l" && consistency != "s") {
    return Unimplemented("unknown consistency flag " + Quote(consistency));
  }
  const auto range = RangeOf(flags, words);
  if (!range.ok()) return range.status();
  const auto order = OrderNamed(UpperCase(flags.Text("order")));
  if (!order) return Unimplemented("bad sort order " + flags.Text("order"));
  const auto target = TargetNamed(UpperCase(flags.Text("sort-by")));
  if (!target) return Unimplemented("bad sort target " + flags.Text("sort-by"));
  pb::RangeRequest request;
  request.set_key(range->key);
  request.set_range_end(range->end);
  request.set_serializable(consistency == "s");
  request.set_limit(flags.Integer("limit"));
  // Keys are in ascending order by default, and etcd's clients then request no order.
  const bool natural = *target == pb::RangeRequest::KEY && *order == pb::RangeRequest::ASCEND;
  request.set_sort_order(natural ? pb::RangeRequest::NONE : *order);
  request.set_sort_target(*target);
  request.set_keys_only(flags.Switch("keys-only"));
  request.set_count_only(flags.Switch("count-only"));
  return request;
}

Result<api::PutRequest> PutRequestOf(const FlagValues& flags, const WordList& words,
                                     const std::function<Result<std::string>()>& read_value) {
  const Status wrong =
      InvalidArgument("put command needs 1 argument and input from stdin or 2 arguments");
  if (words.empty()) return wrong;
  // etcdctl stores the first word of the value, and silently drops the others.
  if (words.size() > 2) {
    return InvalidArgument("put takes a key and one value, but got " +
                           std::to_string(words.size()) +
                           " arguments: put a value with spaces in quotes");
  }
  api::PutRequest request;
  request.set_key(words[0]);
  request.set_ignore_value(flags.Switch("ignore-value"));
  request.set_ignore_lease(flags.Switch("ignore-lease"));
  request.set_prev_kv(flags.Switch("prev-kv"));
  if (request.ignore_value()) {
    if (words.size() > 1) {
      return InvalidArgument("put command needs only 1 argument when 'ignore-value' is set");
    }
  } else {
    KEEL_ASSIGN_OR_RETURN(*request.mutable_value(),
                          words.size() > 1 ? Result<std::string>(words[1]) : read_value());
    if (words.size() == 1 && request.value().empty()) return wrong;
  }
  KEEL_ASSIGN_OR_RETURN(const int64_t lease, LeaseOf(flags.Text("lease")));
  request.set_lease(lease);
  if (!flags.IsSet("ttl")) return request;
  if (lease != 0 || request.ignore_lease()) {
    return InvalidArgument(
        "a key has a lease or a TTL: choose one of --ttl, --lease and --ignore-lease");
  }
  KEEL_ASSIGN_OR_RETURN(const int64_t ttl_ms, TtlOf(flags.Text("ttl")));
  request.set_ttl_ms(ttl_ms);
  return request;
}

Result<pb::DeleteRangeRequest> DeleteRequestOf(const FlagValues& flags, const WordList& words) {
  if (words.empty() || words.size() > 2) {
    return InvalidArgument(
        "del command needs one argument as key and an optional argument as range_end");
  }
  const auto range = RangeOf(flags, words);
  if (!range.ok()) return range.status();
  pb::DeleteRangeRequest request;
  request.set_key(range->key);
  request.set_range_end(range->end);
  request.set_prev_kv(flags.Switch("prev-kv"));
  return request;
}

Result<api::AddRequest> AddRequestOf(const FlagValues& flags, const WordList& words) {
  if (words.size() != 2) {
    return InvalidArgument("add needs two arguments: the key, and a number such as 1 or -1");
  }
  const auto delta = ParseInt(words[1], 10);
  if (!delta.ok()) return InvalidArgument(Quote(words[1]) + " is not a whole 64-bit number");
  api::AddRequest request;
  request.set_key(words[0]);
  request.set_delta(*delta);
  if (flags.IsSet("min")) request.set_min(flags.Integer("min"));
  if (flags.IsSet("max")) request.set_max(flags.Integer("max"));
  if (request.has_min() && request.has_max() && request.min() > request.max()) {
    return InvalidArgument("--min must not be greater than --max");
  }
  return request;
}

Result<int64_t> TtlOf(const std::string& text) {
  const bool is_seconds = ParseUint(text, 10).ok();
  const uint64_t ttl_us = ParseDurationUs(is_seconds ? text + "s" : text).value_or(0);
  if (ttl_us == 0) {
    return InvalidArgument("invalid TTL " + Quote(text) +
                           ": want a duration above 0, such as 90s, 30m or 7d");
  }
  return static_cast<int64_t>(ToMilliseconds(ttl_us).count());
}

Result<int64_t> LeaseTtlOf(const std::string& text) {
  // A number without a unit is sent as it is, because the server checks the limits of a TTL.
  if (const auto seconds = ParseInt(text, 10); seconds.ok()) return *seconds;
  KEEL_ASSIGN_OR_RETURN(const int64_t ttl_ms, TtlOf(text));
  return (ttl_ms + 999) / 1000;
}

Result<int64_t> LeaseOf(const std::string& text) {
  const auto id = ParseInt(text, 16);
  if (id.ok()) return *id;
  return InvalidArgument("bad lease ID: " + std::string(id.status().message()) +
                         "; keelctl lease list shows the IDs");
}

ExitCode CodeFor(const Status& status) {
  return status.code() == Code::kUnimplemented ? ExitCode::kBadFeature : ExitCode::kBadArguments;
}

}  // namespace keel::ctl
