package continuation

import (
	"encoding/json"
	"fmt"

	"github.com/runlog/runlog/event/scan"
)

// This file reads and replaces the fields of raw JSON objects. All other values keep their bytes.

// textOf returns the text of a field. It is empty if the field is not a string.
func textOf(object []byte, name string) string { return text(scan.Field(object, name)) }

// isTrue reports whether a field has the value true.
func isTrue(object []byte, name string) bool { return string(scan.Field(object, name)) == "true" }

func text(value []byte) string {
	if !scan.IsString(value) {
		return ""
	}
	return string(scan.Text(value[1 : len(value)-1]))
}

func quote(s string) []byte {
	b, _ := json.Marshal(s) // cannot fail for a string
	return b
}

// rewritten returns an object with the values that change returns. nil removes the field.
func rewritten(object []byte, change func(name string, value []byte) []byte) []byte {
	out, fields := []byte("{"), scan.Fields(object)
	for name, value, ok := fields.Next(); ok; name, value, ok = fields.Next() {
		if value = change(string(scan.Text(name)), value); value != nil {
			out = append(appendComma(out), '"')
			out = append(out, name...)
			out = append(out, `":`...)
			out = append(out, value...)
		}
	}
	return append(out, '}')
}

// withNumber returns an object that has a field with that value.
func withNumber(object []byte, field string, number int64) []byte {
	out := rewritten(object, func(name string, value []byte) []byte {
		if name == field {
			return nil
		}
		return value
	})
	// out lacks the field now. Remove its closing brace, and add the field as the last one.
	return fmt.Appendf(appendComma(out[:len(out)-1]), "%q:%d}", field, number)
}

// appendComma separates the next field or element from the one before it, if there is one.
func appendComma(container []byte) []byte {
	if len(container) == 1 { // only the opening brace or bracket
		return container
	}
	return append(container, ',')
}
