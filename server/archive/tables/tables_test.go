package tables

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection"
)

// test/archive reads the files with DuckDB, and compares them with the API.

// runOf returns an ended run. Its events have the times 1000, 1001 and so on.
func runOf(id event.RunID, events ...string) Run {
	r := Run{
		RunID: id, ThreadID: "t", Status: event.StatusCompleted, StartedAt: 1000, EndedAt: new(event.Time(2000)), Tail: event.Offset(len(events)),
		Transcript: projection.New(projection.KindTranscript),
		Tools:      projection.New(projection.KindTools),
	}
	for i, raw := range events {
		record := event.Record{Offset: event.Offset(i), Time: event.Time(1000 + i), Raw: []byte(raw)}
		r.Transcript.Apply(record)
		r.Tools.Apply(record)
		r.Error, r.Outcome, r.Usage, r.Result = projection.Terminal(record.Raw)
	}
	return r
}

func write(t *testing.T, runs ...Run) [Count][]byte {
	t.Helper()
	w := NewWriter()
	for _, r := range runs {
		if err := w.Add(r); err != nil {
			t.Fatal(err)
		}
	}
	files, err := w.Close()
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func expectRows[Row any](t *testing.T, file []byte, want ...Row) {
	t.Helper()
	got, err := parquet.Read[Row](bytes.NewReader(file), int64(len(file)))
	if err != nil || !slices.EqualFunc(got, want, func(a, b Row) bool { return reflect.DeepEqual(a, b) }) {
		g, _ := json.Marshal(got)
		w, _ := json.Marshal(want)
		t.Errorf("error %v, rows\n%s\nwant\n%s", err, g, w)
	}
}

func sample() []Run {
	first := runOf("r1",
		`{"type":"RUN_STARTED","input":{"messages":[{"id":"u","role":"user","content":[{"type":"text","text":"a"},{"type":"image","source":{"type":"url","value":"x"}},{"type":"text","text":"b"}]}]}}`,
		`{"type":"TEXT_MESSAGE_START","messageId":"m","role":"assistant"}`,
		`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"\ud83d"}`,
		`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"\ude00 \ud83d"}`,
		`{"type":"TEXT_MESSAGE_END","messageId":"m"}`,
		`{"type":"RUN_FINISHED","result":{"n":12345678901234567890,"s":"\udc00"}}`,
	)
	first.Metadata = []byte(`{"user":"<a>"}`)
	second := runOf("r2",
		`{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"find"}`,
		`{"type":"TOOL_CALL_ARGS","toolCallId":"c","delta":"{\"q\":\"\\ud83d\"}"}`,
		`{"type":"TOOL_CALL_END","toolCallId":"c"}`,
		`{"type":"TOOL_CALL_RESULT","toolCallId":"c","messageId":"x","content":"C:\\ud83d"}`,
		`{"type":"TOOL_CALL_START","toolCallId":"d","toolCallName":"open"}`,
		`{"type":"RUN_ERROR","message":"broke","code":"E"}`,
	)
	second.ParentRunID, second.Ordinal, second.Epoch, second.Status = "r1", 1, 2, event.StatusFailed
	return []Run{first, second}
}

func TestRows(t *testing.T) {
	t.Parallel()
	files := write(t, sample()...)
	expectRows(t, files[0],
		runRow{RunID: "r1", ThreadID: "t", Status: "completed", StartedAt: 1000, EndedAt: 2000, Events: 6, Result: new(`{"n":12345678901234567890,"s":"\ufffd"}`), Metadata: new(`{"user":"<a>"}`)},
		runRow{RunID: "r2", ThreadID: "t", ParentRunID: new("r1"), Ordinal: 1, Status: "failed", StartedAt: 1000, EndedAt: 2000, Events: 6, Epoch: 2, Error: new(`{"message":"broke","code":"E"}`)},
	)
	expectRows(t, write(t, sample()[0])[1],
		messageRow{"r1", "t", 0, new("u"), new("user"), new("ab"), `{"id":"u","role":"user","content":[{"type":"text","text":"a"},{"type":"image","source":{"type":"url","value":"x"}},{"type":"text","text":"b"}]}`},
		messageRow{"r1", "t", 1, new("m"), new("assistant"), new("😀 \ufffd"), `{"id":"m","role":"assistant","content":"\ud83d\ude00 \ufffd"}`},
	)
	expectRows(t, files[2],
		callRow{"r2", "t", 0, new("c"), new("find"), new("completed"), new(`{"q":"\ufffd"}`), new(`C:\ud83d`), new(int64(1000)), new(int64(1002)), new(int64(1003))},
		callRow{"r2", "t", 1, new("d"), new("open"), new("streaming"), new(""), nil, new(int64(1004)), nil, nil},
	)
}

func TestOutcomeFactsAreInTheMetadata(t *testing.T) {
	t.Parallel()
	whole := projection.NewWholeRun(1, 1<<20)
	for _, raw := range []string{
		`{"type":"RUN_STARTED","input":{"resume":[{"interruptId":"i","status":"resolved","payload":{"approved":false,"why":"private"}}]}}`,
		`{"type":"RUN_FINISHED","outcome":{"type":"interrupt","interrupts":[{"id":"i","reason":"tool_approval","toolCallId":"c\ud83d"}]}}`,
	} {
		whole.Apply(event.Record{Raw: []byte(raw)})
	}
	runs := sample()
	runs[1].OutcomeFacts = whole.OutcomeFacts()
	calls := write(t, runs...)[2]
	file, err := parquet.OpenFile(bytes.NewReader(calls), int64(len(calls)))
	if err != nil {
		t.Fatal(err)
	}
	// The hash of the interrupt's id must stay the same, because its decision can be in a file of another version.
	const want = `[{"run_id":"r2","raised":[{"interrupt":"2yvf2w44u2udh","calls":[{"id":"c\ufffd","role":"approval"}]}],"decisions":[{"interrupt":"2yvf2w44u2udh","verdict":"denies"}]}]`
	if got, _ := file.Lookup(outcomeFactsKey); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestNoRecordsAndNoWithdrawnText(t *testing.T) {
	t.Parallel()
	files := write(t, runOf("r",
		`{"type":"RAW","source":"runlog.record","event":{"result":"hidden"}}`,
		`{"type":"TEXT_MESSAGE_START","messageId":"m","role":"assistant"}`,
		`{"type":"TEXT_MESSAGE_CONTENT","messageId":"m","delta":"hidden"}`,
		`{"type":"TEXT_MESSAGE_END","messageId":"m","metadata":{"runlog.withdrawn":true}}`,
		`{"type":"TOOL_CALL_START","toolCallId":"c","toolCallName":"hidden"}`,
		`{"type":"TOOL_CALL_END","toolCallId":"c","metadata":{"runlog.withdrawn":true}}`,
		`{"type":"RUN_FINISHED"}`,
	))
	expectRows[messageRow](t, files[1])
	expectRows[callRow](t, files[2])
}

// Some engines read only these encodings, and some skip pages by the minimum and maximum in the page index.
func TestFormat(t *testing.T) {
	t.Parallel()
	for _, data := range write(t, sample()...) {
		file, err := parquet.OpenFile(bytes.NewReader(data), int64(len(data)))
		if err != nil {
			t.Fatal(err)
		}
		for i, column := range file.Metadata().RowGroups[0].Columns {
			meta, index := column.MetaData, file.ColumnIndexes()[i]
			for _, e := range meta.Encoding {
				if !slices.Contains([]format.Encoding{format.Plain, format.RLE, format.RLEDictionary}, e) {
					t.Errorf("%s has the encoding %s", meta.PathInSchema, e)
				}
			}
			for _, s := range meta.EncodingStats {
				if s.PageType == format.DataPageV2 {
					t.Errorf("%s has pages of version 2", meta.PathInSchema)
				}
			}
			if !index.NullPages[0] && len(index.MaxValues[0]) == 0 {
				t.Errorf("%s has an empty maximum in the page index", meta.PathInSchema)
			}
		}
	}
}

func TestLongTextIsNotInTheFooter(t *testing.T) {
	t.Parallel()
	text := strings.Repeat("long ", 100_000)
	file := write(t, runOf("r", `{"type":"TEXT_MESSAGE_CHUNK","messageId":"m","delta":"`+text+`"}`, `{"type":"RUN_FINISHED"}`))[1]
	if len(file) > 10_000 {
		t.Errorf("the file has %d bytes", len(file))
	}
	expectRows(t, file, messageRow{"r", "t", 0, new("m"), new("assistant"), &text, `{"id":"m","role":"assistant","content":"` + text + `"}`})
}

// A bound that is cut would make an engine skip rows that match.
func TestBoundsIncludeLongTexts(t *testing.T) {
	t.Parallel()
	const column = 5 // text
	for _, size := range []int{maxBoundBytes, maxBoundBytes + 1, 10 * maxBoundBytes} {
		text := strings.Repeat("x", size)
		data := write(t, runOf("r", `{"type":"TEXT_MESSAGE_CHUNK","messageId":"m","delta":"`+text+`"}`))[1]
		file, err := parquet.OpenFile(bytes.NewReader(data), int64(len(data)))
		if err != nil {
			t.Fatal(err)
		}
		if page := file.ColumnIndexes()[column]; string(page.MinValues[0]) > text || string(page.MaxValues[0]) < text {
			t.Errorf("%d bytes: the page index has %q to %q", size, page.MinValues[0], page.MaxValues[0])
		}
		want := ""
		if size <= maxBoundBytes {
			want = text
		}
		if s := file.Metadata().RowGroups[0].Columns[column].MetaData.Statistics; string(s.MinValue) != want || string(s.MaxValue) != want {
			t.Errorf("%d bytes: the footer has %q to %q", size, s.MinValue, s.MaxValue)
		}
	}
}

// This test is not parallel, because it counts all allocations. Its text cannot be compressed.
func TestMemoryOfALongMessage(t *testing.T) {
	text, random := make([]byte, 4<<20), rand.New(rand.NewPCG(1, 1))
	for i := range text {
		text[i] = byte('a' + random.IntN(26))
	}
	run := runOf("r", `{"type":"TEXT_MESSAGE_CHUNK","messageId":"m","delta":"`+string(text)+`"}`)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	write(t, run)
	runtime.ReadMemStats(&after)
	// It is 15, and more with the race detector, which empties pools at random. With whole bounds it is about 40.
	if copies := (after.TotalAlloc - before.TotalAlloc) / uint64(len(text)); copies > 30 {
		t.Errorf("the writer allocates %d times the size of the message", copies)
	}
}

func TestCheck(t *testing.T) {
	t.Parallel()
	check := func(file []byte) (int64, error) { return Check(bytes.NewReader(file), int64(len(file))) }
	file := write(t, sample()...)[2]
	if rows, err := check(file); rows != 2 || err != nil {
		t.Fatalf("%d rows, error %v", rows, err)
	}
	if rows, err := check(write(t)[2]); rows != 0 || err != nil {
		t.Errorf("an empty table has %d rows, error %v", rows, err)
	}
	if _, err := check(file[:len(file)-1]); err == nil {
		t.Error("a shortened file passes")
	}
	opened, err := parquet.OpenFile(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		t.Fatal(err)
	}
	for i, pages := range opened.OffsetIndexes() {
		changed, page := bytes.Clone(file), pages.PageLocations[0]
		changed[page.Offset+int64(page.CompressedPageSize)-1] ^= 1
		if _, err := check(changed); err == nil {
			t.Errorf("a changed page of column %d passes", i)
		}
	}
}

func TestKeys(t *testing.T) {
	t.Parallel()
	const want = "[tables/runs/day=1970-01-01/3-1.parquet tables/messages/day=1970-01-01/3-1.parquet tables/tool_calls/day=1970-01-01/3-1.parquet]"
	if got := fmt.Sprint(Keys(24*60*60*1000-1, "3-1")); got != want {
		t.Errorf("got %s", got)
	}
}

// FuzzText compares the replacement of halves with that of encoding/json.
func FuzzText(f *testing.F) {
	for _, body := range []string{``, `\ud83d\ude00`, `\ud83d`, `\ude00\ud83d`, `\ud83d\ud83d\uDE00`, `\\ud83d`, `\\\ud83d\n`, `\ud83d\\ude00`, `\ud83d\u0041`, `\u0000é`, `\ud8`, `\`, "\xff"} {
		f.Add(body)
	}
	f.Fuzz(func(t *testing.T, body string) {
		value := []byte(`"` + body + `"`)
		text, whole := *textOf(value), wholeCharacters(value)
		var want string
		if json.Unmarshal(value, &want) != nil {
			return
		}
		if !utf8.ValidString(text+whole) || !json.Valid([]byte(whole)) || event.HalfSurrogate(whole) {
			t.Fatalf("%s becomes %q and %s", value, text, whole)
		}
		if utf8.Valid(value) && text != want {
			t.Errorf("%s has the text %q, want %q", value, text, want)
		}
		if utf8.Valid(value) && !event.HalfSurrogate(string(value)) && !strings.Contains(whole, body) {
			t.Errorf("%s was changed to %s", value, whole)
		}
	})
}
