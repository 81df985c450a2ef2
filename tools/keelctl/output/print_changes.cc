#include "tools/keelctl/output/print_changes.h"

#include <algorithm>
#include <cstdint>
#include <vector>

#include "base/checksum.h"
#include "base/text.h"
#include "base/timestamp.h"
#include "tools/keelctl/text/go_text.h"
#include "tools/keelctl/text/line_diff.h"
#include "tools/keelctl/text/units.h"

namespace keel::ctl {
namespace {

constexpr size_t kContextLines = 2;
// A longer value is shown only by its size if it is not text.
constexpr size_t kBinaryBytesMax = 64;

enum class ChangeKind : uint8_t { kCreate, kUpdate, kDelete };
struct ChangeWords {
  std::string_view sign;
  Colour colour;
  std::string_view json;
  std::string_view past;
};
constexpr ChangeWords kChangeWords[] = {{"+ ", Colour::kGreen, "create", " created"},
                                        {"~ ", Colour::kYellow, "update", " changed"},
                                        {"- ", Colour::kRed, "delete", " deleted"}};

size_t KindIndex(const keel::Change& change) {
  if (!change.after.has_value()) return static_cast<size_t>(ChangeKind::kDelete);
  return static_cast<size_t>(change.before.has_value() ? ChangeKind::kUpdate : ChangeKind::kCreate);
}

std::vector<std::string> ShownLines(const std::optional<keel::KeyValue>& kv,
                                    bool shows_last_newline) {
  if (!kv.has_value()) return {};
  std::string_view value = kv->value;
  if (value.empty()) return {"(empty)"};
  if (!IsUtf8(value) || value.find('\0') != std::string_view::npos) {
    if (value.size() <= kBinaryBytesMax) return {Quote(value)};
    return {"(binary, " + HumanBytes(value.size()) + ", checksum " + Hex(Checksum(value), 16) +
            ")"};
  }
  if (!shows_last_newline && value.ends_with('\n')) value.remove_suffix(1);
  std::vector<std::string> lines = Split(value, '\n');
  for (std::string& line : lines) line = Printable(line);
  return lines;
}

std::string ValueDiffText(const Terminal& terminal, const keel::Change& change) {
  const bool endings_differ =
      change.before.has_value() && change.after.has_value() &&
      change.before->value.ends_with('\n') != change.after->value.ends_with('\n');
  const std::vector<std::string> before = ShownLines(change.before, endings_differ);
  const std::vector<std::string> after = ShownLines(change.after, endings_differ);
  const std::vector<DiffLine> lines = DiffLines(before, after);
  const auto differs = [](const DiffLine& line) { return line.sign != ' '; };
  const bool has_difference = std::ranges::any_of(lines, differs);
  std::string text;
  bool is_in_gap = false;
  for (size_t i = 0; i < lines.size(); ++i) {
    const size_t first = i - std::min(i, kContextLines);
    const size_t end = std::min(lines.size(), i + kContextLines + 1);
    const bool is_shown =
        std::ranges::any_of(std::span(lines).subspan(first, end - first), differs) ||
        (!has_difference && i < kContextLines);
    if (is_shown) {
      const Colour colour = lines[i].sign == '+'   ? Colour::kGreen
                            : lines[i].sign == '-' ? Colour::kRed
                                                   : Colour::kPlain;
      const std::string line = std::string{lines[i].sign, ' '}.append(lines[i].text);
      text += "    " + terminal.Paint(colour, line) + "\n";
    } else if (!is_in_gap) {
      text += "      " + terminal.Paint(Colour::kDim, "...") + "\n";
    }
    is_in_gap = !is_shown;
  }
  return text;
}

std::string LeaseNote(const keel::Change& change) {
  const auto name = [](const keel::KeyValue& kv) {
    return kv.lease.IsNone() ? "none" : Hex(kv.lease.value(), 16);
  };
  const keel::KeyValue& last = change.after.has_value() ? *change.after : *change.before;
  if (change.before.has_value() && change.before->lease != last.lease) {
    return "lease " + name(*change.before) + " -> " + name(last);
  }
  return last.lease.IsNone() ? "" : "lease " + name(last);
}

std::string DeadlineNote(const keel::Change& change) {
  const auto name = [](const keel::KeyValue& kv) {
    return kv.expires_at_ms == 0 ? "none" : FormatTimestamp(kv.expires_at_ms);
  };
  const keel::KeyValue& last = change.after.has_value() ? *change.after : *change.before;
  if (change.before.has_value() && change.before->expires_at_ms != last.expires_at_ms) {
    return "deadline " + name(*change.before) + " -> " + name(last);
  }
  return last.expires_at_ms == 0 ? "" : "deadline " + name(last);
}

std::string VersionJson(const keel::KeyValue& kv) {
  JsonObject json;
  json.Unsigned("create_revision", kv.create_revision.value())
      .Unsigned("mod_revision", kv.mod_revision.value())
      .Unsigned("version", kv.version)
      .Text("value", EncodePaddedBase64(kv.value));
  if (!kv.lease.IsNone()) json.Number("lease", static_cast<int64_t>(kv.lease.value()));
  if (kv.expires_at_ms != 0) json.Unsigned("expires_at_ms", kv.expires_at_ms);
  return json.End();
}

}  // namespace

std::string Printable(std::string_view text) {
  // Quote() makes each of these one byte longer, and every unprintable character too.
  const auto harmless = static_cast<size_t>(
      std::ranges::count_if(text, [](char c) { return c == '"' || c == '\\' || c == '\t'; }));
  std::string quoted = Quote(text);
  return quoted.size() == text.size() + harmless + 2 ? std::string(text) : quoted;
}

std::string KeyLine(const Terminal& terminal, const keel::Change& change, std::string_view note) {
  if (!change.before.has_value() && !change.after.has_value()) return "";
  const ChangeWords& words = kChangeWords[KindIndex(change)];
  std::string text = terminal.Paint(words.colour, std::string(words.sign)) +
                     terminal.Paint(Colour::kBold, Printable(change.key));
  for (const std::string& part : {LeaseNote(change), DeadlineNote(change), std::string(note)}) {
    if (!part.empty()) text += "  " + terminal.Paint(Colour::kDim, "(" + part + ")");
  }
  return text + "\n";
}

std::string DiffText(const Terminal& terminal, const keel::Change& change, std::string_view note) {
  return KeyLine(terminal, change, note) + ValueDiffText(terminal, change);
}

std::string DiffText(const Terminal& terminal, std::span<const keel::Change> changes) {
  std::string text;
  for (const keel::Change& change : changes) text += DiffText(terminal, change);
  return text;
}

std::string CountChanges(std::span<const keel::Change> changes) {
  size_t counts[std::size(kChangeWords)] = {};
  for (const keel::Change& change : changes) ++counts[KindIndex(change)];
  std::vector<std::string> parts;
  for (size_t i = 0; i < std::size(kChangeWords); ++i) {
    if (counts[i] > 0) parts.push_back(std::to_string(counts[i]).append(kChangeWords[i].past));
  }
  return parts.empty() ? "no changes" : Join(parts, ", ");
}

JsonObject ChangeJson(const keel::Change& change) {
  JsonObject json;
  json.Text("key", EncodePaddedBase64(change.key))
      .Text("type", kChangeWords[KindIndex(change)].json);
  if (change.before.has_value()) json.Raw("before", VersionJson(*change.before));
  if (change.after.has_value()) json.Raw("after", VersionJson(*change.after));
  return json;
}

std::string ChangesJson(std::span<const keel::Change> changes) {
  JsonArray json;
  for (const keel::Change& change : changes) json.Add(ChangeJson(change).End());
  return json.End();
}

}  // namespace keel::ctl
