package client_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/tier"
)

// numberedLog is a server that remembers the appends of producers, so that it recognises duplicates. It takes single
// requests and, through the test's handler, streams.
type numberedLog struct {
	mu       sync.Mutex
	written  map[string]int // by run and number
	singles  atomic.Int64
	streamed atomic.Int64
}

func (l *numberedLog) write(run, seq string) (duplicate bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.written[run+" "+seq]++
	return l.written[run+" "+seq] > 1
}

// server returns a server whose POST /v1/append is handled by stream.
func (l *numberedLog) server(stream http.HandlerFunc) http.HandlerFunc {
	if l.written == nil {
		l.written = map[string]int{}
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /v1/runs/{run}/events", func(w http.ResponseWriter, r *http.Request) {
		l.singles.Add(1)
		seq, _ := strconv.Atoi(r.Header.Get("Producer-Seq"))
		appended(seq, seq+1, l.write(r.PathValue("run"), strconv.Itoa(seq)))(w, r)
	})
	mux.HandleFunc("POST /v1/append", stream)
	return mux.ServeHTTP
}

// streamServer serves a stream. respond returns the response to a line, or "" for none. After the first "", the stream is silent.
func streamServer(respond func(id json.Number, run string, seq int) string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		rc := http.NewResponseController(w)
		_ = rc.EnableFullDuplex()
		w.WriteHeader(http.StatusOK)
		_ = rc.Flush()
		silent := false
		in := bufio.NewScanner(r.Body)
		for number := 1; in.Scan(); number++ {
			if silent {
				continue
			}
			out := "\n"
			if len(in.Bytes()) > 0 {
				var line struct {
					ID          json.Number
					RunID       string
					ProducerSeq int
				}
				if err := json.Unmarshal(in.Bytes(), &line); err != nil || line.ID.String() != strconv.Itoa(number) {
					panic(fmt.Sprintf("line %d has the id %s: %v", number, line.ID, err))
				}
				out = respond(line.ID, line.RunID, line.ProducerSeq)
				silent = out == ""
			}
			_, _ = io.WriteString(w, out)
			_ = rc.Flush()
		}
	}
}

// writeAll appends from 20 writers, each to its own run, until enough of them succeeded. Every append must succeed once.
func writeAll(t *testing.T, l *numberedLog, enough func() bool, c *client.Client) {
	t.Helper()
	var total atomic.Int64
	var writing sync.WaitGroup
	for w := range 20 {
		writing.Go(func() {
			for seq := uint64(0); seq < 20 || !enough(); seq++ {
				b := batch(1)
				b.Run, b.Producer = event.RunID(fmt.Sprint("r", w)), &event.Producer{ID: "p", Seq: seq}
				got, err := c.Append(context.Background(), b)
				if err != nil || got.FirstOffset != event.Offset(seq) {
					t.Errorf("append %d of writer %d: %+v, %v", seq, w, got, err)
					return
				}
				total.Add(1)
			}
		})
	}
	writing.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.written) != int(total.Load()) {
		t.Errorf("%d appends succeeded, the log has %d", total.Load(), len(l.written))
	}
}

// Many appends at the same time use a stream, as soon as it works.
func TestAppendsShareAStream(t *testing.T) {
	t.Parallel()
	l := &numberedLog{}
	url := serve(t, l.server(streamServer(func(id json.Number, run string, seq int) string {
		l.streamed.Add(1)
		return fmt.Sprintf(`{"id":%s,"firstOffset":%d,"tail":%d,"duplicate":%t,"token":"t1"}`+"\n", id, seq, seq+1, l.write(run, strconv.Itoa(seq)))
	})))
	writeAll(t, l, func() bool { return l.streamed.Load() > 100 }, newClient(t, url))
}

// Servers that do not know streams, and proxies that hold data back, get single requests. Nothing is lost or written twice.
func TestAppendsWithoutAStream(t *testing.T) {
	t.Parallel()
	for name, stream := range map[string]http.HandlerFunc{
		"an unknown route":           refuse(http.StatusNotFound, "not_found", nil),
		"another method":             refuse(http.StatusMethodNotAllowed, "method_not_allowed", nil),
		"a page of a proxy":          func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "<html>") },
		"a proxy that waits for all": func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *bubble) {
				l, tried := &numberedLog{}, atomic.Int64{}
				url := b.serve(l.server(counted(&tried, stream)))
				writeAll(t, l, func() bool { return tried.Load() > 0 }, b.client(url))
				if tried.Load() != 1 {
					t.Errorf("%d attempts to open a stream", tried.Load())
				}
			})
		})
	}
}

// If responses stop to come, the appends are repeated as single requests. The server recognises those that it has.
func TestAppendsLeaveASilentStream(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		l := &numberedLog{}
		url := b.serve(l.server(streamServer(func(id json.Number, run string, seq int) string {
			duplicate := l.write(run, strconv.Itoa(seq))
			if l.streamed.Add(1) > 50 {
				return ""
			}
			return fmt.Sprintf(`{"id":%s,"firstOffset":%d,"tail":%d,"duplicate":%t}`+"\n", id, seq, seq+1, duplicate)
		})))
		writeAll(t, l, func() bool { return l.streamed.Load() > 50 && l.singles.Load() > 100 }, b.client(url))
	})
}

// If a server takes lines but has no leader for them, the appends go to another server. The stream is not used again.
func TestAppendsLeaveAStreamAfterAFailure(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		l, held := &numberedLog{}, atomic.Int64{}
		first := b.serve(l.server(streamServer(func(id json.Number, run string, seq int) string {
			if l.streamed.Add(1) > 50 {
				held.Add(1)
				return "\n" // the server works, but there is no response yet
			}
			return fmt.Sprintf(`{"id":%s,"firstOffset":%d,"tail":%d,"duplicate":%t}`+"\n", id, seq, seq+1, l.write(run, strconv.Itoa(seq)))
		})))
		second := b.serve(l.server(refuse(http.StatusNotFound, "not_found", nil)))
		writeAll(t, l, func() bool { return held.Load() > 0 && l.singles.Load() > 1000 }, b.client(first, second))
		if held.Load() > 40 { // 20 writers have one append at a time
			t.Errorf("%d appends waited for the first server", held.Load())
		}
	})
}

// A server that cannot read a line's id responds with the line's number. This rejects only that append. The others of the
// stream, which have no producer, are not repeated.
func TestStreamedLineWithoutID(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	l := &numberedLog{}
	var opened, rejected atomic.Int64
	url := serve(t, l.server(counted(&opened, streamServer(func(number json.Number, run string, _ int) string {
		if l.streamed.Add(1)%50 == 25 && rejected.Add(1) <= 3 {
			return fmt.Sprintf(`{"line":%s,"problem":{"type":"urn:runlog:problem:overloaded","title":"x","status":429,"detail":"x","code":"overloaded"}}`+"\n", number)
		}
		l.write(run, "0")
		return fmt.Sprintf(`{"id":%s,"firstOffset":0,"tail":1,"duplicate":false}`+"\n", number)
	}))))
	c := newClient(t, url)
	var writing sync.WaitGroup
	for w := range 20 {
		writing.Go(func() {
			for n := 0; rejected.Load() < 3; n++ {
				b := batch(1)
				b.Run = event.RunID(fmt.Sprintf("r%d-%d", w, n))
				if _, err := c.Append(context.Background(), b); err != nil {
					t.Errorf("append to %s: %v", b.Run, err)
					return
				}
			}
		})
	}
	writing.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	for run, times := range l.written {
		if times != 1 {
			t.Errorf("%s was written %d times", run, times)
		}
	}
	if opened.Load() != 1 {
		t.Errorf("%d streams were opened", opened.Load())
	}
}

// An append in a stream returns the errors of a single request.
func TestStreamedErrors(t *testing.T) {
	t.Parallel()
	l := &numberedLog{}
	problem := func(status int, code, more string) string {
		return fmt.Sprintf(`"problem":{"type":"urn:runlog:problem:%s","title":"x","status":%d,"detail":"x","code":"%s"%s}}`+"\n", code, status, code, more)
	}
	url := serve(t, l.server(streamServer(func(id json.Number, run string, seq int) string {
		l.streamed.Add(1)
		start := fmt.Sprintf(`{"id":%s,`, id)
		switch run {
		case "fenced":
			return start + problem(409, event.CodeFenced, `,"epoch":1,"currentEpoch":2`)
		case "unknown":
			return start + problem(504, "outcome_unknown", "")
		case "bad":
			return start + problem(400, "bad_request", "")
		}
		return start + fmt.Sprintf(`"firstOffset":%d,"tail":%d,"duplicate":%t}`+"\n", seq, seq+1, l.write(run, strconv.Itoa(seq)))
	})))
	c := newClient(t, url)
	over := make(chan struct{})
	var writing sync.WaitGroup
	for w := range 10 { // keep the stream open
		writing.Go(func() {
			for seq := uint64(0); ; seq++ {
				select {
				case <-over:
					return
				default:
				}
				b := batch(1)
				b.Run, b.Producer = event.RunID(fmt.Sprint("r", w)), &event.Producer{ID: "p", Seq: seq}
				if _, err := c.Append(context.Background(), b); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	send := func(run event.RunID) (err error) {
		for before := l.singles.Load(); ; before = l.singles.Load() {
			b := batch(1)
			b.Run = run
			if _, err = c.Append(context.Background(), b); err != nil || l.streamed.Load() > 0 && before == l.singles.Load() {
				return err
			}
		}
	}
	var fenced *event.Fenced
	if err := send("fenced"); !errors.As(err, &fenced) || fenced.CurrentEpoch != 2 {
		t.Errorf("fenced: %v", err)
	}
	if err := send("unknown"); !errors.Is(err, client.ErrOutcomeUnknown) {
		t.Errorf("unknown: %v", err)
	}
	var p *client.Problem
	if err := send("bad"); !errors.As(err, &p) || p.Code != "bad_request" || p.Status != 400 {
		t.Errorf("bad: %v", err)
	}
	close(over)
	writing.Wait()
}
