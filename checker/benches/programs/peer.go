// Checks the history on standard input with Porcupine, and exits with 1 for a violation.
package main

import (
	"encoding/json"
	"log"
	"math"
	"os"
	"reflect"

	"github.com/anishathalye/porcupine"
)

func main() {
	var history []porcupine.Operation
	for in := json.NewDecoder(os.Stdin); in.More(); {
		line := struct {
			Call, Return int64
			Operation
		}{Return: math.MaxInt64}
		if err := in.Decode(&line); err != nil {
			log.Fatal(err)
		}
		history = append(history, porcupine.Operation{Input: line.Operation, Call: line.Call, Return: line.Return})
	}
	model := porcupine.Model{
		Init: func() any { return State{} },
		Step: func(state, input, _ any) (bool, any) {
			next, ok := step(state.(State), input.(Operation))
			return ok, next
		},
		Equal: reflect.DeepEqual,
		Hash: func(state any) uint64 {
			hash := state.(State).Revision + state.(State).Digest<<20
			for _, value := range state.(State).Data {
				hash += value * value << 20
			}
			return uint64(hash)
		},
	}
	if !porcupine.CheckOperations(model, history) {
		os.Exit(1)
	}
}
