#include "keel/fields.h"

#include <gtest/gtest.h>

#include <any>
#include <array>
#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <variant>

#include "keel/codec.h"

namespace keel {
namespace {

namespace chrono = std::chrono;
using MicroTime = chrono::sys_time<chrono::microseconds>;
using NanoTime = chrono::sys_time<chrono::nanoseconds>;

template <class T>
std::string StoredFormOf(const T& value) {
  return Codec<T>::Encode(value).value_or("refused");
}
template <class T>
std::optional<T> ReadAs(std::string_view stored) {
  const Result<T> value = Codec<T>::Decode(stored);
  return value.ok() ? std::optional<T>(*value) : std::nullopt;
}

template <class Member>
struct WithMember {
  int first;
  Member second;
};
template <class... Members>
constexpr bool kAreCounted = (... && (internal::kHasMembers<WithMember<Members>, 2> &&
                                      !internal::kHasMembers<WithMember<Members>, 1> &&
                                      !internal::kHasMembers<WithMember<Members>, 3>));
static_assert(kAreCounted<std::string, std::optional<int>, std::optional<std::string>, std::any,
                          std::atomic<int>, std::function<void()>, std::variant<int, std::string>,
                          std::unique_ptr<int>, std::array<int, 3>, std::tuple<int>, Reference,
                          WithMember<int>, chrono::seconds, MicroTime, Error>);

struct Named {
  std::string name;
  int cache = 7;
};
struct Aged : Named {
  int age = 0;
};
KEEL_JSON(Aged, name, KEEL_NOT_STORED(cache), age)

TEST(Fields, AMemberThatIsNotStoredKeepsItsDefault) {
  EXPECT_EQ(StoredFormOf(Aged{{"ann", 1}, 30}), R"({"name":"ann","age":30})");
  EXPECT_EQ(ReadAs<Aged>(R"({"cache":1})").value().cache, 7);
}

enum class Shade : uint8_t { kDark, kLight };
KEEL_ENUM(Shade, {kDark, "dark"}, {kLight, "light"}, {kLight, "bright"})

TEST(Fields, AnEnumReadsAllItsNamesAndWritesTheFirst) {
  EXPECT_EQ(ReadAs<Shade>("bright"), Shade::kLight);
  EXPECT_EQ(StoredFormOf(Shade::kLight), "light");
  EXPECT_EQ(ReadAs<Shade>("1"), std::nullopt);
}

// The first four are examples of RFC 3339, section 5.8.
TEST(Fields, ATimeIsReadWithAnyOffsetAndWrittenInUtc) {
  const std::pair<const char*, const char*> kCases[] = {
      {"1985-04-12T23:20:50.52Z", "1985-04-12T23:20:50.52Z"},
      {"1996-12-19T16:39:57-08:00", "1996-12-20T00:39:57Z"},
      {"1990-12-31T15:59:60-08:00", "1991-01-01T00:00:00Z"},
      {"1937-01-01T12:00:27.87+00:20", "1937-01-01T11:40:27.87Z"},
      {"2024-02-29t07:08z", "2024-02-29T07:08:00Z"},
      {"0001-01-01T00:00:00Z", "0001-01-01T00:00:00Z"},
      {"9999-12-31T23:59:59.999999999Z", "9999-12-31T23:59:59.999999Z"}};
  for (const auto& [stored, written] : kCases) {
    EXPECT_EQ(StoredFormOf(ReadAs<MicroTime>(stored).value()), written);
  }
  EXPECT_EQ(ReadAs<chrono::sys_seconds>("2001-09-09T01:46:40.9Z"),
            chrono::sys_seconds(chrono::seconds(1'000'000'000)));
  for (const char* bad :
       {"2024-05-06T07:08:09", "2024-05-06", "2023-02-29T00:00:00Z", "17", "",
        "2024-05-06T24:00:00Z", "2024-05-06T07:08:09.Z", "2024-05-06T07:08:09Zx"}) {
    EXPECT_FALSE(ReadAs<MicroTime>(bad).has_value()) << bad;
  }
}

TEST(Fields, ATimeNeverOverflows) {
  EXPECT_FALSE(ReadAs<NanoTime>("0001-01-01T00:00:00Z").has_value());
  EXPECT_EQ(StoredFormOf(chrono::sys_seconds::max()), "refused");
  EXPECT_EQ(StoredFormOf(NanoTime::max()), "2262-04-11T23:47:16.854775Z");
  EXPECT_TRUE(ReadAs<NanoTime>(StoredFormOf(NanoTime::min())).has_value());
}

TEST(Fields, ADateHasNoTime) {
  EXPECT_EQ(StoredFormOf(chrono::year(2024) / 5 / 6), "2024-05-06");
  EXPECT_EQ(StoredFormOf(ReadAs<chrono::sys_days>("0987-05-06").value()), "0987-05-06");
  EXPECT_EQ(StoredFormOf(chrono::year(2024) / 2 / 30), "refused");
  EXPECT_EQ(StoredFormOf(chrono::sys_days(chrono::days(23'936'532))), "refused");
  EXPECT_FALSE(ReadAs<chrono::sys_days>("2024-05-06T07:08:09Z").has_value());
}

TEST(Fields, ADurationIsExactOrRefused) {
  EXPECT_EQ(StoredFormOf(chrono::duration<double>(-1.5)), "-1500000000");
  EXPECT_EQ(StoredFormOf(chrono::nanoseconds::max()), "9223372036854775807");
  EXPECT_EQ(StoredFormOf(chrono::hours::max()), "refused");
  EXPECT_EQ(ReadAs<chrono::nanoseconds>("9223372036854775807"), chrono::nanoseconds::max());
  EXPECT_EQ(ReadAs<chrono::milliseconds>("-1500000000"), chrono::milliseconds(-1'500));
  EXPECT_FALSE(ReadAs<chrono::seconds>("30").has_value());
  EXPECT_FALSE(ReadAs<chrono::duration<int8_t>>("128000000000").has_value());
}

// These are test vectors of RFC 4648.
TEST(Fields, BytesAreBase64ExceptAsAWholeValue) {
  using List = std::vector<std::vector<uint8_t>>;
  const List list{{}, {'f'}, {'f', 'o'}, {'f', 'o', 'o'}};
  EXPECT_EQ(StoredFormOf(list), R"(["","Zg==","Zm8=","Zm9v"])");
  EXPECT_EQ(ReadAs<List>(R"([null,"Zg==","Zm8=","Zm9v"])"), list);
  EXPECT_FALSE(ReadAs<List>(R"(["Z!=="])").has_value());
  EXPECT_EQ(StoredFormOf(std::vector{std::byte{0xff}}), "\xff");
}

TEST(Optional, ItComparesAndConvertsLikeItsBase) {
  const Optional<int> none;
  const std::optional<int> plain_none;
  EXPECT_TRUE(none == plain_none && plain_none == none && none == Optional<int>());
  EXPECT_FALSE(none != plain_none || plain_none != none || none != Optional<int>());
  EXPECT_TRUE(Optional<int>(5) == 5 && none != 5 && none == std::nullopt);
  EXPECT_EQ(std::optional<bool>(Optional<bool>(false)), false);
  EXPECT_FALSE(std::optional<bool>(Optional<bool>()).has_value());
  EXPECT_THROW((void)*none, Error);
}

}  // namespace
}  // namespace keel
