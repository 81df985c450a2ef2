package main

import (
	"fmt"

	"github.com/anishathalye/porcupine"
	"olympos.io/encoding/edn"
)

// state is that of a shop's counters, or of one task.
type state struct {
	last, stock int64
	claim       int64 // the claim that may settle the task, or 0
	isFinished  bool
}

// A step is what one call does to the state. It returns false if the call's result is impossible.
type step func(*state) bool

// An emit adds a step to one of the independent histories of a shop.
type emit func(part string, of call, step step)

var model = porcupine.Model{
	Init: func() any { return state{} },
	Step: func(before, input, _ any) (bool, any) {
		after := before.(state)
		isPossible := input.(step)(&after)
		return isPossible, after
	},
}

var checks = []struct {
	name, workload string
	translate      func([]call, emit)
}{{"counters", "orders", translateOrders}, {"tables", "tables", translateInserts}, {"queues", "tables", translateTasks}}

func item(vector any, index int) int64 { return vector.([]any)[index].(int64) }

func field(books any, name edn.Keyword) any { return books.(map[any]any)[name] }

// finalBooks returns the result of a read that began after all acknowledged writes, or nil. It shows
// which of the unknown writes have taken effect, so that the search need not try each subset.
func finalBooks(calls []call, write string) any {
	var read call
	var writtenAt int64
	for _, each := range calls {
		if each.isKnown && each.f == write && each.endedAt > writtenAt {
			writtenAt = each.endedAt
		}
		if each.isKnown && each.f == "read" && lastNumber(each.result) >= lastNumber(read.result) {
			read = each
		}
	}
	if read.beganAt < writtenAt {
		return nil
	}
	return read.result
}

func lastNumber(books any) int64 {
	if books == nil {
		return 0
	}
	return field(books, "last").(int64)
}

func translateOrders(calls []call, emit emit) {
	books := finalBooks(calls, "order")
	for _, each := range calls {
		each := each
		if each.f == "read" && each.isKnown {
			emit("", each, func(s *state) bool {
				return s.last == lastNumber(each.result) && s.stock == field(each.result, "stock")
			})
		}
		if each.f != "order" {
			continue
		}
		var number any // nil: not known
		if !each.isKnown && books != nil {
			if number = field(books, "index").(map[any]any)[item(each.argument, 0)]; number == nil {
				continue
			}
		}
		emit("", each, func(s *state) bool {
			isRefused := s.stock < item(each.argument, 1)
			if !isRefused {
				s.last, s.stock = s.last+1, s.stock-item(each.argument, 1)
			}
			if sums, isTaken := each.result.([]any); isTaken {
				return !isRefused && sums[0] == s.last && sums[1] == s.stock
			}
			if each.isKnown {
				return isRefused
			}
			return number == nil || (!isRefused && number == s.last)
		})
	}
}

func translateInserts(calls []call, emit emit) {
	books := finalBooks(calls, "insert")
	numbers := map[any]any{}
	if books != nil {
		for _, order := range field(books, "orders").([]any) {
			numbers[item(order, 1)] = item(order, 0)
		}
	}
	for _, each := range calls {
		each, number := each, each.result
		if each.f == "read" && each.isKnown {
			emit("", each, func(s *state) bool { return s.last == lastNumber(each.result) })
		}
		if each.f != "insert" {
			continue
		}
		if !each.isKnown {
			number = numbers[each.argument]
		}
		if number != nil || books == nil {
			emit("", each, func(s *state) bool {
				s.last++
				return number == nil || number == s.last
			})
		}
	}
}

// A claim with an unknown outcome names no task, and is left out. It can only make others fail.
func translateTasks(calls []call, emit emit) {
	part := func(number int64) string { return fmt.Sprint(", the task of order ", number) }
	for _, each := range calls {
		each := each
		switch {
		case each.f == "claim" && each.result != nil:
			emit(part(item(each.result, 0)), each, func(s *state) bool {
				s.claim = item(each.result, 1)
				return !s.isFinished
			})
		case each.f == "finish" || each.f == "fail":
			emit(part(item(each.argument, 0)), each, func(s *state) bool {
				if s.claim != item(each.argument, 1) {
					return !each.isKnown
				}
				s.claim, s.isFinished = 0, each.f == "finish"
				return true
			})
		case each.f == "read" && each.isKnown:
			hasTask := map[any]bool{}
			for _, number := range field(each.result, "tasks").([]any) {
				hasTask[number] = true
			}
			for _, order := range field(each.result, "orders").([]any) {
				isWaiting, done := hasTask[item(order, 0)], item(order, 2)
				emit(part(item(order, 0)), each, func(s *state) bool {
					return s.isFinished && !isWaiting && done == 1 || !s.isFinished && isWaiting && done == 0
				})
			}
		}
	}
}
