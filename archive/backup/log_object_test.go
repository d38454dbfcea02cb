package backup

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"reflect"
	"testing"

	"github.com/runlog/runlog/raftlog/applied"
)

// entryList is a Log with fixed entries.
type entryList []applied.Entry

func (l entryList) Read(_, _ uint64, f func(applied.Entry) error) error {
	for _, e := range l {
		if err := f(e); err != nil {
			return err
		}
	}
	return nil
}

func (entryList) Keep(uint64) {}

var (
	sampleHeader  = logHeader{first: 7, last: 300, term: 3, hash: 0x0123456789abcdef, secure: new(true)}
	sampleEntries = entryList{{Index: 8, Term: 2, Data: []byte("commands")}, {Index: 9, Term: 2, Data: []byte{}}, {Index: 300, Term: 3, Data: bytes.Repeat([]byte("more "), 100)}}
)

func encodeLog(t testing.TB, h logHeader, log Log) []byte {
	f, err := namelessFile("")
	must(t, err)
	defer f.Close()
	size, err := newLogEncoder().encode(f, h, log)
	must(t, err)
	data, err := io.ReadAll(f)
	must(t, err)
	if int64(len(data)) != size {
		t.Fatalf("the object has %d bytes, not %d", len(data), size)
	}
	return data
}

func decodeLog(d *logDecoder, data []byte) (h logHeader, entries entryList, err error) {
	h, err = d.entries(bytes.NewReader(data), func(e applied.Entry) error {
		entries = append(entries, e)
		return nil
	})
	return h, entries, err
}

var update = flag.Bool("update", false, "write the sample of a new format")

// TestStoredLogObject reads an object that the first version wrote. Such objects must stay readable.
func TestStoredLogObject(t *testing.T) {
	const file = "testdata/log-1"
	if *update {
		must(t, os.WriteFile(file, encodeLog(t, sampleHeader, sampleEntries), 0o644))
	}
	old, err := os.ReadFile(file)
	must(t, err)
	d := newLogDecoder()
	defer d.close()
	for _, data := range [][]byte{old, encodeLog(t, sampleHeader, sampleEntries)} {
		_, err := checkLog(bytes.NewReader(data))
		must(t, err)
		h, entries, err := decodeLog(d, data)
		must(t, err)
		if h.bodySum = 0; !reflect.DeepEqual(h, sampleHeader) || !reflect.DeepEqual(entries, sampleEntries) {
			t.Errorf("got %+v with %+v", h, entries)
		}
	}
}

func TestEveryChangeIsFound(t *testing.T) {
	good := encodeLog(t, sampleHeader, sampleEntries)
	bad := [][]byte{append(bytes.Clone(good), 0)}
	for bit := range 8 * len(good) {
		changed := bytes.Clone(good)
		changed[bit/8] ^= 1 << (bit % 8)
		bad = append(bad, changed, good[:bit/8])
	}
	for _, data := range bad {
		if _, err := checkLog(bytes.NewReader(data)); !errors.Is(err, errFormat) {
			t.Fatalf("%x: %v", data, err)
		}
	}
}

// FuzzLogObject reads arbitrary bytes as an object. Checksums would stop nearly all of them, so it also reads them as
// the compressed and as the plain entries after a valid header.
func FuzzLogObject(f *testing.F) {
	good := encodeLog(f, sampleHeader, sampleEntries)
	f.Add(good)
	f.Add(good[logHeaderBytes:])
	f.Add([]byte("\x01\x02\x03abc\xa3\x02\x03\x00"))
	d, z := newLogDecoder(), newLogEncoder().z
	defer d.close()
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, object := range [][]byte{data, append(sampleHeader.encode(), data...), z.EncodeAll(data, sampleHeader.encode())} {
			h, entries, err := decodeLog(d, object)
			if err != nil {
				if !errors.Is(err, errFormat) {
					t.Fatal(err)
				}
				continue
			}
			next := h.first
			for _, e := range entries {
				if e.Index < next {
					t.Fatalf("entry %d follows %d", e.Index, next-1)
				}
				next = e.Index + 1
			}
			if next-1 != h.last {
				t.Fatalf("the entries end at %d, and the header says %d", next-1, h.last)
			}
		}
	})
}

// BenchmarkEncodeLog measures the leader's work for one second of log, apart from reading the log and the upload.
func BenchmarkEncodeLog(b *testing.B) {
	rnd, size := rand.New(rand.NewPCG(1, 0)), 0
	var entries entryList
	for i := range uint64(2000) {
		var data []byte
		for range 20 {
			data = fmt.Appendf(data, `run-%d {"type":"TEXT_MESSAGE_CONTENT","messageId":"m1","delta":"%x"}`, rnd.IntN(1000), rnd.Uint64())
		}
		entries, size = append(entries, applied.Entry{Index: i + 1, Term: 1, Data: data}), size+len(data)
	}
	f, err := namelessFile("")
	must(b, err)
	defer f.Close()
	e := newLogEncoder()
	b.SetBytes(int64(size))
	b.ReportAllocs()
	for b.Loop() {
		_, err := e.encode(f, logHeader{first: 1, last: 2000}, entries)
		must(b, err)
	}
}
