// This program reads a JSON list of runs, and prints their checkpoints by kind. With the number of a kind as its argument,
// it prints the projections of that kind instead. Tests build it with earlier commits.
package main

import (
	"encoding/json"
	"log"
	"os"
	"strconv"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
)

func main() {
	var runs [][][]byte
	check(json.NewDecoder(os.Stdin).Decode(&runs))
	results := map[projection.Kind][][]byte{}
	if len(os.Args) > 1 {
		number, err := strconv.Atoi(os.Args[1])
		check(err)
		kind := projection.Kind(number)
		for _, run := range runs {
			results[kind] = append(results[kind], fold(kind, run).AppendJSON(nil))
		}
	} else {
		for kind := projection.KindTranscript; kind <= projection.KindOutline; kind++ {
			for _, run := range runs {
				checkpoint, err := fold(kind, run).MarshalBinary()
				check(err)
				results[kind] = append(results[kind], checkpoint)
			}
		}
	}
	check(json.NewEncoder(os.Stdout).Encode(results))
}

func fold(kind projection.Kind, run [][]byte) projection.Fold {
	f := projection.New(kind)
	for i, raw := range run {
		f.Apply(event.Record{Offset: event.Offset(i), Time: event.Time(1000 + i), Raw: raw})
	}
	return f
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
