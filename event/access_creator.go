package event

import "github.com/runlog/runlog/event/encoding"

// Creator names the credential that has created a run in a secure cluster. Its JSON is part of the API.
type Creator struct {
	// Key is the id of the access key, or of the access key that signed the ticket.
	Key KeyID `json:"key"`
	// Sub is the subject of a ticket, or empty. A ticket is a short-lived credential with a part of the rights of an access key.
	Sub string `json:"sub,omitempty"`
}

// Sender is the credential of a command that can create a run. Only secure clusters of [LevelRetries] set it.
type Sender struct {
	Creator
	// Writes says that the credential has the permission "write" for the run's thread.
	Writes bool
}

// UnscopedID is a marker in stored entries, for a run that was created while its cluster was upgraded to [LevelEndings].
//
// A run's id can be derived from the request's Idempotency-Key. Below that level, the id depended on this header alone: it was
// "unscoped". From that level on, it also depends on the header's scope. If a command with an unscoped id had been applied after
// the upgrade, a retry of the request could have created a second run under the scoped id. So Apply then rejects a command that
// has the marker, with [ErrStaleVerdict].
//
// The marker is a value of [CreateRun].LeaseMs, which a command without a holder does not use.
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

// A "signed" kind of command has the encoding of the plain kind, followed by a [Sender]. It has no cryptographic signature.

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
