package apitest

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway/replay"
	"github.com/runlog/runlog/internal/test/await"
)

// replayTest is a gateway for replays of the run r in thread t.
type replayTest struct {
	*testing.T
	h    *harness
	node *testNode
}

// newReplayTest creates the run at epoch 3, with stored events.
func newReplayTest(t *testing.T, stored ...string) *replayTest {
	t.Helper()
	h := start(t)
	rt := &replayTest{t, h, h.node}
	h.must(201, "POST", "/v1/runs", `{"runId":"r","threadId":"t","started":false}`)
	for range 3 {
		rt.takeOver()
	}
	rt.store(stored...)
	return rt
}

// takeOver raises the run's epoch by one.
func (t *replayTest) takeOver() {
	t.Helper()
	t.h.must(200, "POST", leasePath, `{"holder":"h"}`)
}

// store appends events at the current epoch, as another writer.
func (t *replayTest) store(events ...string) {
	t.Helper()
	if len(events) == 0 {
		return
	}
	parsed, err := event.ParseBody([]byte(list(events...)))
	if err != nil {
		t.Error(err)
	}
	epoch := t.node.run("r").Epoch
	t.node.commit(&command.Append{Run: "r", Epoch: &epoch, Events: parsed})
}

// log returns the stored events, one per line.
func (t *replayTest) log() string {
	t.Helper()
	return string(t.h.must(200, "GET", eventPath+"?live=false", "", "Accept", "application/x-ndjson").body)
}

func (t *replayTest) tail() int { return int(t.node.run("r").Tail) }

// open starts a request with the given body. The headers are pairs of name and value.
func (t *replayTest) open(body io.Reader, headers ...string) *http.Response {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), await.Limit)
	cleanup(t, cancel)
	req, err := http.NewRequestWithContext(ctx, "POST", t.h.srv.URL+"/v1/runs/r/replay", body)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Run-Epoch", "3")
	for i := 0; i+1 < len(headers); i += 2 {
		if req.Header.Set(headers[i], headers[i+1]); headers[i+1] == "" {
			req.Header.Del(headers[i])
		}
	}
	resp, err := t.h.http.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	cleanup(t, func() { resp.Body.Close() })
	return resp
}

// replayResponse has the fields of a response that tests check.
type replayResponse struct {
	Status int
	replay.Result
	Code             string
	Offset           int
	Field            string
	Hint             string
	Index            int
	Stored, Replayed json.RawMessage
	Detail           string
	Through          *int
	Problem          json.RawMessage
}

// send replays a body and returns the response.
func (t *replayTest) send(body string, headers ...string) replayResponse {
	t.Helper()
	resp := t.open(strings.NewReader(body), headers...)
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	var a replayResponse
	if err := json.Unmarshal(b, &a); err != nil {
		t.Fatalf("%v: %d %s", err, resp.StatusCode, b)
	}
	a.Status = resp.StatusCode
	return a
}

// replayLines is an NDJSON response that is still open.
type replayLines struct {
	t    *replayTest
	r    *bufio.Scanner
	resp *http.Response
}

func (t *replayTest) lines(body io.Reader) *replayLines {
	t.Helper()
	resp := t.open(body, "Accept", "application/x-ndjson")
	if resp.StatusCode != 200 || resp.Header.Get("Content-Type") != "application/x-ndjson; charset=utf-8" {
		t.Fatalf("answered %s", resp.Status)
	}
	s := bufio.NewScanner(resp.Body)
	s.Buffer(nil, 4<<20)
	return &replayLines{t, s, resp}
}

// next returns the next line that is not empty, or false at the end.
func (l *replayLines) next() (replayResponse, bool) {
	l.t.Helper()
	for l.r.Scan() {
		if len(l.r.Bytes()) == 0 {
			continue
		}
		var a replayResponse
		if err := json.Unmarshal(l.r.Bytes(), &a); err != nil {
			l.t.Fatalf("%v: %s", err, l.r.Bytes())
		}
		return a, true
	}
	if l.r.Err() != nil {
		l.t.Fatal(l.r.Err())
	}
	return replayResponse{}, false
}

// until returns the first line with that many written events.
func (l *replayLines) until(through int) replayResponse {
	l.t.Helper()
	for {
		a, ok := l.next()
		if !ok || a.Through == nil {
			l.t.Fatalf("the answer ended before %d events were through: %+v, %s", through, a, a.Problem)
		}
		if *a.Through >= through {
			return a
		}
	}
}

// last returns the response's last line.
func (l *replayLines) last() (a replayResponse) {
	l.t.Helper()
	for next, ok := l.next(); ok; next, ok = l.next() {
		a = next
	}
	return a
}
