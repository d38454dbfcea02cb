package steptree

import (
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
)

// The limits of one entry. The packages store less.
const (
	maxToldBytes   = 512 << 10 // of the instructions, and of the settings
	maxToldTools   = 1000
	maxDigestBytes = 64
)

// toldSet has what the models of a run were told. A host stores each content once, and later only its digest.
type toldSet struct {
	entries map[string]event.Told
	digests []string // oldest first
	bytes   int
}

// add reads a record with "told", and returns its digest.
func (t *toldSet) add(f fields) string {
	digest := cut(f.text("digest"), maxDigestBytes)
	if _, known := t.entries[digest]; known || digest == "" || !scan.IsString(f["instructions"]) {
		return digest
	}
	told := event.Told{Instructions: shortened(f.text("instructions"), maxToldBytes), Tools: []string{}}
	for _, name := range find(f["tools"], "*") {
		if len(told.Tools) < maxToldTools {
			told.Tools = append(told.Tools, cut(textOf(name), event.MaxIDBytes))
		}
	}
	if settings := f["settings"]; scan.IsObject(settings) && len(settings) <= maxToldBytes {
		told.Settings = slices.Clone(settings)
	}
	if t.entries == nil {
		t.entries = map[string]event.Told{}
	}
	t.entries[digest], t.digests, t.bytes = told, append(t.digests, digest), t.bytes+toldSize(told)
	for ; t.bytes > maxBytes; t.digests = t.digests[1:] {
		t.bytes -= toldSize(t.entries[t.digests[0]])
		delete(t.entries, t.digests[0])
	}
	return digest
}

func toldSize(told event.Told) int {
	n := len(told.Instructions) + len(told.Settings) + 2*maxDigestBytes
	for _, name := range told.Tools {
		n += len(name) + 3
	}
	return n
}
