package main

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// payloads returns a function that gives an event of that size a new text and returns it. It is the event that
// `runlog bench append` sends: its 16 letters compress to half of their size.
func payloads(size int) func() []byte {
	const head, tail = `{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"`, `"}`
	event := slices.Concat([]byte(head), make([]byte, max(size-len(head)-len(tail), 1)), []byte(tail))
	return func() []byte {
		var letters [8]byte
		for text := event[len(head) : len(event)-len(tail)]; len(text) > 0; text = text[copy(text, letters[:]):] {
			binary.LittleEndian.PutUint64(letters[:], rand.Uint64()&0x0f0f0f0f0f0f0f0f|0x4040404040404040)
		}
		return event
	}
}

// closedLoop calls each op again and again in its own goroutine, and counts the calls that succeed within d. The first fifth
// of the time, at most a second, is not measured. `runlog bench append` measures in the same way.
func closedLoop(ops []func() error, d time.Duration) point {
	var measuring, over atomic.Bool
	var failed atomic.Int64
	took := make([][]time.Duration, len(ops))
	var running sync.WaitGroup
	for i, op := range ops {
		running.Go(func() {
			for !over.Load() {
				began := time.Now()
				if op() != nil {
					failed.Add(1)
					time.Sleep(time.Millisecond)
				} else if measuring.Load() {
					took[i] = append(took[i], time.Since(began))
				}
			}
		})
	}
	time.Sleep(min(d/5, time.Second))
	began := time.Now()
	measuring.Store(true)
	time.Sleep(d)
	measuring.Store(false)
	elapsed := time.Since(began)
	over.Store(true)
	running.Wait()
	p := summarize(slices.Concat(took...), elapsed)
	p.Errors = failed.Load()
	return p
}
