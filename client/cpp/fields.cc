// The part of keel/fields.h that needs the JSON library.
#include "keel/fields.h"

#include <cmath>
#include <exception>
#include <nlohmann/json.hpp>
#include <stdexcept>

#include "base/text.h"

namespace keel::internal {

namespace {

constexpr char kNumberDoesNotFit[] = "a number does not fit into its type";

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
              "a field refers to a new row, whose number is not known before the commit: see "
              "TableRow::references");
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

void RequireJson(bool condition, const char* problem) {
  if (!condition) throw std::invalid_argument(problem);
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
