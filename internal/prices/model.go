package prices

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Model has all prices of one entry of the file.
type Model struct {
	vendor  string   // its litellm_provider
	periods []period // the oldest first. The first one has no beginning
}

// period is a time in which the entry's prices do not change, except for their hours.
type period struct {
	from    time.Time
	tariff  *Tariff
	offPeak *offPeak // can be nil
}

// At returns the prices that hold at a time, in milliseconds since 1970.
func (m *Model) At(unixMs int64) *Tariff {
	p := &m.periods[len(m.periods)-1]
	if len(m.periods) == 1 && p.offPeak == nil {
		return p.tariff
	}
	at := time.UnixMilli(unixMs)
	for i := len(m.periods) - 1; i > 0 && at.Before(m.periods[i].from); i-- {
		p = &m.periods[i-1]
	}
	if p.offPeak != nil && p.offPeak.holdsAt(at) {
		return p.offPeak.tariff
	}
	return p.tariff
}

// fields are those of a JSON object.
type fields map[string]json.RawMessage

// with returns the fields after changes.
func (f fields) with(changes fields) fields {
	changed := maps.Clone(f)
	maps.Copy(changed, changes)
	return changed
}

// read decodes a field, if it is set. want describes its form for the error.
func (f fields) read(name string, value any, want string) error {
	if raw, isSet := f[name]; isSet && json.Unmarshal(raw, value) != nil {
		return fmt.Errorf("%s must be %s, not %.40s", name, want, string(raw))
	}
	return nil
}

// parseModel reads an entry. The model is nil if the entry has no prices for tokens.
func parseModel(key string, entry fields) (*Model, error) {
	m := new(Model)
	changes, err := scheduledChanges(entry)
	if err = errors.Join(err, entry.read("litellm_provider", &m.vendor, "a text")); err != nil {
		return nil, err
	}
	// Gemini bills each prompt that searches, unless the entry says otherwise.
	if _, isSet := entry[searchUnitField]; !isSet && strings.Contains(key, gemini) {
		entry = entry.with(fields{searchUnitField: json.RawMessage(`"` + perPrompt + `"`)})
	}
	for _, change := range slices.Insert(changes, 0, scheduledChange{}) {
		entry = entry.with(change.fields)
		p := period{from: change.at}
		if p.tariff, err = parseTariff(entry); err != nil {
			return nil, err
		}
		if p.offPeak, err = parseOffPeak(entry); err != nil {
			return nil, err
		}
		m.periods = append(m.periods, p)
	}
	if !slices.ContainsFunc(m.periods, func(p period) bool { return p.tariff.hasPrices }) {
		return nil, nil
	}
	return m, nil
}

// scheduledChange has the fields that an entry gets at some time.
type scheduledChange struct {
	at     time.Time
	fields fields
}

// scheduledChanges returns the changes of an entry, the earliest first.
func scheduledChanges(entry fields) (changes []scheduledChange, err error) {
	var list []fields
	if err := entry.read("scheduled_pricing", &list, "a list of objects"); err != nil {
		return nil, err
	}
	for _, changed := range list {
		change := scheduledChange{fields: changed}
		if json.Unmarshal(changed["effective_at"], &change.at) != nil || change.at.IsZero() {
			return nil, errors.New("each object in scheduled_pricing needs a time in effective_at, such as 2027-01-01T08:00:00Z")
		}
		changes = append(changes, change)
	}
	slices.SortStableFunc(changes, func(a, b scheduledChange) int { return a.at.Compare(b.at) })
	return changes, nil
}
