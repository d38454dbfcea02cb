//go:build !go1.27 || !goexperiment.jsonv2

package rawjson

import "encoding/json"

// Marshal is like json.Marshal, but does not escape <, >, &, U+2028 and U+2029 in raw JSON.
func Marshal(v any) ([]byte, error) {
	var w sliceWriter
	enc := json.NewEncoder(&w)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return nil, err
	}
	return w[:len(w)-1], nil // without the line break
}

type sliceWriter []byte

func (w *sliceWriter) Write(p []byte) (int, error) {
	*w = append(*w, p...)
	return len(p), nil
}
