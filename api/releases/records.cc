#include "api/releases/records.h"

#include <openssl/sha.h>

#include <algorithm>
#include <array>

#include "api/releases/json_object.h"
#include "base/bytes.h"
#include "base/numbers.h"
#include "base/text.h"

namespace keel::releases {

namespace {

std::array<unsigned char, SHA256_DIGEST_LENGTH> Sha256Of(std::string_view bytes) {
  std::array<unsigned char, SHA256_DIGEST_LENGTH> digest{};
  SHA256(reinterpret_cast<const unsigned char*>(bytes.data()), bytes.size(), digest.data());
  return digest;
}

std::string ShortHashOf(std::string_view bytes) {
  const auto digest = Sha256Of(bytes);
  return Hex({reinterpret_cast<const char*>(digest.data()), kVersionDigits / 2});
}

bool HasLabel(const Instance& instance, const Labels::value_type& label) {
  if (label.first == "instance") return label.second == instance.name;
  const auto found = instance.labels.find(label.first);
  return found != instance.labels.end() && found->second == label.second;
}

}  // namespace

std::string ConfigVersion(const ConfigValues& values) {
  std::string hashed;
  for (const auto& [name, value] : values) {
    if (name.empty()) continue;
    hashed.append(std::to_string(name.size())).append(":").append(name);
    hashed.append(std::to_string(value.size())).append(":").append(value);
  }
  return ShortHashOf(hashed);
}

Status CheckConfigPrefix(std::string_view prefix) {
  // A config that contains its own reports would change with each of them.
  if (prefix.starts_with("__keel/")) {
    return InvalidArgument("invalid prefix " + QuoteValue(prefix) + ": Keel itself uses __keel/");
  }
  if (prefix.ends_with('/')) return {};
  return InvalidArgument("invalid prefix " + QuoteValue(prefix) +
                         ": the prefix of a config must end in /, such as shop/");
}

Status CheckReleasePrefix(std::string_view prefix) {
  constexpr size_t kPrefixBytesMax = 512;
  if (prefix.size() <= kPrefixBytesMax) return CheckConfigPrefix(prefix);
  return InvalidArgument("the prefix of a release may have at most 512 bytes");
}

Status CheckApartFromTable(std::string_view prefix, const std::string& table) {
  if (!(table + '/').starts_with(prefix) && !prefix.starts_with(table + '/')) return {};
  return FailedPrecondition(
      "the prefix " + QuoteValue(prefix) + " has rows of the table " + table +
      ", and these are no config: give the config a prefix of its own, such as config/shop/");
}

Status AddLabels(std::string_view text, Labels* labels) {
  for (const std::string& label : SplitList(text)) {
    const size_t equals = label.find('=');
    const std::string name(Trim(std::string_view(label).substr(0, equals)));
    if (equals == std::string::npos || name.empty()) {
      return InvalidArgument("invalid label " + QuoteValue(label) +
                             ": want NAME=VALUE, such as zone=a");
    }
    (*labels)[name] = Trim(std::string_view(label).substr(equals + 1));
  }
  return {};
}

std::string CutText(std::string_view text, size_t bytes_max) {
  std::string cut;
  while (!text.empty()) {
    const CodePoint point = DecodeUtf8(text);
    const size_t size_before = cut.size();
    AppendUtf8(&cut, point.value);
    if (cut.size() > bytes_max) return cut.substr(0, size_before);
    text.remove_prefix(point.bytes);
  }
  return cut;
}

std::string ReleaseKey(std::string_view prefix) { return kReleasesPrefix + std::string(prefix); }
std::string CandidatePrefix(std::string_view prefix) {
  return kCandidatesPrefix + std::string(prefix);
}
std::string ReportsPrefix(std::string_view prefix) {
  return kInstancesPrefix + std::string(prefix) + "@";
}
std::string ReportKey(std::string_view prefix, uint64_t lease) {
  return ReportsPrefix(prefix) + HexNumber(lease);
}

std::vector<std::string> ListOuterPrefixes(std::string_view prefix) {
  std::vector<std::string> outer;
  for (size_t end = 1; end < prefix.size(); ++end) {
    if (prefix[end - 1] == '/') outer.emplace_back(prefix.substr(0, end));
  }
  return outer;
}

int Instance::Bucket(std::string_view prefix) const {
  const auto digest = Sha256Of(std::string(prefix) + '\0' + name);
  uint64_t number = 0;
  for (size_t i = 0; i < sizeof(number); ++i) number = number << 8 | digest[i];
  return static_cast<int>(number % 100);
}

std::string Instance::HashName() const { return ShortHashOf(name); }

bool Release::Chooses(std::string_view prefix, const Instance& instance) const {
  const int bucket = instance.Bucket(prefix);
  return std::any_of(targets.begin(), targets.end(), [&](const Target& target) {
    return bucket < target.percent &&
           std::all_of(
               target.labels.begin(), target.labels.end(),
               [&](const auto& label) { return HasLabel(instance, label); });
  });
}

std::optional<Release> Release::Parse(std::string_view json) {
  return ReadJsonObject(json, [](const JsonObject& object) {
    Release release{.version = object.Text("version"),
                    .base = object.Text("base"),
                    .base_revision = Revision(std::max<int64_t>(object.Number("base_revision"), 0)),
                    .note = object.Text("note"),
                    .releaser = object.Text("releaser"),
                    .chosen = static_cast<uint64_t>(std::max<int64_t>(object.Number("chosen"), 0))};
    for (const JsonObject& target : object.Objects("targets")) {
      const int64_t percent = std::clamp<int64_t>(target.Number("percent"), 0, 100);
      release.targets.push_back(
          {.percent = static_cast<int>(percent), .labels = target.Texts("labels")});
    }
    for (const std::string& hash : object.TextList("unhealthy_before"))
      release.unhealthy_before.insert(hash);
    return release;
  });
}

std::string Release::Encode() const {
  nlohmann::json list = nlohmann::json::array();
  for (const Target& target : targets) {
    list.push_back({{"percent", target.percent}, {"labels", target.labels}});
  }
  nlohmann::json json = {
      {"version", version}, {"base", base}, {"base_revision", base_revision.value()},
      {"targets", list},    {"note", note}, {"releaser", releaser},
      {"chosen", chosen}};
  if (!unhealthy_before.empty()) json["unhealthy_before"] = unhealthy_before;
  return WriteJson(json);
}

std::optional<InstanceReport> InstanceReport::Parse(std::string_view json) {
  return ReadJsonObject(json, [](const JsonObject& object) {
    InstanceReport report{
        .prefix = object.Text("prefix"),
        .instance = {.name = object.Text("instance"), .labels = object.Texts("labels")},
        .version = object.Text("version"),
        .needs_restart = object.TextList("needs_restart"),
        .is_unhealthy = object.Bool("unhealthy")};
    if (object.Has("rejected")) {
      const JsonObject refusal = object.Object("rejected");
      report.rejected = {.version = refusal.Text("version"), .reason = refusal.Text("reason")};
    }
    return report;
  });
}

std::string InstanceReport::Encode() const {
  nlohmann::json json = {{"prefix", prefix},
                         {"instance", instance.name},
                         {"labels", instance.labels},
                         {"version", version}};
  if (rejected) {
    json["rejected"] = {{"version", rejected->version},
                        {"reason", CutText(rejected->reason, kReasonBytesMax)}};
  }
  if (!needs_restart.empty()) json["needs_restart"] = needs_restart;
  if (is_unhealthy) json["unhealthy"] = true;
  return WriteJson(json);
}

}  // namespace keel::releases
