package main

import (
	"context"
	"errors"

	keel "keel/client"
)

func compare[T any](property keel.Property[T], is string, operand T) keel.Condition {
	return map[string]func(T) keel.Condition{
		"=": property.Equal, "!=": property.NotEqual, "<": property.Less, ">": property.Greater,
	}[is](operand)
}

func (c condition) forKeel() keel.Condition {
	if c.Held != "" {
		return lookUp[interface{ Held() keel.Condition }](c.Held).Held()
	}
	if c.Target == "value" {
		return compare[any](keel.ValueOf(string(c.Key)), c.Is, string(parse[text](c.To)))
	}
	property := map[string]func(string) keel.Property[int64]{
		"version": keel.VersionOf, "create_revision": keel.CreateRevisionOf, "mod_revision": keel.ModRevisionOf,
	}[c.Target]
	return compare(property(string(c.Key)), c.Is, parse[int64](c.To))
}

func opsOf(steps []*request) (ops []keel.Op) {
	for _, step := range steps {
		switch step.Op {
		case "get":
			ops = append(ops, keel.OpGet(keel.Key(step.key())))
		case "put":
			ops = append(ops, keel.OpPut(step.key(), step.value(), step.putOptions()...))
		case "delete":
			ops = append(ops, keel.OpDelete(keel.Key(step.key())))
		case "add":
			ops = append(ops, keel.OpAdd(step.key(), step.Delta, step.addOptions()...))
		}
	}
	return ops
}

func commit(client *keel.Client, r *request) (object, error) {
	txn := keel.Txn{Then: opsOf(r.Then), Else: opsOf(r.Else)}
	for _, c := range r.If {
		txn.If = append(txn.If, c.forKeel())
	}
	reply, err := client.Commit(background, txn)
	steps := r.Else
	if reply.Succeeded {
		steps = r.Then
	}
	results := []object{}
	for i, result := range reply.Results {
		switch {
		case steps[i].Op == "add":
			results = append(results, object{"value": result.Counter})
		case steps[i].Op != "get":
			results = append(results, object{})
		case len(result.KeyValues) == 0:
			results = append(results, object{"value": nil})
		default:
			results = append(results, object{"value": text(result.KeyValues[0].Value)})
		}
	}
	return object{"succeeded": reply.Succeeded, "revision": reply.Revision, "results": results}, err
}

// A run is one execution of the function of a transaction.
type run struct {
	client *keel.Client
	tx     *keel.Tx
	count  int
}

func transact(client *keel.Client, r *request) (object, error) {
	var results []object
	runs := 0
	err := client.Transact(background, func(ctx context.Context, tx *keel.Tx) error {
		runs++
		current := run{client: client, tx: tx, count: runs}
		results = []object{}
		for _, step := range r.Steps {
			result, err := current.execute(ctx, step)
			if err != nil {
				return err
			}
			results = append(results, result)
		}
		return nil
	})
	for _, result := range results {
		if number, ok := result["value"].(*keel.Number); ok && err == nil {
			result["value"] = number.Value()
		}
	}
	return object{"results": results, "runs": runs}, err
}

func (r *run) execute(ctx context.Context, step *request) (object, error) {
	switch step.Op {
	case "get":
		value, err := keel.Get[string](ctx, r.tx, step.key())
		return optional("value", text(value), err)
	case "put":
		r.tx.Put(step.key(), step.value(), step.putOptions()...)
	case "delete":
		r.tx.Delete(step.key())
	case "add":
		return object{"value": r.tx.Add(step.key(), step.Delta, step.addOptions()...)}, nil
	case "list":
		values := []text{}
		for entry, err := range keel.List[string](ctx, r.tx, string(*step.Prefix), step.listOptions()...) {
			if err != nil {
				return nil, err
			}
			values = append(values, text(entry.Value))
		}
		return object{"values": values}, nil
	case "append":
		old, err := keel.Get[string](ctx, r.tx, step.key())
		if err != nil && !errors.Is(err, keel.ErrNotFound) {
			return nil, err
		}
		r.tx.Put(step.key(), old+step.value())
	case "interfere":
		if r.count <= step.Runs {
			_, err := r.client.Put(background, step.key(), step.value())
			return object{}, err
		}
	case "fail":
		return nil, errors.New("the function has failed, as the step asked")
	}
	return object{}, nil
}
