package encoding

import "encoding/binary"

// Tagged writes or reads a value with tagged optional fields. One function lists the fields, and serves both directions:
//
//	func (v *Value) fields(t *encoding.Tagged) {
//		t.Since(19)
//		encoding.Text(t, 1, &v.Name)
//		encoding.Int(t, 2, &v.Count)
//		t.Since(20)
//		t.Flag(3, &v.Urgent)
//	}
//
// Layout: the highest level of the fields that follow, u8; per field that is not zero: its tag uvarint, and its value; 0.
//
// Tags ascend from 1, so a value has exactly one encoding. A tag is stored: never give it another meaning. Nothing is skipped,
// because a build must not use a value that it understands only in part. The level tells it so before it reads a field.
type Tagged struct {
	in      *Reader // nil while writing
	out     []byte
	levelAt int    // the position of the level in out
	since   byte   // the level of the next fields
	next    uint64 // the tag that was read last, and whose value comes next
}

// WriteTagged begins a value at the end of dst. [Tagged.End] returns the bytes.
func WriteTagged(dst []byte) Tagged { return Tagged{out: append(dst, 0), levelAt: len(dst)} }

// ReadTagged begins to read a value into fields that are zero. It also returns the level that the value needs.
func ReadTagged(r *Reader) (t Tagged, level byte) {
	level = r.Byte()
	return Tagged{in: r, next: r.Uvarint()}, level
}

// End ends the value, and returns what was written. The reader fails if the value has a tag that the list of fields lacks.
func (t *Tagged) End() []byte {
	if t.in == nil {
		return append(t.out, 0)
	}
	if t.next != 0 {
		t.in.Fail()
	}
	return nil
}

// Since sets the level of the fields that follow.
func (t *Tagged) Since(level byte) { t.since = level }

// Field is a field with its own encoding. write is called if isSet, and read if the tag was stored.
func (t *Tagged) Field(tag uint64, isSet bool, write func(dst []byte) []byte, read func(*Reader)) {
	switch {
	case t.in == nil && isSet:
		t.out[t.levelAt] = max(t.out[t.levelAt], t.since)
		t.out = write(binary.AppendUvarint(t.out, tag))
	case t.in != nil && t.next == tag:
		read(t.in)
		t.next = t.in.Uvarint()
	}
}

// Flag is a field that has only its tag.
func (t *Tagged) Flag(tag uint64, v *bool) {
	t.Field(tag, *v, func(dst []byte) []byte { return dst }, func(*Reader) { *v = true })
}

// Bytes is a field of bytes after their length. They alias the input.
func (t *Tagged) Bytes(tag uint64, v *[]byte) {
	t.Field(tag, len(*v) > 0, func(dst []byte) []byte { return AppendBytes(dst, *v) }, func(r *Reader) { *v = r.Bytes() })
}

// OptionalInt is a varint for which 0 is a value.
func (t *Tagged) OptionalInt(tag uint64, v **int64) {
	t.Field(tag, *v != nil, func(dst []byte) []byte { return binary.AppendVarint(dst, **v) }, func(r *Reader) { *v = new(r.Varint()) })
}

// Text is a field with a string after its length.
func Text[T ~string](t *Tagged, tag uint64, v *T) {
	t.Field(tag, *v != "", func(dst []byte) []byte { return AppendBytes(dst, *v) }, func(r *Reader) { *v = T(r.Text()) })
}

// Int is a field with a varint.
func Int[T ~int | ~int64](t *Tagged, tag uint64, v *T) {
	t.Field(tag, *v != 0, func(dst []byte) []byte { return binary.AppendVarint(dst, int64(*v)) }, func(r *Reader) { *v = T(r.Varint()) })
}

// Uint is a field with a uvarint.
func Uint[T ~uint8 | ~uint32 | ~uint64](t *Tagged, tag uint64, v *T) {
	t.Field(tag, *v != 0, func(dst []byte) []byte { return binary.AppendUvarint(dst, uint64(*v)) }, func(r *Reader) { *v = T(r.Uvarint()) })
}

// ID is a field of 16 bytes.
func ID[T ~[16]byte](t *Tagged, tag uint64, v *T) {
	t.Field(tag, *v != T{}, func(dst []byte) []byte { return append(dst, (*v)[:]...) }, func(r *Reader) { copy((*v)[:], r.Take(16)) })
}
