// The keys and values that data-load writes, and the checks of the replies that contain them.
// A wrong reply ends the program.
#pragma once

#include <gflags/gflags.h>

#include <algorithm>
#include <cstdlib>
#include <cstring>
#include <iostream>
#include <string>
#include <string_view>

#include "api/etcdserverpb/kv.pb.h"
#include "base/prng.h"

DECLARE_uint64(keys);
DECLARE_uint64(value_bytes);

namespace keel::bench {

inline constexpr std::string_view kKeyPattern = "/registry/pods/ns000/p000000000";
// A prime above any number of keys, so that its multiples visit each key once.
inline constexpr uint64_t kShuffleStep = 2'654'435'761;

[[noreturn]] inline void Fail(const std::string& why) {
  std::cerr << "data-load: " << why << "\n";
  std::_Exit(1);
}

inline void Expect(const char* what, uint64_t found, uint64_t wanted) {
  if (found == wanted) return;
  Fail(std::string(what) + " is " + std::to_string(found) + ", want " + std::to_string(wanted));
}

// Spreads `size` keys over 1,000 namespaces, so that the keys sort like their numbers.
struct KeySpace {
  uint64_t size = 0;

  // The number `size` gives the end of the range of all keys.
  [[nodiscard]] std::string Key(uint64_t number) const {
    std::string key(kKeyPattern);
    const auto write = [&key](size_t end, uint64_t digits) {
      for (; digits > 0; digits /= 10) key[--end] = static_cast<char>('0' + digits % 10);
    };
    write(kKeyPattern.rfind('/'), std::min<uint64_t>(number * 1000 / size, 999));
    write(key.size(), number);
    return key;
  }
};

// The first bytes of each value. Random bytes follow, so that no server can compress it.
struct ValueHead {
  uint64_t key_number = 0;
  uint64_t due_us = 0;  // when the put was due to be sent
};

inline std::string MakeValue(const ValueHead& head, Prng* prng) {
  std::string value(FLAGS_value_bytes, '\0');
  std::memcpy(value.data(), &head, sizeof(head));
  for (size_t at = sizeof(head); at < value.size(); at += sizeof(uint64_t)) {
    const uint64_t word = prng->Next();
    std::memcpy(&value[at], &word, std::min(sizeof(word), value.size() - at));
  }
  return value;
}

inline ValueHead ReadValueHead(std::string_view value) {
  Expect("the size of a value", value.size(), FLAGS_value_bytes);
  ValueHead head;
  std::memcpy(&head, value.data(), sizeof(head));
  return head;
}

// Reads the fields of a Protobuf message in place. The generated parser copies every key and value,
// which takes about as long as a fast server needs to send them.
class FieldReader {
 public:
  explicit FieldReader(std::string_view message) : rest_(message) {}

  // Moves to the next field. Returns false at the end of the message.
  bool Next() {
    if (rest_.empty()) return false;
    const uint64_t tag = ReadVarint();
    number_ = tag >> 3;
    integer_ = ReadVarint();
    if ((tag & 7) == 0) return true;
    if ((tag & 7) != 2 || integer_ > rest_.size()) Fail("a reply is not a valid message");
    bytes_ = rest_.substr(0, integer_);
    rest_.remove_prefix(integer_);
    return true;
  }

  // Moves to the next field with this number. Returns false if there is none.
  bool Find(uint64_t number) {
    while (Next()) {
      if (number_ == number) return true;
    }
    return false;
  }

  [[nodiscard]] uint64_t number() const { return number_; }
  [[nodiscard]] uint64_t integer() const { return integer_; }
  [[nodiscard]] std::string_view bytes() const { return bytes_; }

 private:
  uint64_t ReadVarint() {
    uint64_t value = 0;
    for (unsigned shift = 0; shift < 64 && !rest_.empty(); shift += 7) {
      const auto byte = static_cast<uint8_t>(rest_.front());
      rest_.remove_prefix(1);
      value |= uint64_t{byte & 127U} << shift;
      if (byte < 128) return value;
    }
    Fail("a reply ends inside a number");
  }

  std::string_view rest_;
  uint64_t number_ = 0;
  uint64_t integer_ = 0;
  std::string_view bytes_;
};

// Every reply has its header in field 1, and the header has the revision in field 3.
inline uint64_t ReadRevision(std::string_view reply) {
  FieldReader fields(reply);
  if (!fields.Find(1)) Fail("a reply has no header");
  FieldReader header(fields.bytes());
  if (!header.Find(3)) Fail("a reply has no revision");
  return header.integer();
}

// Checks that the replies to ranges have every key from a given number on, in order, each with a
// value that was written for it.
class RangeChecker {
 public:
  struct Reply {
    uint64_t keys = 0;
    uint64_t count = 0;
    bool has_more = false;
  };

  RangeChecker(uint64_t first, bool has_values) : next_(first), has_values_(has_values) {}

  Reply Check(std::string_view message) {
    Reply reply;
    for (FieldReader fields(message); fields.Next();) {
      if (fields.number() == etcdserverpb::RangeResponse::kKvsFieldNumber) {
        CheckKeyValue(fields.bytes());
        ++reply.keys;
      } else if (fields.number() == etcdserverpb::RangeResponse::kMoreFieldNumber) {
        reply.has_more = fields.integer() != 0;
      } else if (fields.number() == etcdserverpb::RangeResponse::kCountFieldNumber) {
        reply.count = fields.integer();
      }
    }
    return reply;
  }

  [[nodiscard]] uint64_t next() const { return next_; }
  [[nodiscard]] const std::string& last_key() const { return last_key_; }

 private:
  void CheckKeyValue(std::string_view message) {
    std::string_view key;
    std::string_view value;
    for (FieldReader fields(message); fields.Next();) {
      if (fields.number() == mvccpb::KeyValue::kKeyFieldNumber) key = fields.bytes();
      if (fields.number() == mvccpb::KeyValue::kValueFieldNumber) value = fields.bytes();
    }
    // An extra key is the key before it with a suffix.
    const bool is_extra = key.size() > kKeyPattern.size();
    const std::string wanted = KeySpace{FLAGS_keys}.Key(is_extra ? next_ - 1 : next_++);
    if (!key.starts_with(wanted) || key <= last_key_) {
      Fail("the key after '" + last_key_ + "' is " + std::string(key) + ", want " + wanted);
    }
    last_key_ = key;
    if (!has_values_) return Expect("the size of a value", value.size(), 0);
    Expect("the number in a value", ReadValueHead(value).key_number, next_ - 1);
  }

  uint64_t next_;
  const bool has_values_;
  std::string last_key_;
};

}  // namespace keel::bench
