package steptree

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// The limits of one entry of an [instructionSet]. runlog's own packages for hosts store less, but any writer can append records.
const (
	maxInstructionBytes = 512 << 10 // of the instructions, and of the settings
	maxTools            = 1000
	maxDigestBytes      = 64
)

// instructionSet has the instructions, tools and settings that a run has sent to its models. Together they are one entry
// ([event.Told]). Most model calls have the same entry, so a host stores each entry once, and later only its digest (a hash).
// If all entries together exceed [maxBytes], the oldest are dropped.
type instructionSet struct {
	entries map[string]event.Told // by digest
	digests []string              // oldest first
	bytes   int                   // of all entries
}

// add reads the fields of a record that says what a step has sent to its model (a record with the field "told"). It returns the
// digest. It adds an entry only if the digest is new, and the record has the instructions, too.
func (set *instructionSet) add(f fields) string {
	digest := cut(f.text("digest"), maxDigestBytes)
	if _, known := set.entries[digest]; known || digest == "" || !scan.IsString(f["instructions"]) {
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
	if set.entries == nil {
		set.entries = map[string]event.Told{}
	}
	set.entries[digest], set.digests, set.bytes = entry, append(set.digests, digest), set.bytes+instructionSize(entry)
	for ; set.bytes > maxBytes; set.digests = set.digests[1:] {
		set.bytes -= instructionSize(set.entries[set.digests[0]])
		delete(set.entries, set.digests[0])
	}
	return digest
}

// instructionSize estimates the bytes of an entry. It includes an allowance for the digest, and for each tool's name the two
// quotes and the comma that it has in JSON.
func instructionSize(entry event.Told) int {
	n := len(entry.Instructions) + len(entry.Settings) + 2*maxDigestBytes
	for _, name := range entry.Tools {
		n += len(name) + 3
	}
	return n
}
