package connect

import (
	"bytes"

	"github.com/runlog/runlog/projection/internal/agui"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// A chunk stream is a text or a tool call that comes as *_CHUNK events. Only its first chunk must have an id, and most other
// events of the same agent end it.
//
// [Joined] converts the events of a run for an AG-UI client that has joined late, and corrects or adds events for it. Such an
// event can end a stream for the client, although the stream continues in the run. The next chunk, without an id, would then
// belong to nothing. So this file keeps the client's streams in step with those of the run.

// runStreams has the chunk streams that are open in the run, so that [Joined] can open them again for its client.
type runStreams struct {
	chunks agui.ChunkStreams
	args   map[string]argBlocks // by agent: the arguments of its call so far
}

// argBlocks is a JSON string without its quotes, in several blocks. Each joined client has its own copy. A single slice would be
// reallocated as it grows, which copies about five times the size of long arguments.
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

// restoreStream reads the next event of the run. For a chunk, it returns the extra events that the client needs first, so that
// it has the stream as the run has it.
func (j *Joined) restoreStream(f *agui.Event) (out [][]byte) {
	streams := &j.streams
	// s says what the event does: which streams it closes and, for a chunk, which stream it starts or continues.
	s := streams.chunks.Apply(f)
	for _, stream := range s.Closed {
		delete(streams.args, stream.Owner)
	}
	if s.Stream == nil {
		return nil
	}
	clientStream := j.client.chunks.WithSpan(s.Stream.Span())
	switch {
	// The run continues a stream that has ended for the client. Open it again, with a call's arguments so far.
	case !s.Start && clientStream == nil:
		out = j.synthesize(reopenChunk(s.Stream, jsonbytes.WithQuotes(bytes.Join(streams.args[s.Stream.Owner], nil))))
	// The run starts a call again that is still open for the client. End it, or the client would append to the old arguments.
	case s.Start && clientStream != nil && clientStream.Kind == agui.StreamTool:
		out = j.endStream(clientStream)
	}
	// Keep the arguments of a call, in case its stream must be opened again.
	if delta := f.Get(agui.FieldDelta); s.Stream.Kind == agui.StreamTool && len(delta) > len(`""`) {
		if streams.args == nil {
			streams.args = make(map[string]argBlocks)
		}
		streams.args[s.Stream.Owner] = streams.args[s.Stream.Owner].with(delta[1 : len(delta)-1])
	}
	return out
}

// endStream ends a chunk stream of the client. AG-UI has no event for that, so it returns an empty STATE_DELTA of the same agent.
func (j *Joined) endStream(stream *agui.ChunkStream) [][]byte {
	change := jsonbytes.AppendField([]byte(`{"type":"STATE_DELTA","delta":[]`), "subagentRunId", stream.Subagent)
	return j.synthesize(append(change, '}'))
}
