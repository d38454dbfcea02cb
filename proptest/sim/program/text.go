package program

import (
	"encoding/json"
	"fmt"
	"strings"
)

// String returns the job for people, with one line for each instruction.
func (j *Job) String() string {
	var text strings.Builder
	j.write(&text, "")
	return text.String()
}

func (j *Job) write(to *strings.Builder, indent string) {
	fmt.Fprintln(to, indent+j.Label+members(Job{Limit: j.Limit, TimeoutMs: j.TimeoutMs}))
	j.Program.write(to, indent+"  ", "")
	j.Answered.write(to, indent+"  ", "after the approval:")
}

func (p Program) write(to *strings.Builder, indent, heading string) {
	if len(p) > 0 && heading != "" {
		fmt.Fprintln(to, indent+heading)
		indent += "  "
	}
	for _, it := range p {
		own := *it
		own.Op, own.Label, own.Inner, own.Catch, own.Branches, own.Child = "", "", nil, nil, nil, nil
		fmt.Fprintln(to, indent+it.Label+members(own))
		it.Inner.write(to, indent+"  ", "")
		it.Catch.write(to, indent, "catch:")
		for _, branch := range it.Branches {
			branch.write(to, indent+"  ", "branch:")
		}
		if it.Child != nil {
			it.Child.write(to, indent+"  ")
		}
	}
}

// plain removes the punctuation of JSON, and the fields that write has emptied.
var plain = strings.NewReplacer(`"op":"",`, "", `"label":"",`, "", `"label":""`, "", `,"program":null`, "", `"program":null`, "", ":true", "", `"`, "", ",", " ", ":", "=")

// members lists the fields of a job or an instruction that are set. So a new field needs no code here.
func members(v any) string {
	object, _ := json.Marshal(v) // they have only plain data
	return strings.TrimRight(" "+plain.Replace(string(object[1:len(object)-1])), " ")
}
