// Reads a file or standard input line by line, with bounded memory. One thread may use it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "base/result.h"

namespace keel::ctl {

// The text of one row in a file has at most this size. It leaves room for quotes and escapes.
inline constexpr size_t kRowTextBytesMax = size_t{8} << 20;

class LineReader {
 public:
  struct Position {
    uint64_t offset = 0;
    uint64_t lines = 0;  // before the offset
  };

  // The path "-" means standard input. With `must_seek`, a pipe is first copied to a temporary
  // file.
  [[nodiscard]] static Result<std::unique_ptr<LineReader>> Open(const std::string& path,
                                                                bool must_seek);
  // Takes over the descriptor.
  LineReader(std::string name, int descriptor) : name_(std::move(name)), descriptor_(descriptor) {}
  ~LineReader();
  LineReader(const LineReader&) = delete;
  LineReader& operator=(const LineReader&) = delete;

  // Returns false at the end, and CANCELLED after a signal.
  [[nodiscard]] Result<bool> Next();
  // Returns the line without its line feed, and the first one without a byte order mark.
  [[nodiscard]] std::string_view line() const { return line_; }
  // Returns whether the line was cut, because it exceeds kRowTextBytesMax.
  [[nodiscard]] bool is_cut() const { return line_.size() > kRowTextBytesMax; }

  // Returns the position after the line.
  [[nodiscard]] const Position& position() const { return position_; }
  // Requires `must_seek`.
  Status Seek(const Position& position);
  // Returns 0 for a pipe.
  [[nodiscard]] uint64_t size_bytes() const { return size_bytes_; }

 private:
  // Replaces the buffer by the next bytes, which are none at the end.
  Status Fill();
  Status CopyToTemporaryFile();

  const std::string name_;
  int descriptor_;
  uint64_t size_bytes_ = 0;
  std::string buffer_;
  std::string_view unread_;  // the end of the buffer
  std::string line_;
  Position position_;
};

}  // namespace keel::ctl
