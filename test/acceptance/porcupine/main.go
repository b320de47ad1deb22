// Checks a history of counter calls for linearizability. Reads a JSON array from
// standard input and prints Ok, Illegal or Unknown (timed out).
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

// A call adds Amount to the counter Id and returns its new value. A read adds 0.
type call struct {
	Id                         string
	Amount, Result, Start, End int64
}

var counters = porcupine.Model{
	Partition: func(history []porcupine.Operation) (parts [][]porcupine.Operation) {
		byId := map[string][]porcupine.Operation{}
		for _, operation := range history {
			id := operation.Input.(call).Id
			byId[id] = append(byId[id], operation)
		}
		for _, part := range byId {
			parts = append(parts, part)
		}
		return parts
	},
	Init: func() any { return int64(0) },
	Step: func(state, input, output any) (bool, any) {
		next := state.(int64) + input.(call).Amount
		return output.(int64) == next, next
	},
}

func main() {
	var calls []call
	if err := json.NewDecoder(os.Stdin).Decode(&calls); err != nil {
		log.Fatal(err)
	}
	history := make([]porcupine.Operation, len(calls))
	for i, each := range calls {
		history[i] = porcupine.Operation{Input: each, Output: each.Result, Call: each.Start, Return: each.End}
	}
	fmt.Print(porcupine.CheckOperationsTimeout(counters, history, 2*time.Minute))
}
