// Writes etcd's messages as JSON for `-w json`, in the form of Go's encoding/json.
//
// Fields have the names and the order of the .proto files. Zero values are omitted; numbers and
// enumerations are numbers; bytes are base64; a oneof is an object under its own name in camel
// case. Fields that clients of etcd 3.5 do not know are omitted, so that the output is the same
// as theirs, byte for byte. Pure functions; any thread may call them.
#pragma once

#include <google/protobuf/message.h>

#include <cstdint>
#include <string>
#include <string_view>

namespace keel::ctl {

[[nodiscard]] std::string JsonString(std::string_view text);
[[nodiscard]] std::string JsonOf(const google::protobuf::Message& message);

// Builds an object field by field, in the order of the calls. Zero values are not omitted.
class JsonObject {
 public:
  JsonObject& Text(std::string_view name, std::string_view value);
  JsonObject& Number(std::string_view name, int64_t value);
  JsonObject& Unsigned(std::string_view name, uint64_t value);
  JsonObject& Real(std::string_view name, double value);
  JsonObject& Bool(std::string_view name, bool value);
  // Adds a value that is already JSON.
  JsonObject& Raw(std::string_view name, std::string_view json);
  // Adds the fields of `message` to this object.
  JsonObject& Fields(const google::protobuf::Message& message);
  [[nodiscard]] std::string End() const { return "{" + body_ + "}"; }

 private:
  std::string body_;
};

// Builds an array of values that are already JSON.
class JsonArray {
 public:
  JsonArray& Add(std::string_view json);
  [[nodiscard]] std::string End() const { return "[" + body_ + "]"; }

 private:
  std::string body_;
};

}  // namespace keel::ctl
