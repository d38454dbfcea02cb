package command

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// This file finds out which run an encoded command is about, without the cost of decoding the events of an append.
// [Encode] is the encoder of all commands, not only of appends: it appends bytes to a buffer.

// AppendTarget returns the run and the epoch of an append that [Encode] encoded, without decoding its events.
// For other commands and for an append without an epoch, ok is false.
func AppendTarget(encoded []byte) (run event.RunID, epoch event.Epoch, ok bool) {
	w := wireDecoder{encoding.Read(encoded)}
	kind := Kind(w.Byte())
	body := wireDecoder{encoding.Read(w.Bytes())}
	switch kind {
	case KindAppend, KindSignedAppend, KindAppendRunStream:
	case KindCompressedAppend:
		body.Varint() // skip the number of bytes that compression has saved
	default:
		return "", 0, false
	}
	run = event.RunID(body.Text())
	e := body.optional()
	if w.Err() != nil || body.Err() != nil || e == nil {
		return "", 0, false
	}
	return run, event.Epoch(*e), true
}

// Creation returns the command that [Encode] encoded, if it is a [CreateRun]. It does not decode appends.
func Creation(encoded []byte) (c CreateRun, ok bool) {
	if len(encoded) == 0 {
		return c, false
	}
	switch Kind(encoded[0]) {
	case KindAppend, KindSignedAppend, KindCompressedAppend, KindAppendRunStream, KindAppendStream:
		return c, false
	}
	command, err := Decode(encoded)
	c, ok = command.(CreateRun)
	return c, ok && err == nil
}
