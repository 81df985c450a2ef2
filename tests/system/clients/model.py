"""Runs the programs of the request `steps` (README.md) in SQLite, and makes random ones."""

import contextlib
import json
import re
import sqlite3

# Each index is the string of its fields, which have one letter each, and says whether it is unique.
INDEXES = {"t": {"a": False, "u": True, "bc": False}, "s": {"c": False, "ab": True}}
FIELDS = "abcun"
# The errors of all libraries contain these texts of the server.
NO_ROW, ID_IS_TAKEN, NOT_UNIQUE = "the row does not exist", "already exists", "the same value in a unique index"
NO_NUMBER = "the value is not a decimal 64-bit number"


class Refusal(Exception):
    """The transaction fails with an error that contains this text."""


def is_reference(value):
    return isinstance(value, dict)


def column(field):
    return f"json_extract(value, '$.{field}')"


class Model:
    """The keys below a prefix, among them the rows of the tables in INDEXES. SQL does all filtering, sorting and changing."""

    def __init__(self, prefix):
        self.prefix = prefix
        self.indexes = {prefix + name: indexes for name, indexes in INDEXES.items()}
        self._database = sqlite3.connect(":memory:", isolation_level=None)
        # The last two tables belong to the running transaction.
        self._database.executescript("""CREATE TABLE store (key PRIMARY KEY, value);
                                        CREATE TABLE counters (name PRIMARY KEY, last);
                                        CREATE TABLE inserts (place, key, number);
                                        CREATE TABLE pending_fields (key, field, place, PRIMARY KEY (key, field));""")

    def sql(self, statement, *values):
        return self._database.execute(statement, values).fetchall()

    def first(self, statement, *values):
        return next((row[0] for row in self.sql(statement, *values)), None)

    @contextlib.contextmanager
    def trial(self):
        """Takes back all changes of the block."""
        self.sql("SAVEPOINT trial")
        try:
            yield
        finally:
            self.sql("ROLLBACK TO trial")
            self.sql("RELEASE trial")

    def predict(self, program):
        """Returns the results of a program, or its Refusal, and changes nothing."""
        with self.trial():
            try:
                return self.commit(program)
            except Refusal as refusal:
                return refusal

    def commit(self, program):
        results = [self.run(step) for step in program]
        self.check_unique_indexes()
        self.sql("DELETE FROM inserts")
        self.sql("DELETE FROM pending_fields")
        return results

    def check_unique_indexes(self):
        for table, indexes in self.indexes.items():
            for columns in ([column(field) for field in index] for index, is_unique in indexes.items() if is_unique):
                if self.sql(f"SELECT 1 FROM store WHERE key GLOB ? AND {' NOTNULL AND '.join(columns)} NOTNULL "
                            f"GROUP BY {', '.join(columns)} HAVING count(*) > 1", table + "/*"):
                    raise Refusal(NOT_UNIQUE)

    def run(self, step):
        return getattr(self, "_" + step["do"])(**{name: value for name, value in step.items() if name != "do"})

    def _put(self, key, value):
        table, _, row_id = key.rpartition("/")
        if len(row_id) == 20 and row_id.isdigit():  # The counter of a table follows the numbers of all its rows.
            self.sql("INSERT INTO counters VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET last = max(last, excluded.last)", table, int(row_id))
        self._delete(key)
        self.sql("INSERT INTO store VALUES (?, ?)", key, value)

    def _delete(self, key):
        self.sql("DELETE FROM store WHERE key = ?", key)
        self.sql("DELETE FROM pending_fields WHERE key = ?", key)

    def _add(self, key, delta):
        old = self._get(key)
        if old is not None and not re.fullmatch(r"-?\d+", old):
            raise Refusal(NO_NUMBER)
        self._put(key, str(int(old or 0) + delta))

    def _get(self, key):
        return self.first("SELECT value FROM store WHERE key = ?", key)

    def _scan(self, prefix, limit, reverse):
        return [list(row) for row in self.sql(f"SELECT * FROM store WHERE key GLOB ? ORDER BY key {'DESC' * reverse} LIMIT ?",
                                              prefix + "*", limit or -1)]

    def resolve(self, value):
        return self.first("SELECT number FROM inserts WHERE place = ?", value["insert"]) if is_reference(value) else value

    def key_of(self, table, row_id):
        row_id = str(self.resolve(row_id))
        return f"{table}/{row_id.zfill(20) if row_id.isdigit() else row_id}"

    def _insert(self, table, row, id=None):  # pylint: disable=redefined-builtin
        number = (self.first("SELECT last FROM counters WHERE name = ?", table) or 0) + 1 if id is None else None
        key = self.key_of(table, number or id)
        if self._get(key):
            raise Refusal(ID_IS_TAKEN)
        self.sql("INSERT INTO inserts SELECT count(*), ?, ? FROM inserts", key, number)
        self._put(key, "{}")
        self._update(table, number or id, row, [], {})

    def _update(self, table, id, set, remove, add):  # pylint: disable=redefined-builtin
        key = self.key_of(table, id)
        if not self._get(key):
            raise Refusal(NO_ROW)

        def change(field, expression, *values):
            self.sql(f"UPDATE store SET value = {expression} WHERE key = ?", f"$.{field}", *values, key)
            self.sql("DELETE FROM pending_fields WHERE key = ? AND field = ?", key, field)
        for field, value in set.items():
            change(field, "json_set(value, ?, ?)", self.resolve(value))
            if is_reference(value):
                self.sql("INSERT INTO pending_fields VALUES (?, ?, ?)", key, field, value["insert"])
        for field in remove:
            change(field, "json_remove(value, ?)")
        for field, delta in add.items():
            if self.first(f"SELECT typeof({column(field)}) FROM store WHERE key = ?", key) == "text":
                raise Refusal(NO_NUMBER)
            change(field, f"json_set(value, ?, ifnull({column(field)}, 0) + ?)", delta)

    def _delete_row(self, table, id):  # pylint: disable=redefined-builtin
        self._delete(self.key_of(table, id))

    def _show_row(self, key, fields):
        pending = {field: {"insert": place} for field, place in self.sql("SELECT field, place FROM pending_fields WHERE key = ?", key)}
        return {field: value for field, value in (json.loads(self._get(key)) | pending).items() if not fields or field in fields}

    def show_id(self, key):
        place, row_id = self.first("SELECT place FROM inserts WHERE key = ? AND number", key), key.rpartition("/")[2]
        return {"insert": place} if place is not None else int(row_id) if row_id.isdigit() else row_id

    def _get_row(self, table, id, fields=None):  # pylint: disable=redefined-builtin
        key = self.key_of(table, id)
        return self._get(key) and self._show_row(key, fields)

    def _query(self, table, equal, limit, reverse, order_by="", fields=None):
        given = "".join(sorted(equal)) + order_by
        index = next(index for index in self.indexes[table] if index.startswith(given)) if given else ""
        conditions = ["key GLOB ?", *(f"{column(field)} IS ?" for field in equal)]
        if order_by and not equal:
            conditions.append(f"{column(order_by)} NOTNULL")
        order = ", ".join(f"{each} {'DESC' * reverse}" for each in (*map(column, index), "key"))
        keys = self.sql(f"SELECT key FROM store WHERE {' AND '.join(conditions)} ORDER BY {order} LIMIT ?",
                        table + "/*", *map(self.resolve, equal.values()), limit or -1)
        return [[self.show_id(key), self._show_row(key, fields)] for key, in keys]

    def _count(self, table, equal):
        return len(self._query(table, equal, 0, False))


class Generator:
    """Makes programs that fit the present state of a model, and whose steps often meet the rows of earlier steps."""

    READS = {"get": 2, "scan": 1, "get_row": 3, "query": 6, "count": 2}
    WRITES = {"put": 2, "delete": 1, "add": 2, "insert": 6, "update": 7, "delete_row": 4}

    def __init__(self, model, random):
        self.model = model
        self.random = random

    def make_program(self, length, read_share=0.5, refusal_share=0.1):
        """It keeps `refusal_share` of the steps that fail, or that break a unique index at least for a while."""
        program = []
        with self.model.trial():
            while len(program) < length:
                kinds = self.READS if self.random.random() < read_share else self.WRITES
                step = self._make_step(*self.random.choices(list(kinds), list(kinds.values())))
                if kinds is self.READS or self._succeeds(step) or self.random.random() < refusal_share:
                    program.append(step)
                    try:
                        self.model.run(step)
                    except Refusal:
                        # A read then reports the refusal of a write, or leaves that to the commit.
                        return [*program, self._make_step("query")]
        return program

    def _succeeds(self, step):
        with self.model.trial():
            try:
                self.model.run(step)
                self.model.check_unique_indexes()
                return True
            except Refusal:
                return False

    def _choose(self, *choices):
        return self.random.choice(choices)

    def _choose_value(self):
        references = [{"insert": place} for place, in self.model.sql("SELECT place FROM inserts WHERE number")]
        if references and self.random.random() < 0.3:
            reference = self._choose(*references[-3:])
            return self._choose(reference, reference, self.model.resolve(reference))  # The same number is no reference.
        return self._choose(None, -1, 0, 1, 1, 2, 2, 3, "", "1", "x", "é")

    def _choose_id(self, table):
        own = self.model.sql("SELECT key FROM inserts WHERE key GLOB ?", table + "/*")[-2:]
        stored = self.model.sql("SELECT key FROM store WHERE key GLOB ? ORDER BY key", table + "/*")
        keys = self._choose(own, stored, stored[:2], [])
        last = self.model.first("SELECT last FROM counters WHERE name = ?", table) or 1  # It may be the number of a pending insert.
        return self.model.show_id(*self._choose(*keys)) if keys else self._choose("x", "y", 1, "2", last, last + 1)

    def _make_row(self, fields):
        return {field: self._choose_value() for field in fields}

    def _make_step(self, kind):
        table = self._choose(*self.model.indexes)
        key, row_id = f"{self.model.prefix}k/{self._choose('a', 'b', 'b/1', 'b/2', 'c')}", self._choose_id(table)
        fields = self.random.sample(FIELDS, len(FIELDS))
        text = self._choose("7", "-2", "0", "", "text")
        if kind in ("put", "delete") and not is_reference(row_id) and self.random.random() < 0.3:  # Rows are plain keys too.
            key, text = self.model.key_of(table, row_id), json.dumps({fields[0]: self._choose(1, 2, "x")})
        index = self._choose("", *self.model.indexes[table], *self.model.indexes[table])
        equal = self._make_row(index[:self.random.randint(0, len(index))])
        page = {"limit": self._choose(0, 0, 1, 2, 5), "reverse": self._choose(False, True)}
        named = self._choose({}, {}, {"fields": fields[:1]}, {"fields": fields[:3]})
        order = {"order_by": index[len(equal)]} if len(equal) < len(index) and self.random.random() < 0.7 else {}
        own_id = {"id": row_id} if not is_reference(row_id) and self.random.random() < 0.3 else {}
        return {"do": kind} | {
            "put": {"key": key, "value": text},
            "delete": {"key": key},
            "add": {"key": key, "delta": self._choose(-3, 1, 5)},
            "get": {"key": key},
            "scan": {"prefix": f"{self.model.prefix}k/{self._choose('', 'b/')}", **page},
            "insert": {"table": table, "row": self._make_row(fields[:self.random.randint(0, len(fields))]), **own_id},
            "update": {"table": table, "id": row_id, "set": self._make_row(fields[:self._choose(0, 1, 2, 3)]),
                       "remove": self._choose([], [], fields[3:4]), "add": self._choose({}, {}, {fields[4]: 1})},
            "delete_row": {"table": table, "id": row_id},
            "get_row": {"table": table, "id": row_id, **named},
            "query": {"table": table, "equal": equal, **order, **page, **named},
            "count": {"table": table, "equal": equal}}[kind]
