package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	keel "keel/client"
)

// An instruction is one element of the program of the request "steps".
type instruction struct {
	Do, Table          string
	Key, Prefix, Value text
	Delta              int64
	Limit              int
	Reverse            bool
	ID                 any
	Row, Set, Equal    object
	Expect             object
	Remove, Fields     []string
	Add                map[string]int64
	OrderBy            string `json:"order_by"`
}

// A programRun is one execution of a program.
type programRun struct {
	tx *keel.Tx
	// inserts has the reference or the id of each insert.
	inserts []any
}

func runProgram(client *keel.Client, r *request) (object, error) {
	var program []instruction
	decoder := json.NewDecoder(bytes.NewReader(r.Program))
	decoder.UseNumber()
	if err := decoder.Decode(&program); err != nil {
		return nil, err
	}
	results := make([]any, len(program))
	err := client.Transact(background, func(ctx context.Context, tx *keel.Tx) (err error) {
		run := programRun{tx: tx}
		for i := 0; i < len(program) && err == nil; i++ {
			results[i], err = run.execute(ctx, program[i])
		}
		return err
	})
	return object{"results": results}, err
}

// resolve turns an id or a field of the protocol into one of the library.
func (p *programRun) resolve(value any) any {
	if number, ok := value.(json.Number); ok {
		if integer, err := number.Int64(); err == nil {
			return integer
		}
	}
	if reference, ok := value.(object); ok && len(reference) == 1 && reference["insert"] != nil {
		return p.inserts[p.resolve(reference["insert"]).(int64)]
	}
	return value
}

// show is the inverse of resolve.
func (p *programRun) show(value any) any {
	if _, ok := value.(keel.Ref); ok {
		return object{"insert": slices.Index(p.inserts, value)}
	}
	return value
}

func convertFields(fields object, convert func(any) any) object {
	converted := object{}
	for name, value := range fields {
		converted[name] = convert(value)
	}
	return converted
}

func nullIfMissing(value any, err error) (any, error) {
	if errors.Is(err, keel.ErrNotFound) {
		return nil, nil
	}
	return value, err
}

func (p *programRun) execute(ctx context.Context, in instruction) (any, error) {
	table, id := keel.NewTable[object](in.Table), p.resolve(in.ID)
	query := keel.Query{
		Equal: convertFields(in.Equal, p.resolve), OrderBy: in.OrderBy, Limit: in.Limit, Descending: in.Reverse, Fields: in.Fields,
	}
	switch in.Do {
	case "put":
		p.tx.Put(string(in.Key), string(in.Value))
	case "delete":
		p.tx.Delete(string(in.Key))
	case "add":
		p.tx.Add(string(in.Key), in.Delta)
	case "get":
		value, err := keel.Get[string](ctx, p.tx, string(in.Key))
		return nullIfMissing(text(value), err)
	case "scan":
		return p.scan(ctx, in)
	case "insert":
		if row := convertFields(in.Row, p.resolve); id == nil {
			id = table.InsertTx(p.tx, row)
		} else {
			table.InsertWithIDTx(p.tx, id, row)
		}
		p.inserts = append(p.inserts, id)
	case "update":
		table.UpdateTx(p.tx, id, p.updateOptions(in)...)
	case "delete_row":
		table.DeleteTx(p.tx, id)
	case "get_row":
		row, err := table.Get(ctx, p.tx, id, in.Fields...)
		return nullIfMissing(convertFields(row, p.show), err)
	case "query":
		return p.query(ctx, table, query)
	case "count":
		return table.Count(ctx, p.tx, query)
	default:
		return nil, fmt.Errorf("unknown step %q", in.Do)
	}
	return nil, nil
}

func (p *programRun) updateOptions(in instruction) (options []keel.UpdateOption) {
	for name, value := range in.Set {
		options = append(options, keel.Set(name, p.resolve(value)))
	}
	for name, value := range in.Expect {
		options = append(options, keel.Expect(name, p.resolve(value)))
	}
	for _, name := range in.Remove {
		options = append(options, keel.Remove(name))
	}
	for name, delta := range in.Add {
		options = append(options, keel.Increment(name, delta))
	}
	return options
}

func (p *programRun) scan(ctx context.Context, in instruction) (any, error) {
	options := []keel.ListOption{keel.Limit(in.Limit)}
	if in.Reverse {
		options = append(options, keel.Descending())
	}
	pairs := [][]text{}
	for kv, err := range p.tx.List(ctx, string(in.Prefix), options...) {
		if err != nil {
			return nil, err
		}
		pairs = append(pairs, []text{text(kv.Key), text(kv.Value)})
	}
	return pairs, nil
}

func (p *programRun) query(ctx context.Context, table keel.Table[object], query keel.Query) (any, error) {
	page, err := table.Query(ctx, p.tx, query)
	pairs := [][]any{}
	for _, row := range page.Rows {
		value, err := row.Value()
		if err != nil {
			return nil, err
		}
		pairs = append(pairs, []any{p.show(row.ID), convertFields(value, p.show)})
	}
	return pairs, err
}
