package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"maps"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
)

// message is an assignment, a release, the start or the drain of a serving host, or the response to a request.
type message struct {
	Job          int
	RunID        event.RunID
	Program      []instruction
	LeaseMs      int64
	MaxTakeovers int
	Release      bool
	Serve        *serveOptions
	Drain        *struct{ WithinMs int64 }
	ID           int64
	Word         string
}

type serveOptions struct {
	Agent, Prefix, Version    string
	Concurrency, MaxTakeovers int
	LeaseMs                   int64
	Result, Declared          bool
	Summarize                 *struct{ AboveChars, KeepChars int }
}

func connect() *client.Client {
	// On a busy machine, the suite's proxy needs more than the default time for an attempt.
	c, err := client.New(client.Config{Servers: os.Args[1:], RetryFor: time.Minute, AttemptTimeout: 30 * time.Second})
	if err != nil {
		log.Fatal(err)
	}
	return c
}

func main() {
	c := connect()
	releases := map[int]context.CancelFunc{}
	drains := map[int]func(time.Duration){}
	for input := json.NewDecoder(os.Stdin); ; {
		var m message
		if input.Decode(&m) != nil {
			return
		}
		switch {
		case m.Program != nil:
			ctx, release := context.WithCancel(context.Background())
			releases[m.Job] = release
			go job(m.Job).record(ctx, c, m)
		case m.Release:
			releases[m.Job]()
		case m.Serve != nil:
			drains[m.Job] = serve(job(m.Job), *m.Serve)
		case m.Drain != nil:
			drains[m.Job](time.Duration(m.Drain.WithinMs) * time.Millisecond)
		default:
			if response, ok := requests.LoadAndDelete(m.ID); ok {
				response.(chan string) <- m.Word
			}
		}
	}
}

// job is the work of this host on one run.
type job int

type details map[string]any

// given removes the fields that the other languages leave out.
func (d details) given() details {
	maps.DeleteFunc(d, func(_ string, v any) bool { return v == "" || v == 0 || v == event.RunID("") })
	return d
}

var (
	requests   sync.Map // a channel for the response, by the id of the request
	requestIDs atomic.Int64
	output     = log.New(os.Stdout, "", 0)
)

func (j job) tell(kind string, d details) {
	d["job"], d["kind"] = j, kind
	output.Printf("%s", encode(d))
}

func (j job) ask(ctx context.Context, kind string, d details) (string, error) {
	id, response := requestIDs.Add(1), make(chan string, 1)
	requests.Store(id, response)
	d["id"] = id
	j.tell(kind, d)
	select {
	case word := <-response:
		return word, nil
	case <-ctx.Done():
		j.tell("stopped", d)
		return "", context.Cause(ctx)
	}
}

func encode(d details) []byte {
	text, err := json.Marshal(d)
	if err != nil {
		log.Fatal(err)
	}
	return text
}

func (j job) record(ctx context.Context, c *client.Client, m message) {
	t := client.Takeover{Holder: event.HolderID(fmt.Sprint("go-", j)), LeaseMs: m.LeaseMs, Wait: time.Minute, Retries: true}
	h, err := c.Takeover(context.WithoutCancel(ctx), m.RunID, t)
	if err == nil {
		err = steps.Config{MaxTakeovers: m.MaxTakeovers}.Run(ctx, h, func(ctx context.Context) error {
			j.tell("called", details{"epoch": h.Epoch()})
			return j.perform(ctx, m.Program)
		})
	}
	j.tell("done", details{"status": statusOf(err), "error": fmt.Sprint(err)})
}

// statusOf says in the words of the other packages how Run has ended. Run does not tell "waiting" from "completed".
func statusOf(err error) string {
	switch {
	case err == nil:
		return "completed"
	case errors.Is(err, client.ErrReleased):
		return "released"
	case errors.Is(err, client.ErrRunTimeout):
		return "failed"
	case errors.Is(err, client.ErrCancelRequested):
		return "cancelled"
	case errors.Is(err, event.ErrFenced):
		return "fenced"
	case errors.Is(err, event.ErrRunEnded):
		return "ended"
	}
	return "failed"
}
