// This program reads a JSON list of runs, and prints their checkpoints by kind. With the argument "json", it prints
// the projections instead. Tests build it with earlier commits.
package main

import (
	"encoding/json"
	"log"
	"os"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
)

func main() {
	var runs [][][]byte
	if err := json.NewDecoder(os.Stdin).Decode(&runs); err != nil {
		log.Fatal(err)
	}
	checkpoints := map[projection.Kind][][]byte{}
	for kind := projection.KindTranscript; kind <= projection.KindOutline; kind++ {
		for _, run := range runs {
			fold := projection.New(kind)
			for i, raw := range run {
				fold.Apply(event.Record{Offset: event.Offset(i), Time: event.Time(1000 + i), Raw: raw})
			}
			data, err := fold.MarshalBinary()
			if err != nil {
				log.Fatal(err)
			}
			if slices.Contains(os.Args, "json") {
				data = fold.AppendJSON(nil)
			}
			checkpoints[kind] = append(checkpoints[kind], data)
		}
	}
	if err := json.NewEncoder(os.Stdout).Encode(checkpoints); err != nil {
		log.Fatal(err)
	}
}
