package jsonmerge

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/internal/rawjson"
)

// Marshal returns raw with the changes that a program has made to fields since they were decoded from received. All other
// JSON fields keep their bytes. raw differs from received if the program has changed that, too. If raw is nil, only the fields count.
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

// merge applies the difference between before and after to raw. The result is empty for a value that was removed.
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

func mergeFields(raw gjson.Result, before map[string]gjson.Result, after gjson.Result) string {
	var fields []string
	had, has := raw.Map(), after.Map()
	add := func(name, value gjson.Result) {
		if merged := merge(value, before[name.Str], has[name.Str]); merged != "" {
			fields = append(fields, name.Raw+":"+merged)
		}
	}
	for name, value := range raw.ForEach {
		add(name, value)
	}
	for name := range after.ForEach {
		if !had[name.Str].Exists() {
			add(name, gjson.Result{})
		}
	}
	return "{" + strings.Join(fields, ",") + "}"
}

// mergeElements finds the earlier form of each element by its id, because the program can have removed or moved elements.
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

func byID(array gjson.Result) map[string]gjson.Result {
	elements := map[string]gjson.Result{}
	for _, element := range array.Array() {
		if id := element.Get("id").Str; id != "" {
			elements[id] = element
		}
	}
	return elements
}
