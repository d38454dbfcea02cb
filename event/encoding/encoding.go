package encoding

import (
	"encoding/binary"
	"errors"
)

// ErrShort means that the bytes end before the value does.
var ErrShort = errors.New("cut short")

// Writer appends fields to B.
type Writer struct{ B []byte }

// Byte appends one byte.
func (w *Writer) Byte(v byte) { w.B = append(w.B, v) }

// Uvarint appends an unsigned number.
func (w *Writer) Uvarint(v uint64) { w.B = binary.AppendUvarint(w.B, v) }

// Varint appends a signed number.
func (w *Writer) Varint(v int64) { w.B = binary.AppendVarint(w.B, v) }

// Uint64 appends a number in 8 bytes.
func (w *Writer) Uint64(v uint64) { w.B = binary.BigEndian.AppendUint64(w.B, v) }

// Raw appends bytes without their length.
func (w *Writer) Raw(v []byte) { w.B = append(w.B, v...) }

// Bytes appends bytes after their length.
func (w *Writer) Bytes(v []byte) { w.B = AppendBytes(w.B, v) }

// Text appends a string after its length.
func (w *Writer) Text(v string) { w.B = AppendBytes(w.B, v) }

// Flag appends a byte, 0 or 1.
func (w *Writer) Flag(v bool) { w.B = AppendFlag(w.B, v) }

// AppendBytes appends bytes or a string after the length.
func AppendBytes[T ~string | ~[]byte](dst []byte, v T) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(v)))
	return append(dst, v...)
}

// AppendFlag appends a byte, 0 or 1.
func AppendFlag(dst []byte, v bool) []byte {
	if v {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// Reader reads fields from the front of a byte slice. After the first error, every method returns zero. So a decoder
// needs to check [Reader.Err] only once, at its end.
type Reader struct {
	b   []byte
	err error
}

// Read returns a reader of b. What it returns may alias b.
func Read(b []byte) Reader { return Reader{b: b} }

// Fail makes all later reads return zero. Decoders call it if a value cannot be right.
func (r *Reader) Fail() { r.b, r.err = nil, ErrShort }

// Err returns [ErrShort] if a read failed.
func (r *Reader) Err() error { return r.err }

// Rest returns the bytes that were not read yet.
func (r *Reader) Rest() []byte { return r.b }

// Byte reads one byte.
func (r *Reader) Byte() byte {
	if len(r.b) < 1 {
		r.Fail()
		return 0
	}
	v := r.b[0]
	r.b = r.b[1:]
	return v
}

// Flag reads what [Writer.Flag] wrote.
func (r *Reader) Flag() bool { return r.Byte() != 0 }

// Uvarint reads an unsigned number.
func (r *Reader) Uvarint() uint64 {
	v, n := binary.Uvarint(r.b)
	if n <= 0 {
		r.Fail()
		return 0
	}
	r.b = r.b[n:]
	return v
}

// Varint reads a signed number.
func (r *Reader) Varint() int64 {
	v, n := binary.Varint(r.b)
	if n <= 0 {
		r.Fail()
		return 0
	}
	r.b = r.b[n:]
	return v
}

// Uint64 reads a number in 8 bytes.
func (r *Reader) Uint64() uint64 {
	if len(r.b) < 8 {
		r.Fail()
		return 0
	}
	v := binary.BigEndian.Uint64(r.b)
	r.b = r.b[8:]
	return v
}

// Take reads the next n bytes.
func (r *Reader) Take(n uint64) []byte {
	if n > uint64(len(r.b)) {
		r.Fail()
		return nil
	}
	v := r.b[:n:n]
	r.b = r.b[n:]
	return v
}

// Bytes reads bytes after their length.
func (r *Reader) Bytes() []byte { return r.Take(r.Uvarint()) }

// Text reads a string after its length.
func (r *Reader) Text() string { return string(r.Bytes()) }

// Count reads the length of a list whose elements have at least size bytes each. So a damaged length cannot make a
// decoder allocate more than its input could hold.
func (r *Reader) Count(size uint64) int {
	n := r.Uvarint()
	if n > uint64(len(r.b))/size {
		r.Fail()
		return 0
	}
	return int(n)
}
