// The file `backup-keys` in the data directory of a member of `keelctl cluster init`.
//
// It lies outside the store, so that no snapshot contains a key, and so that it can be read when
// the store is lost. In an encrypted directory, a data key encrypts it. keeld replaces it
// atomically, so it may be read while keeld runs. The calls block; any thread may make them.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "base/file_system.h"
#include "base/result.h"
#include "server/backup/keys.h"

namespace keel::restore {

struct MemberKeys {
  enum class Archive : uint8_t { kOff, kPlain, kEncrypted };

  // Only for reading backups: `sealed_ca` names the key for writing.
  backup::Keys keys = {};
  // The newest api::SealedCa that the member has seen. A restore of an earlier moment must not
  // bring back an earlier key.
  std::string sealed_ca = {};
  Archive archive = Archive::kOff;
};

class MemberKeysFile {
 public:
  struct Options {
    FileSystem* disk = nullptr;  // without encryption
    std::string data_dir;
    std::string master_key = {};  // an encrypted directory needs it
  };
  [[nodiscard]] static Result<MemberKeysFile> Open(const Options& options);

  // Returns no keys if the file does not exist, and DATA_LOSS if it is damaged.
  [[nodiscard]] Result<MemberKeys> Read() const;
  Status Write(const MemberKeys& contents) const;

 private:
  MemberKeysFile(const Options& options, std::string wrapping_key)
      : disk_(options.disk), data_dir_(options.data_dir), wrapping_key_(std::move(wrapping_key)) {}

  [[nodiscard]] std::string path() const { return data_dir_ + "/backup-keys"; }

  FileSystem* disk_;
  std::string data_dir_;
  std::string wrapping_key_;
};

// Opens the file and reads it.
[[nodiscard]] Result<MemberKeys> ReadMemberKeys(const MemberKeysFile::Options& options);

}  // namespace keel::restore
