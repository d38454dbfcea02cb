package conversation

import "github.com/runlog/runlog/event"

// Thread is a chat whose calls can wait for an approval or for the frontend. Each such wait ends a run, and the next run has the result.
type Thread struct {
	Exchanges []Exchange
	Habits    Habits
	Approvals ApprovalHabits
	Abandoned bool // the last run that waits ends the thread
	// RunIDPrefix and its index are the id of a run. A decision names that id if the ids of interrupts are used again.
	RunIDPrefix string
}

// Exchange is a user's message, the replies with calls, and a last reply with only a text.
type Exchange struct {
	SaysYes bool // the message is "yes", which a user can say again
	Replies []Reply
}

// Reply is a reply of the model with at least one call.
type Reply struct {
	HasText bool
	Calls   []ThreadCall
	Aside   bool // if only the frontend's calls wait, the user first writes something else, and gets a reply
	Course  Course
}

// Course says how the calls of a reply go on.
type Course int

// The courses. All but the first two are about the calls that need an approval. A run that fails reopens its interrupts.
const (
	Plain  Course = iota // each call gets its approval and its result
	CutOff               // the run fails before any call has a result, which ends the exchange
	Denied
	Ignored            // the user writes instead of deciding
	PaidThenDenied     // the run fails after the results
	CutOffThenApproved // the run fails inside the tools
	CutOffThenDenied
	DeniedThenApproved // the run fails after the denials
	courses
)

// ApprovalHabits are those of a thread's server when it asks for approvals.
type ApprovalHabits struct {
	MarksDenials       bool // otherwise only the decision tells a denial from a result
	ClosesIgnored      bool // an ignored call gets the result not_answered, as with LangGraph
	ReusesInterruptIDs bool // each run numbers its interrupts from 0
	Reviews            bool // one interrupt lists all calls, as with LangChain's HumanInTheLoopMiddleware
}

// ThreadCall is a tool call. Its executor is also the name of its tool.
type ThreadCall struct {
	Executor Executor
	Fails    bool
}

// Executor says who runs a tool, and when.
type Executor string

// The executors.
const (
	AtOnce        Executor = "lookup"
	AfterApproval Executor = "refund"
	InFrontend    Executor = "locate"
)

// Executors lists all executors, the simplest first.
var Executors = []Executor{AtOnce, AfterApproval, InFrontend}

// Habits are those of a thread's server and client. With the zero value, all ids differ, and an input has only the new messages.
type Habits struct {
	ReusesCallIDs   bool // each reply numbers its calls from 0
	NoParents       bool // a call names no message, so it gets one with its own id
	ResultHasCallID bool // as with AG-UI's client for .NET
	NoMessageIDs    bool // no event and no list has the id of a message, so the runs are lenient
	WholeHistory    bool // each input repeats all messages
	StreamsAgain    bool // an approved call is streamed again before its result, as with LangGraph
	// Snapshots ends each run with a MESSAGES_SNAPSHOT. The following habits need it.
	Snapshots      bool
	NoArgsEvents   bool // arguments are only in snapshots
	NoResultEvents bool // the server's results are only in snapshots
}

// WrittenThread is a thread as its hosts send it, and what readers must learn from it.
type WrittenThread struct {
	Runs    [][]string // the JSON of the events
	Lenient bool
	Texts   []Said     // of the user and the assistant, in their order
	Calls   []MadeCall // in their order
	// Executed has the indexes in Calls of those whose tool has begun, whether or not the events show it.
	Executed []int
}

// Said is a text with its role.
type Said struct{ Role, Text string }

// MadeCall is a call with its outcome. Run and ResultRun are indexes of runs. A call without a result has the ResultRun -1.
type MadeCall struct {
	Name, Arguments, Result string
	Failed                  bool
	Run, ResultRun          int
	Outcome                 event.CallOutcome
}
