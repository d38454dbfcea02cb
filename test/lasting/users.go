package lasting

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/sleep"
	"github.com/runlog/runlog/internal/test/await"
)

// Config says how users reach a cluster.
type Config struct {
	Servers []string            // each user begins with the first
	Web     func() *http.Client // returns the connections of one user
	Pause   time.Duration       // between two appends
}

// Users are a writer, a host with its jobs, and a live reader of each kind.
type Users struct {
	t   testing.TB
	cfg Config

	events, jobs, finished atomic.Int64 // what the cluster has acknowledged
	results                atomic.Int64 // 1 when the awaited run has ended
	readers                []*reader
	done                   sync.Map // has each job and step that the host has begun

	ctx     context.Context
	end     context.CancelFunc
	running sync.WaitGroup
}

// The writer appends to the feed. A reader waits for the end of the awaited run.
const (
	feed    = "feed"
	awaited = "awaited"
)

// large does not fit into one packet.
var large = strings.Repeat("x", 3000)

// Start starts the users, and returns when they are being served. They work until the test ends.
func Start(t testing.TB, cfg Config) *Users {
	u := &Users{t: t, cfg: cfg}
	u.ctx, u.end = context.WithCancel(t.Context())
	t.Cleanup(u.Stop)
	writer, creator, host := u.client(cfg.Web()), u.client(cfg.Web()), u.client(cfg.Web())
	u.append(writer, awaited, 0, `{"type":"RUN_STARTED"}`)
	u.append(writer, feed, 0, `{"type":"RUN_STARTED"}`)
	u.events.Store(1)
	u.startReaders()
	u.running.Go(func() { u.write(writer) })
	u.running.Go(func() { u.createJobs(creator) })
	u.running.Go(func() {
		h := steps.Host{Agent: "job"}
		h.Logger = slog.New(slog.DiscardHandler)
		u.check("the host", h.Serve(u.ctx, host, u.agent))
	})
	await.Until(t, "a job has finished", func() bool { return u.finished.Load() > 0 })
	return u
}

// Stop ends the work of the users.
func (u *Users) Stop() {
	u.end()
	u.running.Wait()
}

// client returns a client with the default time limits.
func (u *Users) client(web *http.Client) *client.Client {
	c, err := client.New(client.Config{Servers: u.cfg.Servers, HTTPClient: web})
	if err != nil {
		u.t.Fatal(err)
	}
	return c
}

func (u *Users) check(who string, err error) {
	if err != nil && u.ctx.Err() == nil {
		u.t.Errorf("%s has given up: %v", who, err)
		u.end()
	}
}

// persist repeats a write until it has a response.
func (u *Users) persist(write func() error) {
	err := write()
	for u.ctx.Err() == nil && (errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrOutcomeUnknown)) {
		err = write()
	}
	u.check("a writer", err)
}

// append writes the nth event of a run.
func (u *Users) append(c *client.Client, run event.RunID, n int64, raw string) {
	batch := event.Batch{Run: run, Producer: &event.Producer{ID: "p", Seq: uint64(n)}, Events: []event.Event{{Raw: []byte(raw)}}}
	u.persist(func() error {
		_, err := c.Append(u.ctx, batch)
		return err
	})
}

func (u *Users) write(c *client.Client) {
	for n := u.events.Load(); sleep.For(u.ctx, u.cfg.Pause) == nil; n = u.events.Add(1) {
		value := ""
		if n%10 == 0 {
			value = large
		}
		u.append(c, feed, n, `{"type":"CUSTOM","name":"tick","value":"`+value+`"}`)
	}
}

func (u *Users) createJobs(c *client.Client) {
	for n := int64(0); sleep.For(u.ctx, 2*time.Second) == nil; n = u.jobs.Add(1) {
		id := fmt.Sprint("job-", n)
		u.persist(func() error {
			_, err := c.CreateRun(u.ctx, client.NewRun{RunID: event.RunID(id), IdempotencyKey: id, Agent: "job"})
			return err
		})
	}
}

// agent is the work of one job. Its host lives, so nothing may begin twice.
func (u *Users) agent(ctx context.Context, run event.Run) error {
	begin := func(what string) {
		if _, again := u.done.LoadOrStore(what, true); again {
			u.t.Errorf("a living host keeps its run, but %s has begun again", what)
		}
	}
	begin(string(run.RunID))
	for range 3 {
		_, err := steps.Do(ctx, "work", func(ctx context.Context, s *steps.Step) (string, error) {
			begin(s.Key)
			return large, sleep.For(ctx, 1500*time.Millisecond)
		})
		if err != nil {
			u.check(string(run.RunID), err)
			return err
		}
	}
	u.finished.Add(1)
	return nil
}
