// Generates random histories of a few processes that use one object, and mutates them slightly.
#pragma once

#include <string>
#include <vector>

#include "base/prng.h"
#include "jepsen/history/op.h"

namespace keel::jepsen {

struct Shape {
  std::string model;
  size_t operation_count = 7;
  size_t process_count = 3;
  size_t key_count = 1;
  bool has_removes = false;  // for the model "set": elements may be added again and removed
};

// Returns a history that is linearizable, because the processes use a real object. Some calls fail
// and some have no reply; a call without a reply may have taken effect or not.
[[nodiscard]] std::vector<Event> Generate(const Shape& shape, Prng* prng);

// Changes a result, swaps two events of different processes or changes the type of an event. The
// history may then be impossible.
void Mutate(const Shape& shape, std::vector<Event>* events, Prng* prng);

}  // namespace keel::jepsen
