package chat

import (
	"github.com/runlog/runlog/event/scan"
	"github.com/runlog/runlog/projection/internal/jsonbytes"
)

// Metadata is what events have attached to a message or a tool call. It is an object that is merged key by key. The
// last value of a key replaces the earlier ones, and nested objects are not merged (npm @ag-ui/core 1.0.0,
// metadata.ts).
type Metadata struct {
	Set    bool // an empty object differs from an absent one
	Fields []MetadataField
	index  map[string]int // by key; only if there are at least minIndexedFields
}

// minIndexedFields is the number of fields from which an index is faster than a search.
const minIndexedFields = 16

// MetadataField is one field of an object. Name is its name as a JSON string, for the output. Key is the decoded name, for
// comparisons. Value is JSON.
type MetadataField struct {
	Name  string
	Key   string
	Value string
}

// Merge merges a JSON object into the metadata and ignores other values. It returns the number of bytes added.
func (m *Metadata) Merge(raw []byte) int {
	if !scan.IsObject(raw) {
		return 0
	}
	m.Set = true
	added := 0
	it := scan.Fields(raw)
	for {
		name, value, ok := it.Next()
		if !ok {
			return added
		}
		key := scan.Text(name)
		if i := m.find(key); i >= 0 {
			if m.Fields[i].Value != string(value) {
				added += len(value) - len(m.Fields[i].Value)
				m.Fields[i].Value = string(value)
			}
			continue
		}
		m.Add(MetadataField{Name: jsonbytes.WithQuotes(name), Key: string(key), Value: string(value)})
		added += len(name) + len(value) + 4 // two quotes, a colon and a comma
	}
}

// Add appends a field whose key is new.
func (m *Metadata) Add(mf MetadataField) {
	m.Fields = append(m.Fields, mf)
	switch {
	case m.index != nil:
		m.index[mf.Key] = len(m.Fields) - 1
	case len(m.Fields) >= minIndexedFields:
		m.index = make(map[string]int, 2*minIndexedFields)
		for i, mf := range m.Fields {
			m.index[mf.Key] = i
		}
	}
}

// find returns the index of the field with this key, or -1.
func (m *Metadata) find(key []byte) int {
	if m.index != nil {
		if i, ok := m.index[string(key)]; ok {
			return i
		}
		return -1
	}
	for i := range m.Fields {
		if m.Fields[i].Key == string(key) {
			return i
		}
	}
	return -1
}

// Get returns the value of a field, or nil.
func (m *Metadata) Get(key string) []byte {
	if i := m.find([]byte(key)); i >= 0 {
		return []byte(m.Fields[i].Value)
	}
	return nil
}

// IsTrue reports whether a field has the value true.
func (m *Metadata) IsTrue(key string) bool {
	i := m.find([]byte(key))
	return i >= 0 && m.Fields[i].Value == "true"
}

// AppendJSON appends the metadata as an object.
func (m *Metadata) AppendJSON(dst []byte) []byte {
	dst = append(dst, '{')
	for i, mf := range m.Fields {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, mf.Name...)
		dst = append(dst, ':')
		dst = append(dst, mf.Value...)
	}
	return append(dst, '}')
}

// Size estimates the serialised size in bytes.
func (m *Metadata) Size() int {
	n := 0
	for _, mf := range m.Fields {
		n += len(mf.Name) + len(mf.Value) + 2
	}
	return n
}

func (m *Metadata) Clone() Metadata {
	c := Metadata{Set: m.Set}
	for _, mf := range m.Fields {
		c.Add(mf)
	}
	return c
}
