// A model of named locks whose fencing tokens must increase.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"
)

type object = map[string]any

type State struct {
	Holder any   `json:"holder"`
	Fence  int64 `json:"fence"`
}

type Question struct {
	Type, Op string
	State    State
	Client   any
	Output   json.RawMessage       // Nil if the outcome is unknown.
	Reply    struct{ Fence int64 } `json:"output_fields"`
}

func accept(next State) object    { return object{"states": []State{next}} }
func refuse(reason string) object { return object{"states": []State{}, "reason": reason} }

func answer(q Question) object {
	switch {
	case q.Type == "init":
		return object{"protocol": 2, "state": State{}, "independent": true, "clients": true}
	case string(q.Output) == "false": // A refused request changes nothing.
		return accept(q.State)
	case q.Op == "release" && q.State.Holder != q.Client:
		return refuse("the client does not hold the lock")
	case q.Op == "release":
		return accept(State{nil, q.State.Fence})
	case q.Output != nil && q.Reply.Fence <= q.State.Fence:
		return refuse(fmt.Sprintf("the token must be above %d", q.State.Fence))
	case q.State.Holder != nil:
		return refuse(fmt.Sprintf("client %v holds the lock", q.State.Holder))
	case q.Output == nil: // Assume the lowest possible token.
		return accept(State{q.Client, q.State.Fence + 1})
	}
	return accept(State{q.Client, q.Reply.Fence})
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
