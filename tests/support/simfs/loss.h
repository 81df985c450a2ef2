// Describes the ways in which a crash can lose unsynced data, and decides for each change whether
// it survives.
//
// Every unsynced change (of bytes, a size or a name) has a number that gives its place in the order
// of all changes. For one crash, a Survival always gives the same answers. Synced data always
// survives, so it is not asked about it. Immutable.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

namespace keel::simfs {

// A disk writes a sector completely or not at all, unless the loss mode is kTorn.
inline constexpr uint64_t kSectorBytes = 512;

enum class LossMode : uint8_t {
  kNothing,     // all changes survive, as after the death of the process alone
  kEverything,  // no change survives
  kPrefix,      // the changes up to number `cut` survive
  kTorn,        // like kPrefix, but only a part of the bytes of change `cut` survives
  // each sector keeps its state of some random moment; names and sizes survive at random
  kSectors,
  kZeroed,     // names and sizes survive, but some sectors read as zero
  kNamesLost,  // bytes and sizes survive, names do not
  kNamesKept,  // names and sizes survive, bytes do not
  kNewest,     // only the newest change survives
};

[[nodiscard]] const char* LossModeName(LossMode mode);

struct Loss {
  LossMode mode = LossMode::kNothing;
  uint64_t cut = 0;   // for kPrefix and kTorn
  uint64_t seed = 0;  // for kTorn, kSectors and kZeroed

  // Returns a text such as "torn cut=17 seed=3".
  [[nodiscard]] std::string ToString() const;
};

class Survival {
 public:
  struct Order {
    uint64_t newest = 0;  // the number of the newest change on the whole disk
  };
  Survival(const Loss& loss, Order order) : loss_(loss), newest_(order.newest) {}

  [[nodiscard]] bool KeepsName(uint64_t change) const;

  // The numbers of a file's unsynced changes of size, in `changes`. SizesKept returns how many of
  // them survive, from the oldest on.
  struct Sizes {
    uint64_t file = 0;
    const uint64_t* changes = nullptr;
    size_t count = 0;
  };
  [[nodiscard]] size_t SizesKept(const Sizes& sizes) const;

  // The part of a write that lies in one sector. Of the `count` unsynced writes to this sector it
  // is number `rank`, counted from 0.
  struct Piece {
    uint64_t file = 0;
    uint64_t sector = 0;
    uint64_t change = 0;
    size_t rank = 0;
    size_t count = 0;
    size_t size_bytes = 0;
    size_t write_offset_bytes = 0;  // offset of this part within its write
    size_t write_size_bytes = 0;
  };
  struct Fate {
    size_t kept_bytes = 0;  // number of bytes that survive, from the start of the part
    bool zeroed = false;    // the surviving bytes read as zero
  };
  [[nodiscard]] Fate FateOf(const Piece& piece) const;

 private:
  [[nodiscard]] uint64_t Chance(uint64_t a, uint64_t b) const;

  Loss loss_;
  uint64_t newest_;
};

}  // namespace keel::simfs
