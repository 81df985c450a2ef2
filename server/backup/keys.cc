#include "server/backup/keys.h"

#include "base/coding.h"

namespace keel::backup {

KeyName Key::name() const {
  if (bytes.empty()) return {};
  return {.id = id, .check = DecodeFixed64(Hmac(bytes, "key of an archive").data()) | 1};
}

Key DeriveKey(const std::string& recovery_key, uint64_t id) {
  std::string info = "keel backup key ";
  AppendFixed64(&info, id);
  return {.id = id, .bytes = Hkdf(recovery_key, info)};
}

Result<Key> DeriveNewKey(const std::string& recovery_key) {
  KEEL_ASSIGN_OR_RETURN(const std::string random, RandomBytes(sizeof(uint64_t)));
  return DeriveKey(recovery_key, DecodeFixed64(random.data()) | 1);
}

Keys Keys::OfKeyFile(const std::string& key) {
  Keys keys = OfRecoveryKey(key);
  keys.current_.bytes = key;
  if (!key.empty()) keys.plain_ = Plain::kRefused;
  return keys;
}

Result<Keys> Keys::ReadKeyFile(FileSystem* files, const std::string& path) {
  if (path.empty()) return Keys();
  KEEL_ASSIGN_OR_RETURN(const std::string key, keel::ReadKeyFile(files, path));
  return OfKeyFile(key);
}

Keys Keys::OfRecoveryKey(const std::string& key) {
  Keys keys;
  keys.secret_ = key;
  return keys;
}

void Keys::Add(const Key& key) {
  if (key.id != 0 && key.bytes.size() == kKeyBytes) derived_.try_emplace(key.id, key.bytes);
}

void Keys::Use(const Key& key) {
  Add(key);
  current_ = key;
}

Key Keys::FindById(uint64_t id) const {
  if (const auto found = derived_.find(id); found != derived_.end()) return {id, found->second};
  return id == 0 || secret_.empty() ? Key{id, secret_} : DeriveKey(secret_, id);
}

Key Keys::Find(const KeyName& name) const {
  const Key key = FindById(name.id);
  return key.name() == name ? key : Key();
}

std::string Keys::EncodeDerived() const {
  std::string encoded;
  for (const auto& [id, bytes] : derived_) {
    AppendFixed64(&encoded, id);
    encoded += bytes;
  }
  return encoded;
}

void Keys::AddEncoded(std::string_view encoded) {
  ByteReader reader(encoded);
  uint64_t id = 0;
  std::string_view bytes;
  while (reader.ReadFixed64(&id) && reader.ReadBytes(kKeyBytes, &bytes))
    Add({id, std::string(bytes)});
}

Result<std::unique_ptr<Cipher>> Keys::OpenCipher(const std::string& name,
                                                 const ObjectEncryption& object) const {
  if (!object.is_encrypted) {
    if (plain_ == Plain::kRefused) return RefusePlain(name);
    return std::unique_ptr<Cipher>();
  }
  if (const Key key = FindById(object.key_id); !key.bytes.empty()) {
    auto cipher = std::make_unique<Cipher>(Cipher::Options{.key = key.bytes, .salt = object.salt});
    if (cipher->key_check() == object.key_check) return cipher;
  }
  return RefuseEncrypted(name, object.key_id);
}

Status Keys::RefuseEncrypted(const std::string& name, uint64_t key_id) const {
  const bool has_any = !secret_.empty() || !derived_.empty();
  return FailedPrecondition(
      name + (has_any ? " is encrypted with another key" : " is encrypted") +
      (key_id == 0 ? ": give its key with --key-file, or --archive-key-file for keeld"
                   : ": give the recovery key that its cluster had at that time, with "
                     "--recovery-key"));
}

Status Keys::RefusePlain(const std::string& name) {
  return FailedPrecondition(
      name +
      " is not encrypted, although a key was given: somebody without the key may have put it "
      "there, so keeld with --archive-key-file never accepts it. If you trust it, read or restore "
      "it with keelctl, and leave out --key-file; on a member's host, give an empty one, as "
      "--key-file=");
}

}  // namespace keel::backup
