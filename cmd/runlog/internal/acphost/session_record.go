package acphost

import (
	"crypto/rand"
	"encoding/json"

	"github.com/runlog/runlog/event"
)

// record has what any host needs to open a session again. A session is a conversation with an agent of the Agent Client
// Protocol (ACP), and is stored as a thread.
//
// It can contain secrets, and it names commands that the agent starts. So readers of the thread must not get it, and
// clients must not be able to change it. Its first version is in a step record of the session's first run, <thread>.0,
// together with a random key. Later versions are in the metadata of that run, encrypted with the key.
//
// Sessions from before step records have a plain record in that metadata: see session_record_legacy.go.
type record struct {
	Agent string `json:"agent"`
	// Host is the host whose agent has the session on its disk.
	Host event.HolderID `json:"host"`
	// Native is the agent's own id for the session.
	Native string `json:"native"`
	// Params are the parameters of session/new, with the changes of later loads.
	Params json.RawMessage `json:"params,omitempty"`
	// Login has the parameters of the last authenticate, or is nil.
	Login json.RawMessage `json:"login,omitempty"`
	// NeedsHistory means that the agent does not know the conversation so far.
	NeedsHistory bool `json:"untold,omitempty"`
	// Choices are the settings, such as the mode, in the order of their last change.
	Choices []setting `json:"choices,omitempty"`
	// Revision counts the changes.
	Revision int `json:"revision,omitempty"`
}

// origin is the value of a session's step record: the session's key, and the first version of its record.
type origin struct {
	Key   sessionKey `json:"key"`
	First record     `json:"first"`

	// The run that has the step record, and the time of the step record. They are not stored in it.
	run  event.RunID
	time event.Time
}

// storedRecord is what a session remembers of its record.
type storedRecord struct {
	mu     channelMutex // held from reading the record to writing it
	origin *origin      // nil: not read yet
	newest record       // the newest version that this process has seen
}

// metadata is the field "acp" in the metadata of a session's first run. If the session has a key, hosts read only
// Sealed. The other fields are then for people.
type metadata struct {
	record
	Sealed []byte `json:"sealed,omitempty"`
	// Settings are the settings of a plain record that lacks Choices, without their order.
	Settings map[string]setting `json:"settings,omitempty"`
}

// originStep is the name of a session's step record.
const originStep = "acp.session#1"

// newOrigin returns the step record with a new key.
func newOrigin(first record) event.Event {
	key := make(sessionKey, keyBytes)
	rand.Read(key)
	step := map[string]any{"step": originStep, "value": origin{Key: key, First: first}}
	return event.Event{Raw: encode(map[string]any{"type": "RAW", "source": event.StepRecordSource, "event": step})}
}

func metadataOf(run event.Run) metadata {
	var all struct {
		ACP metadata `json:"acp"`
	}
	_ = json.Unmarshal(run.Metadata, &all) // any writer can change the metadata, so it can have any form
	return all.ACP
}
