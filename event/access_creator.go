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

// UnscopedID is a marker value for [CreateRun].LeaseMs, in a command without a holder. It says that the run's id was derived
// from the Idempotency-Key alone, without the key's scope. From [LevelEndings] on, ids include the scope, so a retry of the
// request may already have created the run under another id. Apply then rejects the command with [ErrStaleVerdict].
// The marker has no field of its own, because older nodes must be able to apply the command.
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

func (w *wireDecoder) sender() *Sender {
	if !w.Flag() {
		return nil
	}
	return &Sender{Creator{KeyID(w.Text()), w.Text()}, w.Flag()}
}

func decodeSignedAppend(w *wireDecoder) Command {
	a := decodeAppend(w).(*Append)
	a.Sender = w.sender()
	return a
}

func decodeOpenSignedRunStream(w *wireDecoder) Command {
	c := decodeOpenRunStream(w).(*OpenRunStream)
	c.Sender = w.sender()
	return c
}

func decodeCreateSignedRun(w *wireDecoder) Command {
	c := decodeCreateWaitingRun(w).(CreateRun)
	c.Sender, c.Retry, c.KnowsRetries = w.sender(), w.Flag(), w.Flag()
	return c
}
