// Builds HTML in which all text is escaped, and formats numbers for people. These are plain values
// and pure functions.
#pragma once

#include <cstdint>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace keel::jepsen {

// A string converts to Html by escaping, so text from a history cannot become markup by mistake.
class Html {
 public:
  Html() = default;
  Html(const std::string& text);                       // NOLINT(google-explicit-constructor)
  Html(const char* text) : Html(std::string(text)) {}  // NOLINT(google-explicit-constructor)
  [[nodiscard]] static Html Raw(std::string_view markup);

  Html& operator+=(const Html& other);
  [[nodiscard]] const std::string& markup() const { return markup_; }

 private:
  std::string markup_;
};

using Attributes = std::vector<std::pair<std::string, std::string>>;
// `selector` is a tag with its classes, such as "span.badge.good".
[[nodiscard]] Html Element(std::string_view selector, std::initializer_list<Html> children,
                           const Attributes& attributes = {});
// On a narrow screen, each cell shows the heading of its column.
[[nodiscard]] Html HtmlTable(const std::vector<std::string>& headings,
                             std::span<const std::vector<Html>> rows);
// A box with a title, a sentence that explains the content, and the content.
[[nodiscard]] Html Card(const std::string& id, const std::string& title, const Html& explanation,
                        const Html& content);

// Returns "12,345", and with a noun "1 fault" or "12,345 faults".
[[nodiscard]] std::string FormatCount(size_t count, std::string_view noun = "");
// Returns "0.4 ms", "252 ms" or "10.88 s".
[[nodiscard]] std::string FormatLength(int64_t length_ns);
// Returns "12.345 s".
[[nodiscard]] std::string FormatSeconds(int64_t time_ns);
// Returns "99.5 %", or "-" if `whole` is 0.
[[nodiscard]] std::string FormatShare(size_t part, size_t whole);

}  // namespace keel::jepsen
