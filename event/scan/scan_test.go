package scan_test

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/runlog/runlog/event/scan"
)

// FuzzParts compares the parts of a value with what encoding/json decodes. Other input must not panic.
func FuzzParts(f *testing.F) {
	for _, seed := range []string{
		`{"a":1,"b\u0062":[true,null,"\\"],"c":{"d":"\"}"}}`, ` [ 1 , -2.5e3 ,{} , [ ] ] `, `"\ud83d\ude00"`, `{}`, `[]`, `{"a"`, `["`, `{"a":}`, `[1 2`, `\`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		names, values, whole := parts(b)
		scan.Depth(b)
		scan.Unescape(b)
		if !json.Valid(b) || !utf8.Valid(b) {
			return
		}
		switch b := bytes.TrimSpace(b); b[0] {
		case '{':
			d := json.NewDecoder(bytes.NewReader(b))
			_, _ = d.Token()
			for i := range names {
				name, err := d.Token()
				var value json.RawMessage
				if err == nil {
					err = d.Decode(&value)
				}
				if got := strings.ToValidUTF8(string(scan.Text(names[i])), "\uFFFD\uFFFD\uFFFD"); err != nil || !sameText(got, name.(string)) || !bytes.Equal(value, values[i]) {
					t.Fatalf("member %d of %q is %q: %q, want %q: %q (%v)", i, b, names[i], values[i], name, value, err)
				}
			}
			if d.More() || !whole {
				t.Fatalf("%q has more members than %q", b, names)
			}
		case '[':
			var want []json.RawMessage
			if err := json.Unmarshal(b, &want); err != nil || len(want) != len(values) || !whole {
				t.Fatalf("%q has the elements %q, want %q", b, values, want)
			}
			for i := range want {
				if !bytes.Equal(want[i], values[i]) {
					t.Fatalf("element %d of %q is %q, want %q", i, b, values[i], want[i])
				}
			}
		}
	})
}

// sameText compares texts without half surrogate pairs, which Go replaces in its own way.
func sameText(a, b string) bool {
	return strings.ReplaceAll(a, "\uFFFD", "") == strings.ReplaceAll(b, "\uFFFD", "")
}

// parts returns the fields or the elements of b, after a check that each is where [scan.Offset] says.
func parts(b []byte) (names, values [][]byte, whole bool) {
	object, array := scan.Fields(b), scan.Elements(b)
	for name, value, ok := object.Next(); ok; name, value, ok = object.Next() {
		names, values = append(names, name), append(values, value)
	}
	for value, ok := array.Next(); ok; value, ok = array.Next() {
		values = append(values, value)
	}
	for _, v := range values {
		if at := scan.Offset(b, v); !bytes.HasPrefix(b[at:], v) {
			panic("a part is not at its offset")
		}
	}
	return names, values, !object.Broken || !array.Broken
}

func TestDepth(t *testing.T) {
	for text, want := range map[string]int{`1`: 0, `{"a":[{}]}`: 3, `"[[["`: 0, `[[]`: 2, `["[`: 1, `[["\"[["],[]]`: 2} {
		if got := scan.Depth([]byte(text)); got != want {
			t.Errorf("%s has depth %d, want %d", text, got, want)
		}
	}
}
