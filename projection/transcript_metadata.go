package projection

import (
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// metadata is what events have attached to a message or a tool call. It is an object that is merged key by key. The
// last value of a key replaces the earlier ones, and nested objects are not merged (npm @ag-ui/core 1.0.0,
// metadata.ts).
type metadata struct {
	set    bool // an empty object differs from an absent one
	fields []metadataField
	index  map[string]int // by key; only if there are at least minIndexedFields
}

// minIndexedFields is the number of fields from which an index is faster than a search.
const minIndexedFields = 16

// metadataField is one field of an object. name is its name as a JSON string, for the output. key is the decoded name, for
// comparisons. value is JSON.
type metadataField struct {
	name  string
	key   string
	value string
}

// merge merges a JSON object into the metadata and ignores other values. It returns the number of bytes added.
func (m *metadata) merge(raw []byte) int {
	if !scan.IsObject(raw) {
		return 0
	}
	m.set = true
	added := 0
	it := scan.Fields(raw)
	for {
		name, value, ok := it.Next()
		if !ok {
			return added
		}
		key := scan.Text(name)
		if i := m.find(key); i >= 0 {
			if m.fields[i].value != string(value) {
				added += len(value) - len(m.fields[i].value)
				m.fields[i].value = string(value)
			}
			continue
		}
		m.add(metadataField{name: jsonbytes.WithQuotes(name), key: string(key), value: string(value)})
		added += len(name) + len(value) + 4 // two quotes, a colon and a comma
	}
}

func (m *metadata) add(mf metadataField) {
	m.fields = append(m.fields, mf)
	switch {
	case m.index != nil:
		m.index[mf.key] = len(m.fields) - 1
	case len(m.fields) >= minIndexedFields:
		m.index = make(map[string]int, 2*minIndexedFields)
		for i, mf := range m.fields {
			m.index[mf.key] = i
		}
	}
}

// find returns the index of the field with this key, or -1.
func (m *metadata) find(key []byte) int {
	if m.index != nil {
		if i, ok := m.index[string(key)]; ok {
			return i
		}
		return -1
	}
	for i := range m.fields {
		if m.fields[i].key == string(key) {
			return i
		}
	}
	return -1
}

// get returns the value of a field, or nil.
func (m *metadata) get(key string) []byte {
	if i := m.find([]byte(key)); i >= 0 {
		return []byte(m.fields[i].value)
	}
	return nil
}

// isTrue reports whether a field has the value true.
func (m *metadata) isTrue(key string) bool {
	i := m.find([]byte(key))
	return i >= 0 && m.fields[i].value == "true"
}

func (m *metadata) appendJSON(dst []byte) []byte {
	dst = append(dst, '{')
	for i, mf := range m.fields {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, mf.name...)
		dst = append(dst, ':')
		dst = append(dst, mf.value...)
	}
	return append(dst, '}')
}
