#include "jepsen/report/html.h"

#include <cstdio>

#include "base/text.h"

namespace keel::jepsen {
namespace {

std::string Fixed(double value, int decimals) {
  char text[64];
  std::snprintf(text, sizeof(text), "%.*f", decimals, value);
  return text;
}

}  // namespace

Html::Html(const std::string& text) {
  for (std::string_view rest = text; !rest.empty();) {
    const CodePoint point = DecodeUtf8(rest);
    const bool is_control = point.value < ' ' && !IsSpace(rest.front());
    if (!point.valid || is_control) {
      AppendUtf8(&markup_, CodePoint::kInvalid);
    } else if (std::string_view("&<>\"'").find(rest.front()) != std::string_view::npos) {
      markup_ += "&#" + std::to_string(point.value) + ";";
    } else {
      markup_ += rest.substr(0, point.bytes);
    }
    rest.remove_prefix(point.bytes);
  }
}

Html Html::Raw(std::string_view markup) {
  Html html;
  html.markup_ = markup;
  return html;
}

Html& Html::operator+=(const Html& other) {
  markup_ += other.markup_;
  return *this;
}

Html Element(std::string_view selector, std::initializer_list<Html> children,
             const Attributes& attributes) {
  std::vector<std::string> classes = Split(selector, '.');
  const std::string tag = classes.front();
  classes.erase(classes.begin());
  std::string markup = "<" + tag;
  if (!classes.empty()) markup += " class=\"" + Join(classes, " ") + "\"";
  for (const auto& [name, value] : attributes) {
    markup += " " + name + "=\"" + Html(value).markup() + "\"";
  }
  markup += ">";
  for (const Html& child : children) markup += child.markup();
  return Html::Raw(markup + "</" + tag + (tag == "tr" || tag == "section" ? ">\n" : ">"));
}

Html HtmlTable(const std::vector<std::string>& headings, std::span<const std::vector<Html>> rows) {
  Html head;
  for (const std::string& heading : headings) head += Element("th", {heading});
  Html body;
  for (const std::vector<Html>& row : rows) {
    Html cells;
    for (size_t i = 0; i < row.size(); i++) {
      cells += Element("td", {Element("div", {row[i]})}, {{"data-label", headings[i]}});
    }
    body += Element("tr", {cells});
  }
  return Element("table", {Element("thead", {Element("tr", {head})}), Element("tbody", {body})});
}

Html Card(const std::string& id, const std::string& title, const Html& explanation,
          const Html& content) {
  const Html header = Element("header", {Element("h2", {title}), Element("p", {explanation})});
  return Element("section.card", {header, content}, {{"id", id}});
}

std::string FormatCount(size_t count, std::string_view noun) {
  std::string text = std::to_string(count);
  for (size_t end = text.size(); end > 3; end -= 3) text.insert(end - 3, 1, ',');
  if (noun.empty()) return text;
  return text + " " + std::string(noun) + (count == 1 ? "" : "s");
}

std::string FormatLength(int64_t length_ns) {
  const double ms = static_cast<double>(length_ns) / 1e6;
  return ms < 999.5 ? Fixed(ms, ms < 9.95 ? 1 : 0) + " ms" : Fixed(ms / 1000, 2) + " s";
}

std::string FormatSeconds(int64_t time_ns) {
  return Fixed(static_cast<double>(time_ns) / 1e9, 3) + " s";
}

std::string FormatShare(size_t part, size_t whole) {
  if (whole == 0) return "-";
  // Rounding down keeps "100.0 %" for the case that nothing is missing.
  const size_t per_mille = part * 1000 / whole;
  return Fixed(static_cast<double>(per_mille) / 10, 1) + " %";
}

}  // namespace keel::jepsen
