package jsonbytes

import (
	"slices"

	"github.com/runlog/runlog/event/scan"
)

// This file builds JSON objects from raw values, so that those keep their bytes.

// AppendField appends a field. value must be JSON. If it is "", the field is absent and nothing is appended.
func AppendField(dst []byte, name, value string) []byte {
	if value == "" {
		return dst
	}
	return append(AppendFieldName(dst, name), value...)
}

// AppendFieldName appends the name of a field and its colon, after a comma if one is needed.
func AppendFieldName(dst []byte, name string) []byte {
	if n := len(dst); n > 0 && dst[n-1] != '{' {
		dst = append(dst, ',')
	}
	dst = append(dst, '"')
	dst = append(dst, name...)
	return append(dst, '"', ':')
}

// WithoutFields returns an object without some fields.
func WithoutFields(object []byte, names ...string) []byte {
	b := []byte{'{'}
	it := scan.Fields(object)
	for name, value, ok := it.Next(); ok; name, value, ok = it.Next() {
		if !slices.Contains(names, string(name)) {
			b = AppendField(b, string(name), string(value))
		}
	}
	return append(b, '}')
}
