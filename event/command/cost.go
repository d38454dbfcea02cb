package command

import "github.com/runlog/runlog/event"

// The leader must limit the work of one log entry before it is applied. So each command has a cost: an upper limit for the
// bytes that Apply can write for it. The table in kinds.go names the cost function of each kind.
//
// A cost function returns what its kind can write beyond the cost that all commands have. It gets the size of the encoded
// command, and a function that decodes it. Plain numbers in these functions are allowances for keys and small fields.

// MaxEntryCost is the limit for the sum of [Cost] over the commands of one entry. It limits the memory and the time that
// the state machine needs for an entry. A single command can exceed it, such as the deletion of a large thread.
const MaxEntryCost = 5 << 20

// costFixed is what each command can write in addition to its own content: a head, a producer's record, the thread's
// head and its positions in lists, and messages of the stream of changes.
const costFixed = 2560

// Cost returns an upper limit for the bytes that applying a command can write to the state: twice the command's size, costFixed,
// and the result of its kind's cost function. encoded is the result of [Encode].
func Cost(encoded []byte) int {
	cost := 2*Size(encoded) + costFixed
	if len(encoded) == 0 {
		return cost
	}
	if info := Kind(encoded[0]).info(); info != nil && info.cost != nil {
		cost += info.cost(len(encoded), func() Command {
			c, _ := Decode(encoded)
			return c
		})
	}
	return cost
}

// metadataCost is the additional cost of a patch, which writes the complete metadata.
func metadataCost(int, func() Command) int { return event.MaxMetadataBytes }

// firingCost is the additional cost of a [FireSchedule]. Beside the new run, it writes the progress of the schedule.
func firingCost(int, func() Command) int { return costFixed }

// closingCost is the additional cost of a verdict that ends a run. Apply then writes closing events, which end the run's open
// messages and tool calls, and the run itself. The verdict limits them to MaxBytes.
func closingCost(_ int, decode func() Command) int {
	switch c := decode().(type) {
	case ExpireRun:
		return int(min(c.MaxBytes, MaxEntryCost))
	case EnforceCancel:
		return int(min(c.MaxBytes, MaxEntryCost))
	}
	return MaxEntryCost
}

// giveBackCost is the additional cost of a command that can end a run that was given back. A host gives a run back if its code
// cannot follow the run's step records, and sends a message that says why. The run's head stores the ids of such host processes
// (instances) and the message. The terminal event has the message again, with up to 6 bytes for each byte, because of JSON's
// escapes. So the message counts 7 times.
func giveBackCost(_ int, decode func() Command) int {
	const givenBackCost = maxGiveBackInstances*len(Instance{}) + 7*MaxDivergenceBytes
	if c, ok := decode().(FailGivenBack); ok {
		return givenBackCost + 2*int(min(c.MaxBytes, MaxEntryCost))
	}
	return givenBackCost + MaxClosingAtOnce + costFixed
}

// MaxClosingAtOnce is how many bytes of closing events a cancel writes itself. If a run needs more, the lessor ends it.
const MaxClosingAtOnce = 4 << 10

// cancelCost is the additional cost of a cancel. It can end the run, and give the next run of the thread its turn.
func cancelCost(int, func() Command) int { return MaxClosingAtOnce + costFixed }

// creationCost is the additional cost of a [CreateRun] that can change other runs: it can wake a run, or change its caller. With
// the option Interrupt, it cancels the older runs of its thread.
func creationCost(_ int, decode func() Command) int {
	switch c, _ := decode().(CreateRun); {
	case c.Interrupt:
		return MaxClosingAtOnce + event.MaxQueuedRuns*costFixed
	case len(c.Deferred) > 0: // a retry that also creates copies of its parent's deferred children
		// It needs an entry of its own, so that runs are created in the order of their stream ids.
		return MaxEntryCost
	case c.Retry, c.Started != nil && c.Started.Header.Dialogue != nil: // a retry or a resume copies the metadata
		return event.MaxMetadataBytes + costFixed
	}
	return costFixed
}

// claimCost is the additional cost of a claim, which writes the head of each run.
func claimCost(_ int, decode func() Command) int {
	switch c := decode().(type) {
	case *ClaimRuns:
		return len(c.Picks) * costFixed
	case *ClaimNewRuns:
		return len(c.Runs) * costFixed
	}
	return MaxEntryCost
}

// agentsCost is the additional cost of a change to the settings of agents. It writes the settings of all agents. If it ends a
// pause, it also announces waiting runs as ready.
func agentsCost(int, func() Command) int {
	return MaxAgents*(event.MaxIDBytes+8) + MaxAnnouncedAtResume*costFixed
}

const (
	// linkCost is what Apply writes for one stream of a subscription, in addition to the stream's name.
	linkCost = 128
	// wakeCost is what a wake writes: the subscription, and the event on its wake stream.
	wakeCost = MaxSubscriptionBytes + 3<<10
)

// streamChangeCost is the additional cost of a change to a stream. It can change two sets of subscriptions, each with up to
// MaxSubscriptions: those of its tenant, and those without a tenant.
func streamChangeCost(size int, _ func() Command) int {
	return 2 * MaxSubscriptions * (linkCost + min(size, event.MaxStreamNameBytes))
}

// wakingCost is the additional cost of a command that can wake a subscription. The command also writes for each stream
// that it names.
func wakingCost(_ int, decode func() Command) int {
	named := 0
	switch c := decode().(type) {
	case *Subscribe:
		named = len(c.Config.Streams)
	case *OwnedSubscribe:
		named = len(c.Config.Streams)
	case *LinkStreams:
		named = len(c.Add) + len(c.Remove)
	case *AckWake:
		named = len(c.Acks)
	}
	return wakeCost + named*linkCost
}

// keyCost is the additional cost of a change to a key, which writes the whole key.
func keyCost(int, func() Command) int {
	return MaxKeyName + event.MaxGrants*maxGrantBytes + MaxKeyHalves*64
}

// revokingCost is the additional cost of removing keys: it can remove all keys of a creator, and the subscriptions of a tenant.
func revokingCost(int, func() Command) int {
	return MaxKeys*128 + MaxSubscriptions*(event.MaxIDBytes+128)
}

// archiveCost is the additional cost of a command of the archive. It writes the archive's state, and a few keys for each
// run or pack that it names.
func archiveCost(_ int, decode func() Command) int {
	const stateCost, namedCost = 8 << 10, 512
	switch c := decode().(type) {
	case *ArchiveRuns:
		return stateCost + len(c.Runs)*namedCost
	case *ForgetPacks:
		return stateCost + len(c.Packs)*namedCost
	}
	return stateCost
}
