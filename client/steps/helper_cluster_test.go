package steps_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/testcluster"
)

// stage is three real nodes in virtual time, with a client and the id of one run.
type stage struct {
	*testing.T
	cluster *testcluster.Cluster
	client  *client.Client
	run     event.RunID

	transport *http.Transport
	appends   atomic.Int64
	// intercept, if it is set, handles the requests of the client. send passes one on.
	intercept atomic.Pointer[func(r *http.Request, send sender) (*http.Response, error)]
}

type sender = func(*http.Request) (*http.Response, error)

func onStage(t *testing.T, test func(*stage)) {
	testcluster.Run(t, func(t *testing.T, c *testcluster.Cluster) {
		s := &stage{T: t, cluster: c, run: "r", transport: c.Transport()}
		s.client = c.Client(client.Config{HTTPClient: &http.Client{Transport: s}})
		test(s)
	})
}

func isAppend(r *http.Request) bool {
	return r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/events")
}

func (s *stage) RoundTrip(r *http.Request) (*http.Response, error) {
	if isAppend(r) {
		s.appends.Add(1)
	}
	if f := s.intercept.Load(); f != nil {
		return (*f)(r, s.transport.RoundTrip)
	}
	return s.transport.RoundTrip(r)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// acquire starts the run, or takes it from its host.
func (s *stage) acquire() *client.Handle {
	run, err := s.client.Run(s.Context(), s.run, fresh)
	if errors.Is(err, event.ErrRunNotFound) {
		return must(s.client.Start(s.Context(), client.NewRun{RunID: s.run, Holder: "h1", TakeoverMs: new(int64(600_000))}))
	}
	holder := event.HolderID(fmt.Sprint("h", run.Epoch+1))
	return must(s.client.Takeover(s.Context(), s.run, client.Takeover{Holder: holder, Steal: &run.Epoch, Retries: true}))
}

// host runs an agent on a new host, and checks the result of Run.
func (s *stage) host(want error, agent func(context.Context) error) {
	s.Helper()
	if err := steps.Run(s.Context(), s.acquire(), agent); !errors.Is(err, want) {
		s.Fatalf("Run returned %v, want %v", err, want)
	}
}

// replace lets another host acquire the run, and waits until the agent is told to stop. The other host does nothing.
func (s *stage) replace(ctx context.Context) error {
	time.Sleep(time.Second) // for the live text
	s.acquire().Close()
	<-ctx.Done()
	return ctx.Err()
}

var fresh = client.View{Linearizable: true}

func (s *stage) state() event.Run { return must(s.client.Run(s.Context(), s.run, fresh)) }

func (s *stage) wantTranscript(want ...string) {
	s.Helper()
	s.wantLines(lines(must(s.client.Transcript(s.Context(), s.run, fresh)).Messages), want...)
}

func lines(messages []client.Message) (all []string) {
	for _, m := range messages {
		line := m.Role + ": " + m.Text()
		for _, c := range m.ToolCalls {
			line += fmt.Sprintf(" → %s(%s)", c.Function.Name, c.Function.Arguments)
		}
		all = append(all, line)
	}
	return all
}

// circumstances matches the fields of records that tell where and how long an attempt ran, and the cause of its error.
var circumstances = regexp.MustCompile(`,"host":"[^"]*"|,"stack":"[^"]*"|,"tookMs":\d+|,"(clock|cause)":\{[^}]*\}`)

// records returns the content of the run's step records, without the circumstances.
func (s *stage) records() (all []string) {
	for _, r := range must(s.client.StepRecords(s.Context(), s.run, fresh.Read)) {
		content := strings.TrimSuffix(strings.TrimPrefix(string(r.Raw), `{"type":"RAW","source":"runlog.record","event":`), "}")
		all = append(all, circumstances.ReplaceAllString(content, ""))
	}
	return all
}

func (s *stage) wantLines(got []string, want ...string) {
	s.Helper()
	if !slices.Equal(got, want) {
		s.Errorf("got\n%.2000s\nwant\n%.2000s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// returning is the function of a step with a fixed result.
func returning[T any](v T, err error) func(context.Context, *steps.Step) (T, error) {
	return func(context.Context, *steps.Step) (T, error) { return v, err }
}

// call runs a step that calls a tool once for each id.
func call(ctx context.Context, ids ...string) {
	must(steps.Do(ctx, "model", func(_ context.Context, s *steps.Step) (any, error) {
		for _, id := range ids {
			s.ToolCall(id, "f", nil)
		}
		return nil, nil
	}))
}

// store appends step records, as a host with another package does, and closes the handle.
func (s *stage) store(h *client.Handle, records ...string) {
	defer h.Close()
	for _, r := range records {
		must(h.Append(s.Context(), must(event.ParseEvent([]byte(`{"type":"RAW","source":"runlog.record","event":`+r+`}`)))))
	}
}
