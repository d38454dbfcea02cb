package rawjson

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
)

// Digest is the hash of a JSON value. Two texts have the same one exactly if they are [Equal].
type Digest [sha256.Size]byte

// DigestOf returns the digest of a text. It builds no tree of the values, which can take many times the memory of the text.
func DigestOf(text []byte) Digest {
	if !json.Valid(text) {
		return sha256.Sum256(append([]byte("?"), text...))
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	return nextDigest(d)
}

func nextDigest(d *json.Decoder) Digest {
	h := sha256.New()
	writeNormalForm(h, d)
	return Digest(h.Sum(nil))
}

// writeNormalForm writes the next value of valid JSON. Each form shows its type and where it ends, so different values never have
// the same one.
func writeNormalForm(w io.Writer, d *json.Decoder) {
	token, _ := d.Token()
	switch token := token.(type) {
	case json.Delim:
		fmt.Fprint(w, token)
		if token == '{' {
			writeFields(w, d)
		}
		for d.More() {
			writeNormalForm(w, d)
		}
		end, _ := d.Token()
		fmt.Fprint(w, end)
	case string:
		fmt.Fprintf(w, "s%d:%s", len(token), token)
	case json.Number:
		n := decimalOf(token)
		fmt.Fprintf(w, "n%t,%s,%d;", n.negative, n.digits, n.exponent)
	default: // true, false or null
		fmt.Fprintf(w, "l%v;", token)
	}
}

// writeFields writes the fields of an object in the order of their names. Of a repeated name, the last one counts.
func writeFields(w io.Writer, d *json.Decoder) {
	fields := make(map[string]Digest)
	for d.More() {
		name, _ := d.Token()
		fields[name.(string)] = nextDigest(d)
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		value := fields[name]
		fmt.Fprintf(w, "f%d:%s%s", len(name), name, value[:])
	}
}
