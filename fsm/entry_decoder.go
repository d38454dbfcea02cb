package fsm

import (
	"fmt"
	"slices"

	"github.com/hashicorp/raft"
	"github.com/klauspost/compress/zstd"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/fsm/internal/rules"
)

// entryDecoder decodes the entries of the log, and decompresses their events. Only Apply uses it.
type entryDecoder struct {
	zstd *zstd.Decoder
	// events has the decompressed events of the last entry. The next entry overwrites them, so the rules must copy what they keep.
	events []byte
}

// spareBytes is the free capacity that zstd needs after its output to take its faster path. It is more than one block.
const spareBytes = 129 << 10

func newEntryDecoder() entryDecoder {
	// NewReader fails only for wrong options. Without a reader, it has nothing to close.
	z, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(2*event.MaxResultBytes))
	return entryDecoder{zstd: z}
}

// decode returns the entry with an [command.Append] instead of each [command.CompressedAppend]. The entry's Frames keep the
// compressed form of the events, too, so that the state can store it without compressing them again. The decompressed events are
// valid until the next call.
func (d *entryDecoder) decode(l *raft.Log) (rules.Entry, error) {
	decoded, err := command.DecodeEntry(l.Data)
	if err != nil {
		return rules.Entry{}, err
	}
	e := rules.Entry{Index: l.Index, Term: l.Term, Entry: decoded}
	d.events = d.events[:0]
	for at, cmd := range e.Commands {
		c, ok := cmd.(*command.CompressedAppend)
		if !ok {
			continue
		}
		a, err := c.Decompress(d.decompress)
		if err != nil {
			return rules.Entry{}, fmt.Errorf("command %d: %w", at, err)
		}
		if e.Commands[at] = a; e.Frames == nil {
			e.Frames = make(map[*event.Event][]byte)
		}
		for i := range a.Events {
			if frame := c.Frame(i); frame != nil {
				e.Frames[&a.Events[i]] = frame
			}
		}
	}
	return e, nil
}

// decompress decompresses a zstd frame of that size into the free end of d.events.
func (d *entryDecoder) decompress(frame []byte, size int) ([]byte, error) {
	room := size + spareBytes
	// If the buffer is too small, a larger one replaces it. Nothing is copied: the entry's earlier events stay in the old one.
	if cap(d.events)-len(d.events) < room {
		d.events = make([]byte, 0, max(room, min(2*cap(d.events), 2*command.MaxEntryBytes)))
	}
	from := len(d.events)
	d.events = d.events[:from+size]
	raw, err := d.zstd.DecodeAll(frame, d.events[from:from])
	return slices.Clip(raw), err
}
