package export

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/runlog/runlog/event/scan"
)

// The functions of this file read and change JSON without decoding it. All that they do not change keeps its bytes.

// objects returns the objects of the array at a path of field names.
func objects(value []byte, path ...string) (all []json.RawMessage) {
	elements := scan.Elements(field(value, path...))
	for v, ok := elements.Next(); ok; v, ok = elements.Next() {
		if scan.IsObject(v) {
			all = append(all, v)
		}
	}
	return all
}

// firstObject returns the first of [objects], or nil.
func firstObject(value []byte, path ...string) json.RawMessage {
	if all := objects(value, path...); len(all) > 0 {
		return all[0]
	}
	return nil
}

// stringBody returns what stands between the quotes of the string at a path, or nil.
func stringBody(value []byte, path ...string) []byte {
	if value = field(value, path...); scan.IsString(value) {
		return value[1 : len(value)-1]
	}
	return nil
}

// quoted returns the JSON string with this content between its quotes.
func quoted(content []byte) []byte { return slices.Concat([]byte(`"`), content, []byte(`"`)) }

// AppendArray appends values as a JSON array.
func AppendArray(dst []byte, values []json.RawMessage) []byte {
	dst = append(dst, '[')
	for i, v := range values {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, v...)
	}
	return append(dst, ']')
}

func array(values ...json.RawMessage) json.RawMessage { return AppendArray(nil, values) }

// edited returns an object with the values that change returns. nil removes a field. Any other value than an object counts
// as an empty one.
func edited(object []byte, change func(name string, value []byte) []byte) json.RawMessage {
	out := append(make([]byte, 0, len(object)), '{')
	fields := scan.Fields(object)
	for name, v, ok := fields.Next(); ok; name, v, ok = fields.Next() {
		if v = change(string(scan.Text(name)), v); v != nil {
			out = append(append(append(append(out, quoted(name)...), ':'), v...), ',')
		}
	}
	return append(bytes.TrimSuffix(out, []byte(",")), '}')
}

// withField sets a field. One that exists keeps its position.
func withField(object []byte, name string, value []byte) json.RawMessage {
	out := edited(object, func(other string, v []byte) []byte {
		if other == name {
			// From here on, a nil value says that the field is set. It also removes further fields with this name.
			v, value = value, nil
		}
		return v
	})
	if value == nil {
		return out
	}
	// The field is new. Remove the closing brace, and add a comma unless only the opening brace is left.
	if out = out[:len(out)-1]; len(out) > 1 {
		out = append(out, ',')
	}
	return append(append(append(append(out, encode(name)...), ':'), value...), '}')
}

func withText(object []byte, name, value string) json.RawMessage {
	return withField(object, name, encode(value))
}

func onlyFields(object []byte, names ...string) json.RawMessage { return selected(object, names, true) }

func withoutFields(object []byte, names ...string) json.RawMessage {
	return selected(object, names, false)
}

// selected keeps only the named fields, or only the others if named is false.
func selected(object []byte, names []string, named bool) json.RawMessage {
	return edited(object, func(name string, v []byte) []byte {
		if slices.Contains(names, name) != named {
			return nil
		}
		return v
	})
}

// stringObject returns an object of strings. Its arguments are a name, its value, the next name, and so on.
func stringObject(pairs ...string) (object json.RawMessage) {
	for pair := range slices.Chunk(pairs, 2) {
		object = withText(object, pair[0], pair[1])
	}
	return object
}
