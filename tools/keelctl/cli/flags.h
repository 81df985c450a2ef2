// Parses flags in the forms that etcdctl accepts, and stores their values.
//
// The forms are --name=value, --name value, -w value and -wvalue. A switch needs no value, but
// accepts =true and =false. Flags may come before, between or after the arguments; after a bare --
// nothing is a flag. A negative number is an argument. Plain values and pure functions; any thread
// may use them.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace keel::ctl {

enum class FlagKind : uint8_t { kSwitch, kText, kInteger, kDuration, kList };

struct Flag {
  std::string_view name;
  char letter = 0;  // the letter of the short form; 0: none
  FlagKind kind = FlagKind::kText;
  std::string_view fallback;  // the default value
  std::string_view help;
};

[[nodiscard]] std::vector<Flag> JoinFlags(std::initializer_list<std::span<const Flag>> lists);

// Commands that change keys have this flag. Its value reaches them as CallsOptions::note.
inline constexpr Flag kNoteFlag = {"note", 'm', FlagKind::kText, "",
                                   "the reason for the change, which the history shows"};
inline constexpr size_t kNoteBytesMax = 1024;

// The commands for backups and for the history have these flags.
inline constexpr Flag kRecoveryKeyFlag = {
    "recovery-key", 0, FlagKind::kText, "",
    "the file with the cluster's recovery key; not needed on a member's host"};
inline constexpr Flag kKeyFileFlag = {
    "key-file", 0, FlagKind::kText, "",
    "the backup encryption key, for a cluster that was not set up with `cluster init`"};

// All commands write times in these ways.
inline constexpr std::string_view kDurationDetails =
    "A duration is a number with a unit: 250ms, 90s, 30m, 12h, 7d, 2w or 1h30m.\n";
inline constexpr std::string_view kMomentDetails =
    "A moment is a revision, an age such as 15m, or a time such as 2026-11-21T12:00:00Z.\n";

// The values of all flags that a command accepts, including the global flags.
class FlagValues {
 public:
  // Adds flags, which must outlive this object, with their default values.
  void Declare(std::span<const Flag> flags);
  [[nodiscard]] const Flag* Find(std::string_view name) const;
  [[nodiscard]] const Flag* FindLetter(char letter) const;
  // Returns the error for a flag that is not declared, with the flag that was probably meant.
  [[nodiscard]] Status RefuseUnknown(std::string_view name) const;

  // Returns INVALID_ARGUMENT, with a message of one line, if the flag does not accept the value.
  Status Set(std::string_view name, std::string_view value);
  // Returns whether Set() was called for this flag.
  [[nodiscard]] bool IsSet(std::string_view name) const;

  // Each of these needs a declared flag of the matching kind.
  [[nodiscard]] const std::string& Text(std::string_view name) const;
  [[nodiscard]] bool Switch(std::string_view name) const;
  [[nodiscard]] int64_t Integer(std::string_view name) const;
  [[nodiscard]] uint64_t DurationUs(std::string_view name) const;
  [[nodiscard]] std::vector<std::string> List(std::string_view name) const;
  // Returns every value of a flag that may be repeated.
  [[nodiscard]] const std::vector<std::string>& All(std::string_view name) const;

 private:
  struct Value {
    const Flag* flag;
    std::string text;
    std::vector<std::string> given;
  };
  [[nodiscard]] const Value& At(std::string_view name) const;

  std::map<std::string, Value, std::less<>> values_;
};

// The rest of a command line after its flags were removed.
struct Arguments {
  std::vector<std::string> words;
  // How many words come before a bare --; all of them if there is none.
  size_t before_dashes = 0;
  bool has_dashes = false;
};

// Removes the flags from `words` and stores their values. Returns INVALID_ARGUMENT for an unknown
// flag.
[[nodiscard]] Result<Arguments> TakeFlags(std::span<const std::string> words, FlagValues* values);

}  // namespace keel::ctl
