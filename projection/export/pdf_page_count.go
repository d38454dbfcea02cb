package export

import (
	"bytes"
	"compress/zlib"
	"io"
)

// The limits of [pdfPages] for compressed objects, so that a small file cannot cause much work.
const (
	maxObjectStreams = 1000
	maxInflation     = 8 // times the size of the file
)

const pdfSpace = " \t\r\n\f\x00"

// pdfPages counts the pages of a PDF, for [File.Chars]. The size of the file says little, because one scanned page is larger than
// a hundred pages of text. The result is 0 if the objects are encrypted.
func pdfPages(file []byte) int {
	pages, room := pageObjects(file), maxInflation*len(file)
	// Page objects can also be compressed, in object streams. Such a stream looks like "/ObjStm … stream DATA endstream".
	for range maxObjectStreams {
		_, file, _ = bytes.Cut(file, []byte("/ObjStm"))
		_, file, _ = bytes.Cut(file, []byte("stream"))
		stream, rest, found := bytes.Cut(file, []byte("endstream"))
		if !found {
			break
		}
		objects := inflated(bytes.TrimLeft(stream, pdfSpace), room)
		pages += pageObjects(objects)
		file, room = rest, room-len(objects)
	}
	return pages
}

// inflated returns as much of a stream as can be read, up to a limit.
func inflated(stream []byte, limit int) []byte {
	r, err := zlib.NewReader(bytes.NewReader(stream))
	if err != nil {
		return nil
	}
	data, _ := io.ReadAll(io.LimitReader(r, int64(limit)))
	return data
}

// pageObjects counts the occurrences of "/Type /Page", but not of "/Type /Pages".
func pageObjects(objects []byte) (n int) {
	for value := range bytes.SplitSeq(objects, []byte("/Type")) {
		rest, isPage := bytes.CutPrefix(bytes.TrimLeft(value, pdfSpace), []byte("/Page"))
		if isPage && len(rest) > 0 && bytes.ContainsAny(rest[:1], pdfSpace+"/>") {
			n++
		}
	}
	return n
}
