package projection

import (
	"errors"

	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/event/scan"
)

// A checkpoint is a serialised fold, from which a node continues instead of reading all records again. This file has what
// the codecs of all folds share.

// Checkpoint decoding errors. Either way the caller folds again from the first record.
var (
	// ErrVersion: the bytes are another kind's, or another version's.
	ErrVersion = errors.New("projection: unknown checkpoint kind or version")
	// ErrCorrupt: the bytes are damaged.
	ErrCorrupt = errors.New("projection: damaged checkpoint")
)

// encoder writes a checkpoint: kind (1 byte), version (1 byte), then fields.
type encoder struct{ encoding.Writer }

func newEncoder(kind Kind, version byte, size int) *encoder {
	return &encoder{encoding.Writer{B: append(make([]byte, 0, size+16), byte(kind), version)}}
}

// decoder reads what encoder wrote. After the first damage it returns zeros, and end returns the error.
type decoder struct{ encoding.Reader }

func newDecoder(kind Kind, version byte, data []byte) (*decoder, error) {
	if len(data) < 2 || data[0] != byte(kind) || data[1] != version {
		return nil, ErrVersion
	}
	return &decoder{encoding.Read(data[2:])}, nil
}

// bytesCopy reads bytes into memory of their own.
func (d *decoder) bytesCopy() []byte { return append([]byte(nil), d.Bytes()...) }

// count reads the length of a list whose elements have at least one byte each.
func (d *decoder) count() int { return d.Count(1) }

// jsonString reads a JSON string that may be absent.
func (d *decoder) jsonString() string {
	s := d.Text()
	if s != "" && !scan.IsString([]byte(s)) {
		d.Fail()
		return ""
	}
	return s
}

func (d *decoder) end() error {
	if d.Err() != nil || len(d.Rest()) > 0 {
		return ErrCorrupt
	}
	return nil
}
