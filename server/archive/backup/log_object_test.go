package backup

import (
	"bytes"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"reflect"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/internal/tempfile"
	"github.com/runlog/runlog/raftlog/applied"
	"github.com/runlog/runlog/raftlog/logstore"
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
	f, err := tempfile.File("")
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

// BenchmarkLogObject measures the leader's work for one second of a busy log, without the upload: it reads 5,000 entries
// from the Raft log on disk, and builds the object.
func BenchmarkLogObject(b *testing.B) {
	const entries = 5000
	for _, batch := range []int{1, 20} {
		b.Run(fmt.Sprint("appends=", batch), func(b *testing.B) {
			rnd, size := rand.New(rand.NewPCG(1, 0)), 0
			var logs []*raft.Log
			for i := range uint64(entries) {
				var entry command.Entry
				for range batch {
					e, err := event.ParseEvent(fmt.Appendf(nil, `{"type":"TEXT_MESSAGE_CONTENT","messageId":"m1","delta":"%x"}`, rnd.Uint64()))
					must(b, err)
					entry.Commands = append(entry.Commands, &command.Append{Run: event.RunID(fmt.Sprint("run-", rnd.IntN(1000))), Events: []event.Event{e}})
				}
				logs = append(logs, &raft.Log{Index: i + 1, Term: 1, Data: command.AppendEntry(nil, entry)})
				size += len(logs[i].Data)
			}
			stores, err := logstore.Open(b.TempDir(), logstore.WAL, slog.New(slog.DiscardHandler))
			must(b, err)
			defer stores.Close()
			must(b, stores.Log.StoreLogs(logs))
			f, err := tempfile.File(b.TempDir())
			must(b, err)
			defer f.Close()
			e, log := newLogEncoder(), applied.NewLog(stores.Log)
			b.SetBytes(int64(size))
			b.ReportAllocs()
			for b.Loop() {
				_, err := e.encode(f, logHeader{first: 1, last: entries}, log)
				must(b, err)
			}
		})
	}
}

func TestBase64IsCompressed(t *testing.T) {
	picture := make([]byte, 300_000)
	_, err := rand.NewChaCha8([32]byte{}).Read(picture)
	must(t, err)
	object := encodeLog(t, sampleHeader, entryList{{Index: 300, Term: 3, Data: base64.StdEncoding.AppendEncode(nil, picture)}})
	if len(object) > len(picture)*105/100 {
		t.Errorf("a picture of %d bytes takes %d", len(picture), len(object))
	}
}
