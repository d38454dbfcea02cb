package request

import (
	"maps"
	"slices"

	"github.com/tidwall/gjson"

	"github.com/runlog/runlog/gateway/internal/names"
	"github.com/runlog/runlog/gateway/response"
)

const repeatedReason = "is there more than once"

// checkFields rejects a body with a field whose value the route would ignore.
func (o *Object) checkFields(route *names.Route) error {
	if o.repeated != "" && !route.OpenFields {
		return response.Invalid("body", o.repeated, repeatedReason)
	}
	var unknown []string
	for sent := range o.fields {
		if !route.HasField(sent) {
			unknown = append(unknown, sent)
		}
	}
	slices.Sort(unknown)
	for _, sent := range unknown {
		if advice := o.adviceFor(sent, route); advice != "" {
			return response.Invalid("body", sent, "is not known; "+advice)
		}
	}
	if unknown == nil || route.OpenFields {
		return nil
	}
	return route.UnknownField(unknown[0])
}

// adviceFor says what the sender of an unknown field has probably meant, or returns "".
func (o *Object) adviceFor(sent string, route *names.Route) string {
	value := o.fields[sent]
	for _, known := range route.Fields {
		// Another case or separator, as in run_id, is always a mistake. A typing error or another unit, as in timeout for timeoutMs,
		// is one only if the right field is absent.
		if Misspelled(sent, known) || !o.Sent(known) && resembles(sent, value, known) {
			return "the field is called " + known
		}
	}
	for _, foreign := range slices.Sorted(maps.Keys(route.Instead)) {
		if value.Type != gjson.Null && (sent == foreign || Misspelled(sent, foreign)) {
			return "use " + route.Instead[foreign]
		}
	}
	return ""
}
