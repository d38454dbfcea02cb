package projection

import "bytes"

// runStreams has the chunk streams that are open in the run. Those of the client can differ: an event that [Joined] has
// corrected or added ends the stream of another agent than the run's event does.
type runStreams struct {
	lanes lanes
	args  map[string]argBlocks // by lane: the arguments of its call so far
}

// argBlocks is a JSON string without its quotes. Each joined reader has its own. One growing slice would copy long
// arguments five times.
type argBlocks [][]byte

// argBlockBytes is the size from which a block takes no more deltas.
const argBlockBytes = 512

// with returns the blocks with a copy of delta at their end.
func (b argBlocks) with(delta []byte) argBlocks {
	if len(b) == 0 || len(b[len(b)-1]) >= argBlockBytes {
		b = append(b, nil)
	}
	b[len(b)-1] = append(b[len(b)-1], delta...)
	return b
}

// restoreStream reads the next event of the run. For a chunk, it returns the events that give the client the stream as the
// run has it.
func (j *Joined) restoreStream(f *fields) (out [][]byte) {
	streams := &j.streams
	s := streams.lanes.take(f)
	for _, ln := range s.closed {
		delete(streams.args, ln.owner)
	}
	if s.lane == nil {
		return nil
	}
	held := j.view.lanes.holding(s.lane.span())
	switch {
	case !s.start && held == nil:
		out = j.add(s.lane.reopen(quoted(bytes.Join(streams.args[s.lane.owner], nil))))
	case s.start && held != nil && held.kind == streamTool: // the arguments start again
		out = j.endStream(held)
	}
	if delta := f.get(fDelta); s.lane.kind == streamTool && len(delta) > 2 {
		put(&streams.args, s.lane.owner, streams.args[s.lane.owner].with(delta[1:len(delta)-1]))
	}
	return out
}

// endStream returns an empty change of the state, which ends a stream of the client.
func (j *Joined) endStream(ln *lane) [][]byte {
	change := appendMember([]byte(`{"type":"STATE_DELTA","delta":[]`), "subagentRunId", ln.sub)
	return j.add(append(change, '}'))
}

// span returns the key of the text or call that a stream writes.
func (ln *lane) span() spanKey {
	kinds := [...]spanKind{streamText: spanText, streamTool: spanCall, streamReasoning: spanReasoning}
	return spanKey{kinds[ln.kind], "", ln.key}
}
