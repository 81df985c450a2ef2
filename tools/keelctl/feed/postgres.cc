#include "tools/keelctl/feed/postgres.h"

#include <libpq-fe.h>
#include <poll.h>

#include <algorithm>
#include <cstdlib>

#include "base/text.h"
#include "tools/keelctl/calls/interrupt.h"

namespace keel::ctl::feed {
namespace {

constexpr int kPollMs = 20;

// The engine must end a transaction whose client is frozen, or its locks would stop a second feed.
// The last step of a copy takes as long as the tables need, whatever the role's timeout says.
constexpr const char* kBegin =
    "BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL idle_in_transaction_session_timeout = '20s'; "
    "SET LOCAL statement_timeout = 0";

using PgResult = std::unique_ptr<PGresult, decltype(&PQclear)>;

std::string ToOneLine(const char* message) {
  std::vector<std::string> lines = Split(Trim(message == nullptr ? "" : message), '\n');
  for (std::string& line : lines) line = std::string(Trim(line));
  return Join(lines, " ");
}

Status StatusOf(const PGresult* result) {
  const char* const field = PQresultErrorField(result, PG_DIAG_SQLSTATE);
  const std::string_view state = field == nullptr ? "08" : field;  // libpq's own errors have none
  const char* const primary = PQresultErrorField(result, PG_DIAG_MESSAGE_PRIMARY);
  const std::string message =
      "PostgreSQL: " + ToOneLine(primary != nullptr ? primary : PQresultErrorMessage(result));
  const auto is_one_of = [&](std::initializer_list<std::string_view> starts) {
    return std::ranges::any_of(starts, [&](auto start) { return state.starts_with(start); });
  };
  if (is_one_of({"22", "54"})) return InvalidArgument(message);  // bad data, or too much of it
  // The connection, a standby or a timeout, a conflict, resources, a lock, a shutdown, the disk.
  if (is_one_of({"08", "25", "40", "53", "55", "57", "58"})) return Unavailable(message);
  // Somebody else has just created or dropped a table. The next attempt sees that.
  if (is_one_of({"23505", "3F000", "42P01", "42P06", "42P07", "42710"}))
    return Unavailable(message);
  return FailedPrecondition(message);
}

Postgres::Rows RowsOf(const PGresult* result) {
  Postgres::Rows rows(static_cast<size_t>(PQntuples(result)));
  for (int row = 0; row < PQntuples(result); ++row) {
    for (int column = 0; column < PQnfields(result); ++column) {
      rows[static_cast<size_t>(row)].emplace_back(PQgetvalue(result, row, column));
    }
  }
  return rows;
}

}  // namespace

Status CheckConnectionString(const std::string& address) {
  PQconninfoOption* const options = PQconninfoParse(address.c_str(), nullptr);
  bool has_split_password = false;  // libpq's errors would print its parts
  for (const PQconninfoOption* each = options; each != nullptr && each->keyword != nullptr;
       ++each) {
    const std::string_view name = each->keyword;
    if (each->val != nullptr && (name == "host" || name == "port" || name == "dbname")) {
      has_split_password |= std::string_view(each->val).find('@', 1) != std::string_view::npos;
    }
  }
  const bool is_valid = options != nullptr && !Trim(address).empty();
  PQconninfoFree(options);
  if (has_split_password && address.starts_with("postgres")) {
    return InvalidArgument(
        "invalid --to: its password seems to have @ or /, so put that into ~/.pgpass or "
        "PGPASSWORD");
  }
  if (is_valid) return {};
  return InvalidArgument(
      "invalid --to: want a connection string such as postgresql://USER@HOST/DATABASE");
}

std::string QuoteIdentifier(std::string_view name) {
  std::string quoted = "\"";
  for (const char c : name) quoted.append(c == '"' ? 2 : 1, c);
  return quoted + "\"";
}

void Postgres::Finish::operator()(pg_conn* connection) const { PQfinish(connection); }

Status Postgres::Connect() {
  // The connection string overrides the settings before it. Without them, a database whose host
  // has vanished would be noticed only after hours.
  const char* const timeout = std::getenv("PGCONNECT_TIMEOUT");
  const char* const names[] = {
      "connect_timeout",           "keepalives_idle", "keepalives_interval", "tcp_user_timeout",
      "fallback_application_name", "dbname",          "client_encoding",     nullptr};
  const char* const values[] = {timeout != nullptr ? timeout : "10",
                                "5",
                                "5",
                                "30000",
                                "keelctl",
                                address_.c_str(),
                                "UTF8",
                                nullptr};
  const auto connect = [&] {
    connection_.reset(PQconnectdbParams(names, values, /*expand_dbname=*/1));
    return PQstatus(connection_.get()) == CONNECTION_OK;
  };
  // libpq gives no code for a failed login. So a running server must refuse it a second time.
  if (!connect()) {
    if (!description_.empty() || interrupt::StopRequested() ||
        PQpingParams(names, values, /*expand_dbname=*/1) != PQPING_OK) {
      return Disconnect();
    }
    if (!connect()) return FailedPrecondition(Disconnect().message());
  }
  const std::string host = PQhost(connection_.get());
  description_ = "the database " + std::string(PQdb(connection_.get())) + " on " +
                 (host.starts_with('/') ? "this host" : host);
  PQsetNoticeProcessor(connection_.get(), [](void*, const char*) {}, nullptr);
  if (PQsetnonblocking(connection_.get(), 1) != 0) return Disconnect();
  const char* const status = PQparameterStatus(connection_.get(), "server_encoding");
  const std::string encoding = status == nullptr ? "UTF8" : status;
  is_utf8_ = encoding == "UTF8";
  if (is_utf8_ || encoding == "SQL_ASCII") return {};
  connection_.reset();
  return FailedPrecondition("the database has the encoding " + encoding +
                            ", which cannot hold every row: create one with createdb "
                            "--encoding=UTF8 --locale=C --template=template0");
}

Status Postgres::Disconnect() {
  const Status failure = Unavailable("PostgreSQL: " + ToOneLine(PQerrorMessage(connection_.get())));
  connection_.reset();
  return failure;
}

Status Postgres::AwaitResult() {
  PGconn* const connection = connection_.get();
  while (true) {
    const int unsent = PQflush(connection);
    if (unsent < 0) return Disconnect();
    if (unsent == 0 && PQisBusy(connection) == 0) return {};
    if (interrupt::StopRequested()) {
      connection_.reset();
      return Cancelled("interrupted");
    }
    if (meanwhile_) meanwhile_();
    pollfd socket = {.fd = PQsocket(connection),
                     .events = static_cast<int16_t>(unsent == 0 ? POLLIN : POLLIN | POLLOUT),
                     .revents = 0};
    (void)::poll(&socket, 1, kPollMs);
    if (PQconsumeInput(connection) == 0) return Disconnect();
  }
}

Result<Postgres::Rows> Postgres::Query(const std::string& sql, const Texts& parameters) {
  if (connection_ == nullptr) KEEL_RETURN_IF_ERROR(Connect());
  std::vector<const char*> values;
  for (const std::string& parameter : parameters) values.push_back(parameter.c_str());
  const int is_sent =
      values.empty() ? PQsendQuery(connection_.get(), sql.c_str())
                     : PQsendQueryParams(connection_.get(), sql.c_str(),
                                         static_cast<int>(values.size()), /*paramTypes=*/nullptr,
                                         values.data(), nullptr, nullptr, /*resultFormat=*/0);
  if (is_sent == 0) return Disconnect();
  Rows rows;
  Status failure;
  while (true) {
    KEEL_RETURN_IF_ERROR(AwaitResult());
    const PgResult result(PQgetResult(connection_.get()), PQclear);
    if (result == nullptr) break;
    if (PQresultStatus(result.get()) != PGRES_FATAL_ERROR) {
      rows = RowsOf(result.get());
    } else if (failure.ok()) {
      failure = StatusOf(result.get());
    }
  }
  if (failure.ok()) return rows;
  // After a failover, only a new connection finds the new primary.
  if (failure.code() == Code::kUnavailable) connection_.reset();
  return failure;
}

Status Postgres::Transact(const std::function<Status()>& body) {
  Status status = Execute(kBegin);
  if (status.ok()) status = body();
  if (status.ok()) return Execute("COMMIT");
  if (connection_ != nullptr && !Execute("ROLLBACK").ok()) connection_.reset();
  return status;
}

}  // namespace keel::ctl::feed
