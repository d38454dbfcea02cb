package apitest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/accesskey"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/gateway/access"
)

// instantLog accepts everything at once, so that the benchmark measures only the gateway.
type instantLog struct{ *testNode }

func (instantLog) Propose(_ context.Context, cmd command.Command) (command.Result, error) {
	n := len(cmd.(*command.Append).Events)
	return command.Result{Appended: command.Appended{FirstOffset: 1, Tail: event.Offset(1 + n)}, Index: 123456}, nil
}

// discard is a ResponseWriter that drops everything.
type discard struct {
	h      http.Header
	status int
}

func (d *discard) Header() http.Header         { return d.h }
func (d *discard) Write(b []byte) (int, error) { return len(b), nil }
func (d *discard) WriteHeader(s int)           { d.status = s }

type rewind struct{ *bytes.Reader }

func (rewind) Close() error { return nil }

// BenchmarkAppendHandler measures one POST from routing to the written response, without net/http.
func BenchmarkAppendHandler(b *testing.B) {
	for _, batch := range []int{1, 10} {
		for _, producer := range []bool{false, true} {
			b.Run(fmt.Sprintf("batch=%d/producer=%v", batch, producer), func(b *testing.B) {
				n := newNode(b, event.LevelCurrent)
				benchmarkAppend(b, gateway.Config{Log: instantLog{n}, Reader: n, Cluster: n}, batch, producer, "")
			})
		}
	}
}

// BenchmarkSecureAppendHandler measures the same with access control.
func BenchmarkSecureAppendHandler(b *testing.B) {
	root, key := accesskey.New(), accesskey.New()
	grants, err := event.ParseGrants([]byte(`[{"may":["write"],"prefix":""}]`))
	if err != nil {
		b.Fatal(err)
	}
	n := newNode(b, event.LevelCurrent)
	n.commit(&command.CreateKey{ID: key.ID, Public: key.Public(), Grants: grants})
	for name, credential := range map[string]string{"root": root.Text(), "key": key.Text(), "ticket": ticketOf(b, key, `[{"may":["write"],"run":"01J000000000000000000000"}]`)} {
		b.Run(name, func(b *testing.B) {
			benchmarkAppend(b, gateway.Config{
				Log: instantLog{n}, Reader: n, Cluster: n, Keys: n, Access: access.New(access.Config{Roots: oneRoot{root}}),
			}, 1, false, credential)
		})
	}
}

func benchmarkAppend(b *testing.B, cfg gateway.Config, batch int, producer bool, credential string) {
	b.Helper()
	gw, err := gateway.New(cfg)
	if err != nil {
		b.Fatal(err)
	}
	one := `{"type":"TEXT_MESSAGE_CONTENT","messageId":"m-0123456789","delta":"` + strings.Repeat("x", 180) + `"}` + "\n"
	body := []byte(strings.Repeat(one, batch))
	req, err := http.NewRequest("POST", "/v1/runs/01J000000000000000000000/events", nil)
	if err != nil {
		b.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	if producer {
		req.Header.Set("Run-Epoch", "1")
		req.Header.Set("Producer-Id", "host-1")
		req.Header.Set("Producer-Epoch", "1")
		req.Header.Set("Producer-Seq", "17")
	}
	if credential != "" {
		req.Header.Set("Authorization", "Bearer "+credential)
	}
	ctx, cancel := context.WithCancel(b.Context()) // as net/http does
	defer cancel()
	req = req.WithContext(ctx)
	req.ContentLength = int64(len(body))
	r := rewind{bytes.NewReader(body)}
	w := &discard{h: http.Header{}}
	b.SetBytes(int64(len(body)))
	b.ReportAllocs()
	for b.Loop() {
		if _, err := r.Seek(0, io.SeekStart); err != nil {
			b.Fatal(err)
		}
		clear(w.h)
		req.Body = r
		gw.ServeHTTP(w, req)
	}
	if w.status != 200 {
		b.Fatal(w.status)
	}
}

// BenchmarkThreadMessages reads a thread with 5,000 runs, as a chat frontend does while its newest run continues.
func BenchmarkThreadMessages(b *testing.B) {
	h := start(b)
	n := h.node
	appendTo := func(run string, raws ...string) {
		batch := event.Batch{Run: event.RunID(run)}
		for _, raw := range raws {
			e, err := event.ParseEvent([]byte(raw))
			if err != nil {
				b.Fatal(err)
			}
			batch.Events = append(batch.Events, e)
		}
		if res, err := n.Propose(b.Context(), &command.Append{Batch: batch}); err != nil || res.Refusal != nil {
			b.Fatal(err, res.Refusal)
		}
	}
	const runs = 5000
	for i := range runs + 1 {
		run := fmt.Sprint("r", i)
		appendTo(run, fmt.Sprintf(`{"type":"RUN_STARTED","threadId":"t","runId":%q,"input":{"messages":[{"id":"u%d","role":"user","content":"%s"}]}}`, run, i, strings.Repeat("question ", 10)),
			fmt.Sprintf(`{"type":"TEXT_MESSAGE_START","messageId":"m%d","role":"assistant"}`, i),
			fmt.Sprintf(`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m%d","delta":"%s"}`, i, strings.Repeat("an answer ", 20)))
		if i < runs {
			appendTo(run, fmt.Sprintf(`{"type":"TEXT_MESSAGE_END","messageId":"m%d"}`, i), `{"type":"RUN_FINISHED"}`)
		}
	}
	for _, path := range []string{"/v1/threads/t?messages=40", "/v1/threads/t"} {
		b.Run(strings.TrimPrefix(path, "/v1/threads/"), func(b *testing.B) {
			req, err := http.NewRequest("GET", path, nil)
			if err != nil {
				b.Fatal(err)
			}
			h.gw.ServeHTTP(&discard{h: http.Header{}}, req) // the first read is slower
			for b.Loop() {
				appendTo(fmt.Sprint("r", runs), `{"type":"CUSTOM","name":"n","value":1}`)
				w := &discard{h: http.Header{}}
				if h.gw.ServeHTTP(w, req); w.status != 200 {
					b.Fatal(w.status)
				}
			}
		})
	}
}
