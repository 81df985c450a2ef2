package main

import (
	"errors"
	"fmt"
	"log"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// A postgresShop has a connection for each caller, and makes each step one prepared statement.
type postgresShop struct{ pool *pgxpool.Pool }

func connectToPostgres(callerCount int) postgresShop {
	config := must(pgxpool.ParseConfig(*address))
	config.MaxConns = int32(callerCount)
	return postgresShop{must(pgxpool.NewWithConfig(background, config))}
}

func (s postgresShop) Close() { s.pool.Close() }

func (s postgresShop) changeOneRow(statement string, arguments ...any) {
	if rows := must(s.pool.Exec(background, statement, arguments...)).RowsAffected(); rows != 1 {
		log.Fatalf("this statement has changed %d rows: %s", rows, statement)
	}
}

func (s postgresShop) Create() {
	must(s.pool.Exec(background, fmt.Sprintf(`
		CREATE TABLE stock (item int PRIMARY KEY, remaining bigint CHECK (remaining >= 0));
		INSERT INTO stock SELECT generate_series(0, %d), %d;
		CREATE TABLE orders (id bigserial PRIMARY KEY, buyer int, item int, status text, note text);
		CREATE INDEX ON orders (buyer, id);
		CREATE INDEX ON orders (status, id);
		CREATE TABLE tasks (id bigserial PRIMARY KEY, due timestamptz DEFAULT now(), body text);
		CREATE INDEX ON tasks (due)`, itemCount-1, firstStock)))
}

func (s postgresShop) Sell(order Order) {
	s.changeOneRow(`
		WITH taken AS (UPDATE stock SET remaining = remaining - 1 WHERE item = $1 RETURNING item)
		INSERT INTO orders (item, buyer, status, note) SELECT item, $2, $3, $4 FROM taken RETURNING id`,
		order.Item, order.User, order.Status, order.Note)
}

func (s postgresShop) Import(batch []Order) {
	values := pgx.CopyFromSlice(len(batch), func(i int) ([]any, error) {
		return []any{batch[i].User, batch[i].Item, batch[i].Status, batch[i].Note}, nil
	})
	must(s.pool.CopyFrom(background, pgx.Identifier{"orders"}, []string{"buyer", "item", "status", "note"}, values))
}

func (s postgresShop) Get(number int) (order Order) {
	row := s.pool.QueryRow(background, "SELECT buyer, item, status, note FROM orders WHERE id = $1", number)
	check(row.Scan(&order.User, &order.Item, &order.Status, &order.Note))
	return order
}

func (s postgresShop) SetStatus(number int, status string) {
	s.changeOneRow("UPDATE orders SET status = $1 WHERE id = $2", status, number)
}

func (s postgresShop) ReadNewest(user int) int {
	statement := fmt.Sprint("SELECT buyer, item, status, note FROM orders WHERE buyer = $1 ORDER BY id DESC LIMIT ", pageRows)
	return len(must(pgx.CollectRows(must(s.pool.Query(background, statement, user)), pgx.RowToStructByPos[Order])))
}

func (s postgresShop) Enqueue() { s.changeOneRow("INSERT INTO tasks (body) VALUES ($1)", taskBody) }

func (s postgresShop) ClaimAndFinish() bool {
	var id int64
	var body string
	err := s.pool.QueryRow(background, `
		UPDATE tasks SET due = now() + interval '1 minute'
		WHERE id = (SELECT id FROM tasks WHERE due <= now() ORDER BY due LIMIT 1 FOR UPDATE SKIP LOCKED)
		RETURNING id, body`).Scan(&id, &body)
	if errors.Is(err, pgx.ErrNoRows) {
		return false
	}
	check(err)
	s.changeOneRow("DELETE FROM tasks WHERE id = $1", id)
	return true
}
