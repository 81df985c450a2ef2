// A strict reader for EDN, the notation in which Jepsen writes histories and test maps.
//
// It supports all of EDN: nil, booleans, integers with N, reals with M, ratios, characters,
// strings, keywords, symbols, lists, vectors, sets, maps, tags, comments and discards (#_). It also
// supports output of Clojure's printer: namespaced maps (#:op{...}), metadata (^{...}, which it
// skips), ##Inf and ##NaN. If a map follows the tag of a record, such as #jepsen.history.Op{...},
// the reader returns only the map. Every syntax error names its line and column.
//
// The reader does not copy the text, so the text must outlive it. Use each reader on one thread.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"
#include "jepsen/history/value.h"

namespace keel::jepsen {

// Line and column count from 1. The column counts bytes.
struct Position {
  size_t line = 1;
  size_t column = 1;
};

class EdnReader {
 public:
  // `origin` is the position of `text` within a larger text, for the messages of errors.
  explicit EdnReader(std::string_view text, Position origin = {});

  // Skips white space, commas, comments and discarded values. Returns an error only if a discarded
  // value is invalid.
  Status SkipBlank();
  [[nodiscard]] bool AtEnd() const { return at_ >= text_.size(); }
  // Returns the next byte, or 0 at the end of the text.
  [[nodiscard]] char Peek() const { return AtEnd() ? '\0' : text_[at_]; }
  void Advance() { at_++; }
  [[nodiscard]] size_t offset() const { return at_; }

  // Reads the next value. Returns an error if the text ends before it.
  Result<Value> Read();

  [[nodiscard]] Position PositionOf(size_t offset) const;
  // Returns an error such as "line 3, column 7: `what`".
  [[nodiscard]] Status ErrorAt(size_t offset, std::string_view what) const;

 private:
  Result<Value> ReadForm();
  Result<Value> ReadSequence(ValueKind kind, char close);
  Result<Value> ReadSet();
  Result<Value> ReadMap(std::string_view key_namespace);
  Result<Value> ReadString();
  Result<Value> ReadCharacter();
  Result<Value> ReadDispatch();
  Result<Value> ReadTagged();
  Result<Value> ReadNamespacedMap();
  Result<Value> ReadToken();
  Result<Value> ReadNumber(std::string_view token, size_t start);
  Result<Value> ReadRatio(std::string_view token, size_t start);
  Result<Value> ReadKeyword(std::string_view token, size_t start);
  Status ReadEscape(std::string* out);
  [[nodiscard]] Status RefuseDuplicates(const Value& value, size_t stride, size_t start) const;
  [[nodiscard]] std::string_view TakeToken();

  std::string_view text_;
  Position origin_;
  std::vector<size_t> line_starts_;
  size_t at_ = 0;
  int depth_ = 0;
};

// Parses text that contains exactly one value.
Result<Value> ParseEdn(std::string_view text);

}  // namespace keel::jepsen
