// Command porcupine reads single-key histories from standard input, each a JSON list of calls in the format of
// test/framework/linearizability/history.ts. It prints porcupine's verdict on each: Ok, Illegal or Unknown.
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

// The search space doubles with each write whose outcome is unknown.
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
	// Nil if the client got no response.
	Result *struct {
		Deleted, Succeeded bool
		Seen               key
	}
}

func step(state, input, _ any) (bool, any) {
	before, c := state.(key), input.(call)
	exists, noResponse := before.Version > 0, c.Result == nil
	written := key{c.Op.Value, before.Version + 1}
	switch c.Op.Kind {
	case "put":
		return true, written
	case "get":
		return noResponse || c.Result.Seen == before, before
	case "delete":
		return noResponse || c.Result.Deleted == exists, key{}
	case "cas":
		holds := !exists
		if c.Op.Expected != nil {
			holds = exists && before.Value == *c.Op.Expected
		}
		if holds {
			return noResponse || c.Result.Succeeded, written
		}
		return noResponse || !c.Result.Succeeded, before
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
			// A call without a response may be linearized after all others, which is equivalent to having no effect.
			operations[at] = porcupine.Operation{Input: c, Call: int64(c.StartMs * 1e6), Return: math.MaxInt64}
			if c.Result != nil {
				operations[at].Return = int64(c.EndMs * 1e6)
			}
		}
		fmt.Println(porcupine.CheckOperationsTimeout(model, operations, searchTimeMax))
	}
}
