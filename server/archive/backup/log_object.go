package backup

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/zstd"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/raftlog/applied"
)

// A log object is a range of Raft entries in the continuous backup. Its format must stay readable for ever. Numbers of fixed
// size are big endian.
//
//	magic       8 bytes   "RUNLOGL1"
//	first       uint64    index of the first entry that the object covers
//	last        uint64    index of the last one
//	term        uint64    of the last entry
//	state hash  uint64    after the last entry
//	secure      uint8     0: unknown, 1: no, 2: yes. See [stored.BackupInfo.Secure]
//	body sum    uint64    xxHash64 of everything after the header
//	header sum  uint64    xxHash64 of the header before this field
//	then, compressed with zstd, for each entry that was applied to the state:
//	  skipped   uvarint   entries of Raft itself before this one
//	  term      uvarint
//	  length    uvarint   0: the entry changed the members
//	  data                see [command.AppendEntry]
const (
	logMagic       = "RUNLOGL1"
	logHeaderBytes = len(logMagic) + 4*8 + 1 + 2*8
)

// The offsets of the fields in the header.
const (
	firstAt     = 8
	lastAt      = 16
	termAt      = 24
	hashAt      = 32
	secureAt    = 40
	bodySumAt   = 41
	headerSumAt = 49
)

// The values of the field "secure", which says whether every request to the node needed a credential.
const (
	secureUnknown = 0
	secureNo      = 1
	secureYes     = 2
)

const (
	// logWindow is the compression window. It limits the memory of writer and reader.
	logWindow = 1 << 20
	// maxEntryBytes is more than any Raft entry has.
	maxEntryBytes = 4 * event.MaxEventBytes
)

// logHeader describes a log object. Invariant: 0 < first <= last.
type logHeader struct {
	first, last uint64
	term, hash  uint64
	secure      *bool
	bodySum     uint64
}

func (h *logHeader) encode() []byte {
	b := []byte(logMagic)
	for _, n := range []uint64{h.first, h.last, h.term, h.hash} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	switch {
	case h.secure == nil:
		b = append(b, secureUnknown)
	case *h.secure:
		b = append(b, secureYes)
	default:
		b = append(b, secureNo)
	}
	b = binary.BigEndian.AppendUint64(b, h.bodySum)
	return binary.BigEndian.AppendUint64(b, xxhash.Sum64(b))
}

// errFormat is the error of bytes that are not a complete log object.
var errFormat = errors.New("the log object is damaged")

func badFormat(why string, args ...any) error {
	return fmt.Errorf("%w: %s", errFormat, fmt.Sprintf(why, args...))
}

// readLogHeader reads and checks the beginning of a log object.
func readLogHeader(r io.Reader) (logHeader, error) {
	var b [logHeaderBytes]byte
	if _, err := io.ReadFull(r, b[:]); errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return logHeader{}, badFormat("it was cut off")
	} else if err != nil {
		return logHeader{}, err
	}
	if string(b[:len(logMagic)]) != logMagic {
		return logHeader{}, badFormat("it does not begin with %s, or a newer version of runlog wrote it", logMagic)
	}
	number := func(at int) uint64 { return binary.BigEndian.Uint64(b[at:]) }
	h := logHeader{first: number(firstAt), last: number(lastAt), term: number(termAt), hash: number(hashAt), bodySum: number(bodySumAt)}
	if number(headerSumAt) != xxhash.Sum64(b[:headerSumAt]) || h.first == 0 || h.first > h.last {
		return logHeader{}, badFormat("the checksum of its header does not match")
	}
	if b[secureAt] != secureUnknown {
		h.secure = new(b[secureAt] == secureYes)
	}
	return h, nil
}

// logEncoder writes log objects, one at a time. It keeps its buffers between them.
type logEncoder struct {
	z   *zstd.Encoder
	out *bufio.Writer
}

func newLogEncoder() *logEncoder {
	z, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1),
		zstd.WithWindowSize(logWindow), zstd.WithEncoderCRC(false),
		zstd.WithAllLitEntropyCompression(true)) // otherwise this level stores base64 as it is
	if err != nil {
		panic(err) // the options are constants
	}
	return &logEncoder{z: z, out: bufio.NewWriterSize(nil, 256<<10)}
}

// encode writes the object with the entries from h.first to h.last, and returns its size. It sets the term itself.
func (e *logEncoder) encode(to io.WriterAt, h logHeader, log Log) (int64, error) {
	body, sum := io.NewOffsetWriter(to, int64(logHeaderBytes)), xxhash.New()
	e.out.Reset(io.MultiWriter(body, sum))
	e.z.Reset(e.out)
	// prefix is the buffer for the three numbers before the data of each entry.
	next, prefix := h.first, make([]byte, 0, 3*binary.MaxVarintLen64)
	err := log.Read(h.first, h.last, func(entry applied.Entry) error {
		prefix = binary.AppendUvarint(prefix[:0], entry.Index-next)
		prefix = binary.AppendUvarint(prefix, entry.Term)
		prefix = binary.AppendUvarint(prefix, uint64(len(entry.Data)))
		next, h.term = entry.Index+1, entry.Term
		if _, err := e.z.Write(prefix); err != nil {
			return err
		}
		_, err := e.z.Write(entry.Data)
		return err
	})
	if err == nil {
		err = errors.Join(e.z.Close(), e.out.Flush())
	}
	if err != nil {
		return 0, err
	}
	h.bodySum = sum.Sum64()
	if _, err := to.WriteAt(h.encode(), 0); err != nil {
		return 0, err
	}
	size, err := body.Seek(0, io.SeekCurrent)
	return int64(logHeaderBytes) + size, err
}

// logDecoder reads log objects, one at a time. It must be closed.
type logDecoder struct {
	z  *zstd.Decoder
	in *bufio.Reader
}

func newLogDecoder() *logDecoder {
	z, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(logWindow))
	if err != nil {
		panic(err) // the options are constants
	}
	return &logDecoder{z: z, in: bufio.NewReaderSize(nil, 64<<10)}
}

func (d *logDecoder) close() { d.z.Close() }

// checkLog checks every byte of a log object against its checksums.
func checkLog(r io.Reader) (logHeader, error) {
	h, err := readLogHeader(r)
	if err != nil {
		return h, err
	}
	sum := xxhash.New()
	if _, err := io.Copy(sum, r); err != nil {
		return h, err
	}
	if sum.Sum64() != h.bodySum {
		return h, badFormat("its checksum does not match")
	}
	return h, nil
}

// entries calls f with each entry of an object that has passed [checkLog]. f can keep the data.
func (d *logDecoder) entries(r io.Reader, f func(applied.Entry) error) (logHeader, error) {
	h, err := readLogHeader(r)
	if err != nil {
		return h, err
	}
	if err := d.z.Reset(r); err != nil {
		return h, badFormat("%v", err)
	}
	d.in.Reset(d.z)
	for next := h.first; ; {
		entry, err := d.entry(next, h.last)
		if err != nil {
			return h, badFormat("after index %d: %v", next-1, err)
		}
		if err := f(entry); err != nil {
			return h, err
		}
		if entry.Index == h.last {
			break
		}
		next = entry.Index + 1
	}
	if _, err := d.in.ReadByte(); err != io.EOF {
		return h, badFormat("it continues after its last entry")
	}
	return h, nil
}

// entry reads one entry, whose index must be between next and last.
func (d *logDecoder) entry(next, last uint64) (applied.Entry, error) {
	var numbers [3]uint64
	for i := range numbers {
		var err error
		if numbers[i], err = binary.ReadUvarint(d.in); err != nil {
			return applied.Entry{}, err
		}
	}
	skipped, term, length := numbers[0], numbers[1], numbers[2]
	if skipped > last-next || length > maxEntryBytes {
		return applied.Entry{}, fmt.Errorf("an entry of %d bytes follows %d skipped ones", length, skipped)
	}
	entry := applied.Entry{Index: next + skipped, Term: term, Data: make([]byte, length)}
	_, err := io.ReadFull(d.in, entry.Data)
	return entry, err
}
