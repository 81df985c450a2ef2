// A file under construction. It grows as PATH.part, which is locked, and gets its final name when
// it is complete, synced and verified. If the object is destroyed before, it deletes the file. All
// calls block; one thread at a time uses it.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "base/checksum.h"
#include "base/file_system.h"
#include "base/result.h"
#include "server/backup/store/object_store.h"

namespace keel::backup {

class PartFile final : public ObjectWriter {
 public:
  // Creates the file, or empties one that a killed writer left behind. Returns UNAVAILABLE while
  // another writer uses the same path.
  [[nodiscard]] static Result<std::unique_ptr<PartFile>> Create(FileSystem* files,
                                                                const std::string& path);
  ~PartFile() override;

  Status Append(std::string_view bytes) override;
  // Reads the file back, and gives it its final name. Returns DATA_LOSS if the content differs from
  // the written data. An older file then keeps the name.
  Status Complete() override;

 private:
  PartFile(FileSystem* files, const std::string& path) : files_(files), path_(path) {}

  [[nodiscard]] std::string part() const { return path_ + ".part"; }
  [[nodiscard]] Status CheckBytes() const;

  FileSystem* const files_;
  const std::string path_;
  std::unique_ptr<FileLock> lock_;
  std::unique_ptr<AppendableFile> file_;
  StreamingChecksum sum_;
  bool named_ = false;
};

}  // namespace keel::backup
