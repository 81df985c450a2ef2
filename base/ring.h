// A queue in one circular array.
//
// Unlike std::deque, it allocates nothing while it is empty or while elements only pass through.
// Adding or removing an element may move the others. One thread at a time may use a Ring.
#pragma once

#include <algorithm>
#include <cstddef>
#include <utility>
#include <vector>

#include "base/check.h"

namespace keel {

template <class T>
class Ring {
 public:
  Ring() = default;
  Ring(const Ring&) = default;
  Ring(Ring&& other) noexcept { Swap(&other); }
  Ring& operator=(Ring other) noexcept {
    Swap(&other);
    return *this;
  }
  ~Ring() = default;

  [[nodiscard]] size_t size() const { return size_; }
  [[nodiscard]] bool empty() const { return size_ == 0; }
  [[nodiscard]] size_t capacity() const { return slots_.size(); }
  // The first slot, which an empty ring uses next.
  [[nodiscard]] const T* data() const { return slots_.data(); }
  [[nodiscard]] T& operator[](size_t position) { return slots_[SlotOf(position)]; }
  [[nodiscard]] const T& operator[](size_t position) const { return slots_[SlotOf(position)]; }
  [[nodiscard]] T& front() { return (*this)[0]; }
  [[nodiscard]] T& back() { return (*this)[size_ - 1]; }

  void PushBack(T value) {
    if (size_ == capacity()) Resize(std::max<size_t>(2 * size_, 2));
    (*this)[size_++] = std::move(value);
  }
  T PopFront() {
    T value = std::exchange(front(), T());
    // An empty ring starts again at the first slot, which is most likely in the processor's cache.
    first_ = size_ == 1 ? 0 : (first_ + 1) & (capacity() - 1);
    --size_;
    if (capacity() > kKeptSlotsMax && size_ < capacity() / 8) Resize(capacity() / 4);
    return value;
  }
  void PopBack() {
    back() = T();
    --size_;
  }
  template <class Predicate>
  void RemoveIf(const Predicate& is_unwanted) {
    for (size_t left = size_; left > 0; --left) {
      T value = PopFront();
      if (!is_unwanted(value)) PushBack(std::move(value));
    }
  }

 private:
  static constexpr size_t kKeptSlotsMax = 1024;

  [[nodiscard]] size_t SlotOf(size_t position) const {
    KEEL_CHECK(position < size_) << "position " << position << " in a ring of " << size_;
    return (first_ + position) & (capacity() - 1);
  }
  void Swap(Ring* other) {
    slots_.swap(other->slots_);
    std::swap(first_, other->first_);
    std::swap(size_, other->size_);
  }
  void Resize(size_t count) {
    std::vector<T> slots(count);
    for (size_t i = 0; i < size_; ++i) slots[i] = std::move((*this)[i]);
    slots_.swap(slots);
    first_ = 0;
  }

  std::vector<T> slots_;  // their number is 0 or a power of two
  size_t first_ = 0;
  size_t size_ = 0;
};

}  // namespace keel
