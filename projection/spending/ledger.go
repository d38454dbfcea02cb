package spending

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/internal/modelcall"
)

// A host writes these step records for a model call:
//
//	{"modelCall": ID, "pending": [ENTRY]}                  it was sent. A later record can have early counts
//	{"modelCall": ID, "usage": [ENTRY, …]}                 it has ended with these counts. An empty list says that it was free
//	{"modelCall": ID, "usage": [ENTRY], "partial": true}   it has ended without its final counts
//
// Hosts up to level 18 have only sums: the field "usage" in the record that ends an attempt of a step, or in a record of its own.

// maxPending is far more calls than a host has open at once.
const maxPending = 10_000

// Ledger computes the [Bill] of one run. The zero value has seen no record. Only one goroutine can use it.
type Ledger struct {
	recorded       billBuilder        // from step records
	pending        map[string][]entry // the calls that have been sent and have not ended, by their id
	hasStepRecords bool
	hasCallRecords bool
	hasStepSums    bool
	signs          signs
	final          *Bill // once the terminal event has come
}

// AddStepRecord reads a step record. The caller must have read it with its content, which ordinary reads hide.
func (l *Ledger) AddStepRecord(r event.Record) {
	l.followHost(r.Epoch)
	l.hasStepRecords, l.signs.hasJustBegun = true, false
	record := parseRecord(scan.Field(r.Raw, "event"))
	switch {
	case record.callID != nil:
		l.addCall(&record)
	case record.usage != nil:
		l.addSums(&record)
	case record.isTold:
		l.signs.reply = max(l.signs.reply, requested)
	case record.hasFailed:
		// A request that has failed before any reply is free.
		l.endReply(l.signs.reply == replying)
	case record.isCutOff:
		l.endReply(l.signs.reply != noCall)
	case record.hasSucceeded:
		l.endReply(false)
	}
	l.signs.isReleased = l.signs.isReleased || record.isReleased
	l.signs.mayRepeat = l.signs.mayRepeat && !record.hasSucceeded
}

// AddEvent reads an event that is no step record.
func (l *Ledger) AddEvent(typ event.Type, r event.Record) {
	l.followHost(r.Epoch)
	switch {
	case typ.Terminal():
		l.end(typ, r.Raw)
	// Only an END can withdraw a text, so a host starts a finished one again for that. This is no new reply. But without records of
	// calls, it can also be the only sign of a reply that has broken off before its first word.
	case l.hasCallRecords && l.signs.hasJustBegun && isWithdrawal(typ, r.Raw):
		l.signs.reply, l.signs.hasJustBegun = noCall, false
	default:
		l.signs.addEvent(typ, r.Raw)
	}
}

// Bill returns the bill of the records so far. Later records do not change it.
func (l *Ledger) Bill() Bill {
	if l.final != nil {
		return l.final.Clone()
	}
	return l.recorded.result()
}

// RecordedUsage ends the run, and returns the tokens of its step records in the form of a terminal event. It is nil if they have none.
func (l *Ledger) RecordedUsage() json.RawMessage {
	l.abandonCalls()
	var sums billBuilder
	for _, it := range l.recorded.result().Items {
		// A call without counts has not used 0 tokens. But runs up to level 18 keep the rows that they have always had.
		if it.total != (modelcall.Counts{}) || !l.hasCallRecords {
			sums.item(modelcall.Names{Provider: it.Provider, Model: it.Model}).total.Add(&it.total)
		}
	}
	if len(sums.bill.Items) == 0 {
		return nil
	}
	var usage []event.ModelUsage
	for _, it := range sums.bill.Items {
		usage = append(usage, it.Usage())
	}
	list, _ := json.Marshal(usage) // texts and numbers cannot fail
	return list
}

// stepRecord has what the content of a step record says about model calls.
type stepRecord struct {
	callID, pending, usage []byte
	isPartial              bool
	isTold, isReleased     bool
	// At most one of these is set. A step is cut off if it was cancelled, or if its host has died and it must not run again.
	hasSucceeded, hasFailed, isCutOff bool
}

func parseRecord(content []byte) (r stepRecord) {
	var isOutcome bool
	fields := scan.Fields(content)
	for name, value, ok := fields.Next(); ok; name, value, ok = fields.Next() {
		switch string(name) {
		case "modelCall":
			r.callID = value
		case "pending":
			r.pending = value
		case "usage":
			r.usage = value
		case "partial":
			r.isPartial = string(value) == "true"
		case "told":
			r.isTold = true
		case "released":
			r.isReleased = true
		case "step":
			isOutcome = true
		case "error":
			r.hasFailed = true
		case "interrupted", "cancelled":
			r.isCutOff = true
		}
	}
	r.hasFailed = r.hasFailed && !r.isCutOff
	r.hasSucceeded = isOutcome && !r.hasFailed && !r.isCutOff
	return r
}

func (l *Ledger) addCall(record *stepRecord) {
	l.hasCallRecords = true
	l.noteCall()
	id := string(record.callID)
	if record.usage == nil {
		l.addPending(id, entriesOf(record.pending))
		return
	}
	delete(l.pending, id)
	entries := entriesOf(record.usage)
	if record.isPartial {
		l.recorded.addUnfinished(entries, false)
		return
	}
	for i := range entries {
		l.addReported(&entries[i], false)
	}
}

func (l *Ledger) addPending(id string, entries []entry) {
	if _, isKnown := l.pending[id]; !isKnown && len(l.pending) >= maxPending {
		l.recorded.addGap(event.GapUnfinished) // it cannot be followed to its end
		return
	}
	if l.pending == nil {
		l.pending = make(map[string][]entry)
	}
	l.pending[id] = entries
}

// addSums reads the usage that a host up to level 18 has stored with a step.
func (l *Ledger) addSums(record *stepRecord) {
	l.hasStepSums = true
	entries, wasReplying := entriesOf(record.usage), l.signs.reply == replying
	l.noteCall()
	switch {
	case record.hasSucceeded, record.hasFailed && !wasReplying:
		// Such a host also names the model of a request that has failed, which is free.
		hasTokens := slices.ContainsFunc(entries, func(e entry) bool { return e.tokens() > 0 })
		for i := range entries {
			if e := &entries[i]; e.tokens() > 0 || record.hasSucceeded && !hasTokens {
				l.addReported(e, true)
			} else {
				l.recorded.item(e.names)
			}
		}
	default:
		l.recorded.addUnfinished(entries, true)
	}
}

// addReported adds the final counts of a step record.
func (l *Ledger) addReported(e *entry, isSum bool) {
	// No call is without any token. Libraries report zeros if the provider has sent no counts.
	if e.counts == (modelcall.Counts{}) && len(e.others) == 0 {
		e.isNumber[modelcall.Input] = false
	}
	l.recorded.addFinished(e, isSum)
}

// noteCall notes that a record reports a model call. That record accounts for the reply, too.
func (l *Ledger) noteCall() {
	if l.signs.mayRepeat {
		l.recorded.addGap(event.GapHostLost)
	}
	l.signs.mayRepeat, l.signs.reply = false, noCall
}

// endReply notes that no more of a reply will come. isCut says that a provider has billed it, although it has no usage.
func (l *Ledger) endReply(isCut bool) {
	// A pending call says itself how it has ended.
	if isCut && len(l.pending) == 0 {
		l.recorded.addGap(event.GapUnfinished)
	}
	l.signs.reply = noCall
}

// abandonCalls ends the calls whose host will write no more.
func (l *Ledger) abandonCalls() {
	// A run without steps reports all its usage in its terminal event.
	l.endReply(l.hasStepRecords && l.signs.reply != noCall)
	for _, id := range slices.Sorted(maps.Keys(l.pending)) {
		l.recorded.addUnfinished(l.pending[id], false)
	}
	l.pending = nil
}

func (l *Ledger) followHost(epoch event.Epoch) {
	if epoch <= l.signs.epoch {
		return
	}
	hadPending := len(l.pending) > 0
	l.abandonCalls()
	l.signs.changeHost(epoch)
	// The gap with the model's name says more than one without.
	l.signs.mayRepeat = l.signs.mayRepeat && !hadPending
}

// end reads the terminal event.
func (l *Ledger) end(typ event.Type, terminal []byte) {
	usage, hasSucceeded := scan.Field(terminal, "usage"), isSuccess(typ, terminal)
	entries := entriesOf(usage)
	isLost := l.signs.hasLostItsHost(terminal) || l.signs.mayRepeat && (!hasSucceeded || len(entries) > 0)
	if isLost && len(l.pending) == 0 {
		l.recorded.addGap(event.GapHostLost)
	}
	if hasSucceeded {
		l.endReply(false)
	}
	l.abandonCalls()
	if l.signs.hasReply && !l.hasStepRecords && !scan.IsArray(usage) && len(entries) == 0 {
		l.recorded.addGap(event.GapNoUsage)
	}
	l.final = new(l.reconciled(entries))
}

// reconciled returns the bill of a run whose terminal event has these sums.
func (l *Ledger) reconciled(entries []entry) Bill {
	var sums billBuilder
	for i := range entries {
		sums.addFinished(&entries[i], true)
	}
	claimed, recorded := sums.bill.Tokens(), l.recorded.bill.Tokens()
	switch {
	case l.hasCallRecords:
		if claimed.InputTokens+claimed.OutputTokens > recorded.InputTokens+recorded.OutputTokens {
			l.recorded.addGap(event.GapTotalAboveParts)
		}
		return l.recorded.result()
	// The sums of single steps are smaller, so fewer of them exceed the threshold for long prompts.
	case len(entries) == 0, l.hasStepSums && claimed == recorded:
		return l.recorded.result()
	}
	sums.addGapsOf(&l.recorded.bill)
	return sums.result()
}
