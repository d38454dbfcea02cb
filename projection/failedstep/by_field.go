package failedstep

import "github.com/runlog/runlog/event/scan"

// maxNames limits the work for one record. runlog's client libraries never name more steps than this.
const maxNames = 100

// NamedBy returns the steps in the field "by" of a step record's content. isRecorded is false if the record has no such list.
func NamedBy(content []byte) (names []string, isRecorded bool) {
	list := scan.Field(content, "by")
	by := scan.Elements(list)
	for name, ok := by.Next(); ok && len(names) < maxNames; name, ok = by.Next() {
		names = append(names, textOf(name))
	}
	return names, scan.IsArray(list)
}

// textOf returns the text of a JSON string. It is empty for any other value.
func textOf(value []byte) string {
	if !scan.IsString(value) {
		return ""
	}
	return string(scan.Text(value[1 : len(value)-1]))
}
