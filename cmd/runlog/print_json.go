package main

import (
	"bytes"
	"encoding/json"
	"io"

	"github.com/runlog/runlog/internal/rawjson"
)

// printJSON writes v as indented JSON. Raw JSON in v keeps its numbers and escapes.
func printJSON(w io.Writer, v any) error {
	b, err := rawjson.Marshal(v)
	if err != nil {
		return err
	}
	var indented bytes.Buffer
	if err := json.Indent(&indented, append(b, '\n'), "", "  "); err != nil {
		return err
	}
	_, err = indented.WriteTo(w)
	return err
}

// printJSONLine writes v as JSON on one line.
func printJSONLine(w io.Writer, v any) error {
	b, err := rawjson.Marshal(v)
	if err != nil {
		return err
	}
	_, err = w.Write(append(b, '\n'))
	return err
}
