package eventfile

import (
	"bufio"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Text returns r as UTF-8 without a byte-order mark. It recognises UTF-16 by its mark, or by the zero byte in
// the first character of the JSON text. Other input is returned unchanged.
//
// Text blocks until the first bytes of r arrive.
func Text(r io.Reader) io.Reader {
	b := bufio.NewReaderSize(r, 64<<10)
	head, _ := b.Peek(3) // the next read returns the error again
	at := func(i int) byte {
		if i < len(head) {
			return head[i]
		}
		return ' '
	}
	switch {
	case at(0) == 0xef && at(1) == 0xbb && at(2) == 0xbf:
		// The byte-order mark of UTF-8.
		_, _ = b.Discard(3)
		return b
	case at(0) == 0xff && at(1) == 0xfe, at(0) != 0 && at(1) == 0:
		// The mark of little-endian UTF-16, or an ASCII character in that encoding, such as 7b 00 for "{".
		return fromUTF16(b, unicode.LittleEndian)
	case at(0) == 0xfe && at(1) == 0xff, at(0) == 0 && at(1) != 0:
		// The same for big-endian UTF-16.
		return fromUTF16(b, unicode.BigEndian)
	}
	return b
}

func fromUTF16(r io.Reader, order unicode.Endianness) io.Reader {
	return transform.NewReader(r, unicode.UTF16(order, unicode.UseBOM).NewDecoder())
}
