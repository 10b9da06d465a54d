// A model of a store in which each put increments a revision, and reads return ranges of keys.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"
	"reflect"
)

type object = map[string]any

type State struct {
	Revision int64             `json:"revision"`
	Data     map[string]string `json:"data"`
}

type Reply struct {
	Revision int64
	Found    map[string]string
	Error    string
}

type Operation struct {
	Value  struct{ Type, Key, End, Value string }
	Output *Reply // Nil if the outcome is unknown.
}

type Question struct {
	Type  string
	State State
	Steps []Operation
	Operation
}

func step(state State, op Operation) object {
	request, reply := op.Value, op.Output
	// A put gets a copy of all data, because the steps of a batch share their state.
	selected := map[string]string{}
	for key, value := range state.Data {
		if request.Type == "put" || request.Key <= key && key < request.End {
			selected[key] = value
		}
	}
	if request.Type == "put" {
		selected[request.Key] = request.Value
		state = State{state.Revision + 1, selected}
	}
	switch {
	case reply == nil:
	case reply.Revision != state.Revision:
		reason := fmt.Sprintf("the revision must be %d", state.Revision)
		return object{"states": []State{}, "reason": reason, "never": reply.Revision < state.Revision}
	case request.Type == "range" && len(selected)+len(reply.Found) > 0 && !reflect.DeepEqual(selected, reply.Found):
		return object{"states": []State{}, "reason": "the range has other keys or values"}
	}
	return object{"states": []State{state}}
}

func answer(q Question) object {
	switch q.Type {
	case "init":
		return object{"protocol": 2, "state": State{0, map[string]string{}},
			"classify": true, "describe": true, "batch": true, "monotonic": true}
	case "batch":
		var answers []object
		for _, op := range q.Steps {
			answers = append(answers, step(q.State, op))
		}
		return object{"answers": answers}
	case "classify":
		return object{"read": q.Value.Type == "range", "unknown": q.Output != nil && q.Output.Error != ""}
	case "describe":
		text := fmt.Sprintf("range %s..%s", q.Value.Key, q.Value.End)
		if q.Value.Type == "put" {
			text = fmt.Sprintf("put %s=%s", q.Value.Key, q.Value.Value)
		}
		if q.Output != nil {
			text += fmt.Sprintf(" at revision %d", q.Output.Revision)
		}
		return object{"description": text}
	}
	return step(q.State, q.Operation)
}

func main() {
	for in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout); in.More(); {
		var q Question
		if err := in.Decode(&q); err != nil {
			log.Fatal(err)
		}
		out.Encode(answer(q))
	}
}
