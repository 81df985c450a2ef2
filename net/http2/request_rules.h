// Checks the headers of an HTTP/2 request field by field (RFC 9113, 8.2 and 8.3), and the length of
// the body against content-length.
//
// These checks replace nghttp2's, which refuse a slash in :authority. Go's etcd client sends one
// when a user names an endpoint by its URL.
//
// A plain value; each stream has one.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace keel::net {

class RequestRules {
 public:
  enum class Verdict : uint8_t {
    kKeep,
    kIgnore,     // the value has invalid characters: drop the field
    kMalformed,  // reset the stream
  };

  [[nodiscard]] Verdict OnField(std::string_view name, std::string_view value);
  // Called at the end of a header block. Returns false if the request is malformed.
  [[nodiscard]] bool OnBlockEnd();
  [[nodiscard]] bool OnData(uint64_t bytes);
  [[nodiscard]] bool OnEnd() const;

 private:
  enum Pseudo : uint8_t { kMethod = 1, kScheme = 2, kPath = 4, kAuthority = 8 };

  [[nodiscard]] Verdict OnPseudo(std::string_view name, std::string_view value);
  [[nodiscard]] Verdict OnLength(std::string_view value);

  std::optional<uint64_t> length_;
  uint64_t received_ = 0;
  uint8_t pseudo_ = 0;
  bool regular_ = false;  // a regular field has arrived, so no pseudo-header may follow
  bool in_trailers_ = false;
};

}  // namespace keel::net
