package workload

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/reads"
)

// State is the state machine that gets the entries.
type State interface {
	Roster() *command.Roster
	Clock() command.Clock
	LeaderTerm() uint64
	RunHead(context.Context, event.RunID) (event.Run, error)
	Inbox(context.Context, event.RunID) ([]reads.InboxRun, error)
	Stream(context.Context, event.StreamName) (command.Stream, error)
	Subscription(context.Context, command.SubscriptionID) (command.Subscription, error)
	Lock(event.LockName) (command.LeaseView, bool)
	DueSchedules(limit int) ([]command.Command, []error)
	// Upload writes a pack with the runs that wait for the archive, or with those of an older pack. It returns nil without runs.
	Upload(older *command.PackID) *command.ArchiveRuns
}

// Workload draws the entries of one log.
type Workload struct {
	state State
	seed  uint64
	rnd   *rand.Rand
	moves []move // a move that is here twice is drawn twice as often
	with  map[*feature]bool

	commands    []command.Command // for the next entry
	sent, late  []command.Command
	names       int           // how many were made
	runs        []event.RunID // the oldest first; some were refused or deleted
	firstEvents map[event.RunID]string
	heads       map[event.RunID]*event.Run // read since the last entry
	packs       []command.PackID
}

// A move sends some commands, or none if it does not fit the state.
type move func(*Workload)

// A feature is a part of the product that a log uses or leaves out.
type feature struct{ level event.Level }

var (
	runs          = &feature{command.LevelRuns}
	leases        = &feature{command.LevelRuns}
	interrupts    = &feature{command.LevelRuns}
	cancels       = &feature{command.LevelRuns}
	deletions     = &feature{command.LevelRuns}
	producers     = &feature{command.LevelRuns}
	cluster       = &feature{command.LevelRuns}
	runStreams    = &feature{command.LevelMembers}
	streams       = &feature{command.LevelMembers}
	subscriptions = &feature{command.LevelMembers}
	retention     = &feature{command.LevelRetention}
	access        = &feature{command.LevelAccess}
	archive       = &feature{command.LevelArchive}
	claims        = &feature{command.LevelClaims}
	queues        = &feature{command.LevelClaims}
	limits        = &feature{command.LevelClaims}
	calls         = &feature{command.LevelClaims}
	waits         = &feature{command.LevelClaims}
	retries       = &feature{command.LevelRetries}
	senders       = &feature{command.LevelRetries}
	timeouts      = &feature{command.LevelEndings}
	deferrals     = &feature{command.LevelEndings}
	jobs          = &feature{command.LevelJobs}
	schedules     = &feature{command.LevelJobs}
	conditions    = &feature{command.LevelChanges}
	forgetting    = &feature{command.LevelChanges}
	appendKeys    = &feature{command.LevelSafeDefaults}
	deferAppends  = &feature{command.LevelSafeDefaults}
)

// features says in how many of ten logs a feature occurs, and which moves it adds. Other moves ask [Workload.uses].
var features = []struct {
	*feature
	logs  int
	moves []move
}{
	{runs, 10, []move{create, create, createByAppend, acquire, acquire, write, end, end, end, patch}},
	{leases, 5, []move{createAgain, steal, expireLease, expireLease, changeLease, expire}},
	{interrupts, 8, []move{raise, raise, decide, decide, decide}},
	{cancels, 6, []move{cancel, enforceCancel}},
	{deletions, 6, []move{deleteRun}},
	{producers, 3, []move{write}},
	{cluster, 3, []move{changeCluster, changeClock, lock}},
	{runStreams, 3, []move{openRunStream, openRunStream, appendRunStream, appendRunStream}},
	{streams, 2, []move{createStream, fork, fork, appendStream, endStream}},
	{subscriptions, 2, []move{subscribe, link, consume, consume, createStream, appendStream, appendStream}},
	{retention, 3, []move{setRetention, purge, purge}},
	{access, 2, []move{changeKeys, changeKeys, subscribe}},
	{archive, 2, []move{changeArchive, upload, fork, endStream, deleteRun}},
	{claims, 6, []move{claim, claim, createAndClaim, expireLease, giveBack, failGivenBack}},
	{queues, 6, []move{create, takeMessage}},
	{limits, 4, []move{setSlot, setSlot}},
	{calls, 7, []move{call, call, call, acquire, raiseInCall}},
	{waits, 5, []move{wait, wait, start}},
	{retries, 7, []move{fail, retry, retry}},
	{senders, 4, nil},
	{timeouts, 5, []move{timeOut}},
	{deferrals, 5, nil},
	{jobs, 4, []move{setAgent}},
	{schedules, 3, []move{changeSchedule, fire, fire, changeKeys, changeClock}},
	{conditions, 5, nil},
	{forgetting, 3, []move{setForgetting, deleteRun, deleteRun, forget, forget}},
	{appendKeys, 3, nil},
	{deferAppends, 7, nil},
}

// New returns a workload whose seed chooses the features.
func New(state State, seed uint64) *Workload {
	w := &Workload{
		state: state, seed: seed, rnd: rand.New(rand.NewPCG(seed, 0)),
		with: map[*feature]bool{}, firstEvents: map[event.RunID]string{}, heads: map[event.RunID]*event.Run{},
	}
	for _, f := range features {
		if w.with[f.feature] = w.rnd.IntN(10) < f.logs; w.with[f.feature] {
			w.moves = append(w.moves, slices.Repeat(f.moves, of(w, 1, 1, 2, 4))...)
		}
	}
	return w
}

// Next draws an entry for the present state and its level. Each entry has a seed of its own, so that a test can leave entries
// out when it shrinks a log.
func (w *Workload) Next(seed uint64) command.Entry {
	w.rnd = rand.New(rand.NewPCG(w.seed, seed))
	clear(w.heads)
	for size := of(w, 1, 1, 1, 2, 3); len(w.commands) < size; {
		switch {
		case len(w.late) > 0 && w.oneIn(10):
			w.commands, w.late = append(w.commands, w.late[0]), w.late[1:]
		case len(w.sent) > 0 && w.oneIn(25):
			w.commands = append(w.commands, of(w, newest(w.sent, 6)...))
		default:
			of(w, w.moves...)(w)
		}
	}
	n := w.fitting(w.commands)
	commands := w.commands[:n:n]
	w.commands, w.sent = w.commands[n:], append(w.sent, commands...)
	pause := of[event.Time](w, -50, 0, 1, 100, 100, 400) // the clock of a new leader can be behind
	if w.oneIn(60) {
		pause = of[event.Time](w, 11*minute, 25*60*minute)
	}
	return command.Entry{Time: w.state.Clock().Now + pause, Commands: commands}
}

// fitting returns how many commands a leader puts into the next entry. Apply relies on this limit.
func (w *Workload) fitting(commands []command.Command) int {
	cost := 0
	for n, c := range commands {
		if cost += command.Cost(encode(c, w.state.Roster().Level)); cost > command.MaxEntryCost && n > 0 {
			return n
		}
	}
	return len(commands)
}

const minute = 60_000

// Runs returns the ids of all runs that commands have tried to create, the oldest first.
func (w *Workload) Runs() []event.RunID { return w.runs }

// send adds a command to this entry or to a later one. Like a leader, it rejects a command above the level.
func (w *Workload) send(c command.Command) {
	switch {
	case !w.has(KindAt(c, w.state.Roster().Level).Level()):
	case w.oneIn(15):
		w.late = append(w.late, c)
	default:
		w.commands = append(w.commands, c)
	}
}

// sendIf sometimes sends a command under a condition. That is often true for a run or stream with this version.
func (w *Workload) sendIf(subject command.Condition, v command.StreamVersion, c command.Command) {
	if w.uses(conditions, 2) {
		v.Tail += of[event.Offset](w, 0, 0, 1)
		subject.Tail, subject.Exists = sometimes(w, 2, &v.Tail), w.oneIn(2)
		if subject.Exists {
			subject.Versions = sometimes(w, 2, []command.StreamVersion{v})
		}
		c = &command.Conditional{If: subject, Command: c}
	}
	w.send(c)
}

func (w *Workload) sendOne(commands ...command.Command) { w.send(of(w, commands...)) }

func (w *Workload) has(level event.Level) bool {
	return max(w.state.Roster().Level, command.LevelRuns) >= level
}

// uses reports whether a command shall use a feature. If the log has the feature, one in n commands does.
func (w *Workload) uses(f *feature, n int) bool { return w.with[f] && w.has(f.level) && w.oneIn(n) }
