package stored

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/zstd"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// An export: the whole replicated state of one moment, for another node or a backup.
//
//	magic     8 bytes   "RUNLOGX1"
//	then, zstd-compressed:
//	  per key:
//	    key length    uvarint, not 0
//	    key
//	    value length  uvarint
//	    value         as stored, with its own checksum
//	  0               uvarint
//	  count           uint64   keys
//	  digest          uint64   xxHash64 of everything before it, uncompressed
const exportMagic = "RUNLOGX1"

// maxExportKey and maxExportValue limit the lengths that a reader accepts, so that damage cannot make it allocate more.
const (
	maxExportKey   = 1 << 10
	maxExportValue = 2 * event.MaxEventBytes // a segment with one event, or less
)

// exportWriter writes the format, whatever the pairs are.
type exportWriter struct {
	z      *zstd.Encoder
	w      *bufio.Writer // into z
	digest *xxhash.Digest
	count  uint64
}

func newExportWriter(w io.Writer) (*exportWriter, error) {
	if _, err := io.WriteString(w, exportMagic); err != nil {
		return nil, err
	}
	z, err := zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithAllLitEntropyCompression(true)) // also shrinks data without repeats: base64 from earlier versions
	if err != nil {
		return nil, err
	}
	return &exportWriter{z: z, w: bufio.NewWriterSize(z, 64<<10), digest: xxhash.New()}, nil
}

func (e *exportWriter) pair(key, value []byte) error {
	e.count++
	b := binary.AppendUvarint(nil, uint64(len(key)))
	b = append(b, key...)
	b = binary.AppendUvarint(b, uint64(len(value)))
	if err := e.write(b); err != nil {
		return err
	}
	return e.write(value)
}

func (e *exportWriter) write(b []byte) error {
	e.digest.Write(b)
	_, err := e.w.Write(b)
	return err
}

func (e *exportWriter) trailer() error {
	if err := e.write(binary.BigEndian.AppendUint64([]byte{0}, e.count)); err != nil {
		return err
	}
	if _, err := e.w.Write(binary.BigEndian.AppendUint64(nil, e.digest.Sum64())); err != nil {
		return err
	}
	return e.w.Flush()
}

// readExport calls put with every key and value of an export, and fails unless it is whole.
func readExport(r io.Reader, put func(key, value []byte) error) error {
	magic := make([]byte, len(exportMagic))
	if _, err := io.ReadFull(r, magic); err != nil || string(magic) != exportMagic {
		return fmt.Errorf("%w: not an export", ErrDamaged)
	}
	z, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(64<<20))
	if err != nil {
		return err
	}
	defer z.Close()
	in := exportReader{r: bufio.NewReaderSize(z, 64<<10), digest: xxhash.New()}
	for {
		key, value, err := in.pair()
		if err != nil {
			return fmt.Errorf("%w: export: %v", ErrDamaged, err)
		}
		if key == nil {
			return nil
		}
		// Unseal is called only to verify the value's own checksum. put gets the value as it is stored.
		if _, err := badgerdb.Unseal(key, value); err != nil {
			return err
		}
		if err := put(key, value); err != nil {
			return err
		}
	}
}

// exportReader reads what exportWriter wrote.
type exportReader struct {
	r      *bufio.Reader
	digest *xxhash.Digest
	count  uint64
}

// pair returns the next pair; a nil key after the trailer, which it has checked.
func (in *exportReader) pair() (key, value []byte, err error) {
	if key, err = in.bytes(maxExportKey); err != nil {
		return nil, nil, err
	}
	if len(key) == 0 {
		return nil, nil, in.trailer()
	}
	in.count++
	value, err = in.bytes(maxExportValue)
	return key, value, err
}

func (in *exportReader) bytes(limit uint64) ([]byte, error) {
	n, err := binary.ReadUvarint(in.r)
	if err != nil {
		return nil, err
	}
	if n > limit {
		return nil, fmt.Errorf("a length of %d", n)
	}
	b := make([]byte, n)
	if _, err := io.ReadFull(in.r, b); err != nil {
		return nil, err
	}
	in.digest.Write(binary.AppendUvarint(nil, n))
	in.digest.Write(b)
	return b, nil
}

func (in *exportReader) trailer() error {
	var b [16]byte
	if _, err := io.ReadFull(in.r, b[:]); err != nil {
		return err
	}
	in.digest.Write(b[:8])
	if n := binary.BigEndian.Uint64(b[:8]); n != in.count {
		return fmt.Errorf("%d keys, there must be %d", in.count, n)
	}
	if in.digest.Sum64() != binary.BigEndian.Uint64(b[8:]) {
		return errors.New("the digest does not match")
	}
	return nil
}

// VerifyExport reads an export to its end and checks it.
func VerifyExport(r io.Reader) error {
	return readExport(r, func(_, _ []byte) error { return nil })
}
