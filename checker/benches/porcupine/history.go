package main

import (
	"encoding/json"
	"log"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/anishathalye/porcupine"
)

// The return time of an operation whose outcome is unknown.
const never = math.MaxInt64

// A missing value is the empty string.
type Operation struct {
	Op, Key             string
	From, Value, Output Text
	Ok                  bool
	Call, Return        int64
}

// A string or a number in JSON. The strings of the benchmarks have no escapes.
type Text string

func (text *Text) UnmarshalJSON(data []byte) error {
	if string(data) != "null" {
		*text = Text(strings.Trim(string(data), `"`))
	}
	return nil
}

// The formats with separate lines for calls and returns, by file extension.
var eventFormats = map[string]*regexp.Regexp{
	".log": regexp.MustCompile(`- (?P<client>\d+)\s+:(?P<type>\w+)\s+:(?P<op>\w+)\s+(\[(?P<from>\d+) )?(?P<value>\d*)`),
	".txt": regexp.MustCompile(`(?P<client>\d+), :type :(?P<type>\w+), :f :(?P<op>\w+), :key "(?P<key>\w*)", :value ("(?P<value>.*)")?`),
}

func read(path string) (history []porcupine.Operation) {
	content, err := os.ReadFile(path)
	if err != nil {
		log.Fatal(err)
	}
	var operations []*Operation
	if format := eventFormats[filepath.Ext(path)]; format != nil {
		operations = fromEvents(string(content), format)
	} else {
		operations = fromJSON(string(content))
	}
	if len(operations) == 0 {
		log.Fatalf("%s has no operations", path)
	}
	for _, it := range operations {
		history = append(history, porcupine.Operation{Input: it, Call: it.Call, Return: it.Return})
	}
	return history
}

func fromJSON(text string) (operations []*Operation) {
	for lines := json.NewDecoder(strings.NewReader(text)); lines.More(); {
		operation := &Operation{Return: never}
		if err := lines.Decode(operation); err != nil {
			log.Fatal(err)
		}
		operations = append(operations, operation)
	}
	return operations
}

func fromEvents(text string, format *regexp.Regexp) (operations []*Operation) {
	open := map[string]*Operation{}
	for time, match := range format.FindAllStringSubmatch(text, -1) {
		event := map[string]string{}
		for index, name := range format.SubexpNames() {
			event[name] = match[index]
		}
		switch event["type"] {
		case "invoke":
			it := &Operation{Op: event["op"], Key: event["key"], From: Text(event["from"]), Value: Text(event["value"])}
			it.Call, it.Return = int64(time), never
			open[event["client"]] = it
			operations = append(operations, it)
		case "ok", "fail":
			it := open[event["client"]]
			it.Output, it.Ok, it.Return = Text(event["value"]), event["type"] == "ok", int64(time)
		}
	}
	return operations
}
