package foldtest

import (
	"errors"
	"fmt"
	"strconv"
	"testing"
	"unicode/utf16"
	"unicode/utf8"
)

// Value is JSON that was read by an independent parser. Strings are UTF-16 units, including single halves of surrogate
// pairs. Numbers keep their text.
type Value struct {
	Kind   byte // '{' '[' '"' '0' or the literal's first letter
	Text   string
	Elems  []Value
	Fields map[string]Value
}

type valueParser struct {
	t  testing.TB
	in []byte
	i  int
}

// ParseValue parses JSON, and fails the test if it is invalid.
func ParseValue(t testing.TB, raw []byte) Value {
	t.Helper()
	p := valueParser{t: t, in: raw}
	v := p.value()
	if p.space(); p.i != len(raw) {
		t.Fatalf("something follows the value: %q", raw[p.i:])
	}
	return v
}

func (p *valueParser) fail(what string) {
	p.t.Helper()
	p.t.Fatalf("%s at byte %d of %.2000s", what, p.i, p.in)
}

func (p *valueParser) space() {
	for p.i < len(p.in) && (p.in[p.i] <= ' ') {
		p.i++
	}
}

func (p *valueParser) peek() byte {
	if p.space(); p.i >= len(p.in) {
		p.fail("unexpected end")
	}
	return p.in[p.i]
}

func (p *valueParser) value() Value {
	switch c := p.peek(); c {
	case '{':
		v := Value{Kind: '{', Fields: map[string]Value{}}
		p.list('}', func() {
			name := p.str()
			if p.peek() != ':' {
				p.fail("no colon")
			}
			p.i++
			v.Fields[name] = p.value()
		})
		return v
	case '[':
		v := Value{Kind: '['}
		p.list(']', func() { v.Elems = append(v.Elems, p.value()) })
		return v
	case '"':
		return Value{Kind: '"', Text: p.str()}
	}
	start := p.i
	for p.i < len(p.in) && p.in[p.i] > ' ' && p.in[p.i] != ',' && p.in[p.i] != ']' && p.in[p.i] != '}' {
		p.i++
	}
	text := string(p.in[start:p.i])
	switch text {
	case "true", "false", "null":
		return Value{Kind: text[0]}
	}
	if _, err := strconv.ParseFloat(text, 64); text == "" || (err != nil && !IsRange(err)) {
		p.fail("no value")
	}
	return Value{Kind: '0', Text: text}
}

func (p *valueParser) list(end byte, item func()) {
	p.i++
	for n := 0; p.peek() != end; n++ {
		if n > 0 {
			if p.peek() != ',' {
				p.fail("no comma")
			}
			p.i++
			p.space()
		}
		item()
	}
	p.i++
}

// str returns the string's UTF-16 units, each as two bytes.
func (p *valueParser) str() string {
	if p.peek() != '"' {
		p.fail("no string")
	}
	var units []uint16
	for p.i++; ; {
		if p.i >= len(p.in) {
			p.fail("unterminated string")
		}
		switch c := p.in[p.i]; {
		case c == '"':
			p.i++
			out := make([]byte, 0, 2*len(units))
			for _, u := range units {
				out = append(out, byte(u>>8), byte(u))
			}
			return string(out)
		case c < 0x20:
			p.fail("control character")
		case c == '\\' && p.i+1 < len(p.in) && p.in[p.i+1] == 'u':
			u, err := strconv.ParseUint(string(p.in[p.i+2:min(p.i+6, len(p.in))]), 16, 16)
			if err != nil {
				p.fail("bad escape")
			}
			units = append(units, uint16(u))
			p.i += 6
		case c == '\\':
			s, err := strconv.Unquote(`"` + string(p.in[p.i:p.i+2]) + `"`)
			if p.in[p.i+1] == '/' {
				s, err = "/", nil
			}
			if err != nil {
				p.fail("bad escape")
			}
			units = append(units, uint16(s[0]))
			p.i += 2
		default:
			r, n := utf8.DecodeRune(p.in[p.i:])
			if r == utf8.RuneError && n == 1 {
				p.fail("invalid UTF-8")
			}
			units = utf16.AppendRune(units, r)
			p.i += n
		}
	}
}

// differ returns the path where got and want differ, or "". Numbers are compared as text. With asJavaScript they are
// compared as JavaScript numbers.
func differ(got, want Value, asJavaScript bool) string {
	if got.Kind != want.Kind {
		return fmt.Sprintf(": kind %c, want %c", got.Kind, want.Kind)
	}
	switch got.Kind {
	case '{':
		for name, w := range want.Fields {
			g, ok := got.Fields[name]
			if !ok {
				return "." + plain(name) + ": missing"
			}
			if d := differ(g, w, asJavaScript); d != "" {
				return "." + plain(name) + d
			}
		}
		for name := range got.Fields {
			if _, ok := want.Fields[name]; !ok {
				return "." + plain(name) + ": not wanted"
			}
		}
	case '[':
		for i := range min(len(got.Elems), len(want.Elems)) {
			if d := differ(got.Elems[i], want.Elems[i], asJavaScript); d != "" {
				return fmt.Sprintf("[%d]%s", i, d)
			}
		}
		if len(got.Elems) != len(want.Elems) {
			return fmt.Sprintf(": %d elements, want %d", len(got.Elems), len(want.Elems))
		}
	case '0':
		if asJavaScript {
			g, _ := strconv.ParseFloat(got.Text, 64)
			w, _ := strconv.ParseFloat(want.Text, 64)
			if g == w {
				return ""
			}
		}
		fallthrough
	default:
		if got.Text != want.Text {
			return fmt.Sprintf(": %q, want %q", plain(got.Text), plain(want.Text))
		}
	}
	return ""
}

func plain(units string) string {
	if len(units)%2 != 0 {
		return units
	}
	var u []uint16
	for i := 0; i < len(units); i += 2 {
		u = append(u, uint16(units[i])<<8|uint16(units[i+1]))
	}
	return string(utf16.Decode(u))
}

// SameJSON fails the test if two JSON values differ. With asJavaScript, it compares numbers as float64.
func SameJSON(t testing.TB, what string, got, want []byte, asJavaScript bool) {
	t.Helper()
	if d := differ(ParseValue(t, got), ParseValue(t, want), asJavaScript); d != "" {
		t.Errorf("%s%s\n got %.3000s\nwant %.3000s", what, d, got, want)
	}
}

// IsRange reports whether an error of strconv says that a number is out of range.
func IsRange(err error) bool { return errors.Is(err, strconv.ErrRange) }
