package export

import (
	"bytes"
	"compress/zlib"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
)

func objectStream(objects string) string {
	var b bytes.Buffer
	w := zlib.NewWriter(&b)
	fmt.Fprint(w, objects)
	w.Close()
	return "<</Type/ObjStm/Filter/FlateDecode>>\nstream\r\n" + b.String() + "\nendstream\n"
}

func TestEstimatesOfFiles(t *testing.T) {
	t.Parallel()
	const page = "<</Type /Page\n/Parent 1 0 R>>"
	for _, c := range []struct {
		kind, mime, head string
		bytes, chars     int
	}{
		{"image", "image/jpeg", "", 3_000_000, 4000},
		{"image", "image/png", "", 300, 600},
		{"document", "application/pdf", "<</Type/Pages>><</Type/PageLabel>><</Type/Page>>", 900_000, 6000},
		{"document", "application/pdf", page + objectStream(strings.Repeat(page, 10)) + objectStream(strings.Repeat(page, 9)), 120_000, 120_000},
		{"document", "application/pdf", "/ObjStm stream encrypted endstream", 900_000, 18_000},
		{"document", "application/msword", "", 30_000, 6000},
		{"document", "text/csv", "caf\xe9", 30_000, 30_000},
		{"audio", "audio/wav", "", 300_000, 1400},
		{"audio", "audio/mpeg", "", 192_000, 3200},
		{"video", "video/mp4", "", 600_000, 3200},
	} {
		data := base64.StdEncoding.EncodeToString(append([]byte(c.head), make([]byte, c.bytes-len(c.head))...))
		for from, value := range map[string]string{"data": data, "url": "data:" + c.mime + ";base64," + data} {
			f, ok := FileOf(fmt.Appendf(nil, `{"type":%q,"source":{"type":%q,"mimeType":%q,"value":"%s"}}`, c.kind, from, c.mime, value))
			if !ok || f.Chars() != c.chars || f.MostChars() < c.chars || f.Bytes() != len(data) {
				t.Errorf("%s of %d bytes as %s: %d characters and %d bytes, want %d characters", c.mime, c.bytes, from, f.Chars(), f.Bytes(), c.chars)
			}
		}
	}
}

func FuzzPDFPages(f *testing.F) {
	f.Add([]byte("/Type/Page"))
	f.Add([]byte(objectStream(strings.Repeat("/Type/Page ", 10_000))))
	f.Fuzz(func(t *testing.T, file []byte) {
		if pages := pdfPages(file); pages*len("/Page ") > (1+maxInflation)*len(file) {
			t.Errorf("%d pages in %d bytes", pages, len(file))
		}
	})
}
