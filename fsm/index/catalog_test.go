package index

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/projection/words"
)

func noPause() error { return nil }

type fataler interface {
	Helper()
	Fatal(...any)
}

func check(t fataler, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func sid(n int) event.SID { return event.SID{14: byte(n >> 8), 15: byte(n)} }

func finish(t fataler, b *Builder) []byte {
	data, err := b.Finish()
	check(t, err)
	return data
}

// build returns a catalog with one run for each text. It adds the last one first.
func build(t fataler, texts ...string) []byte {
	b := NewBuilder(noPause)
	for i, text := range slices.Backward(texts) {
		check(t, b.Add(Row{SID: sid(i + 1)}, Detail{Summary: []byte(text[:min(len(text), 20)])}, slices.Values([][]byte{[]byte(text)})))
	}
	return finish(t, b)
}

func parse(t fataler, data []byte) *Catalog {
	s, err := Parse(data)
	check(t, err)
	return s
}

func candidates(s *Catalog, query string) (rows []int, err error) {
	q, err := words.Parse(query)
	if err != nil {
		return nil, err
	}
	set, err := s.Candidates(NewQuery(q.Terms()), noPause)
	for i := 0; err == nil && i < s.Len(); i++ {
		if set.Has(i) || s.Row(i).Listing != Listed {
			rows = append(rows, i)
		}
	}
	return rows, err
}

var sampleTexts = []string{"The certificate has expired.", "expired, it has: the CERT", "証明書の期限", "書 明 証", "a-b 12.5"}

func TestCandidates(t *testing.T) {
	t.Parallel()
	s := parse(t, build(t, sampleTexts...))
	for query, want := range map[string][]int{
		"expired": {0, 1}, "rtific": {0}, "Cert has": {0, 1}, `"has expired"`: {0}, `"cert has"`: nil, "absent": nil,
		"証明": {2}, "書": {2, 3}, "明証": nil, "2.5": {4}, "1.5": nil, "-": {0, 1, 2, 3, 4},
	} {
		if got, err := candidates(s, query); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %v, %v, want %v", query, got, err, want)
		}
	}
}

// Each run in which the matcher finds a query is a candidate, also after some runs were copied to another catalog.
func TestMatchesAreCandidates(t *testing.T) {
	t.Parallel()
	piece := rapid.SampledFrom([]string{"a", "b", "ab", "Z", "1", " ", " ", "\n", "-", "–", "ß", "é", "e\u0301", "証", "明", "ｶ", "。", "😀", "\u200b", "\x10", "\xff", "한"})
	text := rapid.Map(rapid.SliceOfN(piece, 0, 30), func(pieces []string) string { return strings.Join(pieces, "") })
	rapid.Check(t, func(t *rapid.T) {
		texts := rapid.SliceOfN(text, 1, 40).Draw(t, "texts")
		all, b := parse(t, build(t, texts...)), NewBuilder(noPause)
		var kept []string
		for i := range texts {
			if i == 0 || rapid.IntRange(0, 3).Draw(t, "drop") > 0 {
				kept = append(kept, texts[i])
				check(t, b.Copy(all, i, true))
			}
		}
		s := parse(t, finish(t, b))
		for range 10 {
			source := []rune(rapid.SampledFrom(kept).Draw(t, "source"))
			from := rapid.IntRange(0, len(source)).Draw(t, "from")
			query := rapid.SampledFrom([]string{"", `"`}).Draw(t, "quote") + string(source[from:rapid.IntRange(from, len(source)).Draw(t, "to")])
			q, err := words.Parse(query)
			if err != nil {
				continue
			}
			rows, err := candidates(s, query)
			check(t, err)
			for i, text := range kept {
				if _, ok := q.Find([][]byte{[]byte(text)}); ok && !slices.Contains(rows, i) {
					t.Fatalf("%q misses %q", query, text)
				}
			}
		}
	})
}

func TestCopiesHaveNothingOfOtherRuns(t *testing.T) {
	t.Parallel()
	old, b := parse(t, build(t, "secret plan", "open plan", "this text is long enough to end archived")), NewBuilder(noPause)
	check(t, errors.Join(b.Copy(old, 1, true), b.Copy(old, 2, false)))
	data := finish(t, b)
	if s := parse(t, data); bytes.Contains(data, []byte("secret")) || bytes.Contains(data, []byte("archived")) || s.Row(1).Listing != InPack {
		t.Errorf("the copy is %q", data)
	}
}

func TestRunsWithTooManyWordsAreAlwaysCandidates(t *testing.T) {
	t.Parallel()
	data := build(t, "small", strings.Repeat("x", maxRunWords+1)+" last", strings.Repeat(" ", maxText+1))
	if got, err := candidates(parse(t, data), "last"); err != nil || !slices.Equal(got, []int{1, 2}) {
		t.Errorf("%v, %v", got, err)
	}
}

// use reads everything of a catalog.
func use(s *Catalog) (result string, err error) {
	b := NewBuilder(noPause)
	for i := range s.Len() {
		d, detailErr := s.Detail(i)
		result, err = fmt.Sprint(result, s.Row(i), d), errors.Join(err, detailErr)
	}
	for _, query := range []string{"e", `"has expired"`, "証明", "a-b"} {
		rows, lookupErr := candidates(s, query)
		result, err = fmt.Sprint(result, rows), errors.Join(err, lookupErr)
	}
	for i := 0; err == nil && i < s.Len(); i++ {
		err = b.Copy(s, i, true)
	}
	if err == nil {
		_, err = b.Finish()
	}
	return result, err
}

func TestEveryChangedByteIsNoticed(t *testing.T) {
	t.Parallel()
	data := build(t, sampleTexts...)
	for i := range data {
		changed, noticed := bytes.Clone(data), false
		changed[i] ^= 0x40
		s, err := open(bytes.NewReader(changed), int64(len(changed)), func() { noticed = true })
		if err == nil {
			_, err = use(s)
		}
		_, whole := Parse(changed)
		_, short := Parse(data[:i])
		if !noticed || !errors.Is(err, ErrDamaged) || !errors.Is(whole, ErrDamaged) || !errors.Is(short, ErrDamaged) {
			t.Fatalf("byte %d: %v, %v, %v", i, err, whole, short)
		}
	}
}

// The sections get right checksums, so that the fuzzer reaches the code behind them.
func FuzzCatalog(f *testing.F) {
	data := build(f, sampleTexts...)
	var parts [sections][]byte
	for i, part := range parse(f, data).sections {
		parts[i] = data[part.offset:][:part.size]
	}
	f.Add(data, parts[0], parts[1], parts[2], parts[3])
	f.Fuzz(func(t *testing.T, whole, rows, details, text, lists []byte) {
		for _, data := range [][]byte{whole, join([sections][]byte{rows, details, text, lists})} {
			s, err := Parse(data)
			if err == nil {
				_, err = use(s)
			}
			if err != nil && !errors.Is(err, ErrDamaged) {
				t.Fatal(err)
			}
		}
	})
}

func describe(d *Directory[struct{}]) (slots string) {
	for _, s := range d.Slots() {
		slots += fmt.Sprintf("%d-%d:%v ", s.After[15], s.Last[15], s.Size() > 0)
	}
	return slots
}

func TestDirectoryAfterACrash(t *testing.T) {
	t.Parallel()
	path, data := filepath.Join(t.TempDir(), "index"), build(t, "text")
	d := OpenDirectory[struct{}](path)
	for _, ids := range [][2]int{{0, 3}, {3, 5}, {0, 5}, {7, 9}} { // the third file has replaced the first two
		_, err := d.Write(sid(ids[0]), sid(ids[1]), data)
		check(t, err)
	}
	check(t, os.WriteFile(filepath.Join(path, "foreign"), data, 0o600))
	d = OpenDirectory[struct{}](path)
	files, err := filepath.Glob(filepath.Join(path, "*"))
	if got := describe(d); err != nil || len(files) != 2 || got != "0-5:true 5-7:false 7-9:true 9-255:false " {
		t.Fatalf("%s in %v, %v", got, files, err)
	}
	check(t, os.Remove(files[0]))
	if _, err := d.Open(d.At(sid(5))); !errors.Is(err, ErrDamaged) || !strings.HasPrefix(describe(d), "0-5:false") {
		t.Errorf("without its file: %v, %s", err, describe(d))
	}
}
