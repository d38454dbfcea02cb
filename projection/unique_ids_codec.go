package projection

import (
	"cmp"
	"maps"
	"slices"

	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/chat"
)

// A checkpoint stores the state of a fold, so that a reader need not process all events again. This file encodes and decodes the
// part for [uniqueIDs], which renames ids that were used more than once. Each map is written as its length and then its entries,
// sorted by key, so that equal states have equal bytes. The decoder must read the fields in the encoder's order. A key of 64 bits
// (h) is a hash. [uniqueIDs] explains the fields.

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }

func (c *unnamedCounts) all() []*uint64 {
	return []*uint64{&c.texts, &c.reasoning, &c.calls, &c.results, &c.listed, &c.callsWithResult}
}

// uniqueIDs writes the state of the unique ids into a checkpoint: the run, the ids in use, the ids with several uses, what ids
// refer to now, the withdrawn ids, and the turn.
func (e *encoder) uniqueIDs(n *uniqueIDs) {
	e.Uvarint(n.run)
	e.Flag(n.ended)
	e.Flag(n.differsFromLevel17)
	e.Flag(n.hadDuplicateCall)
	for _, t := range []*agui.SpanCounter{&n.thinking.Spans, &n.thinking.Messages} {
		e.Uvarint(t.Begun)
		e.Flag(t.Open)
	}
	for _, count := range n.unnamed.all() {
		e.Uvarint(*count)
	}
	e.Uvarint(uint64(len(n.used)))
	for _, h := range sortedKeys(n.used) {
		e.Uint64(h)
		e.Uvarint(n.used[h])
	}
	e.Uvarint(uint64(len(n.reused)))
	for _, key := range slices.SortedFunc(maps.Keys(n.reused), func(a, b idKey) int {
		return cmp.Or(cmp.Compare(a.space, b.space), cmp.Compare(a.id, b.id))
	}) {
		e.Byte(byte(key.space))
		e.Text(key.id)
		e.Uvarint(uint64(len(n.reused[key])))
		for _, uniqueID := range n.reused[key] {
			e.Text(uniqueID)
		}
	}
	e.Uvarint(uint64(len(n.messages)))
	for _, id := range sortedKeys(n.messages) {
		m := n.messages[id]
		e.Text(id)
		e.Text(m.uniqueID)
		e.Byte(byte(m.role))
		e.Uvarint(uint64(m.count))
		e.Flag(m.ofCall)
	}
	e.Uvarint(uint64(len(n.calls)))
	for _, id := range sortedKeys(n.calls) {
		c := n.calls[id]
		e.Text(id)
		e.Text(c.uniqueID)
		e.Text(c.owner)
		e.Uvarint(uint64(c.count))
		e.Flag(c.hasResult)
		e.Text(c.name)
		e.Uvarint(c.run)
	}
	e.Uvarint(uint64(len(n.results)))
	for _, h := range sortedKeys(n.results) {
		e.Uint64(h)
		e.Uint64(n.results[h])
	}
	for _, m := range []map[string]string{n.activities, n.interruptCalls} {
		e.Uvarint(uint64(len(m)))
		for _, id := range sortedKeys(m) {
			e.Text(id)
			e.Text(m[id])
		}
	}
	for _, set := range []map[uint64]bool{n.withdrawn, n.turn.completed} {
		e.Uvarint(uint64(len(set)))
		for _, h := range sortedKeys(set) {
			e.Uint64(h)
		}
	}
	e.Text(n.turn.userMessage)
	e.Uint64(n.turn.userContent)
	e.Flag(n.turn.resumed)
	e.Uvarint(uint64(len(n.turn.editedTools)))
	for _, name := range sortedKeys(n.turn.editedTools) {
		e.Text(name)
	}
	for _, counts := range []map[string]int{n.turn.streamed, n.turn.continued, n.turn.listed, n.turn.earlier} {
		e.Uvarint(uint64(len(counts)))
		for _, id := range sortedKeys(counts) {
			e.Text(id)
			e.Uvarint(uint64(counts[id]))
		}
	}
}

// uniqueIDs reads what [encoder.uniqueIDs] has written. It rebuilds the fields withResult and aliases, which are not stored.
func (d *decoder) uniqueIDs(n *uniqueIDs) {
	n.reset()
	n.run, n.ended, n.differsFromLevel17, n.hadDuplicateCall = d.Uvarint(), d.Flag(), d.Flag(), d.Flag()
	for _, t := range []*agui.SpanCounter{&n.thinking.Spans, &n.thinking.Messages} {
		t.Begun, t.Open = d.Uvarint(), d.Flag()
	}
	for _, count := range n.unnamed.all() {
		*count = d.Uvarint()
	}
	for range d.count() {
		h := d.Uint64()
		put(&n.used, h, d.Uvarint())
	}
	for range d.count() {
		key := idKey{idSpace(d.Byte()), d.Text()}
		for range d.count() {
			put(&n.reused, key, append(n.reused[key], d.Text()))
		}
	}
	for range d.count() {
		id := d.Text()
		put(&n.messages, id, &messageUse{uniqueID: d.Text(), role: chat.Role(d.Byte()), count: int(d.Uvarint()), ofCall: d.Flag()})
	}
	for range d.count() {
		id := d.Text()
		c := &callUse{id: id, uniqueID: d.Text(), owner: d.Text(), count: int(d.Uvarint()), hasResult: d.Flag()}
		c.name, c.run = d.Text(), d.Uvarint()
		put(&n.calls, id, c)
		if c.hasResult {
			n.withResult = append(n.withResult, id)
		} else {
			n.addAliases(id, c)
		}
	}
	for range d.count() {
		h := d.Uint64()
		put(&n.results, h, d.Uint64())
	}
	for _, m := range []*map[string]string{&n.activities, &n.interruptCalls} {
		for range d.count() {
			id := d.Text()
			put(m, id, d.Text())
		}
	}
	for _, set := range []*map[uint64]bool{&n.withdrawn, &n.turn.completed} {
		for range d.count() {
			put(set, d.Uint64(), true)
		}
	}
	n.turn.userMessage, n.turn.userContent, n.turn.resumed = d.Text(), d.Uint64(), d.Flag()
	for range d.count() {
		put(&n.turn.editedTools, d.Text(), true)
	}
	for _, counts := range []*map[string]int{&n.turn.streamed, &n.turn.continued, &n.turn.listed, &n.turn.earlier} {
		for range d.count() {
			id := d.Text()
			put(counts, id, int(d.Uvarint()))
		}
	}
}
