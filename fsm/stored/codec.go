package stored

import (
	"errors"
	"fmt"

	"github.com/runlog/runlog/event/encoding"
	"github.com/runlog/runlog/fsm/badgerdb"
)

// This file has what the encoders and decoders of all stored values share.

// ErrDamaged says that stored state cannot be trusted: a checksum does not match, or something
// that must exist is missing. The node must stop; see [Config.Fatal].
var ErrDamaged = badgerdb.ErrDamaged

// errNewer says that an undamaged state has a format that this build does not know.
var errNewer = errors.New("the state was written by a newer build: run that")

// unknownVersion returns the error for a value with a correct checksum and a version that this build cannot read. A higher
// version comes from a newer build. That must not count as damage, because a node would repair it by fetching the same value
// again and again.
func unknownVersion(what string, got, newest byte) error {
	if got <= newest {
		return fmt.Errorf("%w: %s of version %d", ErrDamaged, what, got)
	}
	return fmt.Errorf("%w: %s of version %d; this build knows %d", errNewer, what, got, newest)
}

// Encoder builds a stored value. A [Decoder] reads it.
type Encoder struct{ encoding.Writer }

// optionalVarint writes a flag and a varint, which is 0 if v is nil.
func (e *Encoder) optionalVarint(v *int64) { e.Flag(v != nil); e.Varint(OrZero(v)) }

// OrZero returns what p points to, or the zero value if p is nil.
func OrZero[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}

// NumberOf returns the number under which v is stored: its index in list. It panics if v is not in the list.
func NumberOf[T comparable](list []T, v T) byte {
	for i := range list {
		if list[i] == v {
			return byte(i)
		}
	}
	panic(fmt.Sprintf("fsm: %v has no number", v))
}

// readEnum reads what [NumberOf] returned, and returns that element of list.
func readEnum[T any](d *Decoder, list []T) (v T) {
	if i := d.Byte(); int(i) < len(list) {
		return list[i]
	}
	d.Fail()
	return v
}

// Decoder reads a stored value.
type Decoder struct{ encoding.Reader }

func (d *Decoder) optionalVarint() *int64 {
	set, v := d.Flag(), d.Varint()
	if !set {
		return nil
	}
	return &v
}

// done returns [ErrDamaged] if a read has failed, or if bytes are left.
func (d *Decoder) done(what string) error {
	if d.Err() != nil || len(d.Rest()) > 0 {
		return fmt.Errorf("%w: %s does not decode", ErrDamaged, what)
	}
	return nil
}
