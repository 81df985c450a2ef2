// Builds the requests of get, put, del and add from flags and arguments. txn uses them too.
//
// The functions are pure, except that the value of a put may be read from standard input. Errors
// have etcdctl's messages: INVALID_ARGUMENT for wrong arguments, UNIMPLEMENTED for an unknown value
// of a flag.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "api/etcdserverpb/kv.pb.h"
#include "api/keel/kv.pb.h"
#include "base/result.h"
#include "tools/keelctl/cli/command.h"

namespace keel::ctl {

// A range in etcd's form: one key, the keys from `key` up to `end`, or, if `end` is a single zero
// byte, all keys from `key` on.
struct KeyRange {
  std::string key;
  std::string end;
};

[[nodiscard]] std::span<const Flag> GetFlags();
[[nodiscard]] std::span<const Flag> PutFlags();
[[nodiscard]] std::span<const Flag> DeleteFlags();
[[nodiscard]] std::span<const Flag> AddFlags();

using WordList = std::vector<std::string>;
// The caller sets the revision, because --rev may need a call to the cluster.
[[nodiscard]] Result<etcdserverpb::RangeRequest> RangeRequestOf(const FlagValues& flags,
                                                                const WordList& words);
// `read_value` returns all of standard input.
[[nodiscard]] Result<api::PutRequest> PutRequestOf(
    const FlagValues& flags, const WordList& words,
    const std::function<Result<std::string>()>& read_value);
[[nodiscard]] Result<etcdserverpb::DeleteRangeRequest> DeleteRequestOf(const FlagValues& flags,
                                                                       const WordList& words);
[[nodiscard]] Result<api::AddRequest> AddRequestOf(const FlagValues& flags, const WordList& words);

// Parses a TTL, such as 30m or a number of seconds, to milliseconds.
[[nodiscard]] Result<int64_t> TtlOf(const std::string& text);
// Parses the same to seconds, and rounds up.
[[nodiscard]] Result<int64_t> LeaseTtlOf(const std::string& text);
// Parses the id of a lease.
[[nodiscard]] Result<int64_t> LeaseOf(const std::string& text);

// Returns the exit code for an error of the functions above.
[[nodiscard]] ExitCode CodeFor(const Status& status);

}  // namespace keel::ctl
