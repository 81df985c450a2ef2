#include "tools/keelctl/output/printer.h"

#include <array>

namespace keel::ctl {
namespace {

struct FormatName {
  std::string_view name;
  Format format;
};
constexpr std::array<FormatName, 6> kFormats = {{{"simple", Format::kSimple},
                                                 {"json", Format::kJson},
                                                 {"table", Format::kTable},
                                                 {"fields", Format::kFields},
                                                 {"protobuf", Format::kProtobuf},
                                                 {"csv", Format::kCsv}}};

const std::function<std::string()>& FormatterOf(const OutputFormats& formats, Format format) {
  switch (format) {
    case Format::kJson:
      return formats.json;
    case Format::kTable:
      return formats.table;
    case Format::kFields:
      return formats.fields;
    case Format::kProtobuf:
      return formats.protobuf;
    case Format::kCsv:
      return formats.csv;
    case Format::kSimple:
      break;
  }
  return formats.simple;
}

}  // namespace

std::optional<Format> FormatNamed(std::string_view name) {
  for (const FormatName& each : kFormats) {
    if (each.name == name) return each.format;
  }
  return std::nullopt;
}

Printed Show(const Style& style, const OutputFormats& formats) {
  const auto& format_function = FormatterOf(formats, style.format);
  if (format_function) return format_function();
  for (const FormatName& each : kFormats) {
    if (each.format == style.format) {
      return Unimplemented(std::string(each.name) + " not supported as output format");
    }
  }
  return Unimplemented("not supported as output format");
}

Printed CheckSimpleOrJson(const Style& style) {
  const auto nothing = [] { return std::string(); };
  return Show(style, {.simple = nothing, .json = nothing});
}

}  // namespace keel::ctl
