package event

import "github.com/runlog/runlog/event/encoding"

// This file has the binary encoding of the commands in job_agent_settings.go.

// encode writes: agent; paused flag [flag]; concurrency flag [uvarint]; keepWaiting flag [flag]. A field without a value
// stays as it is.
func (c SetAgent) encode(dst []byte) []byte {
	w := encoding.Writer{B: dst}
	w.Text(string(c.Agent))
	if w.Flag(c.Paused != nil); c.Paused != nil {
		w.Flag(*c.Paused)
	}
	if w.Flag(c.Concurrency != nil); c.Concurrency != nil {
		w.Uvarint(uint64(*c.Concurrency))
	}
	if w.Flag(c.KeepWaiting != nil); c.KeepWaiting != nil {
		w.Flag(*c.KeepWaiting)
	}
	return w.B
}

func decodeSetAgent(w *wireDecoder) Command {
	c := SetAgent{Agent: AgentName(w.Text())}
	if w.Flag() {
		c.Paused = new(w.Flag())
	}
	if w.Flag() {
		c.Concurrency = new(int(w.Uvarint()))
	}
	if w.Flag() {
		c.KeepWaiting = new(w.Flag())
	}
	return c
}

// encode writes: paused flag.
func (c PauseAgents) encode(dst []byte) []byte { return encoding.AppendFlag(dst, c.Paused) }
func decodePauseAgents(w *wireDecoder) Command { return PauseAgents{Paused: w.Flag()} }
