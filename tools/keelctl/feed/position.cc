#include "tools/keelctl/feed/position.h"

#include "base/bytes.h"
#include "base/crypto/crypt.h"
#include "base/numbers.h"
#include "base/text.h"
#include "tools/keelctl/text/go_text.h"

namespace keel::ctl::feed {

Result<Position> Position::Parse(std::string_view text) {
  const Status invalid = InvalidArgument("invalid position " + Quote(text) +
                                         ": want the field \"position\" of a line of the feed");
  const std::vector<std::string> parts = Split(text, '.');
  if (parts.size() != 4 && parts.size() != 6) return invalid;
  const auto revision = ParseNumber<int64_t>(parts[2]);
  const auto changes = ParseNumber<size_t>(parts[3]);
  if (revision.value_or(0) <= 0 || *revision == INT64_MAX || !changes.has_value()) return invalid;
  Position position{
      .cluster = parts[0], .tables = parts[1], .revision = *revision, .changes = *changes};
  if (parts.size() == 4) return position;
  const auto table = ParseNumber<size_t>(parts[4]);
  const auto key_part = DecodeUrlBase64(parts[5]);
  if (!table.has_value() || !key_part.has_value()) return invalid;
  position.cursor = RowKey{*table, *key_part};
  return position;
}

std::string Position::ToString() const {
  const std::string text =
      cluster + "." + tables + "." + std::to_string(revision) + "." + std::to_string(changes);
  if (!cursor.has_value()) return text;
  return text + "." + std::to_string(cursor->table) + "." + EncodeUrlBase64(cursor->key_part);
}

std::string HashTables(const std::vector<std::string>& tables) {
  return keel::Hex(Sha256Of(Join(tables, " ")).substr(0, 4));
}

Position BeginCopy(const Head& head, const std::vector<std::string>& tables) {
  return {.cluster = head.cluster,
          .tables = HashTables(tables),
          .revision = head.revision,
          .cursor = RowKey()};
}

}  // namespace keel::ctl::feed
