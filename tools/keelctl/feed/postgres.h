// A connection to PostgreSQL, through libpq. One thread.
//
// It connects when it is first used, and again after a failure. Its calls wait, but end when the
// user interrupts the command. A failure is UNAVAILABLE if waiting may cure it, INVALID_ARGUMENT if
// the database has refused a value, and FAILED_PRECONDITION otherwise.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/result.h"

struct pg_conn;

namespace keel::ctl::feed {

// Fails unless libpq can read the connection string. The message never repeats it, because it may
// have a password.
Status CheckConnectionString(const std::string& address);
[[nodiscard]] std::string QuoteIdentifier(std::string_view name);

class Postgres {
 public:
  using Texts = std::vector<std::string>;
  using Rows = std::vector<Texts>;  // NULL is the empty text

  explicit Postgres(std::string address) : address_(std::move(address)) {}

  // The parameters replace $1, $2 and so on. Without any, `sql` may have several statements.
  [[nodiscard]] Result<Rows> Query(const std::string& sql, const Texts& parameters = {});
  Status Execute(const std::string& sql, const Texts& parameters = {}) {
    return Query(sql, parameters).status();
  }
  // Commits if `body` succeeds. After UNAVAILABLE, the commit may have happened.
  Status Transact(const std::function<Status()>& body);

  // Calls will call this function again and again while they wait. It may be empty.
  void SetMeanwhile(std::function<void()> meanwhile) { meanwhile_ = std::move(meanwhile); }
  // These two require a call that has succeeded.
  [[nodiscard]] bool is_utf8() const { return is_utf8_; }
  // Returns "the database reports on HOST".
  [[nodiscard]] const std::string& description() const { return description_; }

 private:
  struct Finish {
    void operator()(pg_conn* connection) const;
  };

  Status Connect();
  // Sends the statement, and waits until its next result has arrived.
  Status AwaitResult();
  // Returns the connection's error, and closes it.
  Status Disconnect();

  const std::string address_;
  std::unique_ptr<pg_conn, Finish> connection_;
  std::function<void()> meanwhile_;
  std::string description_;  // empty until the first connection
  bool is_utf8_ = true;
};

}  // namespace keel::ctl::feed
