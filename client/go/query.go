package keel

import (
	"bytes"
	"cmp"
	"context"
	"reflect"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
)

// Fields has values by the names of their fields in JSON.
type Fields = map[string]any

// A Query selects rows by an index. The zero value lists all rows by their ids.
type Query struct {
	// Equal has the values of the first fields of an index.
	Equal Fields
	// OrderBy names the next field of that index. Rows with equal values are ordered by their ids.
	OrderBy string
	// These are bounds for the field OrderBy, or nil.
	AtLeast, Above, AtMost, Below any
	Descending                    bool
	// Limit is the largest number of rows in a page. 0 means all of them.
	Limit int
	// Cursor is that of the previous [Page] of the same query.
	Cursor []byte
}

// A Page is the result of a [Query].
type Page[T any] struct {
	Rows []Row[T]
	// Cursor leads to the next page. It is nil on the last one.
	Cursor []byte
}

// A Row is a decoded row with its id.
type Row[T any] struct {
	// ID is the key without the table's prefix, so a number is padded.
	ID    string
	Value T
}

// Number returns the id as an integer, or 0 if it is no padded number.
func (r Row[T]) Number() int64 {
	number, err := strconv.ParseInt(r.ID, 10, 64)
	if err != nil || len(r.ID) != numberDigits {
		return 0
	}
	return number
}

// Query returns a page of rows with one call. In a [Tx], it is a conflict if another client changes
// one of these rows, or adds one to the page.
func (t Table[T]) Query(ctx context.Context, from Reader, query Query) (Page[T], error) {
	request, err := query.request(t.name)
	if err != nil {
		return Page[T]{}, err
	}
	reply, err := from.query(ctx, t.rows(), request)
	if err != nil {
		return Page[T]{}, err
	}
	var page Page[T]
	if cursor := reply.nested(fieldPageCursor); len(cursor) > 0 {
		page.Cursor = bytes.Clone(cursor)
	}
	// Each row is decoded from the reply straight into its place.
	encoded := slices.Collect(reply.each(fieldPageRows))
	page.Rows = make([]Row[T], len(encoded))
	for i, kv := range encoded {
		key, row := string(kv.nested(fieldRowKey)), &page.Rows[i]
		row.ID = t.idOf(key)
		if err := decodeJSON(reflect.ValueOf(&row.Value).Elem(), kv.nested(fieldRowValue)); err != nil {
			return Page[T]{}, decodingError[T](key, err)
		}
	}
	return page, nil
}

func (q Query) request(table string) (request fields, err error) {
	request = request.withText(fieldQueryTable, table).withText(fieldQueryOrderBy, q.OrderBy).
		withFlag(fieldQueryReverse, q.Descending).withInt(fieldQueryLimit, int64(q.Limit)).withBytes(fieldQueryCursor, q.Cursor)
	addJSON := func(number protowire.Number, value any) {
		if value != nil {
			encoded, failure := newDocument(nil, table, value)
			request, err = request.withBytes(number, encoded.text), cmp.Or(err, failure)
		}
	}
	if len(q.Equal) > 0 {
		addJSON(fieldQueryEqual, q.Equal)
	}
	addJSON(fieldQueryAtLeast, q.AtLeast)
	addJSON(fieldQueryAbove, q.Above)
	addJSON(fieldQueryAtMost, q.AtMost)
	addJSON(fieldQueryBelow, q.Below)
	return request, err
}

func (c *Client) query(ctx context.Context, _ Range, request fields) (fields, error) {
	reply, _, err := c.queryAt(ctx, request, 0)
	return reply, err
}

// queryAt reads at a revision, or with 0 at the newest one, which it returns.
func (c *Client) queryAt(ctx context.Context, request fields, revision int64) (reply fields, newest int64, err error) {
	op := keelOp(fieldRequestQuery, slices.Clip(request).withInt(fieldQueryRevision, revision), nil)
	op.writes, op.isLong = false, true
	result, err := c.Commit(ctx, Txn{Then: []Op{op}})
	if err != nil {
		return nil, 0, err
	}
	return result.Results[0].extensions.nested(fieldResponseQuery), result.Revision, nil
}
