package access

import (
	"bytes"
	"slices"

	"github.com/runlog/runlog/internal/rawjson"

	"github.com/runlog/runlog/event/scan"
)

// A grant can fix fields in the metadata of the runs that its credential creates, such as {"user":"ana"}. This file merges
// these fields into the metadata of a request. It works on the raw JSON, so that the other fields keep their bytes.

// jsonField is a field of a JSON object, with its bytes as they were sent. name has no quotes, but can have escapes.
type jsonField struct{ name, value []byte }

func fieldsOf(object []byte) (list []jsonField) {
	fields := scan.Fields(bytes.TrimSpace(object))
	for name, value, ok := fields.Next(); ok; name, value, ok = fields.Next() {
		list = append(list, jsonField{name, value})
	}
	return list
}

// is reports whether two fields have the same name, after their escapes are decoded.
func (m jsonField) is(other jsonField) bool {
	return bytes.Equal(scan.Text(m.name), scan.Text(other.name))
}

func objectOf(list []jsonField) []byte {
	object := []byte{'{'}
	for i, m := range list {
		if i > 0 {
			object = append(object, ',')
		}
		object = append(append(append(append(object, '"'), m.name...), '"', ':'), m.value...)
	}
	return append(object, '}')
}

// joinMetadata adds the fixed fields to metadata. It rejects another value for one of them. It also rejects a name that
// differs only in case, because some parsers would read that field instead.
func joinMetadata(metadata, fixed []byte) ([]byte, error) {
	added := fieldsOf(fixed)
	if len(added) == 0 {
		return metadata, nil
	}
	var kept []jsonField
	for _, m := range fieldsOf(metadata) {
		at := slices.IndexFunc(added, m.is)
		if at >= 0 && rawjson.Equal(m.value, added[at].value) {
			continue // the request repeats a fixed field, which is added once at the end
		}
		at = slices.IndexFunc(added, func(f jsonField) bool { return bytes.EqualFold(scan.Text(m.name), scan.Text(f.name)) })
		if at >= 0 {
			return nil, differs("metadata." + string(scan.Text(added[at].name)))
		}
		kept = append(kept, m)
	}
	return objectOf(append(kept, added...)), nil
}

// keepMetadata is for a run that resumes an interrupt. earlier is the metadata of the interrupted run. Each field of
// metadata that a grant fixes gets the value that the interrupted run has for it, if that run has one. So if Bob approves a tool
// call in a run with {"user":"ana"}, the resuming run still has "ana".
func keepMetadata(metadata, fixed, earlier []byte) []byte {
	names := fieldsOf(fixed)
	if len(names) == 0 {
		return metadata
	}
	list := fieldsOf(metadata)
	for _, kept := range fieldsOf(earlier) {
		if at := slices.IndexFunc(list, kept.is); at >= 0 && slices.ContainsFunc(names, kept.is) {
			list[at] = kept
		}
	}
	return objectOf(list)
}
