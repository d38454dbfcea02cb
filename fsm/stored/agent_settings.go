package stored

import (
	"maps"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// This file has the stored form of the settings of agents, such as pauses and concurrency. One key has all of them.

const agentsVersion = 1

var agentsKey = []byte{keyAgents}

// SetAgents records the settings of all agents, which take about size bytes.
func (o *Overlay) SetAgents(a *command.Agents, size int) {
	o.Grow(size)
	o.agents = a
}

// EncodeAgents returns the stored form.
//
// Layout: version u8, 1; all are paused flag; count uvarint; per agent, sorted: name str; paused flag; concurrency uvarint;
// keepWaiting flag.
func EncodeAgents(a *command.Agents) []byte {
	var e Encoder
	e.Byte(agentsVersion)
	e.Flag(a.Paused)
	e.Uvarint(uint64(len(a.Named)))
	for _, name := range slices.Sorted(maps.Keys(a.Named)) {
		s := a.Named[name]
		e.Text(string(name))
		e.Flag(s.Paused)
		e.Uvarint(uint64(s.Concurrency))
		e.Flag(s.KeepWaiting)
	}
	return e.B
}

func decodeAgents(b []byte) (*command.Agents, error) {
	d := Decoder{encoding.Read(b)}
	if v := d.Byte(); v != agentsVersion {
		return nil, unknownVersion("the settings of agents", v, agentsVersion)
	}
	a := &command.Agents{Paused: d.Flag(), Named: make(map[event.AgentName]event.AgentSettings)}
	// Count takes the least size of an element: one byte for each of its four fields.
	for range d.Count(4) {
		name := event.AgentName(d.Text())
		a.Named[name] = event.AgentSettings{Paused: d.Flag(), Concurrency: int(d.Uvarint()), KeepWaiting: d.Flag()}
	}
	return a, d.done("settings of agents")
}

// loadAgents reads the settings of agents. They do not exist until they are first changed.
func (res *Resident) loadAgents(txn *badger.Txn) error {
	value, found, err := badgerdb.LookUp(txn, agentsKey)
	if found {
		res.Agents, err = decodeAgents(value)
	}
	return err
}
