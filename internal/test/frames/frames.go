// Package frames lets tests write and search data that is compressed with zstd.
package frames

import (
	"bytes"
	"slices"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
)

// All tests share these. They are used under the lock, because a test in virtual time must not wait for their channels.
var (
	mu               sync.Mutex
	encoder, decoder = newCodec()
)

func newCodec() (*zstd.Encoder, *zstd.Decoder) {
	// The level differs from that of nodes, because nothing may depend on it.
	e, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedDefault), zstd.WithAllLitEntropyCompression(true))
	d, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	e.EncodeAll([]byte{0}, nil) // makes its channel outside the bubble of a test
	return e, d
}

// Of returns raw as one frame.
func Of(raw []byte) []byte {
	mu.Lock()
	defer mu.Unlock()
	return encoder.EncodeAll(raw, nil)
}

// OfEvent returns the JSON of an event as one frame.
func OfEvent(e event.Event) []byte { return Of(e.Raw) }

// Content undoes [Of]. size is a hint.
func Content(frame []byte, size int) ([]byte, error) {
	mu.Lock()
	defer mu.Unlock()
	return decoder.DecodeAll(frame, make([]byte, 0, size))
}

// Compress returns the commands with each event of an append compressed that has at least minBytes.
func Compress(minBytes int, commands ...command.Command) []command.Command {
	commands = slices.Clone(commands)
	for i, c := range commands {
		a, ok := c.(*command.Append)
		if !ok || !slices.ContainsFunc(a.Events, func(e event.Event) bool { return len(e.Raw) >= minBytes }) {
			continue
		}
		commands[i] = a.Compress(func(e event.Event) []byte {
			if len(e.Raw) < minBytes {
				return nil
			}
			return Of(e.Raw)
		})
	}
	return commands
}

// Contains reports whether a text is in data, in a frame anywhere in data, or in a frame inside such a frame.
func Contains(data []byte, text string) bool {
	if bytes.Contains(data, []byte(text)) {
		return true
	}
	magic := []byte{0x28, 0xb5, 0x2f, 0xfd}
	for at := bytes.Index(data, magic); at >= 0; at = bytes.Index(data, magic) {
		content, _ := Content(data[at:], 0) // it fails at the bytes after the frame
		if len(content) > 0 && Contains(content, text) {
			return true
		}
		data = data[at+len(magic):]
	}
	return false
}
