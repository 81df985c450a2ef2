// The user service: accounts, logins and mails.
//
//   user/accounts/NAME     a table of Account
//   user/signing-key       signs new tokens; when it expires, the next login makes a new key
//   user/failures/NAME/ID  a recent login with a wrong password
//   user/last-logins/NAME  the time of the last login with the right password
//   user/mails/NUMBER      a table of mails by user; a real shop would hand them to a mail server
#include <crypt.h>
#include <gflags/gflags.h>
#include <openssl/crypto.h>

#include <boost/asio/post.hpp>
#include <boost/asio/thread_pool.hpp>
#include <fstream>
#include <memory>

#include "examples/shop/common/service.h"

DEFINE_string(clerk_password_file, "", "File with the password of 'clerk', the first account.");
DEFINE_uint32(token_seconds, 3600, "Time for which a login is valid.");
DEFINE_uint32(key_seconds, 86400, "Time after which a new key signs the tokens.");

namespace shop {
namespace {

const std::string kSigningKey = "user/signing-key";
const std::string kFailures = "user/failures/";
const std::string kLastLogins = "user/last-logins/";

constexpr int64_t kPasswordLengthMin = 8;
constexpr int64_t kPasswordLengthMax = 100;
constexpr size_t kFailuresMax = 10;
constexpr Duration kFailureLifetime = 5min;
constexpr int kWaitingHashesMax = 32;

struct Account {
  std::string password_hash;
  std::string role = "customer";
};
KEEL_JSON(Account, password_hash, role)

const Table<Account> kAccounts("user/accounts");
const Table<Json> kMails("user/mails", {keel::IndexOn("user")});

std::string NewSalt() {
  char salt[CRYPT_GENSALT_OUTPUT_SIZE];
  KEEL_CHECK(crypt_gensalt_rn("$y$", 0, nullptr, 0, salt, sizeof(salt)) != nullptr);
  return salt;
}

// Hashes with yescrypt. That is slow on purpose, so it runs on another thread. `salt` may also be
// an earlier hash, which begins with its salt.
Async<std::string> HashPassword(std::string password, std::string salt) {
  static boost::asio::thread_pool hasher(1);
  static int waiting = 0;
  if (waiting == kWaitingHashesMax) throw Error(503, "unavailable", "too many logins: try again");
  const Counted counted(&waiting);
  const auto memory = std::make_unique<crypt_data>();
  boost::asio::post(hasher, [&] { crypt_r(password.c_str(), salt.c_str(), memory.get()); });
  // The hasher has one thread, so this continues, on our own thread, after the hash is done.
  co_await boost::asio::post(hasher, use_awaitable);
  if (memory->output[0] != '$') throw std::runtime_error("cannot hash a password");
  co_return std::string(memory->output);
}

// Throws unless the password is right. After too many failures, even the right one is refused.
Async<> CheckPassword(Transaction& txn, std::string name, std::string password, std::string hash) {
  const auto failures = co_await txn.List(kFailures + name + "/", use_awaitable);
  if (failures.size() >= kFailuresMax) {
    throw Error(429, "too_many_logins", "too many wrong passwords: wait five minutes");
  }
  const std::string given = co_await HashPassword(password, hash);
  if (given.size() == hash.size() && CRYPTO_memcmp(given.data(), hash.data(), hash.size()) == 0) {
    // With a write, the commit also notices wrong guesses that were made at the same time.
    txn.Put(kLastLogins + name, NowMs());
    co_return;
  }
  txn.Put(kFailures + name + "/" + NewId(), true, {.ttl = kFailureLifetime});
  co_await txn.Commit(use_awaitable);
  throw Error(401, "wrong_password", "the name or the password is wrong");
}

Async<Json> IssueToken(Transaction& txn, std::string name, std::string role) {
  const std::chrono::seconds token_lifetime(FLAGS_token_seconds);
  const std::chrono::seconds key_lifetime(FLAGS_key_seconds);
  const auto stored = co_await txn.Get<SigningKey>(kSigningKey, use_awaitable);
  const SigningKey key = stored ? *stored : NewSigningKey();
  if (!stored) {
    txn.Put(kSigningKey, key, {.ttl = key_lifetime});
    txn.Put(kPublicKeys + key.id, key.public_key, {.ttl = 2 * key_lifetime + token_lifetime});
  }
  const Claims claims{
      .sub = name, .role = role, .jti = NewId(), .exp = NowMs() / 1000 + token_lifetime.count()};
  co_return Json{{"token", SignToken(claims, key)}, {"name", name}, {"role", role}};
}

std::string NameIn(const Request& request) {
  std::string name = request.Text("name", 64);
  if (!IsName(name)) throw Error(400, "bad_name", "a name consists of a-z, 0-9, '-' and '_'");
  return name;
}

Async<Json> LogIn(const Request& request, Transaction& txn) {
  const std::string name = NameIn(request);
  const std::string password = request.Text("password", kPasswordLengthMax);
  const auto stored = co_await kAccounts.Get(txn, name, use_awaitable);
  // An unknown name gets the same reply as a wrong password, and after the same time.
  const Account account = stored ? *stored : Account{.password_hash = NewSalt()};
  co_await CheckPassword(txn, name, password, account.password_hash);
  co_return co_await IssueToken(txn, name, account.role);
}

Async<Json> Register(const Request& request, Transaction& txn) {
  const std::string name = NameIn(request);
  const std::string password = request.Text("password", kPasswordLengthMax);
  if (LengthOf(password) < kPasswordLengthMin) {
    throw Error(400, "short_password", "a password needs at least 8 characters");
  }
  const auto existing = co_await kAccounts.Get(txn, name, use_awaitable);
  if (!existing && name != "clerk") {
    Account account;
    account.password_hash = co_await HashPassword(password, NewSalt());
    kAccounts.InsertWithId(txn, name, account);
    co_return co_await IssueToken(txn, name, account.role);
  }
  // A repeated request has the same password, so it is a login.
  try {
    co_return co_await LogIn(request, txn);
  } catch (const Error& error) {
    if (error.status == 503) throw;
    throw Error(409, "name_taken", "this name is taken: choose another");
  }
}

Async<Json> LogOut(const Request& request, Transaction& txn) {
  const Duration until_expiry(request.user.exp * 1000 - NowMs());
  txn.Put(kRevokedTokens + request.user.jti, true, {.ttl = until_expiry + 1min});
  co_return Json::object();
}

// The new role applies from the user's next login.
Async<Json> SetRole(const Request& request, Transaction& txn) {
  // A clerk who has lost the role still has a token, and must not use it to get the role back.
  const Account caller =
      Require(co_await kAccounts.Get(txn, request.user.sub, use_awaitable), "user");
  if (caller.role != "clerk") throw Error(403, "clerks_only", "only a clerk may do this");
  Require(co_await kAccounts.Get(txn, request.id, use_awaitable), "user");
  const std::string role = request.Text("role", 16);
  if (role != "customer" && role != "clerk") {
    throw Error(400, "bad_request", "'role' must be customer or clerk");
  }
  kAccounts.Update(txn, request.id, keel::Set(&Account::role, role));
  co_return Json::object();
}

// Tokens of the old key stay valid until they expire.
Async<Json> RotateKey(const Request& /*request*/, Transaction& txn) {
  txn.Delete(kSigningKey);
  co_return Json::object();
}

Async<Json> ListMails(const Request& request, Transaction& txn) {
  const auto page = request.PageOf(keel::Where("user", request.user.sub));
  const auto [mails] = co_await kMails.Query(txn, page, as_tuple(use_awaitable));
  co_return ToPage(mails);
}

Async<> SendMail(const RequestContext& /*context*/, const Json& mail, Transaction& txn) {
  if (!IsName(mail.value("user", ""))) throw std::runtime_error("the mail names no user");
  kMails.Insert(txn, mail);
  co_return;
}

Async<> CreateClerk(std::string password) {
  Transaction txn(Home(RequestContext("", 5s)));
  const auto existing = co_await kAccounts.Get(txn, "clerk", use_awaitable);
  if (existing) {
    co_return co_await Sleep(1h);
  }
  Account account{.role = "clerk"};
  account.password_hash = co_await HashPassword(password, NewSalt());
  kAccounts.InsertWithId(txn, "clerk", account);
  co_await txn.Commit(use_awaitable);
}

}  // namespace
}  // namespace shop

int main(int argc, char** argv) {
  using namespace shop;
  Service service("user", argc, argv);
  if (!FLAGS_clerk_password_file.empty()) {
    std::string password;
    std::getline(std::ifstream(FLAGS_clerk_password_file), password);
    if (LengthOf(password) < kPasswordLengthMin) {
      RefuseToStart(FLAGS_clerk_password_file + " must contain a password of 8 or more characters");
    }
    Repeat("create the clerk", [password] { return CreateClerk(password); });
  }
  service.Route("POST /api/users", Access::kAnyone, Register);
  service.Route("POST /api/users/login", Access::kAnyone, LogIn);
  service.Route("POST /api/users/logout", Access::kCustomer, LogOut);
  service.Route("GET /api/users/mails", Access::kCustomer, ListMails);
  service.Route("PUT /api/users/*/role", Access::kClerk, SetRole);
  service.Route("POST /api/users/rotate-key", Access::kClerk, RotateKey);
  CreateAtStart(kAccounts);
  CreateAtStart(kMails);
  service.Work(kMailQueue, SendMail);
  service.Run();
}
