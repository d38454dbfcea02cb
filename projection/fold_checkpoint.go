package projection

import (
	"errors"

	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/event/scan"
)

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

func (d *decoder) copy() []byte { return append([]byte(nil), d.Bytes()...) }

// count reads the length of a list whose elements have at least one byte each.
func (d *decoder) count() int { return d.Count(1) }

// raw reads a JSON string that may be absent.
func (d *decoder) raw() string {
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
