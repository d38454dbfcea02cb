// This program reads a JSON list of runs, and prints their checkpoints by kind. A test builds it with earlier commits.
package main

import (
	"encoding/json"
	"log"
	"os"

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
			checkpoints[kind] = append(checkpoints[kind], data)
		}
	}
	if err := json.NewEncoder(os.Stdout).Encode(checkpoints); err != nil {
		log.Fatal(err)
	}
}
