// The samples of ../values_test.py in the types of C++.
#include <chrono>
#include <cmath>
#include <map>
#include <vector>

#include "tests/system/clients/cpp/wire.h"

namespace keel::driver {

namespace {

using namespace std::chrono_literals;

enum class Colour : uint8_t { kRed, kGreen };
KEEL_ENUM(Colour, {kRed, "RED"}, {kGreen, "GREEN"})

struct SampleRecord {
  std::string text;
  bool flag{};
  int64_t integer{};
  uint64_t big{};
  double real{};
  std::string decimal;
  std::vector<uint8_t> bytes;
  Colour colour{};
  std::string time;  // only a text keeps the offset
  std::chrono::sys_seconds utc;
  std::chrono::year_month_day date{};
  std::chrono::milliseconds duration{};
  std::string uuid;
  std::vector<std::string> list;
  std::vector<std::string> empty;
  std::map<int, Colour> map;
  std::optional<int> nothing;

  bool operator==(const SampleRecord&) const = default;
};
KEEL_JSON(SampleRecord, text, flag, integer, big, real, decimal, bytes, colour, time, utc, date,
          duration, uuid, list, empty, map, nothing)

}  // namespace

Json RunOnSample(const Kv& kv, const std::string& key, const Json& request) {
  const auto run = [&]<class T>(const T& value) -> Json {
    if (request.at("op") == "put_sample") {
      Unwrap(kv.Put(key, value));
      return Json::object();
    }
    return {{"is_equal", Unwrap(kv.Get<T>(key)).value() == value}};
  };
  const std::chrono::sys_days day = 2024y / 5 / 6;
  const SampleRecord record{.text = "\"é\" <😀>",
                            .flag = true,
                            .integer = 9007199254740993,
                            .big = UINT64_MAX,
                            .real = 0.1,
                            .decimal = "12345678901234567890.10",
                            .bytes = {0xff, 0, 0xfe},
                            .colour = Colour::kGreen,
                            .time = "2024-05-06T07:08:09.123456+02:00",
                            .utc = day + 7h + 8min,
                            .date = day,
                            .duration = 90'500ms,
                            .uuid = "123e4567-e89b-12d3-a456-426614174000",
                            .list = {"a", "b"},
                            .map = {{7, Colour::kGreen}}};
  const auto name = request.at("sample").get<std::string>();
  if (name == "record") return run(record);
  if (name == "flag") return run(record.flag);
  if (name == "integer") return run(record.integer);
  if (name == "big") return run(record.big);
  if (name == "real") return run(record.real);
  if (name == "bytes") return run(record.bytes);
  if (name == "colour") return run(record.colour);
  if (name == "time" && request.at("op") == "get_sample") {
    return run(std::chrono::system_clock::time_point(day + 5h + 8min + 9s + 123456us));
  }
  if (name == "utc") return run(record.utc);
  if (name == "date") return run(record.date);
  if (name == "duration") return run(record.duration);
  if (name == "list") return run(record.list);
  if (name == "empty") return run(record.empty);
  if (name == "map") return run(record.map);
  if (name == "nothing") return run(Json());
  if (name == "now") return run(std::chrono::system_clock::now());
  if (name == "nan") return run(std::nan(""));
  if (name == "nested_nan") return run(std::vector<double>{std::nan("")});
  if (name == "nested_broken_text") return run(std::vector<std::string>{"\xff"});
  return run(Json(record).at(name).get<std::string>());
}

}  // namespace keel::driver
