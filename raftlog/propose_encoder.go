package raftlog

import (
	"runtime"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// Events of these sizes are compressed with zstd before they go into the log. Smaller ones compress much better later, when
// the state stores many of them together in a segment. Larger ones are mostly attachments: they hardly shrink, and all other
// writes would wait while Apply decompresses them.
const (
	minCompressedBytes = 8 << 10
	maxCompressedBytes = event.MaxBatchBytes
)

// maxCompressions is how many events a node compresses at once. Each keeps about 2 MiB of memory.
const maxCompressions = 4

// encoder turns proposals into the commands of the log. Any goroutine can use it.
type encoder struct{ zstd *zstd.Encoder }

func newEncoder() encoder {
	// NewWriter fails only for wrong options. The encoder gets no io.Writer (nil), so it need not be closed.
	z, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(maxCompressedBytes),
		zstd.WithAllLitEntropyCompression(true), // otherwise this level stores base64 as it is
		zstd.WithEncoderConcurrency(min(runtime.GOMAXPROCS(0), maxCompressions)))
	return encoder{z}
}

// frameBuffers has memory for the frames of an append, which are needed only until it is encoded. A frame is the compressed form
// of one event.
var frameBuffers = sync.Pool{New: func() any { return new([]byte) }}

// encode encodes an append. It compresses large events.
func (e encoder) encode(a *command.Append) []byte {
	size := appendSize(a)
	if !compresses(a) {
		return command.Encode(make([]byte, 0, size), a)
	}
	buf := frameBuffers.Get().(*[]byte)
	defer frameBuffers.Put(buf)
	*buf = (*buf)[:0]
	// Compress calls the function for each event, and keeps the event as it is if the function returns nil.
	c := a.Compress(func(ev event.Event) []byte {
		if !compressible(ev) {
			return nil
		}
		// A frame is used even if it is no smaller than its event. Otherwise each node would try to compress the event again when
		// it stores it.
		from := len(*buf)
		*buf = e.zstd.EncodeAll(ev.Raw, *buf)
		frame := (*buf)[from:]
		size += len(frame) - len(ev.Raw)
		return frame
	})
	return command.Encode(make([]byte, 0, size), c)
}

// encodeAll is encode for several appends. Those that are not compressed share one piece of memory.
func (e encoder) encodeAll(appends []*command.Append) [][]byte {
	encoded, size := make([][]byte, len(appends)), 0
	for i, a := range appends {
		if compresses(a) {
			encoded[i] = e.encode(a)
		} else {
			size += appendSize(a)
		}
	}
	all := make([]byte, 0, size)
	for i, a := range appends {
		if from := len(all); encoded[i] == nil {
			all = command.Encode(all, a)
			encoded[i] = slices.Clip(all[from:])
		}
	}
	return encoded
}

func compresses(a *command.Append) bool {
	return slices.ContainsFunc(a.Events, compressible)
}

func compressible(e event.Event) bool {
	switch e.Header.Type {
	case event.TypeStateSnapshot, event.TypeMessagesSnapshot, event.TypeActivitySnapshot:
		return false // each repeats most of the one before, so they compress many times better together
	}
	return len(e.Raw) >= minCompressedBytes && len(e.Raw) <= maxCompressedBytes
}

// appendSize estimates the [command.Size] of an append before it is encoded. For common appends, the estimate is not too small.
func appendSize(a *command.Append) int {
	// The numbers are allowances for the fixed fields and the length prefixes.
	size := 32 + len(a.Run)
	if a.Producer != nil {
		size += 32 + len(a.Producer.ID)
	}
	for i := range a.Events {
		h := &a.Events[i].Header
		size += 16 + len(a.Events[i].Raw) + len(h.ID) + len(h.MessageID) + len(h.SubagentRunID)
	}
	return size
}
