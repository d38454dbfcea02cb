package jsonmerge

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/internal/rawjson"
)

// Marshal encodes a struct by a three-way merge, so that the JSON fields that the struct does not declare are kept.
//
//   - received is the base: the JSON from which the struct was decoded.
//   - fields is the struct now, with the program's edits.
//   - raw is the JSON to which these edits are applied. It equals received, unless the program has edited the JSON, too.
//
// If both have changed the same value, the struct wins. If raw is nil, Marshal encodes only the struct.
func Marshal[T any](fields T, raw json.RawMessage, received string) ([]byte, error) {
	after, err := rawjson.Marshal(fields)
	if err != nil || raw == nil {
		return after, err
	}
	var decoded T
	if err := json.Unmarshal([]byte(cmp.Or(received, "{}")), &decoded); err != nil {
		return nil, err
	}
	before, err := rawjson.Marshal(decoded)
	if err != nil || string(before) == string(after) {
		return raw, err
	}
	return []byte(merge(gjson.ParseBytes(raw), gjson.ParseBytes(before), gjson.ParseBytes(after))), nil
}

// merge is the three-way merge of one JSON value. before and after are the value in the encoded struct, without and with the
// program's edits. merge applies their difference to raw, and returns JSON, or "" if the value was removed.
func merge(raw, before, after gjson.Result) string {
	switch {
	case before.Raw == after.Raw:
		return raw.Raw
	case raw.IsObject() && after.IsObject():
		return mergeFields(raw, before.Map(), after)
	case raw.IsArray() && after.IsArray():
		return mergeElements(byID(raw), byID(before), after)
	}
	return after.Raw
}

// mergeFields merges an object field by field. The fields of raw keep their order, and new fields follow them.
func mergeFields(raw gjson.Result, before map[string]gjson.Result, after gjson.Result) string {
	var fields []string
	rawFields, afterFields := raw.Map(), after.Map()
	add := func(name, value gjson.Result) {
		if merged := merge(value, before[name.Str], afterFields[name.Str]); merged != "" {
			fields = append(fields, name.Raw+":"+merged)
		}
	}
	for name, value := range raw.ForEach {
		add(name, value)
	}
	for name := range after.ForEach {
		if !rawFields[name.Str].Exists() {
			add(name, gjson.Result{})
		}
	}
	return "{" + strings.Join(fields, ",") + "}"
}

// mergeElements merges an array, in the order of after. It matches elements by their field "id" and not by their index, because
// the program can have removed or moved elements. An element without an id is taken from after as it is.
func mergeElements(raw, before map[string]gjson.Result, after gjson.Result) string {
	var elements []string
	for _, element := range after.Array() {
		id := element.Get("id").Str
		if merged := merge(raw[id], before[id], element); merged != "" {
			elements = append(elements, merged)
		}
	}
	return "[" + strings.Join(elements, ",") + "]"
}

// byID returns the elements of an array by their field "id". It skips the elements without an id.
func byID(array gjson.Result) map[string]gjson.Result {
	elements := map[string]gjson.Result{}
	for _, element := range array.Array() {
		if id := element.Get("id").Str; id != "" {
			elements[id] = element
		}
	}
	return elements
}
