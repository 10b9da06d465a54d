// Serves the models as a model program. With any argument, it uses the options `batch` and `monotonic`.
package main

import (
	"bufio"
	"encoding/json"
	"log"
	"os"
)

var isTuned = len(os.Args) > 1

type Answer struct {
	States []State `json:"states"`
	Never  bool    `json:"never,omitempty"`
}

func answer(state State, op Operation) Answer {
	next, ok := step(state, op)
	if ok {
		return Answer{[]State{next}, false}
	}
	return Answer{[]State{}, isTuned && op.Output.Revision < next.Revision}
}

func main() {
	for in, out := bufio.NewScanner(os.Stdin), json.NewEncoder(os.Stdout); in.Scan(); {
		var q struct {
			Type  string
			State State
			Steps []Operation
			Operation
		}
		if err := json.Unmarshal(in.Bytes(), &q); err != nil {
			log.Fatal(err)
		}
		switch q.Type {
		case "init":
			declaration := map[string]any{"state": State{}, "reads": []string{"tail", "range"}}
			if isTuned {
				declaration["monotonic"] = true
				declaration["batch"] = true
			}
			out.Encode(declaration)
		case "batch":
			var answers []Answer
			for _, op := range q.Steps {
				answers = append(answers, answer(q.State, op))
			}
			out.Encode(map[string][]Answer{"answers": answers})
		default:
			out.Encode(answer(q.State, q.Operation))
		}
	}
}
