#include "tools/keelctl/output/export_lines.h"

#include <google/protobuf/struct.pb.h>
#include <google/protobuf/util/json_util.h>

#include <array>
#include <optional>

#include "base/text.h"
#include "tools/keelctl/output/json.h"

namespace keel::ctl {
namespace {

using google::protobuf::Struct;

constexpr int64_t kFormat = 1;

void AddBytes(JsonObject* object, const std::string& name, const std::string& bytes) {
  if (IsUtf8(bytes)) {
    object->Text(name, bytes);
  } else {
    object->Text(name + "64", EncodePaddedBase64(bytes));
  }
}

// Returns the bytes of the field `name`, or of the field whose name ends in 64, which is base64.
std::optional<std::string> BytesOf(const Struct& object, const std::string& name) {
  if (const auto plain = object.fields().find(name); plain != object.fields().end()) {
    if (!plain->second.has_string_value()) return std::nullopt;
    return plain->second.string_value();
  }
  const auto encoded = object.fields().find(name + "64");
  if (encoded == object.fields().end()) return std::nullopt;
  const std::string& text = encoded->second.string_value();
  // A missing padding may mean that the text was cut.
  return text.size() % 4 == 0 ? DecodeBase64(text) : std::nullopt;
}

int64_t NumberOf(const Struct& object, const std::string& name) {
  const auto found = object.fields().find(name);
  return found == object.fields().end() ? 0 : static_cast<int64_t>(found->second.number_value());
}

}  // namespace

std::string WriteExportLine(const ExportLine& line) {
  JsonObject object;
  switch (line.kind) {
    case ExportLine::Kind::kHeader:
      object.Number("keel_export", kFormat);
      AddBytes(&object, "prefix", line.prefix);
      object.Number("revision", line.revision).Unsigned("keys", line.key_count);
      break;
    case ExportLine::Kind::kKey:
      AddBytes(&object, "key", line.kv.key());
      AddBytes(&object, "value", line.kv.value());
      object.Number("create_revision", line.kv.create_revision())
          .Number("mod_revision", line.kv.mod_revision())
          .Number("version", line.kv.version())
          .Number("lease", line.kv.lease());
      if (line.kv.expires_at_ms() != 0) object.Number("expires_at_ms", line.kv.expires_at_ms());
      break;
    case ExportLine::Kind::kEnd:
      object.Bool("end", true).Unsigned("keys", line.key_count);
      break;
  }
  return object.End() + "\n";
}

Result<ExportLine> ParseExportLine(std::string_view text) {
  Struct object;
  if (!google::protobuf::util::JsonStringToMessage(std::string(text), &object).ok()) {
    return InvalidArgument("it is not a JSON object");
  }
  ExportLine line;
  if (object.fields().contains("keel_export")) {
    if (NumberOf(object, "keel_export") != kFormat) {
      return InvalidArgument("its format is not version " + std::to_string(kFormat) +
                             ": use the version of keelctl that wrote it");
    }
    line.kind = ExportLine::Kind::kHeader;
    line.prefix = BytesOf(object, "prefix").value_or("");
    line.revision = NumberOf(object, "revision");
    line.key_count = static_cast<uint64_t>(NumberOf(object, "keys"));
    return line;
  }
  if (object.fields().contains("end")) {
    line.kind = ExportLine::Kind::kEnd;
    line.key_count = static_cast<uint64_t>(NumberOf(object, "keys"));
    return line;
  }
  const auto key = BytesOf(object, "key");
  const auto value = BytesOf(object, "value");
  if (!key.has_value() || key->empty() || !value.has_value()) {
    return InvalidArgument("it has no key or no value");
  }
  line.kv.set_key(*key);
  line.kv.set_value(*value);
  line.kv.set_create_revision(NumberOf(object, "create_revision"));
  line.kv.set_mod_revision(NumberOf(object, "mod_revision"));
  line.kv.set_version(NumberOf(object, "version"));
  line.kv.set_lease(NumberOf(object, "lease"));
  line.kv.set_expires_at_ms(NumberOf(object, "expires_at_ms"));
  return line;
}

}  // namespace keel::ctl
