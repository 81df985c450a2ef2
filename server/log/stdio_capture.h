// Takes the text that libraries print to stdout and stderr, with stdio or with iostreams. Their
// threads would otherwise wait for whoever reads these outputs.
//
// The descriptors 1 and 2 stay as they are, so the reports of sanitizers and of glibc still arrive.
// Create and destroy the object while no other thread prints.
#pragma once

#include <ext/stdio_sync_filebuf.h>

#include <array>
#include <cstdio>
#include <functional>
#include <iostream>
#include <string_view>
#include <utility>

#include "base/check.h"

namespace keel::server {

class StdioCapture {
 public:
  // The thread that prints calls `take`, usually with one line. `take` itself must not print.
  explicit StdioCapture(std::function<void(std::string_view)> take) : take_(std::move(take)) {
    KEEL_CHECK(file_ != nullptr) << "out of memory";
    std::setvbuf(file_, line_.data(), _IOLBF, line_.size());
    Swap();
  }
  ~StdioCapture() {
    Swap();
    std::fclose(file_);
  }
  StdioCapture(const StdioCapture&) = delete;
  StdioCapture& operator=(const StdioCapture&) = delete;

 private:
  static ssize_t Write(void* self, const char* text, size_t size_bytes) {
    static_cast<StdioCapture*>(self)->take_({text, size_bytes});
    return static_cast<ssize_t>(size_bytes);
  }

  // glibc documents that a program may assign to stdout and stderr.
  void Swap() {
    std::swap(stdout, files_[0]);
    std::swap(stderr, files_[1]);
    buffers_ = {std::cout.rdbuf(buffers_[0]), std::cerr.rdbuf(buffers_[1]),
                std::clog.rdbuf(buffers_[2])};
  }

  const std::function<void(std::string_view)> take_;
  std::array<char, 1024> line_{};
  std::FILE* const file_ = ::fopencookie(this, "w", {.write = Write});
  __gnu_cxx::stdio_sync_filebuf<char> buffer_{file_};
  std::array<std::FILE*, 2> files_ = {file_, file_};
  std::array<std::streambuf*, 3> buffers_ = {&buffer_, &buffer_, &buffer_};
};

}  // namespace keel::server
