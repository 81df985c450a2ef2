package keel

import (
	"cmp"
	"context"

	"google.golang.org/protobuf/encoding/protowire"
)

// Fields has values by the names of their fields in JSON.
type Fields = map[string]any

// A Query selects rows by an index. The zero value lists all rows by their ids.
type Query struct {
	// Equal has the values of the first fields of an index. nil finds the rows that lack a field.
	Equal Fields
	// OrderBy names the next field of that index. Rows with equal values are ordered by their ids.
	OrderBy string
	// These are bounds for the field OrderBy, or nil.
	AtLeast, Above, AtMost, Below any
	Descending                    bool
	// Limit is the largest number of rows in a page. 0 means all of them.
	Limit int
	// Cursor is that of the previous [Page] of the same query.
	Cursor string
	// Fields, if set, names the only fields that are read. In a [Tx], a change of another one is no conflict.
	Fields []string
}

// A Page is the result of a [Query].
type Page[T any] struct {
	Rows []Row[T]
	// Cursor leads to the next page. It has only letters and digits, and is empty on the last page.
	Cursor string
}

// With this limit, the server ends a page before it gets too large for one reply.
const limitOfServer = -1

// Query returns a page of rows, or without a limit all rows, at one revision. In a [Tx], it is a conflict
// if another client changes one of these rows, or adds one to the page. A row that is no T has its
// error in [Row.Value].
func (t Table[T]) Query(ctx context.Context, from Reader, query Query) (page Page[T], _ error) {
	if query.Limit <= 0 {
		query.Limit = limitOfServer
	}
	for from = from.atOneRevision(); ; query.Cursor = page.Cursor {
		reply, err := t.query(ctx, from, query, false)
		if err != nil {
			return Page[T]{}, err
		}
		page.Rows = append(page.Rows, t.rowsOf(reply, insertsOf(from))...)
		page.Cursor = string(reply.nested(fieldQueryResponseCursor))
		if page.Cursor == "" || query.Limit != limitOfServer {
			return page, nil
		}
	}
}

// Count returns the number of rows that a query finds, without reading them. In a [Tx], only a change
// of that number is a conflict.
func (t Table[T]) Count(ctx context.Context, from Reader, query Query) (int64, error) {
	reply, err := t.query(ctx, from, query, true)
	return reply.int(fieldQueryResponseCount), err
}

func (t Table[T]) query(ctx context.Context, from Reader, q Query, isCount bool) (fields, error) {
	request := fields{}.withText(fieldQueryRequestTable, t.name).withText(fieldQueryRequestOrderBy, q.OrderBy).
		withFlag(fieldQueryRequestReverse, q.Descending).withInt(fieldQueryRequestLimit, int64(q.Limit)).
		withText(fieldQueryRequestCursor, q.Cursor).
		withTexts(fieldQueryRequestFields, q.Fields).withFlag(fieldQueryRequestCountOnly, isCount)
	keys, err := t.rows(), t.checkFields(q.Equal, q.Fields...)
	if len(q.Equal) > 0 {
		equal, failure := newDocument(from.transaction(), t.name, q.Equal)
		request, err = equal.appendTo(request, fieldQueryRequestEqual, fieldQueryRequestReferences), cmp.Or(err, failure)
		if len(equal.references) > 0 {
			keys = Prefix("") // The query needs the insert, which may go to any table.
		}
	}
	addBound := func(number protowire.Number, bound any) {
		if q.OrderBy != "" {
			err = cmp.Or(err, t.checkFields(Fields{q.OrderBy: bound}))
		}
		if bound != nil {
			encoded, failure := newDocument(nil, t.name, bound)
			request, err = request.withBytes(number, encoded.text), cmp.Or(err, failure)
		}
	}
	addBound(fieldQueryRequestAtLeast, q.AtLeast)
	addBound(fieldQueryRequestAbove, q.Above)
	addBound(fieldQueryRequestAtMost, q.AtMost)
	addBound(fieldQueryRequestBelow, q.Below)
	if err != nil {
		return nil, err
	}
	replies, err := from.query(ctx, query{request: string(request), keys: keys, isLong: true})
	if err != nil {
		return nil, err
	}
	return replies[0], nil
}
