package translation

import (
	"encoding/json"

	"github.com/runlog/runlog/internal/rawjson"
)

// object writes a JSON object from pairs of a name and a value. Raw JSON values keep their numbers and
// escapes. This matters if one delta ends with half of a surrogate pair and the next one begins with the other
// half.
func object(pairs ...any) json.RawMessage {
	b := []byte{'{'}
	for i := 0; i < len(pairs); i += 2 {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(b, encode(pairs[i])...)
		b = append(b, ':')
		b = append(b, encode(pairs[i+1])...)
	}
	return append(b, '}')
}

// encode encodes values that always have an encoding: strings, numbers, raw JSON that was read before, and
// maps of them.
func encode(v any) json.RawMessage {
	raw, err := rawjson.Marshal(v)
	if err != nil {
		panic(err)
	}
	return raw
}

// absent reports whether a field is missing or null.
func absent(raw json.RawMessage) bool { return len(raw) == 0 || string(raw) == "null" }

// text returns the string in raw, or "" if raw is not a string.
func text(raw json.RawMessage) string {
	var s string
	_ = json.Unmarshal(raw, &s) // other values have no text
	return s
}

func isString(raw json.RawMessage) bool { return len(raw) > 0 && raw[0] == '"' }

// body returns a JSON string without its quotes, or nil if raw is not a string.
func body(raw json.RawMessage) []byte {
	if !isString(raw) {
		return nil
	}
	return raw[1 : len(raw)-1]
}

// quoted is the reverse of body.
func quoted(body []byte) json.RawMessage {
	return append(append(append(make([]byte, 0, len(body)+2), '"'), body...), '"')
}
