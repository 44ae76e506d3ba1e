// Judges histories of one register with Porcupine, a checker that others wrote: one JSON history a line in the file that is
// named, one "true" (linearizable) or "false" a line on stdout. test/long/metadata/porcupine.test.ts compares them with our own verdicts.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"math"
	"os"

	"github.com/anishathalye/porcupine"
)

// operation is one call of a client. Return is null when its outcome is unknown.
type operation struct {
	Kind    string  `json:"kind"`
	Value   *string `json:"value"`
	OnValue *string `json:"onValue"`
	Call    int64   `json:"call"`
	Return  *int64  `json:"return"`
	OK      bool    `json:"ok"`
	Saw     *string `json:"saw"`
}

// absent is what a register holds that was never written, or deleted.
const absent = ""

func text(value *string) string {
	if value == nil {
		return absent
	}
	return *value
}

var register = porcupine.Model{
	Init: func() interface{} { return absent },
	Step: func(state, input, _ interface{}) (bool, interface{}) {
		held, op := state.(string), input.(operation)
		unknown := op.Return == nil
		switch op.Kind {
		case "get":
			return unknown || text(op.Saw) == held, held
		case "put":
			return unknown || op.OK, text(op.Value)
		case "cas", "delete":
			applies := held != absent
			if op.Kind == "cas" {
				applies = held == text(op.OnValue)
			}
			if !applies {
				return unknown || !op.OK, held
			}
			return unknown || op.OK, text(op.Value)
		}
		panic("unknown operation " + op.Kind)
	},
}

func main() {
	file, err := os.Open(os.Args[1])
	if err != nil {
		panic(err)
	}
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, 1<<24)
	out := bufio.NewWriter(os.Stdout)
	defer out.Flush()
	for lines.Scan() {
		var history []operation
		if err := json.Unmarshal(lines.Bytes(), &history); err != nil {
			panic(err)
		}
		calls := make([]porcupine.Operation, 0, len(history))
		for client, op := range history {
			end := int64(math.MaxInt64)
			if op.Return != nil {
				end = *op.Return
			}
			calls = append(calls, porcupine.Operation{ClientId: client, Input: op, Call: op.Call, Return: end})
		}
		fmt.Fprintln(out, porcupine.CheckOperations(register, calls))
	}
}
