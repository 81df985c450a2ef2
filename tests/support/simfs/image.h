// An image is a copy of a simulated disk: all directories, and all files with their bytes.
//
// A crash produces an image, and a new SimulatedFileSystem can start from it. Equal images have
// equal hashes. An image shares its bytes with the disk and never changes, so it needs little
// memory.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>

namespace keel::simfs {

struct Image {
  // Absolute paths such as "/data/wal", without the root.
  std::set<std::string> directories;
  std::map<std::string, std::shared_ptr<const std::string>> files;
  // Hard links: for each further name of a file, its first name. `files` has both.
  std::map<std::string, std::string> links;

  [[nodiscard]] uint64_t Hash() const;
  // Returns the bytes of a file, or null if there is no such file.
  [[nodiscard]] const std::string* Find(const std::string& path) const;
  void Replace(const std::string& path, std::string bytes);
};

}  // namespace keel::simfs
