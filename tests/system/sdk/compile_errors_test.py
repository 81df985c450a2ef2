"""Checks that wrong fields, wrong calls and unsafe temporaries do not compile, and that the first error says what to do.

Each case is compiled alone, against a precompiled header."""

import re
import subprocess

import pytest

from tests.support.settings import ROOT

pytestmark = pytest.mark.xdist_group("compile_errors")

HEADER = """#include <boost/asio/bind_executor.hpp>
#include <boost/asio/deferred.hpp>
#include <boost/asio/io_context_strand.hpp>
#include <keel/asio.h>
#include <keel/keel.h>
#include <future>
using namespace keel;
using boost::asio::use_awaitable;
struct Address { std::string city; };
KEEL_JSON(Address, city)
enum class Haste { kLow, kHigh };
KEEL_ENUM(Haste, {kLow, "low"}, {kHigh, "high"})
enum class Undeclared { kOnly };
template <class Json> void to_json(Json& json, Undeclared value);
struct Order { std::string user; int cents = 0; bool is_paid = false; double weight = 0; Address address; std::vector<Address> stops; Haste haste;
               std::chrono::sys_seconds placed; std::vector<std::byte> hash; };
KEEL_JSON(Order, user, cents, is_paid, weight, address, stops, haste, placed, hash)
struct Task {};
extern const Task is_not_ambiguous;
struct Unlisted { int number = 0; };
extern const Table<Order> orders;
extern const Queue<Address> parcels;
struct OtherTask { std::suspend_always operator co_await(); };
extern const Scheduler here;
"""
WRONG_TYPE, OTHER_ROW, TWICE = "does not have the type of its field", "members? of the (same|table's own) row type", "store it in a variable"
WRONG_FIELDS = {
    '(void)Where(&Order::usr, "ann")': "usr.* is not a member",
    "(void)Where(&Order::user, 0)": WRONG_TYPE,
    '(void)Where(&Order::cents, "1")': WRONG_TYPE,
    "(void)Set(&Order::cents, 1.5)": WRONG_TYPE,
    '(void)Set(&Order::is_paid, "no")': WRONG_TYPE,
    "(void)Set(&Order::user, nullptr)": WRONG_TYPE,
    "(void)Set(&Order::cents, Reference(1))": WRONG_TYPE,
    "(void)OrderBy(&Order::haste)": "sorted alphabetically",
    "(void)OrderBy(&Order::hash)": "sorted alphabetically",
    "(void)Where(&Order::placed, 1700000000)": WRONG_TYPE,
    "(void)Set(&Order::placed, std::chrono::system_clock::now())": WRONG_TYPE,
    '(void)kv.Put("k", Undeclared::kOnly)': "KEEL_ENUM",
    '(void)kv.Put("k", std::vector<char>())': "list of numbers",
    'const unsigned count = 2; txn.Add("stock", -count)': "signed integer",
    '(void)kv.Add("cents", 19.99)': "signed integer",
    "(void)Add(&Order::cents, -2u)": "signed integer",
    '(void)kv.Put("k", std::chrono::steady_clock::now())': "system_clock",
    "for (auto& stop : OrThrow(orders.Get(kv, 1))->stops) text += stop.city": "temporary optional can dangle",
    "(void)Add(&Order::user, 1)": "needs an integer field",
    "(void)IndexOn(&Order::weight)": "can be indexed",
    '(void)Where(&Order::user, "ann").OrderBy(&Address::city)': OTHER_ROW,
    '(void)orders.Query(kv, Where(&Address::city, "Oslo"))': OTHER_ROW,
    '(void)orders.Update(kv, 1, Set("user", "ann"))': OTHER_ROW,
    'Table<Order>("orders", {IndexOn("user")})': OTHER_ROW,
    "(void)Where(&Unlisted::number, 1)": "KEEL_JSON",
    'txn.Put("k", Unlisted())': "KEEL_JSON",
    "(void)orders.Modify(kv, 1, [](auto order) { order.cents = 1; })": "changes only a copy",
    "(void)Transact(kv, [](Transaction&) -> boost::asio::awaitable<void> { co_return; })": "pass a completion token",
}
WRONG_TYPES = {
    "struct Cart { std::string user; int cents = 0; }; KEEL_JSON(Cart, user)": "must list each member",
    "struct Cart { int a; std::optional<std::string> b; }; KEEL_JSON(Cart, a)": "must list each member",
    "struct Cart { int a, b; }; KEEL_JSON(Cart, a, KEEL_NOT_STORED(a))": "must list each member once",
    "struct Cart : Address { int zip; }; KEEL_JSON(Cart, zip)": "must list each member",
    "struct Cart { Cart(); int a; }; KEEL_JSON(Cart, a)": "KEEL_JSON_UNCHECKED",
    'KEEL_ENUM(Undeclared, {kOnly, "a"}, {kOnly, "a"})': "repeats a name",
}
NO_RESULT, WRONG_CALLBACK = "must return nothing, a Status or a Result", "a callback that takes the Result"
WRONG_CALLS = {
    'kv.Put("k", "v", [](PutResult) {})': WRONG_CALLBACK,
    "orders.Get(kv, 1, [](boost::system::error_code, Order) {})": WRONG_CALLBACK,
    "extern boost::asio::any_io_executor io; kv.Get(text, bind_executor(io, [] {}))": WRONG_CALLBACK,
    "Transact(kv, [](Transaction&) {}, [](std::exception_ptr, Status) {})": WRONG_CALLBACK,
    "(void)Lock::Acquire(kv, text, boost::asio::deferred)": "wrap it in as_tuple",
    "(void)Transact(kv, [](Transaction&) { return std::error_code(); })": NO_RESULT,
    "(void)Transact(kv, [](Transaction&) { return false; })": NO_RESULT,
    "(void)Transact(kv, [](Transaction&) { return std::future<void>(); })": NO_RESULT,
    "co_await Transact(kv, [](Transaction&) -> boost::asio::awaitable<std::errc> { co_return std::errc(); }, use_awaitable)": NO_RESULT,
    "(void)Transact(kv, [] {})": "must take .Transaction&",
    "(void)Transact(kv, [](Transaction&) { return OtherTask(); })": "pass a completion token",
    "co_await Transact(kv, [](Transaction&) { return OtherTask(); }, use_awaitable)": "keel::Scheduler for any other",
    "(void)Transact(kv, [](Transaction&) -> boost::asio::awaitable<void> { co_return; }, here)": "Asio's for an asio::awaitable",
    "(void)orders.Modify(kv, 1, [](Order&) { return std::error_code(); })": "Modify.. must return nothing or a Status",
    "(void)orders.Modify(txn, 1, [](Order&) { return OtherTask(); }, here)": "Modify.. must return nothing or a Status",
    "(void)parcels.Work(kv, [](const auto&, Transaction&) { return false; })": "Work.. must return nothing or a Status",
    "co_await parcels.Work(kv, [](const auto&, Transaction&) { return 1; }, use_awaitable)": "Work.. must return nothing or a Status",
    "(void)parcels.Work(kv, [](const auto&, Transaction&) { return OtherTask(); })": "pass a completion token",
    "(void)parcels.Work(kv, [](const auto&, Transaction&) {}, here)": "takes no Scheduler",
    "for (const auto& row : orders.Query(kv, {})->rows) (void)row": "write .value...member",
}
UNSAFE = {
    "struct Gift : Order { int wrapping; }; const Gift gift{}; (void)orders.Insert(kv, gift)": "deleted function",
    'PutRequest("stock", 0)': "deleted function",
    '(void)(ValueOf("stock") > 0)': "deleted function",
    "Kv dangling = Client()": "deleted function",
    '(void)co_await kv.List(KeyRange::All()).Next(use_awaitable)': "rvalue|discards qualifiers",
    '(void)co_await Watcher(kv, {.range = KeyRange::All()}).Next(use_awaitable)': "rvalue|discards qualifiers",
    "for (const KeyValue& each : kv.List(KeyRange::All())) text += each.key": "invalid initialization",
    "extern boost::asio::io_context::strand old; kv.Get(text, bind_executor(old, [](auto) {}))": "use make_strand",
    "auto once = orders.Delete(kv, 1, boost::asio::deferred); auto twice = once": "deleted function",
    '(void)co_await kv.Put({.key = "k", .value = "v"}, use_awaitable)': "no matching function|this call blocks",
}
# Only g++ 12 miscompiles these.
TEMPORARIES = (
    "(void)Scheduler([text](auto) {})",
    '(void)co_await orders.Insert(kv, {.user = "ann"}, use_awaitable)',
    '(void)co_await orders.InsertWithId(kv, 1, Order{"ann"}, {}, use_awaitable)',
    '(void)co_await parcels.Enqueue(kv, {"Oslo"}, use_awaitable)',
    '(void)co_await orders.Update(kv, 1, Set(&Order::address, {"Oslo"}), use_awaitable)',
    '(void)co_await orders.UpdateAndGet(kv, 1, Set(&Order::address, {"Oslo"}).Add(&Order::cents, 1), use_awaitable)',
    '(void)co_await kv.Put("k", Address{"Oslo"}, use_awaitable)',
    '(void)co_await orders.Update(kv, 1, Set(&Order::stops, std::vector<Address>(2, {"Oslo"})), use_awaitable)',
    "(void)co_await orders.Modify(kv, 1, [text](Order& order) { order.user = text; }, use_awaitable)",
    '(void)co_await Transact(kv, [text](Transaction& inner) { inner.Put("k", text); }, use_awaitable)',
    '(void)co_await parcels.Work(kv, [text](const auto&, Transaction& inner) { inner.Put("k", text); }, use_awaitable)',
    '(void)co_await History(kv).Keep({.prefix = "a/"}, use_awaitable)',
    '(void)co_await kv.Commit(Txn().Then(InsertRequest{.table = "orders"}), use_awaitable)',
)


@pytest.fixture(scope="module")
def errors_of(tmp_path_factory):
    header = tmp_path_factory.mktemp("compile_errors") / "all.h"
    header.write_text(HEADER, encoding="utf-8")
    compiler = ["g++", "-std=c++20", "-DKEEL_IN_APPLICATION", f"-I{ROOT}", f"-I{ROOT}/client/cpp/include"]
    subprocess.run([*compiler, header], check=True)

    def compile_case(statement="", declaration=""):
        source = f"{declaration}\nboost::asio::awaitable<void> Case(Kv kv, Transaction& txn, std::string text) {{ {statement}; co_return; }}"
        done = subprocess.run([*compiler, "-fsyntax-only", "-include", header, "-xc++", "-"], input=source, capture_output=True, text=True, check=False)
        return re.findall(r"error: (.*)", done.stderr), done.stderr
    return compile_case


@pytest.mark.parametrize("statement", WRONG_FIELDS)
def test_a_wrong_field_is_one_short_error(errors_of, statement):
    errors, output = errors_of(statement)
    assert len(errors) == 1 and re.search(WRONG_FIELDS[statement], errors[0]) and output.count("\n") < 25, output


@pytest.mark.parametrize("declaration", WRONG_TYPES)
def test_a_type_that_would_lose_data_is_one_short_error(errors_of, declaration):
    errors, output = errors_of(declaration=declaration)
    assert len(errors) == 1 and re.search(WRONG_TYPES[declaration], errors[0]) and output.count("\n") < 25, output


def test_a_temporary_value_of_set_compiles_unless_it_is_beside_a_token(errors_of):
    errors, output = errors_of("""std::vector<Address> stops;
        OrThrow(orders.Update(kv, 1, Set(&Order::stops, std::move(stops))));
        orders.Update(txn, 1, Set(&Order::address, {"Oslo"}));
        auto named = Set(&Order::address, {"Oslo"});
        (void)co_await orders.Update(kv, 1, named, use_awaitable)""")
    assert not errors, output


@pytest.mark.parametrize("statement", WRONG_CALLS)
def test_a_wrong_call_is_one_short_error(errors_of, statement):
    errors, output = errors_of(statement)
    assert len(errors) == 1 and re.search(WRONG_CALLS[statement], errors[0]) and output.count("\n") < 25, output


@pytest.mark.parametrize("statement", ['co_await kv.Put("k", "v")', "co_await orders.Delete(kv, 1)"])
def test_a_forgotten_token_is_a_short_message(errors_of, statement):
    """Asio adds an error of its own."""
    errors, output = errors_of(statement)
    assert "this call blocks" in errors[0] and output.count("\n") < 25, output


@pytest.mark.parametrize("statement", UNSAFE)
def test_an_unsafe_call_does_not_compile(errors_of, statement):
    errors, output = errors_of(statement)
    assert errors and re.search(UNSAFE[statement], errors[0]), output


@pytest.mark.parametrize("statement", TEMPORARIES)
def test_a_temporary_compiles_only_where_it_is_safe(errors_of, statement):
    errors, output = errors_of(statement)
    is_miscompiled = int(subprocess.check_output(["g++", "-dumpversion"], text=True).split(".")[0]) < 13
    assert [TWICE in error for error in errors] == ([True] if is_miscompiled else []), output
