#include "net/io/url.h"

#include <gtest/gtest.h>

#include <string>

namespace keel::net {
namespace {

std::string ErrorOf(std::string_view url, const UrlRules& rules = {}) {
  return ParseUrl(url, rules).status().ToString();
}

TEST(Url, NamesAHostAndAPortOrAUnixSocket) {
  EXPECT_EQ(ParseUrl("http://127.0.0.1:2380")->ToString(), "127.0.0.1:2380");
  EXPECT_EQ(ParseUrl("http://[::1]:2380/")->ToString(), "[::1]:2380");
  EXPECT_EQ(ParseUrl("http://db-1.example:65535")->ToString(), "db-1.example:65535");
  EXPECT_EQ(ParseUrl("unix:///run/keel.sock")->ToString(), "unix:/run/keel.sock");
  EXPECT_EQ(ParseUrl("unix://localhost:1")->path, "localhost:1");
}

TEST(Url, SchemeSaysWhetherThereIsTls) {
  EXPECT_EQ(ParseUrl("http://a:1")->tls, Address::Tls::kOff);
  EXPECT_EQ(ParseUrl("https://a:1")->tls, Address::Tls::kOn);
  EXPECT_EQ(ParseUrl("unixs:///a")->tls, Address::Tls::kOn);
  const UrlRules rules = {.scheme_optional = true, .default_tls = Address::Tls::kOn};
  EXPECT_EQ(ParseUrl("a:1", rules)->tls, Address::Tls::kOn);
  EXPECT_EQ(ParseUrl("http://a:1", rules)->tls, Address::Tls::kOff);
}

TEST(Url, RulesAcceptMore) {
  EXPECT_EQ(ParseUrl("[::1]:5", {.scheme_optional = true})->ToString(), "[::1]:5");
  EXPECT_EQ(ParseUrl("https://a:1")->tls, Address::Tls::kOn);
  EXPECT_EQ(ParseUrl("unixs:///a")->tls, Address::Tls::kOn);
  EXPECT_EQ(ParseUrl("http://a:0", {.allows_port_zero = true})->port, 0);
  EXPECT_EQ(ParseUrl("http://[::1]", {.default_port = 2379})->ToString(), "[::1]:2379");
}

TEST(Url, ErrorsNameTheValueAndWhatIsExpected) {
  EXPECT_EQ(ErrorOf("http://a:99999"),
            "INVALID_ARGUMENT: invalid port 99999 in http://a:99999: want 1 to 65535");
  EXPECT_EQ(ErrorOf("http://a:0"),
            "INVALID_ARGUMENT: invalid port 0 in http://a:0: want 1 to 65535");
  EXPECT_EQ(ErrorOf("http://a"), "INVALID_ARGUMENT: no port in http://a: want http://HOST:PORT");
  EXPECT_EQ(ErrorOf("a", {.scheme_optional = true}),
            "INVALID_ARGUMENT: no port in a: want HOST:PORT");
  EXPECT_EQ(ErrorOf("a:1"), "INVALID_ARGUMENT: invalid URL a:1: want http://HOST:PORT");
  EXPECT_EQ(ErrorOf("unix://"), "INVALID_ARGUMENT: no path in unix://: want unix:///PATH");
}

TEST(Url, MalformedOnesAreRefused) {
  for (const char* wrong :
       {"", "ftp://a:1", "http://", "http://:1", "http://a:", "http://a:12x", "http://a:-1",
        "http://a:2380/path", "http://::1:2380", "http://[::1]x:1", "http://[]:1",
        "http://user@a:1", "http://a\n--flag:1", "http://$(id):1", "http://a,b:1", "unix://a\nX=:1",
        "http://[::1;id]:1"}) {
    EXPECT_EQ(ParseUrl(wrong).status().code(), Code::kInvalidArgument) << wrong;
  }
}

}  // namespace
}  // namespace keel::net
