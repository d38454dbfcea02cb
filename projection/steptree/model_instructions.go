package steptree

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// The limits of one entry. The packages store less.
const (
	maxInstructionBytes = 512 << 10 // of the instructions, and of the settings
	maxTools            = 1000
	maxDigestBytes      = 64
)

// instructionSet has the instructions, tools and settings that a run has sent to its models. A host stores each of them once,
// and later only its digest. Above the limit of a tree, the oldest are dropped.
type instructionSet struct {
	entries map[string]event.Told
	digests []string // oldest first
	bytes   int
}

// add reads a record with "told", and returns its digest.
func (t *instructionSet) add(f fields) string {
	digest := cut(f.text("digest"), maxDigestBytes)
	if _, known := t.entries[digest]; known || digest == "" || !scan.IsString(f["instructions"]) {
		return digest
	}
	entry := event.Told{Instructions: shortened(f.text("instructions"), maxInstructionBytes), Tools: []string{}}
	for _, name := range find(f["tools"], "*") {
		if len(entry.Tools) < maxTools {
			entry.Tools = append(entry.Tools, cut(textOf(name), event.MaxIDBytes))
		}
	}
	if settings := f["settings"]; scan.IsObject(settings) && len(settings) <= maxInstructionBytes {
		entry.Settings = slices.Clone(settings)
	}
	if t.entries == nil {
		t.entries = map[string]event.Told{}
	}
	t.entries[digest], t.digests, t.bytes = entry, append(t.digests, digest), t.bytes+instructionSize(entry)
	for ; t.bytes > maxBytes; t.digests = t.digests[1:] {
		t.bytes -= instructionSize(t.entries[t.digests[0]])
		delete(t.entries, t.digests[0])
	}
	return digest
}

func instructionSize(entry event.Told) int {
	n := len(entry.Instructions) + len(entry.Settings) + 2*maxDigestBytes
	for _, name := range entry.Tools {
		n += len(name) + 3
	}
	return n
}
