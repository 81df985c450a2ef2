#include "kv/table/sortable_time.h"

#include <algorithm>
#include <chrono>
#include <cstdio>

namespace keel::kv {

namespace {

// Removes a text of this shape from the front, where 0 stands for any digit.
bool TakeShape(std::string_view shape, std::string_view* text) {
  const auto fits = [](char c, char wanted) {
    return wanted == '0' ? c >= '0' && c <= '9' : c == wanted;
  };
  if (!std::ranges::equal(text->substr(0, shape.size()), shape, fits)) return false;
  text->remove_prefix(shape.size());
  return true;
}

// Takes a shape that ends with two digits, and returns their number.
std::optional<int> TakeTwoDigits(std::string_view shape, std::string_view* text) {
  const std::string_view taken = text->substr(0, shape.size());
  if (!TakeShape(shape, text)) return std::nullopt;
  return (taken[shape.size() - 2] - '0') * 10 + (taken.back() - '0');
}

// Returns the minutes of +02:00, of date's +0200 or of PostgreSQL's +02. The short forms are
// limited to what these programs print, because an id may end with a counter such as -0001.
std::optional<int> ParseZoneOffset(std::string_view text, bool has_t) {
  const bool is_west = text.starts_with('-');
  const std::optional<int> hours = TakeTwoDigits(is_west ? "-00" : "+00", &text);
  const bool has_colon = text.starts_with(':');
  const std::optional<int> minutes = TakeTwoDigits(has_colon ? ":00" : "00", &text);
  if (!hours.has_value() || *hours > 23 || minutes > 59 || !text.empty()) return std::nullopt;
  if (minutes.has_value() ? !has_colon && *minutes % 15 != 0 : has_t) return std::nullopt;
  return (is_west ? -1 : 1) * (*hours * 60 + minutes.value_or(0));
}

// Takes a point and its digits, and returns them without the zeros at their end.
std::string_view TakeFraction(std::string_view* text) {
  const std::string_view fraction = text->substr(0, text->find_first_not_of("0123456789", 1));
  if (!fraction.starts_with('.') || fraction.size() == 1) return {};
  text->remove_prefix(fraction.size());
  return fraction.substr(0, fraction.find_last_not_of(".0") + 1);
}

}  // namespace

std::optional<std::string> ToSortableTime(std::string_view text) {
  namespace chrono = std::chrono;
  if (std::string_view rest = text; !TakeShape("0000-00-00", &rest) || rest.empty())
    return std::nullopt;
  const int century = *TakeTwoDigits("00", &text);
  const int year = century * 100 + *TakeTwoDigits("00", &text);
  const int month = *TakeTwoDigits("-00", &text);
  const chrono::year_month_day date = chrono::year(year) / month / *TakeTwoDigits("-00", &text);
  const bool has_t = TakeShape("T", &text) || TakeShape("t", &text);
  if (!has_t && !TakeShape(" ", &text)) return std::nullopt;
  const std::optional<int> hour = TakeTwoDigits("00", &text);
  const std::optional<int> minute = TakeTwoDigits(":00", &text);
  const std::optional<int> second = TakeTwoDigits(":00", &text);
  const std::string_view fraction = second.has_value() ? TakeFraction(&text) : "";
  const bool is_utc = text.empty() ? has_t : text == "Z" || text == "z";
  // Other text can begin with a date too, such as the span 2024-05-06 10:00-11:00.
  // With a T, that is a time of ISO 8601, which Java prints if the seconds are zero.
  const bool is_iso = has_t && minute.has_value() && text.find(':') != std::string_view::npos;
  if (!is_utc && !is_iso && !second.has_value()) return std::nullopt;
  const std::optional<int> offset = ParseZoneOffset(is_utc ? "+00:00" : text, has_t);
  if (!offset.has_value()) return std::nullopt;
  if (!date.ok() || hour.value_or(24) > 23 || minute > 59) return std::nullopt;

  // An offset has whole minutes, so the seconds stay as they are, even a leap second.
  const auto utc =
      chrono::sys_days(date) + chrono::minutes(*hour * 60 + minute.value_or(0) - *offset);
  const chrono::sys_days day = chrono::floor<chrono::days>(utc);
  const chrono::year_month_day utc_date(day);
  const int utc_year = static_cast<int>(utc_date.year());
  if (utc_year < 0 || utc_year > 9'999) return std::nullopt;
  const auto minutes = static_cast<int>((utc - day).count());
  const bool is_midnight = minutes == 0 && second.value_or(0) == 0 && fraction.empty();
  char whole[64];
  std::snprintf(whole, sizeof(whole), "%04d-%02u-%02uT%02d:%02d:%02d", utc_year,
                static_cast<unsigned>(utc_date.month()), static_cast<unsigned>(utc_date.day()),
                minutes / 60, minutes % 60, second.value_or(0));
  const std::string_view sortable = whole;
  return std::string(sortable.substr(0, is_midnight ? sortable.find('T') : sortable.size()))
      .append(fraction);
}

}  // namespace keel::kv
