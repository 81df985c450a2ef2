#include "server/backup/restore/member_keys.h"

#include <optional>
#include <string_view>

#include "base/coding.h"
#include "kv/engine/level_repair.h"
#include "server/storage/encryption/data_directory.h"

namespace keel::restore {

namespace {

// The magic number and the version of the format.
constexpr std::string_view kKeysFileStart = "keel.bky\x01";

// In a plain directory, the wrapping serves only as a checksum.
std::string PlainWrappingKey() { return std::string(kKeyBytes, '\0'); }

}  // namespace

// The first data key outlasts every change of the master key.
Result<MemberKeysFile> MemberKeysFile::Open(const Options& options) {
  const std::string ring_path = encryption::KeyRingPath(options.data_dir);
  KEEL_ASSIGN_OR_RETURN(const bool is_encrypted, options.disk->Exists(ring_path));
  if (!is_encrypted) return MemberKeysFile(options, PlainWrappingKey());
  KEEL_RETURN_IF_ERROR(encryption::CheckKeys(
      options.disk, {.data_directory = options.data_dir, .key = options.master_key}));
  KEEL_ASSIGN_OR_RETURN(const encryption::KeyRing ring,
                        encryption::ReadKeyRing(options.disk, {ring_path, options.master_key}));
  return MemberKeysFile(options, Hkdf(ring.keys.front().secret, "keel member keys"));
}

Result<MemberKeys> MemberKeysFile::Read() const {
  KEEL_ASSIGN_OR_RETURN(const bool exists, disk_->Exists(path()));
  if (!exists) return MemberKeys();
  KEEL_ASSIGN_OR_RETURN(const std::string bytes, kv::ReadWholeFile(disk_, path()));
  const Status damaged = DataLoss(path() + " is damaged");
  if (!bytes.starts_with(kKeysFileStart)) return damaged;
  const std::string_view wrapped = std::string_view(bytes).substr(kKeysFileStart.size());
  std::optional<std::string> plain = UnwrapKeys(wrapping_key_, wrapped);
  // The directory may have been encrypted since the file was written.
  if (!plain.has_value()) plain = UnwrapKeys(PlainWrappingKey(), wrapped);
  if (!plain.has_value()) return damaged;
  ByteReader reader(*plain);
  uint8_t archive = 0;
  std::string_view sealed_ca;
  if (!reader.ReadByte(&archive) || !reader.ReadLengthPrefixed(&sealed_ca)) return damaged;
  MemberKeys contents{.sealed_ca = std::string(sealed_ca),
                      .archive = static_cast<MemberKeys::Archive>(archive)};
  contents.keys.AddEncoded(reader.rest());
  if (contents.archive == MemberKeys::Archive::kEncrypted)
    contents.keys.set_plain(backup::Keys::Plain::kOnlySnapshots);
  return contents;
}

Status MemberKeysFile::Write(const MemberKeys& contents) const {
  std::string plain(1, static_cast<char>(contents.archive));
  AppendLengthPrefixed(&plain, contents.sealed_ca);
  plain += contents.keys.EncodeDerived();
  const std::string draft = path() + ".new";
  KEEL_ASSIGN_OR_RETURN(const auto out, disk_->OpenAppendable(draft, OpenMode::kCreateOrEmpty));
  KEEL_RETURN_IF_ERROR(out->Append(std::string(kKeysFileStart) + WrapKeys(wrapping_key_, plain)));
  KEEL_RETURN_IF_ERROR(out->Sync());
  KEEL_RETURN_IF_ERROR(out->Close());
  KEEL_RETURN_IF_ERROR(disk_->Rename({.from = draft, .to = path()}));
  return disk_->SyncDirectory(data_dir_);
}

Result<MemberKeys> ReadMemberKeys(const MemberKeysFile::Options& options) {
  KEEL_ASSIGN_OR_RETURN(const MemberKeysFile file, MemberKeysFile::Open(options));
  return file.Read();
}

}  // namespace keel::restore
