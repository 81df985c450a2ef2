// A range of keys that is read page by page.
//
//   for (const Result<KeyValue>& entry : kv.List(KeyRange::Prefix("a/")))
//   Print(OrThrow(entry).key);
//
// Pages is an input range: one thread can read it once, and it holds at most one page in memory.
// All pages are read at the revision of the first page, so that the range is consistent. If a page
// cannot be read or its revision has been compacted (OUT_OF_RANGE), the last element is that error.
// Next() returns whole pages instead.
#pragma once

#include <cstddef>
#include <iterator>
#include <memory>
#include <optional>
#include <vector>

#include "keel/kv.h"

namespace keel {

class Pages {
 public:
  Pages(Kv kv, GetRequest request, uint64_t page_size);
  Pages(Pages&&) = default;
  Pages& operator=(Pages&&) = default;

  class Iterator {
   public:
    using iterator_concept = std::input_iterator_tag;
    using value_type = Result<KeyValue>;
    using difference_type = std::ptrdiff_t;

    Iterator() = default;
    explicit Iterator(Pages* pages) : pages_(pages) {}
    [[nodiscard]] const Result<KeyValue>& operator*() const { return *pages_->current_; }
    Iterator& operator++() {
      pages_->Advance();
      return *this;
    }
    void operator++(int) { ++*this; }
    friend bool operator==(const Iterator& at, std::default_sentinel_t /*end*/) {
      return at.AtEnd();
    }

   private:
    [[nodiscard]] bool AtEnd() const { return !pages_->current_.has_value(); }

    Pages* pages_ = nullptr;
  };

  // Waits for the first page.
  [[nodiscard]] Iterator begin();
  [[nodiscard]] static std::default_sentinel_t end() { return {}; }

  // Returns a Result with the keys of the next page; an empty page marks the end.
  template <class Token = Blocking>
  auto Next(Token&& token = {}) & {
    const auto start = [state = state_](Done<Page> done) {
      return StartNext(state, std::move(done));
    };
    return internal::Run<Page>(core(), start, std::forward<Token>(token));
  }

  // The revision at which all pages are read; none before the first page.
  [[nodiscard]] Revision revision() const;
  // Number of keys in the whole range, known after the first page; 0 without `with_count`.
  [[nodiscard]] uint64_t count() const;

 private:
  using Page = Result<std::vector<KeyValue>>;
  // An operation shares it, because a coroutine that is destroyed takes its Pages along.
  struct State;

  void Advance();
  static Operation StartNext(const std::shared_ptr<State>& state, Done<Page> done);
  [[nodiscard]] const Dispatcher& core() const;

  std::shared_ptr<State> state_;
  std::optional<Result<KeyValue>> current_;
};

}  // namespace keel
