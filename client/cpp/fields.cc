// The part of keel/fields.h that needs the JSON library.
#include "keel/fields.h"

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <exception>
#include <nlohmann/json.hpp>
#include <stdexcept>

#include "base/numbers.h"
#include "base/text.h"

namespace keel::internal {

namespace {

constexpr char kNumberDoesNotFit[] = "a number does not fit into its type";
constexpr char kWantTime[] =
    "want a time such as 2024-05-06T07:08:09Z, with its zone, or a date such as 2024-05-06";
// Python reads no others.
constexpr char kWantYear[] = "a time or a date must exist, and be in the years 1 to 9999";

const nlohmann::json& JsonAt(const void* json) { return *static_cast<const nlohmann::json*>(json); }

void RequireShallow(std::string_view json) {
  size_t depth = 0;
  bool is_in_string = false;
  for (size_t i = 0; i < json.size(); ++i) {
    const char c = json[i];
    if (c == '\\') ++i;
    if (c == '"') is_in_string = !is_in_string;
    if (is_in_string) continue;
    if (c == '[' || c == '{') RequireJson(++depth <= kJsonDepthMax, "it is nested too deeply");
    if ((c == ']' || c == '}') && depth > 0) --depth;
  }
}

// A row that is not read member by member would show 0 for its references.
void RequireNoReferences(const References* fields) {
  RequireJson(fields == nullptr || fields->empty(),
              "a field refers to a new row, whose number is not known before the commit: read it "
              "with GetRow() or Query(), and see TableRow::references");
}

// Removes a text of this shape from the front, where 0 stands for any digit.
bool TakeShape(std::string_view shape, std::string_view* text) {
  const auto fits = [](char c, char wanted) {
    return wanted == '0' ? c >= '0' && c <= '9' : c == wanted;
  };
  if (!std::ranges::equal(text->substr(0, shape.size()), shape, fits)) return false;
  text->remove_prefix(shape.size());
  return true;
}

// Takes a shape, and returns the number at its end.
int TakeTimePart(std::string_view shape, int max, std::string_view* text) {
  const std::string_view part = text->substr(0, shape.size());
  RequireJson(TakeShape(shape, text), kWantTime);
  const int number = ParseNumber<int>(part.substr(shape.find('0'))).value_or(0);
  RequireJson(number <= max, kWantTime);
  return number;
}

std::chrono::year_month_day TakeDate(std::string_view* text) {
  const int year = TakeTimePart("0000", 9'999, text);
  const int month = TakeTimePart("-00", 12, text);
  const auto date = std::chrono::year(year) / month / TakeTimePart("-00", 31, text);
  RequireJson(date.ok(), "there is no such date");
  return date;
}

std::string PrintDate(std::chrono::year_month_day date) {
  const int year = static_cast<int>(date.year());
  RequireJson(date.ok() && year >= 1 && year <= 9'999, kWantYear);
  char text[32];
  std::snprintf(text, sizeof(text), "%04d-%02u-%02u", year, static_cast<unsigned>(date.month()),
                static_cast<unsigned>(date.day()));
  return text;
}

template <class Make>
Status ReadFrom(Make make, JsonTarget target, const References* references) {
  try {
    const nlohmann::json json = make();
    target.read(JsonNode(&json, references), target.value);
    return {};
  } catch (const std::exception& error) {
    return FailedPrecondition(std::string("the value is not the expected JSON: ") + error.what());
  }
}

}  // namespace

void RefuseJson(const char* problem) { throw std::invalid_argument(problem); }

void RequireJson(bool condition, const char* problem) {
  if (!condition) RefuseJson(problem);
}

Result<std::string> EncodeJson(JsonSource source, References* references) {
  try {
    JsonWriter out(references);
    source.write(source.value, &out);
    std::string json = out.Take();
    RequireShallow(json);
    return json;
  } catch (const std::exception& error) {
    return InvalidArgument(std::string("the value cannot be written as JSON: ") + error.what());
  }
}

Result<std::string> EncodeDocument(JsonSource source) {
  KEEL_ASSIGN_OR_RETURN(std::string json, EncodeJson(source));
  if (json == "null") return InvalidArgument("the value is null: delete the key instead");
  return json;
}

Result<std::string> EncodeUnquoted(JsonSource source) {
  KEEL_ASSIGN_OR_RETURN(std::string json, EncodeDocument(source));
  return json.starts_with('"') ? nlohmann::json::parse(json).get<std::string>() : std::move(json);
}

Status DecodeJson(std::string_view text, JsonTarget target, const References* references) {
  const auto parse = [&] {
    RequireShallow(text);
    return nlohmann::json::parse(text);
  };
  return ReadFrom(parse, target, references);
}

Status DecodeAsString(std::string_view text, JsonTarget target) {
  if (!IsUtf8(text)) return FailedPrecondition("the value is not UTF-8 text");
  return ReadFrom([&] { return nlohmann::json(text); }, target, nullptr);
}

Status DecodeUnquoted(std::string_view text, JsonTarget target) {
  const Status as_json =
      Trim(text).starts_with('"')
          ? FailedPrecondition("the value is not the expected JSON: want no quotes")
          : DecodeJson(text, target);
  return as_json.ok() || DecodeAsString(text, target).ok() ? Status() : as_json;
}

// ---- JsonWriter ----

void JsonWriter::Literal(std::string_view json) {
  if (!text_.empty() && std::string_view("[{:").find(text_.back()) == std::string_view::npos) {
    text_ += ',';
  }
  text_ += json;
}

void JsonWriter::String(std::string_view text) {
  RequireJson(IsUtf8(text), "a text is not valid UTF-8");
  Literal("");
  AppendJsonString(&text_, text, JsonEscapes::kRequired);
}

void JsonWriter::Float(long double number) {
  RequireJson(std::isfinite(number), "JSON cannot hold NaN or infinity: store it as a string");
  RequireJson(static_cast<double>(number) == number, "a number has too many digits");
  Literal(nlohmann::json(static_cast<double>(number)).dump());
}

void JsonWriter::Bytes(std::string_view bytes) { String(EncodePaddedBase64(bytes)); }

void JsonWriter::Duration(std::chrono::duration<long double, std::nano> duration) {
  const long double count = std::round(duration.count());
  RequireJson(count >= INT64_MIN && count <= INT64_MAX, "a duration may have at most 292 years");
  Literal(std::to_string(static_cast<int64_t>(count)));
}

void JsonWriter::Time(std::chrono::duration<long double, std::micro> since_1970) {
  namespace chrono = std::chrono;
  RequireJson(chrono::abs(since_1970) < chrono::years(10'000), kWantYear);
  // This cuts towards 1970, so that the time stays within the range of its type.
  const chrono::sys_time<chrono::microseconds> time(
      chrono::duration_cast<chrono::microseconds>(since_1970));
  const chrono::sys_days day = chrono::floor<chrono::days>(time);
  const chrono::hh_mm_ss clock(time - day);
  char digits[64];
  std::snprintf(digits, sizeof(digits), "T%02d:%02d:%02d.%06d",
                static_cast<int>(clock.hours().count()), static_cast<int>(clock.minutes().count()),
                static_cast<int>(clock.seconds().count()),
                static_cast<int>(clock.subseconds().count()));
  std::string text = PrintDate(day) + digits;
  text.erase(text.find_last_not_of('0') + 1);
  if (text.ends_with('.')) text.pop_back();
  String(text + "Z");
}

void JsonWriter::Date(std::chrono::year_month_day date) { String(PrintDate(date)); }

void JsonWriter::Date(std::chrono::sys_days day) {
  // The year of a later day would wrap around.
  RequireJson(day > std::chrono::sys_days(std::chrono::year::min() / 1 / 1) &&
                  day < std::chrono::sys_days(std::chrono::year::max() / 1 / 1),
              kWantYear);
  String(PrintDate(day));
}

void JsonWriter::RowNumber(const Reference& reference) {
  if (!reference.is_pending()) return Literal(std::to_string(reference.number()));
  RequireJson(references_ != nullptr && depth_ == 1 && text_.ends_with(':'),
              "the number of a new row is not known before the commit, so only a top-level field "
              "of a row or a task can refer to it");
  // NOLINTNEXTLINE(clang-analyzer-core.CallAndMessage): RequireJson has thrown if it is null.
  references_->insert_or_assign(field_, reference);
  // This differs from every number and from null, so Modify() notices each change of the field.
  String("pending");
}

void JsonWriter::Open(char bracket) {
  RequireJson(++depth_ <= kJsonDepthMax, "it is nested too deeply");
  Literal({&bracket, 1});
}

void JsonWriter::Close(char bracket) {
  --depth_;
  text_ += bracket;
}

void JsonWriter::Name(std::string_view name) {
  if (depth_ == 1) field_ = name;
  String(name);
  text_ += ':';
}

void JsonWriter::Name(JsonSource key) {
  const Result<std::string> name = EncodeUnquoted(key);
  RequireJson(name.ok(), "the key of a map is not valid UTF-8, or is an enum without a name");
  Name(*name);
}

// ---- JsonNode ----

const void* JsonNode::Known() const {
  RequireJson(pending_ == nullptr,
              "it refers to a new row, whose number is not known before the commit: give the "
              "member the type keel::Reference");
  return json_;
}

bool JsonNode::is_null() const { return pending_ == nullptr && JsonAt(json_).is_null(); }
bool JsonNode::ToBool() const { return JsonAt(Known()).get<bool>(); }
std::string JsonNode::ToString() const { return JsonAt(Known()).get<std::string>(); }

std::string JsonNode::Print() const {
  RequireNoReferences(fields_);
  return JsonAt(Known()).dump();
}

int64_t JsonNode::ToSigned(int64_t min, int64_t max) const {
  const nlohmann::json& json = JsonAt(Known());
  if (json.is_number_unsigned())
    return static_cast<int64_t>(ToUnsigned(static_cast<uint64_t>(max)));
  RequireJson(json.is_number_integer(), "want an integer of at most 64 bits");
  RequireJson(json.get<int64_t>() >= min, kNumberDoesNotFit);
  return json.get<int64_t>();
}

uint64_t JsonNode::ToUnsigned(uint64_t max) const {
  const nlohmann::json& json = JsonAt(Known());
  // The parser takes only the numbers with a minus sign as signed.
  if (!json.is_number_unsigned()) return static_cast<uint64_t>(ToSigned(0, 0));
  RequireJson(json.get<uint64_t>() <= max, kNumberDoesNotFit);
  return json.get<uint64_t>();
}

double JsonNode::ToFloat(long double max) const {
  const auto number = JsonAt(Known()).get<double>();
  RequireJson(std::abs(number) <= max, kNumberDoesNotFit);
  return number;
}

std::string JsonNode::ToBytes() const {
  // Go writes a nil slice as null.
  std::optional<std::string> bytes = DecodeBase64(is_null() ? "" : ToString());
  if (!bytes.has_value()) RefuseJson("want bytes in base64");
  return std::move(*bytes);
}

std::chrono::nanoseconds JsonNode::ToDuration() const {
  return std::chrono::nanoseconds(ToSigned(INT64_MIN, INT64_MAX));
}

// This reads RFC 3339. As in an index, the seconds may be missing.
std::chrono::microseconds JsonNode::ToTimeSince1970() const {
  namespace chrono = std::chrono;
  const std::string whole = ToString();
  std::string_view text = whole;
  chrono::microseconds time = chrono::sys_days(TakeDate(&text)).time_since_epoch();
  RequireJson(TakeShape("T", &text) || TakeShape("t", &text) || TakeShape(" ", &text), kWantTime);
  const auto take_hours_and_minutes = [&] {
    const chrono::hours hours(TakeTimePart("00", 23, &text));
    return hours + chrono::minutes(TakeTimePart(":00", 59, &text));
  };
  time += take_hours_and_minutes();
  if (text.starts_with(':')) time += chrono::seconds(TakeTimePart(":00", 60, &text));
  if (TakeShape(".", &text)) {
    chrono::microseconds worth = chrono::seconds(1);
    do {
      time += (worth /= 10) * TakeTimePart("0", 9, &text);
    } while (text.find_first_of("0123456789") == 0);
  }
  if (TakeShape("+", &text)) {
    time -= take_hours_and_minutes();
  } else if (TakeShape("-", &text)) {
    time += take_hours_and_minutes();
  } else {
    RequireJson(TakeShape("Z", &text) || TakeShape("z", &text), kWantTime);
  }
  RequireJson(text.empty(), kWantTime);
  return time;
}

std::chrono::year_month_day JsonNode::ToDate() const {
  const std::string whole = ToString();
  std::string_view text = whole;
  const std::chrono::year_month_day date = TakeDate(&text);
  RequireJson(text.empty(), "want a date without a time");
  return date;
}

Reference JsonNode::ToReference() const {
  return pending_ != nullptr ? *pending_ : Reference(ToSigned(INT64_MIN, INT64_MAX));
}

std::vector<JsonNode> JsonNode::Items(std::optional<size_t> count) const {
  const nlohmann::json& json = JsonAt(Known());
  RequireJson(json.is_array() || json.is_null(), "want a list");
  RequireJson(json.size() == count.value_or(json.size()), "a list has the wrong length");
  std::vector<JsonNode> items;
  for (const nlohmann::json& item : json) items.emplace_back(&item, nullptr);
  return items;
}

std::vector<std::pair<std::string_view, JsonNode>> JsonNode::Members() const {
  RequireNoReferences(fields_);
  const nlohmann::json& json = JsonAt(Known());
  RequireJson(json.is_object() || json.is_null(), "want an object");
  std::vector<std::pair<std::string_view, JsonNode>> members;
  for (auto member = json.begin(); member != json.end(); ++member) {
    members.emplace_back(member.key(), JsonNode(&*member, nullptr));
  }
  return members;
}

void JsonNode::ReadField(const char* name, JsonTarget target) const {
  const nlohmann::json& json = JsonAt(Known());
  RequireJson(json.is_object(), "want an object");
  const auto member = json.find(name);
  if (member == json.end()) return;
  JsonNode field(&*member, nullptr);
  if (fields_ != nullptr && !fields_->empty() && fields_->contains(name))
    field.pending_ = &fields_->at(name);
  try {
    target.read(field, target.value);
  } catch (const std::exception& error) {
    throw std::invalid_argument(std::string(name) + ": " + error.what());
  }
}

}  // namespace keel::internal
