// The keys and values with which config is released in stages: releases, and the reports of
// instances. docs/design/config_and_services.md has the rules, which all languages share.
//
// Applications use keel/live_config.h instead. This header has plain values and pure functions,
// which any thread may use. Each `prefix` ends in a slash.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/status.h"

namespace keel::releases {

// The values of a config, by the part of their key that follows the prefix.
using ConfigValues = std::map<std::string, std::string>;
using Labels = std::map<std::string, std::string>;

inline constexpr size_t kVersionDigits = 12;
// Returns the 12 hexadecimal digits that name these contents. A value with the empty name belongs
// to the key that equals the prefix, and does not count.
[[nodiscard]] std::string ConfigVersion(const ConfigValues& values);

// Returns OK, or INVALID_ARGUMENT if `prefix` cannot have a config.
[[nodiscard]] Status CheckConfigPrefix(std::string_view prefix);
// The same for a release, which takes a compare for each prefix around its own.
[[nodiscard]] Status CheckReleasePrefix(std::string_view prefix);

// Refuses a config that would share keys with the rows of this table.
[[nodiscard]] Status CheckApartFromTable(std::string_view prefix, const std::string& table);

// Adds labels that are written as "zone=a,tier=web". Returns INVALID_ARGUMENT for any other text.
[[nodiscard]] Status AddLabels(std::string_view text, Labels* labels);

// Returns valid UTF-8 of at most this size. It cuts between two characters.
[[nodiscard]] std::string CutText(std::string_view text, size_t bytes_max);

// ---- keys ----

// Each of these is followed by the prefix of a config. For a release, that is the key of the
// Release. The values of a candidate are under it.
inline constexpr char kReleasesPrefix[] = "__keel/releases/";
inline constexpr char kCandidatesPrefix[] = "__keel/candidates/";
inline constexpr char kInstancesPrefix[] = "__keel/instances/";

[[nodiscard]] std::string ReleaseKey(std::string_view prefix);
[[nodiscard]] std::string CandidatePrefix(std::string_view prefix);
// The keys of all reports on this config begin so. A longer prefix could have such keys too, so
// readers compare InstanceReport::prefix.
[[nodiscard]] std::string ReportsPrefix(std::string_view prefix);
[[nodiscard]] std::string ReportKey(std::string_view prefix, uint64_t lease);
// Returns the prefixes around this one: a/ and a/b/ for a/b/c/.
[[nodiscard]] std::vector<std::string> ListOuterPrefixes(std::string_view prefix);

// ---- values ----
// Each Parse function ignores unknown fields, and returns nothing if the value is not a JSON object
// or a field has the wrong type. Encode replaces bytes that are not UTF-8.

// One running copy of a program.
struct Instance {
  std::string name;
  Labels labels;

  // Returns a number from 0 to 99, which depends only on the prefix and the name.
  [[nodiscard]] int Bucket(std::string_view prefix) const;
  // Returns 12 hexadecimal digits, which stand for the name where space is limited.
  [[nodiscard]] std::string HashName() const;
  friend bool operator==(const Instance&, const Instance&) = default;
};

struct Release {
  // Chooses the instances that have all these labels, and whose bucket is below `percent`. The
  // label "instance" is the name of the instance.
  struct Target {
    int percent = 0;
    Labels labels;
    friend bool operator==(const Target&, const Target&) = default;
  };

  // The version of the candidate.
  std::string version;
  // The promoted version at the start of the release, and the revision at which it was read.
  std::string base;
  Revision base_revision;
  std::vector<Target> targets;
  std::string note;
  std::string releaser;
  // The number of running instances that the targets chose at the last step.
  uint64_t chosen = 0;
  // The hashed names of the instances that were unhealthy when a step first chose them.
  std::set<std::string> unhealthy_before = {};

  // Returns whether any target gives the candidate to `instance`.
  [[nodiscard]] bool Chooses(std::string_view prefix, const Instance& instance) const;

  [[nodiscard]] static std::optional<Release> Parse(std::string_view json);
  [[nodiscard]] std::string Encode() const;
  friend bool operator==(const Release&, const Release&) = default;
};

// A version that an instance has refused to run.
struct Rejection {
  std::string version;
  std::string reason;
  friend bool operator==(const Rejection&, const Rejection&) = default;
};

struct InstanceReport {
  // Encode cuts a longer reason.
  static constexpr size_t kReasonBytesMax = 1'000;

  std::string prefix;
  Instance instance;
  // The version that the instance runs.
  std::string version;
  std::optional<Rejection> rejected;
  // The settings of that version that take effect only at the next start of the program.
  std::vector<std::string> needs_restart = {};
  // The program's health function has failed at its last call.
  bool is_unhealthy = false;

  [[nodiscard]] static std::optional<InstanceReport> Parse(std::string_view json);
  [[nodiscard]] std::string Encode() const;
  friend bool operator==(const InstanceReport&, const InstanceReport&) = default;
};

}  // namespace keel::releases
