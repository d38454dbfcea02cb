package event

import "github.com/runlog/runlog/event/encoding"

// Creator names the credential that has created a run in a secure cluster. Its JSON is part of the API.
type Creator struct {
	// Key is the id of the key, or of the key that signed the ticket.
	Key KeyID `json:"key"`
	// Sub is the subject of a ticket.
	Sub string `json:"sub,omitempty"`
}

// Sender is the credential of a command that can create a run. Only secure clusters of [LevelRetries] set it.
type Sender struct {
	Creator
	// Writes says that the credential has write on the run's thread.
	Writes bool
}

// UnscopedID is the LeaseMs of a [CreateRun] without a holder whose id follows from an Idempotency-Key without its scope. From
// [LevelEndings] on, Apply refuses to create such a run with [ErrStaleVerdict], because a repetition of the request can have
// got the id with the scope. The mark has no member of its own, because older nodes must be able to apply the command.
const UnscopedID = -1

func appendSender(dst []byte, s *Sender) []byte {
	w := encoding.Writer{B: dst}
	if w.Flag(s != nil); s != nil {
		w.Text(string(s.Key))
		w.Text(s.Sub)
		w.Flag(s.Writes)
	}
	return w.B
}

func (w *wire) sender() *Sender {
	if !w.Flag() {
		return nil
	}
	return &Sender{Creator{KeyID(w.Text()), w.Text()}, w.Flag()}
}

func decodeSignedAppend(w *wire) Command {
	a := decodeAppend(w).(*Append)
	a.Sender = w.sender()
	return a
}

func decodeOpenSignedRunStream(w *wire) Command {
	c := decodeOpenRunStream(w).(*OpenRunStream)
	c.Sender = w.sender()
	return c
}

func decodeCreateSignedRun(w *wire) Command {
	c := decodeCreateWaitingRun(w).(CreateRun)
	c.Sender, c.Retry, c.KnowsRetries = w.sender(), w.Flag(), w.Flag()
	return c
}
