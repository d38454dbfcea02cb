package program

// Job is the work of one run, and of the runs that continue it. Its agent returns Label.
type Job struct {
	Label string `json:"label"`
	Limit *Limit `json:"limit,omitempty"`
	// TimeoutMs is that of the ask or the call that creates the run.
	TimeoutMs int64   `json:"timeoutMs,omitempty"`
	Program   Program `json:"program"`
	// Answered is set if Program ends with an interrupt. The run with the approval performs it. It begins with the
	// approved tool.
	Answered Program `json:"answered,omitempty"`
}

// Interrupt returns the step that raises the interrupt, or nil.
func (j *Job) Interrupt() *Instruction {
	if j.Answered == nil {
		return nil
	}
	return j.Program[len(j.Program)-1]
}

// Limit allows Max runs with this key at once.
type Limit struct {
	Key string `json:"key"`
	Max int    `json:"max"`
}

// Program is a sequence. A failure that is not caught ends it.
type Program []*Instruction

// Op is the kind of an instruction.
type Op string

// The ops.
const (
	OpStep     Op = "step"     // its function speaks, performs Inner, takes Ms, and returns a new word or fails
	OpTool     Op = "tool"     // the same for the call Name, which an earlier step has made
	OpNap      Op = "nap"      // sleeps for Ms
	OpInbox    Op = "inbox"    // takes messages, and waits up to WaitMs for the first
	OpCall     Op = "call"     // creates Child, and waits for it
	OpDefer    Op = "defer"    // creates Child, which waits for the end of this run
	OpParallel Op = "parallel" // performs all Branches at once
	OpRace     Op = "race"     // has two Branches with one wait each. The second is a nap
	OpTry      Op = "try"      // performs Inner, and Catch after a failure
	OpFail     Op = "fail"     // the agent itself fails
)

// The codes of the errors that steps throw.
const (
	Busy     = "busy"
	Declined = "declined"
)

// Instruction has the JSON of test/steps/program.js.
type Instruction struct {
	Op Op `json:"op"`
	// Label names the instruction. No other instruction or job of its generator has it.
	Label string `json:"label"`
	// Name is that of the step. Steps that follow each other can share it.
	Name string `json:"name,omitempty"`
	// Uncaught throws the failure of the step on.
	Uncaught bool `json:"uncaught,omitempty"`

	Ms        int64    `json:"ms,omitempty"`
	WaitMs    int64    `json:"waitMs,omitempty"`
	Once      bool     `json:"once,omitempty"` // repeat: false
	TimeoutMs int64    `json:"timeoutMs,omitempty"`
	Retry     *Retry   `json:"retry,omitempty"`
	Speaks    bool     `json:"speaks,omitempty"` // it streams its word first, and a full stop last
	Thinks    bool     `json:"thinks,omitempty"` // it streams its word as reasoning
	JSON      bool     `json:"json,omitempty"`   // it returns {"word":…}
	Calls     []string `json:"calls,omitempty"`  // the ids of the tool calls that it makes
	Asks      bool     `json:"asks,omitempty"`   // for the approval of its call. The interrupt has the id Label
	ExpiresMs int64    `json:"expiresMs,omitempty"`

	// The following say when a step fails.
	Fails  bool `json:"fails,omitempty"`  // always
	Flaky  int  `json:"flaky,omitempty"`  // in this many first attempts
	Outage bool `json:"outage,omitempty"` // until somebody repairs it

	// The following say how it fails. Without them, it throws an error with Code.
	Hangs   bool   `json:"hangs,omitempty"` // it never returns, and ignores its signal. The step or its job has a timeout
	Panics  bool   `json:"panics,omitempty"`
	Crashes bool   `json:"crashes,omitempty"` // it kills its host
	Code    string `json:"code,omitempty"`

	On       []string `json:"on,omitempty"`       // the statuses after which a deferred child runs. Empty: all
	Eager    bool     `json:"eager,omitempty"`    // it throws the first failure at once, and the other branches go on
	Cancels  bool     `json:"cancels,omitempty"`  // the loser of the race
	Rethrows bool     `json:"rethrows,omitempty"` // the failure of Inner, after Catch

	Inner    Program   `json:"inner,omitempty"`
	Catch    Program   `json:"catch,omitempty"`
	Branches []Program `json:"branches,omitempty"`
	Child    *Job      `json:"child,omitempty"`
}

// Retry lets a step try again.
type Retry struct {
	Attempts int    `json:"attempts"`
	DelayMs  int64  `json:"delayMs"`
	Unless   string `json:"unless,omitempty"` // a code after which it does not
}

// HasFunction reports whether the instruction is a step or a tool.
func (it *Instruction) HasFunction() bool { return it.Op == OpStep || it.Op == OpTool }
