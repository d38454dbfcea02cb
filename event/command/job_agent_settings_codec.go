package command

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// This file has the binary encoding of the commands in job_agent_settings.go.

// encode writes the agent's name, and then Paused (a flag), Concurrency (a uvarint) and KeepWaiting (a flag). Each of these three
// is optional: a flag before it says whether its value follows. The command does not change a setting that has no value.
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

func decodeSetAgent(d *wireDecoder) Command {
	c := SetAgent{Agent: event.AgentName(d.Text())}
	if d.Flag() {
		c.Paused = new(d.Flag())
	}
	if d.Flag() {
		c.Concurrency = new(int(d.Uvarint()))
	}
	if d.Flag() {
		c.KeepWaiting = new(d.Flag())
	}
	return c
}

// encode writes: paused flag.
func (c PauseAgents) encode(dst []byte) []byte { return encoding.AppendFlag(dst, c.Paused) }
func decodePauseAgents(d *wireDecoder) Command { return PauseAgents{Paused: d.Flag()} }
