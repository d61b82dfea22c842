// Reads histories of single keys from standard input, each a JSON list of calls as
// test/support/linearizability/history.ts has them. Prints porcupine's verdict on each: Ok, Illegal or Unknown.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"math"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

// The search doubles with each write that nobody heard the end of.
const searchTimeMax = 5 * time.Second

// A key that does not exist has version 0.
type key struct {
	Value   string
	Version int
}

type call struct {
	Op struct {
		Kind, Value string
		Expected    *string
	}
	StartMs, EndMs float64
	// Nil if the client got no answer.
	Result *struct {
		Deleted, Succeeded bool
		Seen               key
	}
}

func step(state, input, _ any) (bool, any) {
	before, c := state.(key), input.(call)
	exists, unanswered := before.Version > 0, c.Result == nil
	written := key{c.Op.Value, before.Version + 1}
	switch c.Op.Kind {
	case "put":
		return true, written
	case "get":
		return unanswered || c.Result.Seen == before, before
	case "delete":
		return unanswered || c.Result.Deleted == exists, key{}
	case "cas":
		holds := !exists
		if c.Op.Expected != nil {
			holds = exists && before.Value == *c.Op.Expected
		}
		if holds {
			return unanswered || c.Result.Succeeded, written
		}
		return unanswered || !c.Result.Succeeded, before
	}
	panic("expected put, get, delete or cas, not " + c.Op.Kind)
}

func main() {
	model := porcupine.Model{Init: func() any { return key{} }, Step: step}
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var calls []call
		if err := input.Decode(&calls); err != nil {
			log.Fatal(err)
		}
		operations := make([]porcupine.Operation, len(calls))
		for at, c := range calls {
			// A call without an answer may take effect after all others, which is as good as never.
			operations[at] = porcupine.Operation{Input: c, Call: int64(c.StartMs * 1e6), Return: math.MaxInt64}
			if c.Result != nil {
				operations[at].Return = int64(c.EndMs * 1e6)
			}
		}
		fmt.Println(porcupine.CheckOperationsTimeout(model, operations, searchTimeMax))
	}
}
