#include "kv/table/sortable_time.h"

#include <algorithm>
#include <chrono>
#include <cstdio>

namespace keel::kv {

namespace {

// In a shape, 0 stands for any digit.
constexpr std::string_view kTimeShape = "0000-00-00T00:00:00";
constexpr size_t kDecimalPlaces = 9;

bool HasShape(std::string_view text, std::string_view shape) {
  return std::ranges::equal(text, shape, [](char c, char wanted) {
    return wanted == '0' ? c >= '0' && c <= '9' : c == wanted;
  });
}

int TwoDigitsAt(std::string_view text, size_t at) {
  return (text[at] - '0') * 10 + (text[at + 1] - '0');
}

// Takes HH:MM, whose digits were checked.
std::optional<std::chrono::minutes> ParseHoursAndMinutes(std::string_view text) {
  const int hours = TwoDigitsAt(text, 0);
  const int minutes = TwoDigitsAt(text, 3);
  if (hours > 23 || minutes > 59) return std::nullopt;
  return std::chrono::minutes(hours * 60 + minutes);
}

std::optional<std::chrono::minutes> ParseZoneOffset(std::string_view text) {
  if (text == "Z") return std::chrono::minutes(0);
  if (!HasShape(text, "+00:00") && !HasShape(text, "-00:00")) return std::nullopt;
  const std::optional<std::chrono::minutes> offset = ParseHoursAndMinutes(text.substr(1));
  return offset.has_value() && text.front() == '-' ? -*offset : offset;
}

}  // namespace

std::optional<std::string> ToSortableTime(std::string_view text) {
  namespace chrono = std::chrono;
  if (!HasShape(text.substr(0, kTimeShape.size()), kTimeShape)) return std::nullopt;
  std::string_view rest = text.substr(kTimeShape.size());
  std::string decimals;
  if (rest.starts_with('.')) {
    decimals = rest.substr(1, rest.find_first_not_of("0123456789", 1) - 1);
    if (decimals.empty() || decimals.size() > kDecimalPlaces) return std::nullopt;
    rest.remove_prefix(1 + decimals.size());
  }
  decimals.resize(kDecimalPlaces, '0');
  const chrono::year_month_day date =
      chrono::year(TwoDigitsAt(text, 0) * 100 + TwoDigitsAt(text, 2)) / TwoDigitsAt(text, 5) /
      TwoDigitsAt(text, 8);
  const auto time_of_day = ParseHoursAndMinutes(text.substr(11));
  const auto offset = ParseZoneOffset(rest);
  if (!date.ok() || !time_of_day.has_value() || !offset.has_value()) return std::nullopt;

  // An offset has whole minutes, so the seconds stay as they are, even a leap second.
  const auto utc = chrono::sys_days(date) + *time_of_day - *offset;
  const chrono::sys_days day = chrono::floor<chrono::days>(utc);
  const chrono::year_month_day utc_date(day);
  const int year = static_cast<int>(utc_date.year());
  if (year < 0 || year > 9'999) return std::nullopt;
  const auto minutes = static_cast<int>((utc - day).count());
  char sortable[64];
  std::snprintf(sortable, sizeof(sortable), "%04d-%02u-%02uT%02d:%02d:%02d.%sZ", year,
                static_cast<unsigned>(utc_date.month()), static_cast<unsigned>(utc_date.day()),
                minutes / 60, minutes % 60, TwoDigitsAt(text, 17), decimals.c_str());
  return sortable;
}

}  // namespace keel::kv
