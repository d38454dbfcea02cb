package client_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
)

// lines returns a source with these lines. opened counts how often it was opened.
func lines(opened *atomic.Int64, list ...string) client.Source {
	return func() (io.ReadCloser, error) {
		opened.Add(1)
		return io.NopCloser(strings.NewReader(strings.Join(list, "\n") + "\n")), nil
	}
}

// custom returns a CUSTOM event.
func custom(n int) string { return fmt.Sprintf(`{"type":"CUSTOM","name":"n","value":%d}`, n) }

const started = `{"type":"RUN_STARTED"}`

// log returns the events of f, one per line.
func (f *fakeRun) log() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	var b strings.Builder
	for _, e := range f.stored {
		b.Write(e)
		b.WriteByte('\n')
	}
	return b.String()
}

// TestReplay: events that the log lacks are appended at the epoch. Progress and result report them.
func TestReplay(t *testing.T) {
	t.Parallel()
	f := newFakeRun()
	f.epoch = 7
	var opened atomic.Int64
	var progress []client.ReplayProgress
	result, err := newClient(t, deadServer(t), serve(t, f.ServeHTTP)).Replay(t.Context(), "r", 7, lines(&opened, started, custom(1), custom(2)),
		func(p client.ReplayProgress) { progress = append(progress, p) })
	if err != nil {
		t.Fatal(err)
	}
	if result != (client.ReplayResult{Matched: 1, Appended: 2, Tail: 3}) {
		t.Errorf("%+v", result)
	}
	if n := len(progress); n == 0 || progress[n-1] != (client.ReplayProgress{Through: 3, Appended: 2, Tail: 3}) {
		t.Errorf("%+v", progress)
	}
	if s := f.await(t, "POST events"); !strings.HasPrefix(s, "POST events 7/") {
		t.Error(s)
	}
}

// TestReplayForms: the source may have any form that package eventfile reads.
func TestReplayForms(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"\xef\xbb\xbf" + started + "\r\n" + custom(1) + "\r\n", "[" + started + "," + custom(1) + "]", "data: " + started + "\n\ndata: " + custom(1) + "\n\n",
	} {
		f := newFakeRun()
		source := func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(text)), nil }
		result, err := newClient(t, serve(t, f.ServeHTTP)).Replay(t.Context(), "r", 1, source, nil)
		if err != nil || result.Matched != 1 || f.log() != started+"\n"+custom(1)+"\n" {
			t.Errorf("%q: %+v, %v", text, result, err)
		}
	}
}

// TestReplayLarge: a long stream is sent in requests that are small enough for the default limits of proxies.
func TestReplayLarge(t *testing.T) {
	t.Parallel()
	f := newFakeRun()
	list := []string{started}
	for range 30 {
		list = append(list, `{"type":"CUSTOM","name":"n","value":"`+strings.Repeat("x", 100<<10)+`"}`)
	}
	var opened atomic.Int64
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength < 0 || r.ContentLength > 1<<20 {
			t.Errorf("a request of %d bytes", r.ContentLength)
		}
		f.ServeHTTP(w, r)
	})
	if _, err := newClient(t, url).Replay(t.Context(), "r", 1, lines(&opened, list...), nil); err != nil || f.log() != strings.Join(list, "\n")+"\n" {
		t.Errorf("%d events stored, %v", len(f.stored), err)
	}
}

// TestReplayDisturbed: after any failure of a request the replay continues. No event is lost or repeated, and
// the source is read only once.
func TestReplayDisturbed(t *testing.T) {
	t.Parallel()
	written := func(f *fakeRun, r *http.Request) { f.ServeHTTP(httptest.NewRecorder(), r) }
	for name, disturb := range map[string]func(f *fakeRun, w http.ResponseWriter, r *http.Request){
		"hang up":        func(_ *fakeRun, w http.ResponseWriter, r *http.Request) { hangUp(w, r) },
		"write, hang up": func(f *fakeRun, w http.ResponseWriter, r *http.Request) { written(f, r); hangUp(w, r) },
		"unavailable": func(_ *fakeRun, w http.ResponseWriter, r *http.Request) {
			refuse(http.StatusServiceUnavailable, "unavailable", nil)(w, r)
		},
		"unknown, written": func(f *fakeRun, w http.ResponseWriter, r *http.Request) {
			written(f, r)
			refuse(http.StatusGatewayTimeout, "outcome_unknown", nil)(w, r)
		},
		"unknown": func(_ *fakeRun, w http.ResponseWriter, r *http.Request) {
			refuse(http.StatusGatewayTimeout, "outcome_unknown", nil)(w, r)
		},
		"silence": func(_ *fakeRun, _ http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
		},
		"write, silence": func(f *fakeRun, _ http.ResponseWriter, r *http.Request) { written(f, r); <-r.Context().Done() },
		"somebody else's event": func(f *fakeRun, w http.ResponseWriter, r *http.Request) {
			f.mu.Lock()
			f.stored, f.tail = append(f.stored, []byte(custom(9))), f.tail+1
			f.mu.Unlock()
			f.ServeHTTP(w, r)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *bubble) {
				f := newFakeRun()
				var opened, appends atomic.Int64
				url := b.serve(func(w http.ResponseWriter, r *http.Request) {
					if r.Method == http.MethodPost && appends.Add(1)%2 == 1 {
						disturb(f, w, r)
						return
					}
					f.ServeHTTP(w, r)
				})
				result, err := b.client(url).Replay(t.Context(), "r", 1, lines(&opened, started, custom(1), custom(2), custom(3)), nil)
				got := strings.ReplaceAll(f.log(), custom(9)+"\n", "")
				if err != nil || got != strings.Join([]string{started, custom(1), custom(2), custom(3)}, "\n")+"\n" || opened.Load() != 1 {
					t.Errorf("%+v, %v, opened %d times, the log is\n%s", result, err, opened.Load(), f.log())
				}
			})
		})
	}
}

// TestReplayRefused: a refusal ends the replay, before the first event and in the middle.
func TestReplayRefused(t *testing.T) {
	t.Parallel()
	fenced := refuse(http.StatusConflict, "fenced", map[string]any{"epoch": 1, "currentEpoch": 2})
	for name, prepare := range map[string]func(*fakeRun){
		"at the start": func(f *fakeRun) { f.epoch = 2 },
		"by an append": func(f *fakeRun) { f.fault("POST events", fenced) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFakeRun()
			prepare(f)
			var opened atomic.Int64
			_, err := newClient(t, serve(t, f.ServeHTTP)).Replay(t.Context(), "r", 1, lines(&opened, started, custom(1)), nil)
			var fenced *event.Fenced
			if !errors.As(err, &fenced) || fenced.CurrentEpoch != 2 || opened.Load() != 1 {
				t.Errorf("%v, opened %d times", err, opened.Load())
			}
		})
	}
}

// TestReplayDiverged: nothing is written after a difference, and the error describes the difference.
func TestReplayDiverged(t *testing.T) {
	t.Parallel()
	f := newFakeRun()
	f.stored, f.tail = append(f.stored, []byte(`{"type":"STEP_STARTED","stepName":"a"}`)), 2
	var opened atomic.Int64
	_, err := newClient(t, serve(t, f.ServeHTTP)).Replay(t.Context(), "r", 1, lines(&opened, started, `{"type":"STEP_STARTED","stepName":"b"}`, custom(1)), nil)
	var diverged *event.Diverged
	if !errors.As(err, &diverged) || diverged.Offset != 1 || diverged.Field != "stepName" || len(f.writes()) > 0 {
		t.Errorf("%v; written: %v", err, f.writes())
	}
}

// TestReplayLetsGo: a rejected replay closes its source, even while the agent sends nothing.
func TestReplayLetsGo(t *testing.T) {
	t.Parallel()
	f := newFakeRun()
	f.epoch = 2
	r, w := io.Pipe()
	_, err := newClient(t, serve(t, f.ServeHTTP)).Replay(t.Context(), "r", 1, func() (io.ReadCloser, error) { return r, nil }, nil)
	if !errors.Is(err, event.ErrFenced) {
		t.Error(err)
	}
	if _, err := io.WriteString(w, "{}\n"); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("the source is still read: %v", err)
	}
}

// TestReplayGivesUp: without a working server the replay ends, and the error says whether events were appended.
func TestReplayGivesUp(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		h      http.HandlerFunc
		before int // number of appends that succeed first
		err    error
	}{
		"unavailable":               {refuse(http.StatusServiceUnavailable, "unavailable", nil), 0, client.ErrUnavailable},
		"unknown":                   {refuse(http.StatusGatewayTimeout, "outcome_unknown", nil), 0, client.ErrOutcomeUnknown},
		"unavailable in the middle": {refuse(http.StatusServiceUnavailable, "unavailable", nil), 1, client.ErrOutcomeUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *bubble) {
				f := newFakeRun()
				r, w := io.Pipe()
				go io.WriteString(w, started+"\n"+custom(1)+"\n")
				var appends atomic.Int64
				url := b.serve(func(w2 http.ResponseWriter, r *http.Request) {
					if r.Method == http.MethodPost && int(appends.Add(1)) > c.before {
						c.h(w2, r)
						return
					}
					f.ServeHTTP(w2, r)
					if r.Method == http.MethodPost {
						go io.WriteString(w, custom(2)+"\n")
					}
				})
				_, err := b.client(url).Replay(t.Context(), "r", 1, func() (io.ReadCloser, error) { return r, nil }, nil)
				if !errors.Is(err, c.err) || c.err != client.ErrOutcomeUnknown && errors.Is(err, client.ErrOutcomeUnknown) {
					t.Error(err)
				}
			})
		})
	}
}

// TestReplaySourceFails: an error of the source ends the replay.
func TestReplaySourceFails(t *testing.T) {
	t.Parallel()
	f := newFakeRun()
	broken := errors.New("the disk is gone")
	c := newClient(t, serve(t, f.ServeHTTP))
	for name, source := range map[string]client.Source{
		"open": func() (io.ReadCloser, error) { return nil, broken },
		"read": func() (io.ReadCloser, error) {
			return io.NopCloser(io.MultiReader(strings.NewReader(started+"\n"), failing{broken})), nil
		},
	} {
		if _, err := c.Replay(t.Context(), "r", 1, source, nil); !errors.Is(err, broken) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

type failing struct{ err error }

func (f failing) Read([]byte) (int, error) { return 0, f.err }

// TestHandleReplayLive: a replay stays open while the agent is running. Other writes wait for its end, then
// continue with the handle's next sequence number.
func TestHandleReplayLive(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		f := newFakeRun()
		h := start(t, b.client(b.serve(f.ServeHTTP)))
		r, w := io.Pipe()
		through := make(chan uint64, 10)
		done := make(chan error)
		go func() {
			_, err := h.Replay(t.Context(), func() (io.ReadCloser, error) { return r, nil }, func(p client.ReplayProgress) { through <- p.Through })
			done <- err
		}()
		for i := range uint64(3) {
			if _, err := io.WriteString(w, []string{started, custom(1), custom(2)}[i]+"\n"); err != nil {
				t.Fatal(err)
			}
			if n := <-through; n != i+1 {
				t.Fatalf("through %d after %d", n, i+1)
			}
		}
		if _, err := h.Append(briefly(t), text("1")); !errors.Is(err, client.ErrUnavailable) {
			t.Error(err)
		}
		w.Close()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if _, err := h.Append(t.Context(), text("2")); err != nil {
			t.Fatal(err)
		}
		want(t, f.writes(), "1/ ["+custom(1)+"]", "1/ ["+custom(2)+"]", "1/0 "+a2)
	})
}
