package rules

import (
	"bytes"
	"slices"
	"strings"

	"github.com/runlog/runlog/event/scan"
)

// withInheritedMetadata returns an object with the fields of a run's own metadata and of the inherited one, in their original
// bytes. ownWins decides if both have a field. Apply stores the result, so the rules must not change.
func withInheritedMetadata(own, inherited []byte, ownWins bool) []byte {
	winners, others := slices.DeleteFunc(metadataFields(inherited), metadataField.describesRequest), metadataFields(own)
	if len(winners) == 0 {
		return own
	}
	if ownWins {
		winners, others = others, winners
	}
	taken := make(map[string]bool, len(winners))
	for _, f := range winners {
		taken[f.name] = true
	}
	others = slices.DeleteFunc(others, func(f metadataField) bool { return taken[f.name] })
	// The winners come last, because some parsers ignore the case of names, and keep the last value.
	var fields [][]byte
	for _, f := range slices.Concat(others, winners) {
		fields = append(fields, slices.Concat([]byte(`"`), f.rawName, []byte(`":`), f.value))
	}
	return slices.Concat([]byte("{"), bytes.Join(fields, []byte(",")), []byte("}"))
}

type metadataField struct {
	name           string
	rawName, value []byte
}

func metadataFields(object []byte) (all []metadataField) {
	fields := scan.Fields(object)
	for name, value, ok := fields.Next(); ok; name, value, ok = fields.Next() {
		all = append(all, metadataField{string(scan.Text(name)), name, value})
	}
	return all
}

// describesRequest reports whether runlog itself has set a field, for one run only: see [imports.Source].
func (f metadataField) describesRequest() bool {
	return strings.HasPrefix(f.name, "runlog.") || f.name == "import" && scan.Field(f.value, "digest") != nil
}
