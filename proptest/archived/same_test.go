//go:build e2e

package archived

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/faultybucket"
	"github.com/runlog/runlog/internal/test/tier"
	"github.com/runlog/runlog/server/archive"
)

var (
	schedules = flag.Int("schedules", 0, "how many random schedules the two clusters go through; 0: the tier decides")
	steps     = flag.Int("steps", tier.Pick(60, 200), "the length of a schedule")
)

// TestSameResponses sends the same random writes to a cluster with an archive and to one without. Only the first one
// has faults. Each of its nodes must give the same bytes as the other cluster on every route. While the bucket has a
// fault, it may also say so.
//
// Both clusters get each write at the same moment of virtual time, so even the times in the responses are the same.
func TestSameResponses(t *testing.T) {
	t.Parallel()
	for _, seed := range tier.Seeds(cmp.Or(*schedules, 1), cmp.Or(*schedules, 10)) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { newPair(t, seed).run() })
		})
	}
}

// pair is the two clusters, and what was written to them.
type pair struct {
	t         *testing.T
	rnd       *rand.Rand
	archiving *cluster
	plain     *cluster

	runs    []*run
	forks   []string
	pending map[string]string // by thread: the id of an interrupt

	fault    faultybucket.Fault
	doubtful time.Time // until then, a read can still wait for a request that began during a fault
	stopped  int       // a node of the archiving cluster, or -1
}

type run struct {
	id, thread string
	events     int
	ended      bool
}

var threads = []string{"a", "b", "c"}

func newPair(t *testing.T, seed uint64) *pair {
	return &pair{
		t: t, rnd: rand.New(rand.NewPCG(seed, 29)), stopped: -1, pending: map[string]string{},
		plain: start(t, nil),
		archiving: start(t, func(node int) archive.Config {
			return archive.Config{
				PackEvery: 300 * time.Millisecond, RoundEvery: 3 * time.Second, ShipEvery: 100 * time.Millisecond,
				CacheBytes: []int{1, 16 << 10, 1 << 20}[node],
			}
		}),
	}
}

func (p *pair) run() {
	actions := []func(){
		p.begin, p.begin, p.begin, p.extend, p.extend, p.end, p.end, p.end, p.end,
		p.fork, p.patch, p.delete, p.changeFork, p.changeSetting,
		p.changeFault, p.changeLeader, p.stopOrStart, p.crashInWork,
	}
	p.begin()
	for range *steps {
		pick(p.rnd, actions)()
		time.Sleep(time.Duration(p.rnd.IntN(400)) * time.Millisecond)
		all := p.reads(pick(p.rnd, p.runs))
		for range 3 {
			p.compare(pick(p.rnd, all), p.running())
		}
	}
	p.setFault(nil)
	if p.stopped >= 0 {
		p.stopOrStart()
	}
	time.Sleep(time.Until(p.doubtful))
	p.archiving.moveAll()
	p.archiving.bucket.ResetCounts()
	done := map[string]bool{}
	for _, r := range p.runs {
		for _, read := range p.reads(r) {
			if !done[read.String()] {
				done[read.String()] = true
				p.compare(read, 0, 1, 2)
			}
		}
	}
	if p.archiving.bucket.Count(faultybucket.Get, "packs/") < 100 {
		p.t.Errorf("the nodes hardly read the bucket: %+v", p.archiving.status())
	}
	if s := p.archiving.status(); s.DamagedPacks > 0 || s.Problem != "" && s.Problem != event.CodeArchiveUnavailable {
		p.t.Errorf("the faults have left a problem: %+v", s)
	}
}

func pick[T any](rnd *rand.Rand, from []T) T { return from[rnd.IntN(len(from))] }

// running returns a node of the archiving cluster. It draws exactly one number, because the stopped node can be the winner
// of a random election. So a seed always gives the same writes and faults.
func (p *pair) running() int {
	if p.stopped < 0 {
		return p.rnd.IntN(3)
	}
	return (p.stopped + 1 + p.rnd.IntN(2)) % 3
}

// reads returns the reads of a run, of its thread and of the forks.
func (p *pair) reads(r *run) []request {
	all := slices.Concat(readsOfRun(r.id, p.rnd.IntN(r.events+2)), readsOfThread(r.thread, r.id), lists(r.id, r.thread), []request{checkOfRetry(r.id)})
	if r.ended {
		all = append(all, readsOfEndedRun(r.id, r.thread)...)
	}
	if !slices.ContainsFunc(p.runs, func(o *run) bool { return o.thread == r.thread && !o.ended }) {
		all = append(all, connect(r.thread))
	}
	for _, name := range p.forks {
		all = append(all, get("/v1/stream/"+name))
	}
	return all
}

// compare sends a read to the plain cluster and to nodes of the other one.
func (p *pair) compare(r request, nodes ...int) {
	p.t.Helper()
	p.archiving.leader()
	want := p.plain.send(p.plain.leader(), r)
	if want.cut || want.status == 400 || want.status >= 500 {
		p.t.Fatalf("%s without an archive: %s", r, want)
	}
	for _, node := range nodes {
		mayFail := p.fault != nil || time.Now().Before(p.doubtful)
		got := p.archiving.send(node, r)
		switch {
		case got.same(want):
		case hasOnlyTokens(got) && got.status == want.status && withoutGaps(got.body) == withoutGaps(want.body):
		case mayFail && got.is(503, event.CodeArchiveUnavailable) && got.took <= 10*time.Second:
		case mayFail && got.cut && strings.HasPrefix(want.body, got.body):
		default:
			p.t.Fatalf("%s on n%d:\n got %s\nwant %s\n%s", r, node+1, got, want, difference(got.body, want.body))
		}
	}
}

// hasOnlyTokens reports whether a node says that it has not indexed a run of a usage. That read never waits for the archive (see
// TestBucketFails), and a run's pointer has its tokens, but not its gaps.
func hasOnlyTokens(a response) bool {
	return strings.Contains(a.body, `{"reason":"`+string(event.GapNotIndexed)+`"}`)
}

var gapsOfSum = regexp.MustCompile(`,"complete":(true|false)(,"gaps":\[[^\]]*\])?`)

func withoutGaps(usage string) string { return gapsOfSum.ReplaceAllString(usage, "") }

// difference shows the first position at which two texts differ.
func difference(got, want string) string {
	at := 0
	for at < min(len(got), len(want)) && got[at] == want[at] {
		at++
	}
	from := max(0, at-60)
	return fmt.Sprintf("at byte %d:\n got …%.160s\nwant …%.160s", at, got[from:], want[from:])
}

// write sends a write to both clusters, and reports whether it succeeded.
func (p *pair) write(r request) bool {
	p.t.Helper()
	p.archiving.leader()
	node, other := p.running(), p.plain.leader()
	time.Sleep(time.Until(time.Now().Truncate(time.Millisecond).Add(20 * time.Millisecond)))
	responded := make(chan response)
	go func() { responded <- p.plain.send(other, r) }()
	got, want := p.archiving.send(node, r), <-responded
	if !got.same(want) || want.cut || want.status == 400 || want.status == 422 || want.status >= 500 {
		p.t.Fatalf("%s %.200s on n%d:\n got %s\nwant %s", r, r.body, node+1, got, want)
	}
	return got.status < 300
}

// append appends events to a run.
func (p *pair) append(r *run, events ...string) bool {
	ok := p.write(appendTo(r.id, events...))
	if ok {
		r.events += len(events)
	}
	return ok
}

// begin begins a run. It can follow an earlier run of its thread, and decide on an interrupt.
func (p *pair) begin() {
	r := &run{id: fmt.Sprint("r", len(p.runs)), thread: pick(p.rnd, threads)}
	first := strings.TrimSuffix(started(r.id, r.thread), "}")
	if earlier := p.find(func(o *run) bool { return o.thread == r.thread && o.ended }); earlier != nil && p.rnd.IntN(2) == 0 {
		first += `,"parentRunId":"` + earlier.id + `"`
	}
	if id := p.pending[r.thread]; id != "" {
		first += `,"input":{"resume":[{"interruptId":"` + id + `","status":"resolved","payload":{"ok":true}}]}`
		delete(p.pending, r.thread)
	}
	if p.append(r, append([]string{first + "}"}, someEvents(p.rnd)...)...) {
		p.runs = append(p.runs, r)
	}
}

// find returns a random run for which is returns true, or nil.
func (p *pair) find(is func(*run) bool) *run {
	found := slices.DeleteFunc(slices.Clone(p.runs), func(r *run) bool { return !is(r) })
	if len(found) == 0 {
		return nil
	}
	return pick(p.rnd, found)
}

// extend appends to any run. Ended and deleted runs must reject this.
func (p *pair) extend() { p.append(pick(p.rnd, p.runs), someEvents(p.rnd)...) }

func (p *pair) end() {
	r := p.find(func(r *run) bool { return !r.ended })
	if r == nil {
		p.begin()
		return
	}
	last := finished
	switch p.rnd.IntN(4) {
	case 0:
		last = `{"type":"RUN_ERROR","message":"it broke","code":"e1"}`
	case 1:
		last = `{"type":"RUN_FINISHED","result":{"n":12345678901234567890}}`
	case 2:
		p.pending[r.thread] = "ask-" + r.id
		last = `{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"ask-` + r.id + `","reason":"approval"}]}}`
	}
	r.ended = p.append(r, append(someEvents(p.rnd), last)...)
}

func (p *pair) fork() {
	r := pick(p.rnd, p.runs)
	name, source, at := fmt.Sprint("f", len(p.forks)), "runs/"+r.id, p.rnd.IntN(r.events+2)-1
	if len(p.forks) > 0 && p.rnd.IntN(3) == 0 {
		source, at = pick(p.rnd, p.forks), -1
	}
	if p.write(fork(name, source, at)) {
		p.forks = append(p.forks, name)
	}
}

func (p *pair) changeFork() {
	if len(p.forks) == 0 {
		return
	}
	path := "/v1/stream/" + pick(p.rnd, p.forks)
	if p.rnd.IntN(3) == 0 {
		p.write(request{"DELETE", path, "", nil})
	} else {
		p.write(request{"POST", path, `{"more":true}`, []string{"Content-Type", "application/json"}})
	}
}

// patch needs the bucket, because its response has values from the terminal event.
func (p *pair) patch() {
	p.setFault(nil)
	time.Sleep(time.Until(p.doubtful))
	p.write(request{"PATCH", "/v1/runs/" + pick(p.rnd, p.runs).id, `{"metadata":{"note":"` + noise(p.rnd, 8) + `"}}`, nil})
}

func (p *pair) delete() {
	r := pick(p.rnd, p.runs)
	if p.rnd.IntN(4) > 0 {
		p.write(request{"DELETE", "/v1/runs/" + r.id, "", nil})
	} else {
		p.write(request{"DELETE", "/v1/threads/" + r.thread + pick(p.rnd, []string{"", "?children=true"}), "", nil})
	}
}

func (p *pair) changeSetting() {
	body := pick(p.rnd, []string{`{"enabled":false}`, `{"keepLocalMs":-1}`, `{"keepLocalMs":1000}`, `{"enabled":true,"keepLocalMs":0}`, `{"enabled":true,"keepLocalMs":0}`})
	a := p.archiving.send(p.archiving.leader(), request{"PUT", archivePath, body, nil})
	if a.status != 200 && (p.fault == nil || !a.is(503, event.CodeArchiveUnavailable)) {
		p.t.Fatalf("%s: %s", body, a)
	}
}

// hang is a bucket that does not respond. It is shorter than the limit of a read, because a schedule has many reads.
const hang = 500 * time.Millisecond

func (p *pair) changeFault() {
	if p.fault != nil {
		p.setFault(nil)
		return
	}
	p.setFault(pick(p.rnd, []faultybucket.Fault{
		faultybucket.Down, faultybucket.Flaky(p.rnd.Uint64(), 0.3), faultybucket.Slow(20 * time.Millisecond),
		func(context.Context, faultybucket.Request, func() error) error {
			time.Sleep(hang)
			return faultybucket.ErrInjected
		},
	}))
}

func (p *pair) setFault(f faultybucket.Fault) {
	if p.fault != nil {
		p.doubtful = time.Now().Add(hang + time.Millisecond)
	}
	p.fault = f
	p.archiving.bucket.SetFault(f)
}

func (p *pair) changeLeader() {
	_ = p.archiving.Node(p.archiving.leader()).TransferLeadership(p.t.Context()) // it can choose the stopped node
}

func (p *pair) stopOrStart() {
	if p.stopped >= 0 {
		p.archiving.Open(p.stopped)
		p.stopped = -1
	} else {
		p.stopped = p.rnd.IntN(3)
		p.archiving.Stop(p.stopped)
	}
}

// crashInWork stops the leader just before or after one of its next changes to the bucket.
func (p *pair) crashInWork() {
	if p.stopped >= 0 {
		p.stopOrStart()
	}
	p.setFault(nil)
	p.end()
	leader, after, reached := p.archiving.leader(), p.rnd.IntN(2) == 0, make(chan struct{})
	var left atomic.Int64
	left.Store(1 + p.rnd.Int64N(5))
	p.archiving.bucket.SetFault(func(ctx context.Context, r faultybucket.Request, do func() error) error {
		if r.Op != faultybucket.Put && r.Op != faultybucket.Delete || left.Add(-1) != 0 {
			return do()
		}
		if after {
			_ = do() // the leader never gets the response
		}
		close(reached)
		return faultybucket.Hang(ctx, r, do)
	})
	select {
	case <-reached:
	case <-time.After(time.Second):
	}
	p.archiving.bucket.SetFault(nil)
	p.stopped = leader
	p.archiving.Stop(leader)
}
