#include "server/storage/encryption/key_ring.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "base/checksum.h"
#include "base/coding.h"
#include "base/crypto/crypt.h"
#include "base/magic.h"

namespace keel::encryption {

namespace {

constexpr uint32_t kRingFormat = 1;
constexpr uint64_t kRingBytesMax = uint64_t{1} << 24;

Status DamagedRing(const std::string& path) {
  return DataLoss(path +
                  " is damaged, and the log and the store cannot be decrypted without it: replace "
                  "this member (keelctl member replace)");
}

Result<KeyRing> DecodeKeys(const std::string& path, std::string_view plain) {
  ByteReader reader(plain);
  uint8_t is_complete = 0;
  reader.ReadByte(&is_complete);
  KeyRing ring = {.is_complete = is_complete != 0};
  do {
    uint64_t id = 0;
    std::string_view secret;
    reader.ReadFixed64(&id);
    if (!reader.ReadBytes(kKeyBytes, &secret)) return DamagedRing(path);
    ring.keys.push_back({.id = id, .secret = std::string(secret)});
  } while (!reader.AtEnd());
  return ring;
}

Result<KeyRing> DecodeRing(const KeyRingFile& file, std::string_view bytes) {
  if (magic::IsPrerelease(bytes)) return magic::RefusePrerelease(file.path);
  if (bytes.size() < sizeof(uint64_t)) return DamagedRing(file.path);
  const std::string_view body = bytes.substr(0, bytes.size() - sizeof(uint64_t));
  if (DecodeFixed64(body.data() + body.size()) != Checksum(body)) return DamagedRing(file.path);
  ByteReader reader(body);
  std::string_view begin;
  uint32_t format = 0;
  std::string_view salt;
  reader.ReadBytes(magic::kKeyRing.size(), &begin);
  reader.ReadFixed32(&format);
  reader.ReadBytes(kSaltBytes, &salt);
  if (!reader.ok() || begin != magic::kKeyRing) return DamagedRing(file.path);
  if (format != kRingFormat) {
    return FailedPrecondition(file.path + " has format " + std::to_string(format) +
                              ": run the newer version of Keel that wrote it");
  }
  // The checksum has ruled out damage, so only another key makes the decryption fail.
  const Result<std::string> plain =
      Cipher({.key = file.master_key, .salt = std::string(salt)}).Open({.bytes = reader.rest()});
  if (!plain.ok()) return Unauthenticated(file.path + " was encrypted with another key");
  return DecodeKeys(file.path, *plain);
}

}  // namespace

const DataKey* KeyRing::Find(uint64_t id) const {
  for (const DataKey& key : keys) {
    if (key.id == id) return &key;
  }
  return nullptr;
}

Status KeyRing::AddRandomKey() {
  KEEL_ASSIGN_OR_RETURN(const std::string id, RandomBytes(sizeof(uint64_t)));
  KEEL_ASSIGN_OR_RETURN(std::string secret, RandomBytes(kKeyBytes));
  keys.push_back({.id = DecodeFixed64(id.data()), .secret = std::move(secret)});
  return {};
}

Result<KeyRing> ReadKeyRing(FileSystem* files, const KeyRingFile& file) {
  KEEL_ASSIGN_OR_RETURN(const auto in, files->OpenReadable(file.path, AccessPattern::kSequential));
  KEEL_ASSIGN_OR_RETURN(const uint64_t size_bytes, in->SizeBytes());
  std::string bytes(std::min(size_bytes, kRingBytesMax), '\0');
  KEEL_ASSIGN_OR_RETURN(const size_t count, in->ReadAt(0, bytes));
  bytes.resize(count);
  return DecodeRing(file, bytes);
}

Status WriteKeyRing(FileSystem* files, const KeyRingFile& file, const KeyRing& ring) {
  std::string plain(1, ring.is_complete ? '\1' : '\0');
  for (const DataKey& key : ring.keys) {
    AppendFixed64(&plain, key.id);
    plain += key.secret;
  }
  KEEL_ASSIGN_OR_RETURN(const std::string salt, RandomBytes(kSaltBytes));
  std::string bytes(magic::kKeyRing);
  AppendFixed32(&bytes, kRingFormat);
  bytes += salt;
  bytes += Cipher({.key = file.master_key, .salt = salt}).Seal({.bytes = plain});
  AppendFixed64(&bytes, Checksum(bytes));

  const std::string draft = file.path + ".new";
  KEEL_ASSIGN_OR_RETURN(const auto out, files->OpenAppendable(draft, OpenMode::kCreateOrEmpty));
  KEEL_RETURN_IF_ERROR(out->Append(bytes));
  KEEL_RETURN_IF_ERROR(out->Sync());
  KEEL_RETURN_IF_ERROR(out->Close());
  KEEL_RETURN_IF_ERROR(files->Rename({.from = draft, .to = file.path}));
  return files->SyncDirectory(DirectoryOf(file.path));
}

}  // namespace keel::encryption
