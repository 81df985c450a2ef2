#include "jepsen/keel_check/arguments.h"

#include <gflags/gflags.h>

#include <chrono>
#include <string_view>
#include <utility>

#include "jepsen/history/edn_reader.h"
#include "tools/flags/flags.h"

DEFINE_string(model, "", "MODEL: model of the history; by default inferred from its functions");
DEFINE_string(initial, "",
              "VALUE: initial value in EDN (nil); for multi-register, a map gives each key its own "
              "value");
DEFINE_string(nil, "",
              "MEANING: meaning of an :ok :read that returns nil: \"absent\" if there was no value "
              "(default for log lines), \"silent\" if the value is unknown (default for EDN)");
DEFINE_uint32(cache_mb, keel::jepsen::Limits{}.cache_bytes_max >> 20,
              "N: memory limit of the search; beyond it the verdict is unknown");
DEFINE_uint32(seconds, 0,
              "N: time limit of the search; beyond it the verdict is unknown (no limit)");
DEFINE_string(html, "",
              "FILE: also write an HTML page with the verdict, latency and throughput over time, "
              "the faults as bands, and the cost of each kind of fault");

namespace keel::jepsen {
namespace {

constexpr std::string_view kUsage = "usage: keel-check [--model MODEL] [--initial VALUE] FILE";

Result<CheckOptions> CheckOptionsOfFlags() {
  CheckOptions options{.model = FLAGS_model, .cache_bytes_max = size_t{FLAGS_cache_mb} << 20};
  if (flags::IsGiven("seconds")) options.time_max = std::chrono::seconds(FLAGS_seconds);
  if (flags::IsGiven("initial")) {
    auto value = ParseEdn(FLAGS_initial);
    if (!value.ok()) return value.status().WithContext("--initial must be one EDN value");
    options.initial = *std::move(value);
  }
  if (flags::IsGiven("nil")) {
    if (FLAGS_nil != "absent" && FLAGS_nil != "silent") {
      return InvalidArgument("--nil must be absent or silent, not '" + FLAGS_nil + "'");
    }
    options.nil_is_absent = FLAGS_nil == "absent";
  }
  return options;
}

}  // namespace

Result<Arguments> ParseArguments(int argc, const char* const* argv) {
  const flags::CommandLine line = flags::Parse(__FILE__, argc, argv, {.exit_code = 3});
  if (line.wants_help) return Arguments{.wants_help = true};
  if (line.words.empty()) {
    return InvalidArgument("give a FILE with a history, or - for standard input\n" +
                           std::string(kUsage));
  }
  if (line.words.size() > 1) {
    return InvalidArgument("give only one file: '" + line.words[0] + "' and '" + line.words[1] +
                           "' were given");
  }
  KEEL_ASSIGN_OR_RETURN(CheckOptions check, CheckOptionsOfFlags());
  return Arguments{.check = std::move(check), .file = line.words.front(), .html = FLAGS_html};
}

std::string HelpText() {
  std::string text(kUsage);
  text += R"(

Checks whether a recorded history of client calls is linearizable: whether each call can have taken
effect at one moment between its call and its reply, so that these moments explain all results.

FILE contains the history ("-" reads standard input) in one of two notations:
  EDN        maps such as {:process 0, :type :invoke, :f :read, :value nil}, in one vector or one
             per line
  log lines  INFO  jepsen.util - 4	:invoke	:read	nil        (separated by tabs or spaces)
The :type is :invoke for a call, and :ok (it took effect), :fail (it did not) or :info (unknown: it
may take effect at any later time, or never) for its reply. A call without a reply counts as :info.
Events of processes that are keywords (:nemesis) are ignored. If the history has independent keys,
either all values are pairs [key value] or the maps have a :key.

keel-check prints the verdict, then the model, then the smallest counterexample that it found:
  linearizable       exit code 0   there is an order that explains all results
  not-linearizable   exit code 1   there is none; the operations shown contradict each other
  unknown            exit code 2   the search reached its limits before it was complete
If the input or a flag is invalid, it prints an error with line and column to standard error and
returns exit code 3.

Flags (--flag VALUE or --flag=VALUE):
)";
  text += flags::Describe(__FILE__) + "\nModels and their functions:\n";
  for (const ModelEntry& entry : Models()) {
    std::string line = "  " + std::string(entry.name);
    line.append(line.size() < 18 ? 18 - line.size() : 1, ' ');
    text += line + std::string(entry.help) + "\n";
  }
  text += R"(
Examples:
  keel-check history.edn
  keel-check --model cas-register --initial 0 history.edn
  grep jepsen.util jepsen.log | keel-check -
)";
  return text;
}

}  // namespace keel::jepsen
