package main

import (
	"hash/maphash"
	"strings"

	"github.com/anishathalye/porcupine"
)

var seed = maphash.MakeSeed()

// The state of a key is its value, or the elements of its queue or stack with a newline after each.
var model = porcupine.Model{
	Partition: byKey,
	Init:      func() any { return "" },
	Step:      step,
	Hash:      func(state any) uint64 { return maphash.String(seed, state.(string)) },
}

func byKey(history []porcupine.Operation) (parts [][]porcupine.Operation) {
	places := map[string]int{}
	for _, operation := range history {
		key := operation.Input.(*Operation).Key
		if _, isKnown := places[key]; !isKnown {
			places[key] = len(parts)
			parts = append(parts, nil)
		}
		parts[places[key]] = append(parts[places[key]], operation)
	}
	return parts
}

func step(state, input, _ any) (bool, any) {
	value, it := state.(string), input.(*Operation)
	isUnknown := it.Return == never
	switch it.Op {
	case "get", "read":
		return isUnknown || string(it.Output) == value, state
	case "put", "write":
		return true, string(it.Value)
	case "append":
		return true, value + string(it.Value)
	case "cas":
		if value != string(it.From) {
			return isUnknown || !it.Ok, state
		}
		return isUnknown || it.Ok, string(it.Value)
	case "enqueue":
		return true, value + string(it.Value) + "\n"
	case "push":
		return true, string(it.Value) + "\n" + value
	case "dequeue", "pop":
		first, rest, _ := strings.Cut(value, "\n")
		return isUnknown || string(it.Output) == first, rest
	}
	panic("unknown operation " + it.Op)
}
