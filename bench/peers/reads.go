package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// The cases of reading. runlog keeps the newest 32 MiB of events in memory, and decompresses the others in each replay.
const (
	replayTokens  = "replay of 50,000 tokens"
	replayResults = "replay of 1,000 tool results"
	replayMore    = "replay of 4,000 tool results" // twice as much as runlog keeps in memory
	followLive    = "200 live readers"
)

var readCases = []string{replayTokens, replayResults, replayMore, followLive}

const (
	storedTokens  = 50_000
	storedResults = 1000
	resultBytes   = 16 << 10
	liveReaders   = 200
)

// readService is a system with one run.
type readService interface {
	// write appends events, and waits until all are acknowledged.
	write(ctx context.Context, events [][]byte) error
	// replay reads all events, and fails unless there are so many.
	replay(ctx context.Context, events int) error
	// follow starts a reader with its own connection to a node. It calls got for each new event.
	follow(ctx context.Context, node int, got func()) error
	// close ends all readers.
	close()
}

// runReads measures how many events readers get in a second. busy returns the processor time that the servers have used.
func runReads(ctx context.Context, s readService, w workload, busy func() time.Duration) (point, error) {
	defer s.close()
	ctx, cancel := context.WithTimeout(ctx, w.Duration+2*time.Minute)
	defer cancel()
	read, events, err := prepareRead(ctx, s, w.Read)
	if err != nil {
		return point{}, err
	}
	time.Sleep(time.Second) // the followers store the last events
	if err := read(); err != nil {
		return point{}, err
	}
	var took []time.Duration
	began, busyBefore := time.Now(), busy()
	for at := began; at.Sub(began) < w.Duration; at = time.Now() {
		if err := read(); err != nil {
			return point{}, err
		}
		took = append(took, time.Since(at))
	}
	elapsed := time.Since(began)
	p := summarize(took, elapsed)
	p.PerSecond *= float64(events)
	p.Cores = (busy() - busyBefore).Seconds() / elapsed.Seconds()
	return p, nil
}

// prepareRead returns the function that is measured, and how many events each call delivers.
func prepareRead(ctx context.Context, s readService, name string) (read func() error, events int, err error) {
	var all [][]byte
	switch name {
	case followLive:
		read, err = prepareLive(ctx, s)
		return read, liveReaders, err
	case replayTokens:
		for range storedTokens {
			all = append(all, token())
		}
	case replayResults:
		all, err = toolResults(storedResults)
	case replayMore:
		all, err = toolResults(4 * storedResults)
	}
	if err != nil {
		return nil, 0, err
	}
	for batch := range slices.Chunk(all, min(1000, 512<<10/len(all[0]))) {
		if err := s.write(ctx, batch); err != nil {
			return nil, 0, err
		}
	}
	return func() error { return s.replay(ctx, len(all)) }, len(all), nil
}

// prepareLive returns a function that writes a token, and waits until all readers have it.
func prepareLive(ctx context.Context, s readService) (func() error, error) {
	arrived := make(chan struct{}, liveReaders)
	for i := range liveReaders {
		if err := s.follow(ctx, i%3, func() { arrived <- struct{}{} }); err != nil {
			return nil, err
		}
	}
	return func() error {
		if err := s.write(ctx, [][]byte{token()}); err != nil {
			return err
		}
		for n := range liveReaders {
			select {
			case <-arrived:
			case <-ctx.Done():
				return fmt.Errorf("only %d readers got a token: %w", n, ctx.Err())
			}
		}
		return nil
	}, nil
}

func token() []byte {
	return fmt.Appendf(nil, `{"type":"TEXT_MESSAGE_CHUNK","messageId":"m","delta":" %04x"}`, rand.N(1<<16))
}

// toolResults returns n results with the source code of runlog, as a coding agent reads it.
func toolResults(n int) (events [][]byte, err error) {
	files, _ := filepath.Glob(filepath.Join("..", "..", "*", "*.go"))
	var code []byte
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		code = append(code, text...)
	}
	if len(code) < 1<<20 {
		return nil, errors.New("the source code of runlog is missing: run this command in bench/peers")
	}
	for i := range n {
		var content strings.Builder
		e := json.NewEncoder(&content)
		e.SetEscapeHTML(false)
		if err := e.Encode(string(code[i*resultBytes%(len(code)-resultBytes):][:resultBytes])); err != nil {
			return nil, err
		}
		events = append(events, fmt.Appendf(nil, `{"type":"TOOL_CALL_RESULT","messageId":"m%d","toolCallId":"c%[1]d","content":%s}`, i, strings.TrimSpace(content.String())))
	}
	return events, nil
}
