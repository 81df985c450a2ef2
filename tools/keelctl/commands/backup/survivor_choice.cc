#include "tools/keelctl/commands/backup/survivor_choice.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "base/text.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl {
namespace {

// A line has this word, four numbers, three texts, and then the id and name of each member.
constexpr std::string_view kReportWord = "keel-survivor";
constexpr size_t kReportFixedWords = 8;

std::optional<Survivor> ParseReportLine(std::string_view line) {
  const auto split = SplitWords(line);
  if (!split.ok() || split->size() < kReportFixedWords || split->size() % 2 != 0 ||
      split->front() != kReportWord) {
    return std::nullopt;
  }
  const std::vector<std::string>& words = *split;
  bool is_valid = true;
  const auto number = [&](size_t at, int base) {
    const auto parsed = ParseUint(words[at], base);
    is_valid &= parsed.ok();
    return parsed.ok() ? *parsed : uint64_t{0};
  };
  Survivor survivor{.member = {.cluster_id = number(1, 16),
                               .id = NodeId(number(2, 16)),
                               .last_term = Term(number(3, 10)),
                               .last_index = Index(number(4, 10)),
                               .problem = words[5]},
                    .data_dir = words[6],
                    .key_flag = words[7]};
  for (size_t at = kReportFixedWords; at < words.size(); at += 2) {
    survivor.member.names[NodeId(number(at, 16))] = words[at + 1];
  }
  if (!is_valid) return std::nullopt;
  return survivor;
}

Status CheckOneCluster(const std::vector<Survivor>& survivors) {
  const Survivor* first = nullptr;
  for (const Survivor& each : survivors) {
    if (each.member.cluster_id == 0) continue;
    if (first == nullptr) first = &each;
    if (each.member.cluster_id == first->member.cluster_id) continue;
    return FailedPrecondition(
        first->name() + " and " + each.name() +
        " belong to different clusters, so their logs cannot be compared; one "
        "of them may have been restored or forced already");
  }
  return {};
}

}  // namespace

std::string Survivor::name() const {
  const auto found = member.names.find(member.id);
  if (found != member.names.end() && !found->second.empty()) return found->second;
  return member.id.IsNone() ? data_dir : Hex(member.id.value());
}

std::string WriteSurvivorReport(const std::vector<Survivor>& survivors) {
  std::string text;
  for (const auto& [member, data_dir, key_flag] : survivors) {
    text +=
        Join({std::string(kReportWord), Hex(member.cluster_id), Hex(member.id.value()),
              std::to_string(member.last_term.value()), std::to_string(member.last_index.value()),
              Quote(member.problem), Quote(data_dir), Quote(key_flag)},
             " ");
    for (const auto& [id, name] : member.names) text += " " + Hex(id.value()) + " " + Quote(name);
    text += "\n";
  }
  return text;
}

Result<std::vector<Survivor>> ParseSurvivorReport(std::string_view text) {
  std::vector<Survivor> survivors;
  for (const std::string& line : Split(text, '\n')) {
    if (Trim(line).empty()) continue;
    std::optional<Survivor> survivor = ParseReportLine(Trim(line));
    if (!survivor.has_value())
      return InvalidArgument("it is not the output of `survivor --report`");
    survivors.push_back(std::move(*survivor));
  }
  // A redirect leaves an empty file if the command failed.
  if (survivors.empty()) return InvalidArgument("it is empty: make the report again");
  return survivors;
}

Result<SurvivorChoice> ChooseSurvivor(std::vector<Survivor> survivors) {
  KEEL_RETURN_IF_ERROR(CheckOneCluster(survivors));
  const auto rank = [](const Survivor& each) {
    return std::pair(std::pair(each.member.last_term, each.member.last_index),
                     each.member.problem.empty());
  };
  std::ranges::stable_sort(
      survivors, [&rank](const Survivor& a, const Survivor& b) { return rank(b) < rank(a); });
  const auto chosen = std::ranges::find_if(
      survivors, [](const Survivor& each) { return each.member.problem.empty(); });
  if (chosen == survivors.end()) {
    std::string problems;
    for (const Survivor& each : survivors)
      problems += each.name() + ": " + each.member.problem + "; ";
    return FailedPrecondition("no member is undamaged (" + problems.substr(0, problems.size() - 2) +
                              "): restore a backup, or save what is left with `keelctl snapshot "
                              "save --accept-damage` and --data-dir");
  }
  SurvivorChoice choice{.chosen = static_cast<size_t>(chosen - survivors.begin())};
  std::set<NodeId> compared;
  for (const Survivor& each : survivors) compared.insert(each.member.id);
  for (const auto& [id, name] : chosen->member.names) {
    if (!compared.contains(id)) choice.missing.push_back(name.empty() ? Hex(id.value()) : name);
  }
  std::ranges::sort(choice.missing);
  choice.ranked = std::move(survivors);
  return choice;
}

}  // namespace keel::ctl
