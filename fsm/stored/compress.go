package stored

import (
	"fmt"

	"github.com/klauspost/compress/zstd"
)

// MaxDecompressed is the maximum size of a stored value after decompression. Larger values are never written. The largest
// values are states of projections, because a transcript can contain many attachments.
const MaxDecompressed = 256 << 20

// packer compresses and decompresses stored values. Each store has its own, because zstd's pools are channels, and tests
// cannot share a channel between two bubbles of testing/synctest.
type packer struct {
	enc *zstd.Encoder
	dec *zstd.Decoder
	// large is a semaphore for loading large segments of records. Only a few readers can use dec at once. Without the semaphore,
	// each of the others would already hold a copy of its segment while it waits.
	large chan struct{}
}

// decoders is how many values are decompressed at once.
const decoders = 2

func newPacker() (*packer, error) {
	// Every node compresses every small event, so this uses the fastest level. On recorded runs, zstd's default level would save
	// only 3 % of the space, and take up to 1.5 times as long.
	enc, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest),
		zstd.WithAllLitEntropyCompression(true)) // otherwise this level stores base64 as it is
	if err != nil {
		return nil, fmt.Errorf("fsm: zstd: %w", err)
	}
	dec, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(decoders), zstd.WithDecoderMaxMemory(MaxDecompressed))
	if err != nil {
		return nil, fmt.Errorf("fsm: zstd: %w", err)
	}
	return &packer{enc, dec, make(chan struct{}, decoders)}, nil
}

// compress appends the compressed form of b to dst.
func (p *packer) compress(dst, b []byte) []byte       { return p.enc.EncodeAll(b, dst) }
func (p *packer) decompress(b []byte) ([]byte, error) { return p.dec.DecodeAll(b, nil) }

// decompressFrames is decompress for several frames with size bytes of content together.
func (p *packer) decompressFrames(b []byte, size uint64) ([]byte, error) {
	// zstd is faster with this room after its output.
	const spare = 16 + frameOverhead
	return p.dec.DecodeAll(b, make([]byte, 0, min(size, MaxDecompressed)+spare))
}

func (p *packer) close() {
	p.dec.Close()
	_ = p.enc.Close() // it has no writer to fail
}

// decompressedSize returns the size that the header of compressed data names, or 0.
func decompressedSize(b []byte) int64 {
	var h zstd.Header
	if h.Decode(b) != nil {
		return 0
	}
	return int64(min(h.FrameContentSize, MaxDecompressed))
}
