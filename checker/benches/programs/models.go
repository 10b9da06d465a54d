// The models of measure.py. Both checkers run these same step functions.
package main

import "reflect"

type State struct {
	Revision int            `json:"revision"`
	Digest   int            `json:"digest,omitempty"`
	Data     map[string]int `json:"data,omitempty"`
}

type Operation struct {
	Op, Key string
	Value   int
	Output  *State // Nil if the outcome is unknown.
}

// step implements a stream (append, tail) and a store with revisions (put, range).
func step(state State, op Operation) (State, bool) {
	if op.Op == "append" || op.Op == "put" {
		state.Revision++
	}
	if op.Output != nil && op.Output.Revision != state.Revision {
		return state, false
	}
	switch op.Op {
	case "append":
		state.Digest = (state.Digest*31 + op.Value) % 1000000007
	case "put":
		data := map[string]int{}
		for key, value := range state.Data {
			data[key] = value
		}
		data[op.Key] = op.Value
		state.Data = data
	case "range":
		found := map[string]int{}
		for key, value := range state.Data {
			if key >= op.Key {
				found[key] = value
			}
		}
		return state, op.Output == nil || reflect.DeepEqual(found, op.Output.Data)
	}
	return state, true
}
