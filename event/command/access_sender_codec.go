package command

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

func appendSender(dst []byte, s *event.Sender) []byte {
	w := encoding.Writer{B: dst}
	if w.Flag(s != nil); s != nil {
		w.Text(string(s.Key))
		w.Text(s.Sub)
		w.Flag(s.Writes)
	}
	return w.B
}

func (w *wireDecoder) sender() *event.Sender {
	if !w.Flag() {
		return nil
	}
	return &event.Sender{Key: event.KeyID(w.Text()), Sub: w.Text(), Writes: w.Flag()}
}

// A "signed" kind of command has the encoding of the plain kind, followed by an [event.Sender]. It has no cryptographic signature.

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
