//go:build e2e

package sim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/runlog/runlog/client"
	"github.com/runlog/runlog/client/steps"
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/childrun"
	"github.com/runlog/runlog/proptest/sim/program"
)

// history is what hosts and users have done and seen. Its lists are in the order of time.
type history struct {
	setting
	*script
	began time.Time
	// The history of a drill has an original, which has it as its drill.
	original, drill *history

	mu           sync.Mutex
	lines        []line
	runs         map[event.RunID]*run
	created      []*run
	observed     event.Offset // the next change
	stays        []*stay
	attempts     []*attempt
	waits        []*outcome // only the calls of naps, inboxes and calls, without a result
	outcomes     []*outcome
	decisions    []*decision
	retries      []*retry
	passed       []event.RunID // as the responses of retries name them
	cuts         []*cut
	disturbances []*disturbance
	periods      []*period
	backup       *backup               // for the drill
	backedUp     []client.PlacedChange // the changes in restored backups
	deleted      []event.Run           // the runs of the deleted chat, just before
	database     *database
	leapt        bool // the clock of the whole cluster has jumped ahead. To the cluster, that time has passed
	violations   []violation
}

// script is what the users will ask for.
type script struct {
	asks      []*ask
	schedules []*schedule
	jobs      map[string]*program.Job  // by label
	sites     map[string]*program.Site // by label
	terms     map[*program.Job]terms
}

func newHistory(s setting) *history {
	empty := &script{jobs: map[string]*program.Job{}, sites: map[string]*program.Site{}, terms: map[*program.Job]terms{}}
	return &history{setting: s, script: empty, began: time.Now(), runs: map[event.RunID]*run{}}
}

// learn lets hosts and laws find a job and its descendants.
func (s *script) learn(job *program.Job) {
	for _, p := range job.Sites() {
		s.sites[p.Label], s.jobs[p.Job.Label] = p, p.Job
	}
}

// moment is a point in the history. The zero value means never.
type moment struct {
	line int // from 1
	at   time.Duration
}

type line struct {
	at     time.Duration
	thread event.ThreadID // empty: it concerns all
	text   string
}

// note adds a line. add runs with the lock, and can be nil.
func (h *history) note(thread event.ThreadID, text string, add func(moment)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lines = append(h.lines, line{time.Since(h.began), thread, text})
	if add != nil {
		add(moment{len(h.lines), time.Since(h.began)})
	}
}

func (h *history) locked(use func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	use()
}

// run is what the changes and the users have told about a run.
type run struct {
	id      event.RunID
	thread  event.ThreadID
	job     *program.Job // nil for a child that no host has had
	changes []change
	over    chan struct{} // closed when it has ended
	// last is the run as it was read last. It is empty if retention was faster.
	last event.Run
	// result is nil unless the run has finished, and the cluster keeps all runs.
	result *result
}

// resumeMark is in the id of each run with which a user approves.
const resumeMark = "-answer"

func (r *run) isResume() bool { return strings.Contains(string(r.id), resumeMark) }

type change struct {
	client.PlacedChange
	seen moment
}

// result is what readers get of a run.
type result struct {
	messages []client.Message   // of its branch
	pages    [][]client.Message // of its branch, the oldest first
	calls    []client.ToolCall
	state    string
}

// run returns the run with an id, also before its first change. The caller holds the lock.
func (h *history) run(id event.RunID) *run {
	if h.runs[id] == nil {
		h.runs[id] = &run{id: id, over: make(chan struct{})}
	}
	return h.runs[id]
}

// first returns the first change of one of the kinds, or nil.
func (r *run) first(kinds ...event.ChangeKind) *change {
	for i, c := range r.changes {
		if slices.Contains(kinds, c.Change.Change) {
			return &r.changes[i]
		}
	}
	return nil
}

func (r *run) end() *change { return r.first(event.ChangeEnded, event.ChangeWaiting) }

func (r *run) status() event.Status {
	if end := r.end(); end != nil {
		return end.Status
	}
	return event.StatusRunning
}

func (r *run) finished() bool {
	return r.status() == event.StatusCompleted || r.status() == event.StatusWaiting
}

func (r *run) code() string {
	if r.last.Error == nil {
		return ""
	}
	return r.last.Error.Code
}

func (r *run) count(kind event.ChangeKind) int {
	return len(where(r.changes, func(c change) bool { return c.Change.Change == kind }))
}

func (r *run) isChild() bool { return childrun.IsCallThread(r.thread) }

// stay is one call of the agent: the work of a host on a run at one epoch.
type stay struct {
	began moment
	host  *host
	event.Run
	job    *program.Job
	ending error // what the agent has returned

	messages []client.Message // of its History
}

func (s *stay) String() string { return fmt.Sprintf("%s@%d", s.RunID, s.Epoch) }

// origin returns the run with which its chain of retries began.
func (s *stay) origin() event.RunID { return cmp.Or(s.FirstRunID, s.RunID) }

// attempt is one call of the function of a step. It stands for an effect.
type attempt struct {
	began, ended moment
	stay         *stay
	*program.Site
	key    string
	number int
	word   string // no other attempt has it
	end    attemptEnd
	err    error // what the function has returned
}

func (a *attempt) String() string { return fmt.Sprintf("%s (%s in %v)", a.Label, a.word, a.stay) }

type attemptEnd string

const (
	returned attemptEnd = "returns"
	threw    attemptEnd = "throws"
	panicked attemptEnd = "panics"
	hung     attemptEnd = "hangs"
	crashed  attemptEnd = "kills its host"
	cutOff   attemptEnd = "is cut off"
)

// outcome is what the agent has got from a step.
type outcome struct {
	moment
	stay *stay
	*program.Site
	value    string // a word, the label of a child, or the messages of an inbox with spaces between them
	failure  *steps.Error
	declined bool // the failure matches errDeclined
}

func (o *outcome) String() string {
	if o.failure != nil {
		return fmt.Sprintf("%s (the error %q in %v)", o.Label, o.failure.Text, o.stay)
	}
	return fmt.Sprintf("%s (%q in %v)", o.Label, o.value, o.stay)
}

// disturbance is a time in which a host, or all hosts, may not hear from the cluster.
type disturbance struct {
	fault    string
	from, to time.Duration
	host     *host // nil: all
}

// disturbed reports whether news of the time from can have needed until the time to for their way to a host or a user.
func (h *history) disturbed(whom *host, from, to time.Duration) bool {
	const recovery = 5 * time.Second // an election, and the way of a client to another node
	return slices.ContainsFunc(h.disturbances, func(d *disturbance) bool {
		return (d.host == nil || d.host == whom) && d.from <= to && from <= d.to+recovery
	})
}

// chatOf returns the thread of a user to which a thread belongs.
func chatOf(thread event.ThreadID) event.ThreadID {
	chat, _, _ := strings.Cut(string(thread), "/")
	return event.ThreadID(chat)
}

// story returns the programs and the history of the chats with violations. A violation without a chat concerns all.
func (h *history) story(broken []violation) string {
	concerns := func(thread event.ThreadID) bool {
		return len(broken) == 0 || thread == "" || slices.ContainsFunc(broken, func(v violation) bool {
			return v.thread == "" || chatOf(v.thread) == chatOf(thread)
		})
	}
	var text strings.Builder
	fmt.Fprintf(&text, "%v\n\n", h.setting)
	for _, a := range h.asks {
		if concerns(a.thread) {
			fmt.Fprintf(&text, "%s: %v\n", a.thread, a.job)
		}
	}
	for _, sc := range h.schedules {
		if concerns(event.ThreadID(sc.id)) {
			fmt.Fprintf(&text, "%s, %s: %v\n", sc.id, sc.plan.Cron, sc.generated)
		}
	}
	if h.original != nil {
		fmt.Fprintf(&text, "This is the drill. Its backup is from %v of the storm.\n", h.original.backup.at)
	}
	for _, l := range h.lines {
		if concerns(l.thread) {
			fmt.Fprintf(&text, "%8.3f  %s\n", l.at.Seconds(), l.text)
		}
	}
	return text.String()
}

func (s setting) String() string {
	text := fmt.Sprintf("seed %d: nodes %d, hosts %d, concurrency %d, lease %v, maxTakeovers %d", s.seed, s.nodes, s.hosts, s.concurrency, s.lease, s.maxTakeovers)
	if s.queue {
		text += fmt.Sprintf(", agents %q, runs are kept by %s", s.agents, s.keptBy)
	}
	return text
}

func where[T any](list []T, keep func(T) bool) (kept []T) {
	for _, v := range list {
		if keep(v) {
			kept = append(kept, v)
		}
	}
	return kept
}

// groups returns the elements with the same key together. Everything keeps its order.
func groups[T any, K comparable](list []T, keyOf func(T) K) (all [][]T) {
	positions := map[K]int{}
	for _, v := range list {
		at, known := positions[keyOf(v)]
		if !known {
			at, positions[keyOf(v)], all = len(all), len(all), append(all, nil)
		}
		all[at] = append(all[at], v)
	}
	return all
}
