// The keys with which a program reads and writes backups. docs/design/cluster_setup.md explains
// where they come from, and docs/design/backup_format.md how they are used.
//
// A cluster with its own flags has the key of a key file, whose id is 0. A cluster of `keelctl
// cluster init` has keys that are derived from its recovery key and a random id. Each encrypted
// object names its id. All types are plain values, which any thread may use.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "base/crypto/crypt.h"
#include "base/result.h"

namespace keel::backup {

// Tells keys apart, and reveals nothing about them.
struct KeyName {
  uint64_t id = 0;
  uint64_t check = 0;

  [[nodiscard]] bool IsNone() const { return check == 0; }
  friend bool operator==(const KeyName&, const KeyName&) = default;
};

struct Key {
  uint64_t id = 0;
  std::string bytes = {};  // empty: no encryption

  [[nodiscard]] KeyName name() const;
  friend bool operator==(const Key&, const Key&) = default;
};
[[nodiscard]] Key DeriveKey(const std::string& recovery_key, uint64_t id);
// Derives a key with a random id.
[[nodiscard]] Result<Key> DeriveNewKey(const std::string& recovery_key);

// The facts about encryption in an object's header.
struct ObjectEncryption {
  bool is_encrypted = false;
  std::string salt = {};
  uint32_t key_check = 0;
  uint64_t key_id = 0;
};

class Keys {
 public:
  // Anybody can make a backup that is not encrypted, so a reader that expects a key refuses one.
  enum class Plain : uint8_t { kAccepted, kOnlySnapshots, kRefused };

  // Reads and writes only plain backups.
  Keys() = default;
  // Writes with this key, and refuses plain backups. An empty key stands for none. A recovery key
  // may serve as a key file, so this also reads all that OfRecoveryKey() reads.
  [[nodiscard]] static Keys OfKeyFile(const std::string& key);
  // An empty path stands for no key.
  [[nodiscard]] static Result<Keys> ReadKeyFile(FileSystem* files, const std::string& path);
  // Reads the backups of every id, and plain ones. It encrypts only after Use().
  [[nodiscard]] static Keys OfRecoveryKey(const std::string& key);

  // Adds a derived key for reading. A key whose id is known already is ignored.
  void Add(const Key& key);
  // Adds a derived key, and writes with it.
  void Use(const Key& key);
  void set_plain(Plain plain) { plain_ = plain; }

  [[nodiscard]] const Key& current() const { return current_; }
  [[nodiscard]] bool encrypts() const { return !current_.bytes.empty(); }
  [[nodiscard]] Plain plain() const { return plain_; }
  // Returns a key without bytes if there is none of this name.
  [[nodiscard]] Key Find(const KeyName& name) const;
  [[nodiscard]] bool Has(const KeyName& name) const { return !Find(name).bytes.empty(); }

  // Returns the keys that were added, in plain text, and never a recovery key.
  [[nodiscard]] std::string EncodeDerived() const;
  void AddEncoded(std::string_view encoded);

  // Returns the cipher of an object, or null for a plain one. Returns FAILED_PRECONDITION if its
  // key is missing, or if it is plain and must not be. `name` is for the message.
  [[nodiscard]] Result<std::unique_ptr<Cipher>> OpenCipher(const std::string& name,
                                                           const ObjectEncryption& object) const;
  // Returns that error for an object or an archive with the key of this id.
  [[nodiscard]] Status RefuseEncrypted(const std::string& name, uint64_t key_id) const;
  [[nodiscard]] static Status RefusePlain(const std::string& name);

 private:
  [[nodiscard]] Key FindById(uint64_t id) const;

  std::string secret_;  // of a key file, or a recovery key
  std::map<uint64_t, std::string> derived_;
  Key current_;
  Plain plain_ = Plain::kAccepted;
};

}  // namespace keel::backup
