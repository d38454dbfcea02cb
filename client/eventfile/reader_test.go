package eventfile

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"

	"github.com/runlog/runlog/event"
)

// readAll returns every event as "line: JSON", and the error unless it is io.EOF.
func readAll(r io.Reader) (events []string, err error) {
	in := NewReader(r)
	for {
		e, err := in.Next()
		switch {
		case errors.Is(err, io.EOF):
			return events, nil
		case err != nil:
			return events, err
		}
		events = append(events, fmt.Sprintf("%d: %s", e.Line, e.Raw))
	}
}

func inUTF16(s string, order binary.AppendByteOrder, mark bool) string {
	var b []byte
	if mark {
		b = order.AppendUint16(b, 0xfeff)
	}
	for _, u := range utf16.Encode([]rune(s)) {
		b = order.AppendUint16(b, u)
	}
	return string(b)
}

const (
	first  = `{"type":"RUN_STARTED"}`
	second = `{"type":"CUSTOM","name":"é😀","value":[1,{"a":"]"}]}`
	lines  = first + "\n" + second + "\n"
)

// TestForms: the same two events are read from every supported form, in pieces of any size.
func TestForms(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		text string
		at   [2]int // the lines of the two events
	}{
		"lines":                 {lines, [2]int{1, 2}},
		"no last line end":      {first + "\n" + second, [2]int{1, 2}},
		"CRLF":                  {first + "\r\n" + second + "\r\n", [2]int{1, 2}},
		"empty lines":           {"\n\r\n" + first + "\n \n\n" + second + "\n\n", [2]int{3, 6}},
		"UTF-8 mark":            {"\xef\xbb\xbf" + lines, [2]int{1, 2}},
		"UTF-16 LE":             {inUTF16(lines, binary.LittleEndian, true), [2]int{1, 2}},
		"UTF-16 BE":             {inUTF16(lines, binary.BigEndian, true), [2]int{1, 2}},
		"array":                 {"[" + first + "," + second + "]", [2]int{1, 1}},
		"array of lines":        {"[\n" + first + ",\n\n" + second + "\n]\n", [2]int{2, 4}},
		"arrays":                {"[" + first + "]\n[]\n[" + second + "]", [2]int{1, 3}},
		"array with a mark":     {"\xef\xbb\xbf[" + first + "," + second + "]", [2]int{1, 1}},
		"one line":              {first + second, [2]int{1, 1}},
		"stream":                {"data: " + first + "\n\ndata: " + second + "\n\n", [2]int{1, 3}},
		"stream, CRLF":          {"data: " + first + "\r\n\r\ndata:" + second + "\r\n\r\n", [2]int{1, 3}},
		"stream, CR":            {"data: " + first + "\r\rdata:" + second + "\r\r", [2]int{1, 3}},
		"indented":              {"[\n  {\n    \"type\": \"RUN_STARTED\"\n  },\n" + second + "]", [2]int{2, 5}},
		"stream of everything":  {": hello\nretry: 1000\n\nid: 0\nevent: message\ndata: " + first + "\n\n:\n\nid\ndata: " + second + "\n\ndata: [DONE]\n\n", [2]int{6, 11}},
		"stream, event in two":  {"data: " + first + "\n\ndata: {\"type\":\"CUSTOM\",\"name\":\"é😀\",\ndata: \"value\":[1,{\"a\":\"]\"}]}\n\n", [2]int{1, 3}},
		"stream after a mark":   {"\xef\xbb\xbfdata: " + first + "\n\ndata: " + second, [2]int{1, 3}},
		"stream in UTF-16":      {inUTF16("data: "+first+"\r\n\r\ndata: "+second, binary.LittleEndian, true), [2]int{1, 3}},
		"stream of plain lines": {": saved by hand\n" + lines, [2]int{2, 3}},
	} {
		want := []string{fmt.Sprintf("%d: %s", c.at[0], first), fmt.Sprintf("%d: %s", c.at[1], second)}
		for _, r := range []io.Reader{strings.NewReader(c.text), iotest.OneByteReader(strings.NewReader(c.text)), iotest.DataErrReader(strings.NewReader(c.text))} {
			got, err := readAll(r)
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("%s: %q, %v; want %q", name, got, err, want)
			}
		}
	}
}

// TestBroken: input that is not an event gives an error with its line, after all events before it.
func TestBroken(t *testing.T) {
	t.Parallel()
	for text, c := range map[string]struct {
		events int
		err    string
	}{
		"":                                         {0, ""},
		"[]":                                       {0, ""},
		"\xef\xbb\xbf":                             {0, ""},
		first + "\n" + first + ",\n":               {2, "line 2: found a comma between events outside an array"},
		first + "\n\n{\"type\":\n" + first:         {1, "line 3: "},
		first + "\n{\"type\":\"A\n" + first:        {1, "line 2: invalid character '\\n' in string"},
		first + "\n{\"type\":\"A\"":                {1, "line 2: the event is cut short"},
		"[\n" + first + ",\n\n{]":                  {1, "line 4: "},
		"[" + first + "\n":                         {1, "line 2: the array ends without ]"},
		"[" + first + "\n" + first + "]":           {1, "line 2: "},
		"[" + first + ",\n]":                       {1, "line 2: "},
		lines + "\n\x00":                           {2, `line 4: "\x00" is not an event`},
		"[\n" + first + ",,\n\n" + first + "]":     {1, "line 2: "},
		lines + "\n]":                              {2, `line 4: "]" is not an event`},
		lines + "null\n":                           {2, `line 3: "null" is not an event`},
		lines + "\xef\xbb\xbf" + lines:             {2, "line 3: found a byte-order mark in the middle"},
		"{\"type\":\"\xe9\"}":                      {0, "line 1: the event is not valid UTF-8"},
		"{\"name\":\"\"}":                          {0, "line 1: "},
		"\x1f\x8b\b\b\xf7\x1b":                     {0, "line 1: the file is compressed with gzip"},
		inUTF16(lines, binary.LittleEndian, false): {0, "line 1: the file has zero bytes"},
		inUTF16(lines, binary.BigEndian, false):    {0, "line 1: the file has zero bytes"},
		inUTF16("["+first+"]", binary.LittleEndian, false):              {0, "line 1: the file has zero bytes"},
		inUTF16("data: "+first, binary.LittleEndian, false):             {0, "line 1: the file has zero bytes"},
		"type,name\nCUSTOM,a\n":                                         {0, `line 1: "type,name" is not an event`},
		"data: " + first + "\n\ndata: {\n":                              {1, "line 3: the event is cut short"},
		"{\"type\":\"" + strings.Repeat("x", event.MaxEventBytes+2<<20): {0, "line 1: the event is larger than"},
	} {
		got, err := readAll(strings.NewReader(text))
		var line *LineError
		if len(got) != c.events || (err == nil) != (c.err == "") || err != nil && (!strings.HasPrefix(err.Error(), c.err) || !errors.As(err, &line)) {
			t.Errorf("%.60q: %d events, %v; want %d, %s", text, len(got), err, c.events, c.err)
		}
	}
}

// TestMissingComma: the error names the array. The rest of its text depends on the version of Go.
func TestMissingComma(t *testing.T) {
	t.Parallel()
	if _, err := readAll(strings.NewReader("[" + first + first + "]")); err == nil || !strings.HasSuffix(err.Error(), "after array element") {
		t.Error(err)
	}
}

// TestLongGap: the reader does not report the end of the file when it stops at its limit between two events.
func TestLongGap(t *testing.T) {
	t.Parallel()
	got, err := readAll(strings.NewReader(lines + strings.Repeat(" ", 3*event.MaxEventBytes) + first))
	if len(got) != 2 || err == nil || !strings.HasPrefix(err.Error(), "line 3: found more than") {
		t.Errorf("%d events, %v", len(got), err)
	}
}

// TestShortReadsOfAGap: the decoder gets a gap in one read, however the input has cut it. The read ends at the first other byte.
func TestShortReadsOfAGap(t *testing.T) {
	t.Parallel()
	gap := strings.Repeat(" \r\n\t", 100)
	for size, want := range map[int]string{64: gap[:64], 1000: gap + "{"} {
		counter := &lineCounter{r: iotest.OneByteReader(strings.NewReader(gap + first))}
		p := make([]byte, size)
		if n, err := counter.Read(p); err != nil || string(p[:n]) != want {
			t.Errorf("a buffer of %d bytes: got %d bytes and %v, want %d bytes", size, n, err, len(want))
		}
	}
}

// TestReadError: an error of the input is not reported as an incomplete event.
func TestReadError(t *testing.T) {
	t.Parallel()
	gone := errors.New("gone")
	for _, text := range []string{"", first, lines, first + "\n{", "[" + first, "[" + first + ",", "data: {"} {
		if _, err := readAll(io.MultiReader(strings.NewReader(text), iotest.ErrReader(gone))); !errors.Is(err, gone) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

// TestAtOnce: an event is returned before the next one arrives.
func TestAtOnce(t *testing.T) {
	t.Parallel()
	for _, form := range [][2]string{{"", "\n"}, {"data: ", "\n\n"}, {"\xef\xbb\xbf", ""}} {
		r, w := io.Pipe()
		in := NewReader(r)
		for range 3 {
			go io.WriteString(w, form[0]+first+form[1])
			if e, err := in.Next(); err != nil || string(e.Raw) != first {
				t.Fatalf("%q: %s, %v", form, e.Raw, err)
			}
			form[0] = strings.TrimPrefix(form[0], "\xef\xbb\xbf")
		}
	}
}

// FuzzReader: a file may contain everything that the body of an append may contain.
func FuzzReader(f *testing.F) {
	for _, s := range []string{lines, "[" + first + "," + second + "]", "data: " + first, "[" + first + "\n", first + ",", "[[", "\xef\xbb\xbf", "data", ": \n\n{"} {
		f.Add([]byte(s))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		got, err := readAll(bytes.NewReader(body))
		want, wantErr := event.ParseBody(body)
		if wantErr != nil || len(bytes.TrimSpace(body)) != len(bytes.Trim(body, " \t\r\n")) {
			return // not JSON, or with white space that JSON does not allow
		}
		if err != nil || len(got) != len(want) {
			t.Fatalf("%d events, %v; want %d", len(got), err, len(want))
		}
		for i, e := range want {
			want := e.Raw
			if bytes.IndexByte(want, '\n') >= 0 {
				var b bytes.Buffer
				if err := json.Compact(&b, want); err != nil {
					t.Fatal(err)
				}
				want = b.Bytes()
			}
			if _, raw, _ := strings.Cut(got[i], ": "); raw != string(want) {
				t.Fatalf("event %d is %s, want %s", i, raw, want)
			}
		}
	})
}
