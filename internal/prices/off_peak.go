package prices

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// offPeak has lower prices for some hours of the week.
type offPeak struct {
	tariff  *Tariff
	windows []window
	zone    *time.Location // of the weekdays
}

// window is some hours on some weekdays.
type window struct {
	Hours    hours `json:"hours_utc"`
	Weekdays []int `json:"weekdays"` // Monday is 1 and Sunday is 7. Empty: all days
}

// hours are parts of a day in UTC.
type hours []minutes

// minutes is a part of a day. It passes midnight unless it ends after its beginning.
type minutes struct{ from, to int }

// UnmarshalJSON reads a text such as "14:00-00:00", or a list of such texts.
func (h *hours) UnmarshalJSON(raw []byte) error {
	texts := make([]string, 1)
	if json.Unmarshal(raw, &texts[0]) != nil {
		if err := json.Unmarshal(raw, &texts); err != nil {
			return err
		}
	}
	for _, text := range texts {
		first, last, _ := strings.Cut(text, "-")
		from, fromErr := time.Parse("15:04", first)
		to, toErr := time.Parse("15:04", last)
		if err := errors.Join(fromErr, toErr); err != nil {
			return err
		}
		*h = append(*h, minutes{minuteOf(from), minuteOf(to)})
	}
	return nil
}

func minuteOf(t time.Time) int { return 60*t.Hour() + t.Minute() }

func (m minutes) has(minute int) bool {
	if m.from < m.to {
		return m.from <= minute && minute < m.to
	}
	return m.from <= minute || minute < m.to
}

func (o *offPeak) holdsAt(at time.Time) bool {
	const daysOfWeek = 7
	minute, weekday := minuteOf(at.UTC()), (int(at.In(o.zone).Weekday())+daysOfWeek-1)%daysOfWeek+1
	return slices.ContainsFunc(o.windows, func(w window) bool {
		isDay := len(w.Weekdays) == 0 || slices.Contains(w.Weekdays, weekday)
		return isDay && slices.ContainsFunc(w.Hours, func(m minutes) bool { return m.has(minute) })
	})
}

// parseOffPeak returns nil if the entry has the same prices at all hours.
func parseOffPeak(entry fields) (*offPeak, error) {
	const field = "off_peak_pricing"
	var changes fields
	var when struct {
		Hours   hours    `json:"hours_utc"`
		Windows []window `json:"windows"`
		Zone    string   `json:"weekday_timezone"`
	}
	if err := entry.read(field, &changes, "an object"); err != nil || changes == nil {
		return nil, err
	}
	if err := entry.read(field, &when, `an object with hours_utc, such as "14:00-00:00", or with windows`); err != nil {
		return nil, err
	}
	zone, err := time.LoadLocation(when.Zone)
	if err != nil {
		return nil, fmt.Errorf("weekday_timezone: %w", err)
	}
	tariff, err := parseTariff(entry.with(changes))
	return &offPeak{tariff: tariff, windows: append(when.Windows, window{Hours: when.Hours}), zone: zone}, err
}
