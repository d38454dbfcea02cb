package apitest

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/gateway"
	"github.com/runlog/runlog/internal/test/await"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/raftlog"
)

// appendStream is an open POST /v1/append.
type appendStream struct {
	t    testing.TB
	body *io.PipeWriter
	resp *http.Response
	r    *bufio.Reader
}

func (h *harness) appendStream(headers ...string) *appendStream {
	h.t.Helper()
	return openAppends(h.t, h.http, h.srv.URL, headers...)
}

func openAppends(t testing.TB, client *http.Client, url string, headers ...string) *appendStream {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), await.Limit)
	cleanup(t, cancel)
	r, w := io.Pipe()
	req, err := http.NewRequestWithContext(ctx, "POST", url+"/v1/append", r)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i+1 < len(headers); i += 2 {
		req.Header.Add(headers[i], headers[i+1])
	}
	resp, err := client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	if resp.StatusCode != 200 || resp.Header.Get("Content-Type") != "application/x-ndjson; charset=utf-8" {
		b, _ := io.ReadAll(resp.Body)
		t.Fatalf("%s %v %s", resp.Status, resp.Header, b)
	}
	cleanup(t, func() { w.Close(); resp.Body.Close() })
	return &appendStream{t, w, resp, bufio.NewReader(resp.Body)}
}

func (s *appendStream) send(lines ...string) {
	s.t.Helper()
	if _, err := io.WriteString(s.body, strings.Join(lines, "\n")+"\n"); err != nil {
		s.t.Fatal(err)
	}
}

// next returns the next line of the response that is no heartbeat, without its line break.
func (s *appendStream) next() string {
	s.t.Helper()
	for {
		if line := s.line(); line != "" {
			return line
		}
	}
}

func (s *appendStream) line() string {
	s.t.Helper()
	line, err := s.r.ReadString('\n')
	if err != nil {
		s.t.Fatalf("after %q: %v", line, err)
	}
	return strings.TrimSuffix(line, "\n")
}

// nextResponse returns the next line without its token.
func (s *appendStream) nextResponse() string {
	s.t.Helper()
	line := s.next()
	onResults, token, found := strings.Cut(line, `,"token":"t`)
	if !found || !strings.HasSuffix(token, `"}`) {
		s.t.Errorf("%s has no token", line)
	}
	return onResults + "}"
}

// end ends the request and requires that the response ends too.
func (s *appendStream) end() {
	s.t.Helper()
	s.body.Close()
	if rest, err := io.ReadAll(s.r); err != nil || strings.Trim(string(rest), "\n") != "" {
		s.t.Fatalf("after the end: %q, %v", rest, err)
	}
}

func appendLine(id, run string, events ...string) string {
	return fmt.Sprintf(`{"id":%s,"runId":%q,"events":[%s]}`, id, run, strings.Join(events, ","))
}

func TestAppendStream(t *testing.T) {
	t.Parallel()
	h := start(t)
	s := h.appendStream()
	s.send("") // gets its response at once, so that clients can see whether a proxy holds data back
	if got := s.line(); got != "" {
		t.Fatalf("an empty line was answered with %s", got)
	}
	s.send(appendLine("1", "r1", started()), appendLine(`"b"`, "ü/%2F", started(), custom(1)))
	for _, want := range []string{`{"id":1,"firstOffset":0,"tail":1,"duplicate":false}`, `{"id":"b","firstOffset":0,"tail":2,"duplicate":false}`} {
		if got := s.nextResponse(); got != want {
			t.Errorf("answer %s, want %s", got, want)
		}
	}
	s.send(fmt.Sprintf(`{"runId":"r1","events":[%s],"expectedOffset":1,"producerId":"p","producerEpoch":0,"producerSeq":0}`, custom(7)))
	if got := s.nextResponse(); got != `{"line":4,"firstOffset":1,"tail":2,"duplicate":false}` {
		t.Errorf("answer %s", got)
	}
	s.end()
	h.must(200, "GET", "/v1/runs/%C3%BC%2F%252F", "")
}

// Each line gets the same problem as the same append as a single request. The stream goes on after it.
func TestAppendStreamProblems(t *testing.T) {
	t.Parallel()
	singles, streamed := start(t), start(t)
	for _, h := range []*harness{singles, streamed} {
		h.run("r", custom(0))
		h.run("ended", finished())
		h.must(201, "POST", "/v1/runs", `{"runId":"held","holder":"h"}`)
		h.must(200, "POST", "/v1/runs/r/events", custom(1), "Producer-Id", "p", "Producer-Epoch", "1", "Producer-Seq", "0")
	}
	s := streamed.appendStream()
	for i, c := range []struct {
		run     string
		events  string
		fields  string
		headers []string
	}{
		{"none", "[" + custom(1) + "]", "", nil},
		{"ended", "[" + custom(1) + "]", "", nil},
		{"held", "[" + custom(1) + "]", "", nil},
		{"held", "[" + custom(1) + "]", `"runEpoch":7`, []string{"Run-Epoch", "7"}},
		{"r", "[" + custom(1) + "]", `"expectedOffset":77`, []string{"Expected-Offset", "77"}},
		{"r", "[" + custom(2) + "]", `"producerId":"p","producerEpoch":1,"producerSeq":5`, []string{"Producer-Id", "p", "Producer-Epoch", "1", "Producer-Seq", "5"}},
		{"r", "[" + custom(2) + "]", `"producerId":"p","producerEpoch":1,"producerSeq":0`, []string{"Producer-Id", "p", "Producer-Epoch", "1", "Producer-Seq", "0"}},
		{"r", "[" + custom(2) + "]", `"producerId":"p","producerEpoch":0,"producerSeq":0`, []string{"Producer-Id", "p", "Producer-Epoch", "0", "Producer-Seq", "0"}},
		{"r", "[]", "", nil},
		{"r", "[" + custom(1) + `,{"type":3}]`, "", nil},
		{"r", "[" + custom(1) + `,{"type":"TEXT_MESSAGE_END","messageId":"never"}]`, "", nil},
		{"r", "[" + strings.Repeat(custom(1)+",", event.MaxBatchEvents) + custom(1) + "]", "", nil},
	} {
		single := singles.do("POST", "/v1/runs/"+c.run+"/events", c.events, c.headers...)
		fields := ""
		if c.fields != "" {
			fields = "," + c.fields
		}
		s.send(fmt.Sprintf(`{"id":%d,"runId":%q,"events":%s%s}`, i, c.run, c.events, fields))
		if got, want := s.next(), fmt.Sprintf(`{"id":%d,"problem":%s}`, i, single.body); got != want || single.status < 400 {
			t.Errorf("%s %s:\n got %s\nwant %s", c.run, c.fields, got, want)
		}
	}
	s.send(appendLine("99", "r", custom(9)))
	if got := s.next(); !strings.HasPrefix(got, `{"id":99,"firstOffset":3,`) {
		t.Errorf("after the problems: %s", got)
	}
	s.end()
}

// Headers of single appends protect against double writes and old hosts. A stream must not ignore them.
func TestAppendStreamHeaders(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.run("r")
	for _, name := range []string{"Run-Epoch", "Expected-Offset", "Producer-Id", "Producer-Epoch", "Producer-Seq"} {
		if r := h.problem(400, "bad_request", "POST", "/v1/append", appendLine("1", "r", custom(1)), name, "1"); r.json(t, "name") != name {
			t.Errorf("%s: %s", name, r)
		}
	}
	if tail := h.get("/v1/runs/r").json(t, "tail"); tail != 1.0 {
		t.Errorf("tail %v", tail)
	}
}

// A line that cannot be understood gets a response with its number, and changes nothing.
func TestAppendStreamBadLines(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.run("r")
	s := h.appendStream()
	for i, c := range []struct{ line, name, says string }{
		{"hello", "line", "one complete JSON object on each line"},
		{"[1]", "line", "JSON object"},
		{`{"id":1,"runId":"r","events":[` + custom(1) + "]", "line", "one complete JSON object on each line"},
		{"\xff\xfe{", "line", "UTF"},
		{`{"id":5,"events":[` + custom(1) + "]}", "id", "runId"},
		{`{"id":6,"runId":"r"}`, "id", "holds no event"},
		{`{"id":7,"runId":"r","events":` + custom(1) + "}", "id", "array"},
		{`{"id":8,"runId":7,"events":[` + custom(1) + "]}", "id", "runId"},
		{`{"id":9,"runId":"..","events":[` + custom(1) + "]}", "id", "runId"},
		{`{"id":10,"runId":"r","events":[` + custom(1) + `],"expected":3}`, "id", "expected is not known"},
		{`{"id":11,"runId":"r","events":[` + custom(1) + `],"expectedOffset":-1}`, "id", "expectedOffset"},
		{`{"id":12,"runId":"r","events":[` + custom(1) + `],"producerId":"p"}`, "id", "producerEpoch is missing"},
		{`{"id":{},"runId":"r","events":[` + custom(1) + "]}", "line", "body id"},
		{`{"id":"` + strings.Repeat("x", 300) + `","runId":"r","events":[` + custom(1) + "]}", "line", "body id"},
		{`{"id":15,"runId":"s","runId":"r","events":[` + custom(1) + "]}", "id", "runId is there more than once"},
	} {
		s.send(c.line)
		got := s.next()
		if !strings.HasPrefix(got, fmt.Sprintf(`{%q:%d,"problem":{`, c.name, i+1)) || !strings.Contains(got, c.says) {
			t.Errorf("%.80s: %s", c.line, got)
		}
	}
	s.end()
	if tail := h.get("/v1/runs/r").json(t, "tail"); tail != 1.0 {
		t.Errorf("tail %v", tail)
	}
}

// Lines may arrive in any pieces, with any line breaks, and be as large as single appends.
func TestAppendStreamPieces(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	h := start(t)
	h.run("r")
	var body strings.Builder
	body.WriteString("\ufeff")
	big := fmt.Sprintf(`{"type":"CUSTOM","name":"n","value":"%s"}`, strings.Repeat("x", 3<<20))
	for i := range 200 {
		e := custom(i)
		if i%50 == 7 {
			e = big
		}
		body.WriteString(appendLine(fmt.Sprint(i), "r", e) + [...]string{"\n", "\r\n"}[i%2])
	}
	s := h.appendStream()
	go func() {
		text := body.String() + appendLine("200", "r", custom(200)) // without a line break at the end
		for i := 0; len(text) > 0; i++ {
			n := min(len(text), 1+i*i*37%100_000)
			if _, err := io.WriteString(s.body, text[:n]); err != nil {
				t.Error(err)
				return
			}
			text = text[n:]
		}
		s.body.Close()
	}()
	for i := range 201 {
		if got, want := s.nextResponse(), fmt.Sprintf(`{"id":%d,"firstOffset":%d,"tail":%d,"duplicate":false}`, i, i+1, i+2); got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
	s.end()
}

// A line beyond the limit is rejected while it arrives, and the next one is read.
func TestAppendStreamLineTooLarge(t *testing.T) {
	tier.Large(t)
	t.Parallel()
	h := start(t)
	h.run("r")
	s := h.appendStream()
	go func() {
		part := strings.Repeat("x", 1<<20)
		for range 40 {
			if _, err := io.WriteString(s.body, part); err != nil {
				t.Error(err)
				return
			}
		}
		s.send("", appendLine("2", "r", custom(1)))
	}()
	if got := s.next(); !strings.HasPrefix(got, `{"line":1,"problem":{"type":"urn:runlog:problem:too_large"`) {
		t.Errorf("got %s", got)
	}
	if got := s.next(); !strings.HasPrefix(got, `{"id":2,"firstOffset":1`) {
		t.Errorf("got %s", got)
	}
	s.end()
}

// slowLog responds to appends to a run only when the test allows it.
type slowLog struct {
	oneByOne
	allow map[event.RunID]chan struct{}
}

func (l *slowLog) AppendAll(ctx context.Context, appends []*command.Append, onResults func([]raftlog.AppendResult)) {
	runs := map[event.RunID][]int{}
	for i, a := range appends {
		runs[a.Run] = append(runs[a.Run], i)
	}
	var all sync.WaitGroup
	for run, positions := range runs {
		all.Go(func() {
			<-l.allow[run]
			for _, i := range positions {
				l.oneByOne.AppendAll(ctx, appends[i:i+1], func(a []raftlog.AppendResult) {
					a[0].At = i
					onResults(a)
				})
			}
		})
	}
	all.Wait()
}

// Appends to one run stay in order, and a run that has to wait does not stop the others.
func TestAppendStreamOrder(t *testing.T) {
	t.Parallel()
	held, free := make(chan struct{}), make(chan struct{})
	close(free)
	h := start(t, func(c *gateway.Config) {
		c.Appender = &slowLog{oneByOne{c.Log}, map[event.RunID]chan struct{}{"held": held, "free": free}}
	})
	h.run("held")
	h.run("free")
	s := h.appendStream()
	for i := range 20 {
		s.send(appendLine(fmt.Sprint(i), "held", custom(i)))
	}
	for i := range 20 {
		s.send(appendLine(fmt.Sprint(100+i), "free", custom(i)))
		if got := s.next(); !strings.HasPrefix(got, fmt.Sprintf(`{"id":%d,"firstOffset":%d,`, 100+i, i+1)) {
			t.Fatalf("got %s", got)
		}
	}
	close(held)
	for i := range 20 {
		if got := s.next(); !strings.HasPrefix(got, fmt.Sprintf(`{"id":%d,"firstOffset":%d,`, i, i+1)) {
			t.Fatalf("got %s", got)
		}
	}
	s.end()
}

// gatedLog responds to nothing until a number of appends wait. It records how many waited at most.
type gatedLog struct {
	oneByOne
	gate    int64
	open    chan struct{}
	once    sync.Once
	waiting atomic.Int64
	most    atomic.Int64
}

func (l *gatedLog) AppendAll(ctx context.Context, appends []*command.Append, onResults func([]raftlog.AppendResult)) {
	n := l.waiting.Add(int64(len(appends)))
	for old := l.most.Load(); old < n && !l.most.CompareAndSwap(old, n); old = l.most.Load() {
	}
	if n >= l.gate {
		l.once.Do(func() { close(l.open) })
	}
	<-l.open
	l.waiting.Add(-int64(len(appends)))
	l.oneByOne.AppendAll(ctx, appends, onResults)
}

// A node reads only as many lines as its limits allow. When there are responses, the rest follows.
func TestAppendStreamBackPressure(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const limit = 1000
	lines := tier.Pick(6*limit, 20*limit)
	log := &gatedLog{gate: limit, open: make(chan struct{})}
	h := start(t, func(c *gateway.Config) {
		log.oneByOne = oneByOne{c.Log}
		c.Appender = log
	})
	s := h.appendStream()
	go func() {
		for i := range lines {
			s.send(appendLine(fmt.Sprint(i), fmt.Sprint("r", i), started()))
		}
		s.body.Close()
	}()
	responded := map[string]bool{}
	for range lines {
		id, _, _ := strings.Cut(s.next(), `,"firstOffset":0`)
		responded[id] = true
	}
	s.end()
	if most := log.most.Load(); len(responded) != lines || most > 2*limit {
		t.Errorf("%d of %d answered, %d at a time", len(responded), lines, most)
	}
}

// While the log stalls, streams of long lines wait. They do not fill the memory for proposals, at whose limit all clients get 429.
func TestAppendStreamsShareTheirReadAhead(t *testing.T) {
	const streams, lines, lineBytes, aheadBytes = 8, 12, 256 << 10, 16 << 20
	var log *gatedLog
	inBubble(t, func(c *gateway.Config) {
		log = &gatedLog{oneByOne: oneByOne{c.Log}, gate: math.MaxInt64}
		c.Appender = log
	}, func(t *testing.T, h *harness) {
		long := `{"type":"CUSTOM","name":"n","value":"` + strings.Repeat("x", lineBytes) + `"}`
		for round := range 2 { // the second one needs the room of the first
			log.open = make(chan struct{})
			var clients sync.WaitGroup
			for range streams {
				s := h.appendStream()
				clients.Go(func() {
					for i := range lines {
						s.send(appendLine(fmt.Sprint(i), fmt.Sprint("absent", i), long))
					}
				})
				clients.Go(func() {
					for range lines {
						if onResults := s.next(); !strings.Contains(onResults, `"status":404`) {
							t.Errorf("a line did not reach the log: %s", onResults)
						}
					}
					s.end()
				})
			}
			synctest.Wait()
			if n := log.waiting.Load(); n <= streams || n > streams+aheadBytes/lineBytes {
				t.Errorf("round %d: %d lines wait", round, n)
			}
			close(log.open)
			clients.Wait()
		}
	})
}

// A node that shuts down responds to what it has taken, says that it ends, and takes nothing more.
func TestAppendStreamDrain(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.run("r")
	s := h.appendStream()
	s.send(appendLine("1", "r", custom(1)))
	if got := s.next(); !strings.HasPrefix(got, `{"id":1,"firstOffset"`) {
		t.Fatal(got)
	}
	h.gw.Drain()
	var last struct {
		ID      *int
		Problem struct{ Code, Detail string }
	}
	if err := json.Unmarshal([]byte(s.next()), &last); err != nil || last.ID != nil || last.Problem.Code != "unavailable" {
		t.Errorf("last line %+v, %v", last, err)
	}
	s.end()
	h.problem(503, "unavailable", "POST", "/v1/append", "")
}

// The stream also works over HTTP/2.
func TestAppendStreamHTTP2(t *testing.T) {
	t.Parallel()
	h := start(t)
	h.run("r")
	srv := httptest.NewUnstartedServer(h.gw)
	srv.Config = gateway.NewServer(h.gw, nil)
	srv.EnableHTTP2 = true
	srv.StartTLS()
	defer srv.Close()
	s := openAppends(t, srv.Client(), srv.URL)
	if s.resp.ProtoMajor != 2 {
		t.Fatalf("protocol %s", s.resp.Proto)
	}
	for i := range 3 {
		s.send(appendLine("1", "r", custom(i)))
		if got := s.next(); !strings.HasPrefix(got, `{"id":1,"firstOffset"`) {
			t.Fatal(got)
		}
	}
	s.end()
}

// A whole request in one piece, as curl sends a file, gets all responses.
func TestAppendStreamWholeBody(t *testing.T) {
	t.Parallel()
	h := start(t)
	r := h.must(200, "POST", "/v1/append", appendLine("1", "a", started())+"\n"+appendLine("2", "b", started()), "Content-Type", "application/x-ndjson")
	if lines := strings.Split(strings.TrimSpace(string(r.body)), "\n"); len(lines) != 2 {
		t.Errorf("answer %s", r.body)
	}
	h.problem(415, "unsupported_media_type", "POST", "/v1/append", "x", "Content-Encoding", "gzip")
	h.must(200, "POST", "/v1/append", "")
}
