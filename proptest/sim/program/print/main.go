// Command print prints the first job of some seeds, each as one line of JSON: {"seed":0,"job":{…}}.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"

	"github.com/runlog/runlog/proptest/sim/program"
)

func main() {
	first := flag.Uint64("first", 0, "the first seed")
	count := flag.Uint64("count", 10, "the number of seeds")
	text := flag.Bool("text", false, "print the jobs for people")
	var without program.Features
	flag.Var(&without, "without", fmt.Sprint("leave out some of ", program.AllFeatures(), ", separated by commas"))
	flag.Parse()

	for seed := *first; seed < *first+*count; seed++ {
		job := program.New(seed, without).Job()
		if *text {
			fmt.Printf("seed %d: %v\n", seed, job)
		} else if err := json.NewEncoder(os.Stdout).Encode(map[string]any{"seed": seed, "job": job}); err != nil {
			log.Fatal(err)
		}
	}
}
