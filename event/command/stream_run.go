package command

import "github.com/runlog/runlog/event"

// A client of the Durable Streams protocol can write to a run as if it were a stream. This file has the commands for that.
//
// The messages of such a run are either all bare AG-UI events, or all "records". Here, a record is not an [event.Record], but TanStack
// AI's wrapper around an event: {"v":1,"seq":7,"chunk":EVENT}. The run's first event decides the form.

// OpenRunStream is the command for PUT on a run. It creates the run or finds it, and acquires its lease for Holder.
// *OpenRunStream implements Command. Result.Created reports whether the run is new.
type OpenRunStream struct {
	Run event.RunID
	// Thread is the thread of a new run. An existing run must belong to it. If it is empty, the request named no
	// thread. Then a new run gets the thread of its RUN_STARTED, if that is in Messages, or else a thread with the
	// run's own id.
	Thread event.ThreadID
	// Epoch rejects the command (Fenced) if the run is at another epoch. It is nil if the request named none.
	Epoch *event.Epoch
	// Holder acquires the lease for LeaseMs. If it is empty, there is no lease.
	Holder     event.HolderID
	LeaseMs    int64
	TakeoverMs *int64
	// Closed says that the request was for a closed stream.
	Closed bool
	// Records says that the client reads records. It counts only while the run has no event that shows its form. If the cluster
	// ends such a run, it writes its own events as records, too.
	Records  bool
	Messages RunMessages // of a new run
	// Key identifies a repeated request: [HashKey], or zero.
	Key event.IdempotencyKey
	// Sender is the credential of the request. It is nil in a cluster without access control.
	Sender *event.Sender
}

// AppendRunStream is the command for POST to a run: events, a close, or both. *AppendRunStream implements Command.
type AppendRunStream struct {
	Run event.RunID
	// Epoch is the writer's fencing token, or nil if the request named none.
	Epoch *event.Epoch
	// Holder is the writer. If LeaseMs is set, the renewed lease gets that time.
	Holder   event.HolderID
	LeaseMs  int64
	Messages RunMessages
	// Close says that the writer has finished. It releases the lease, unless the run has ended.
	Close bool
	// Seq is the request's Stream-Seq. It must grow with each append, compared byte by byte. Empty means none.
	Seq      string
	Producer *event.Producer
}

// RunMessages are events that were sent to a run through Durable Streams.
//
// Invariant: they are the result of [event.ParseMessages].
type RunMessages struct {
	// In each event, Raw is the whole message, also if that is a record. Header describes the AG-UI event in it.
	Events []event.Event
	// Seqs has the field seq of each record. It is nil if the messages are bare events.
	Seqs []uint64
}

// Framed reports whether the messages are records.
func (m *RunMessages) Framed() bool { return m.Seqs != nil }

// Kind returns the command's number.
func (c *OpenRunStream) Kind() Kind {
	if c.Sender != nil {
		return KindOpenSignedRunStream
	}
	return KindOpenRunStream
}

// Kind returns the command's number.
func (*AppendRunStream) Kind() Kind { return KindAppendRunStream }
