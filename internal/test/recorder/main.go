// Recorder applies logs, and prints the state hash and the results of each entry. Input and output have one JSON object for
// each entry. A new log begins at the index 1.
//
// The tests of package fsm build this file within the source of each release. So it can use only what all releases have.
package main

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"log"
	"os"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/fsm"
)

func main() {
	var m *fsm.Machine
	for in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout); in.More(); {
		var line struct {
			Index       uint64
			Entry, Hash string
			Results     any
		}
		check(in.Decode(&line))
		entry, err := hex.DecodeString(line.Entry)
		check(err)
		if line.Index == 1 {
			if m != nil {
				check(m.Close())
			}
			m, err = fsm.Open(fsm.Config{InMemory: true, Fatal: check})
			check(err)
		}
		line.Results = m.Apply(&raft.Log{Index: line.Index, Term: 1, Type: raft.LogCommand, Data: entry})
		_, hash := m.StateHash()
		line.Hash = fmt.Sprintf("%016x", hash)
		check(out.Encode(line))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
