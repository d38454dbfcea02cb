package event

import "github.com/runlog/runlog/event/encoding"

// This file finds out which run an encoded command is about, without the cost of decoding the events of an append.
// [AppendCommand] is the encoder of all commands, not only of appends: it appends bytes to a buffer.

// AppendTarget returns the run and the epoch of an append that [AppendCommand] encoded, without decoding its events.
// For other commands and for an append without an epoch, ok is false.
func AppendTarget(encoded []byte) (run RunID, epoch Epoch, ok bool) {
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
	run = RunID(body.Text())
	e := body.optional()
	if w.Err() != nil || body.Err() != nil || e == nil {
		return "", 0, false
	}
	return run, Epoch(*e), true
}

// Creation returns the command that [AppendCommand] encoded, if it is a [CreateRun]. It does not decode appends.
func Creation(encoded []byte) (c CreateRun, ok bool) {
	if len(encoded) == 0 {
		return c, false
	}
	switch Kind(encoded[0]) {
	case KindAppend, KindSignedAppend, KindCompressedAppend, KindAppendRunStream, KindAppendStream:
		return c, false
	}
	command, err := DecodeCommand(encoded)
	c, ok = command.(CreateRun)
	return c, ok && err == nil
}
