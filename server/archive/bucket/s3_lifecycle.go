package bucket

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A bucket's lifecycle rules can delete objects of the archive, or move them to cold storage. This file parses the rules of
// Amazon S3 and of Google Cloud Storage into one form, from which s3_warnings.go makes warnings.

// lifecycleRule is what a lifecycle rule does to objects like those of the archive, which have no tags and no custom time.
type lifecycleRule struct {
	name     string
	prefixes []string // it selects the keys that begin with one of them
	narrow   bool     // true if it also has a condition that only some of these objects meet

	deletes        bool     // it deletes the current versions of objects
	classes        []string // the storage classes to which it moves current versions. Some cannot be read at once
	oldVersionDays int      // after which it removes old versions. 0: never
}

// selects reports whether the rule selects all objects below prefix, and whether it can select some.
func (r lifecycleRule) selects(prefix string) (all, some bool) {
	for _, selected := range r.prefixes {
		// For the prefix "a/b/", a rule for "a/" selects all objects, and a rule for "a/b/packs/" selects some.
		all = all || strings.HasPrefix(prefix, selected)
		some = some || all || strings.HasPrefix(selected, prefix)
	}
	return all && !r.narrow, some
}

// parseRules returns the rules of a lifecycle configuration that can concern the archive.
func parseRules(document []byte) (rules []lifecycleRule, err error) {
	var config struct {
		Rule []struct {
			amazonRule
			googleRule
		}
	}
	if err := xml.Unmarshal(document, &config); err != nil {
		return nil, fmt.Errorf("the response is not understood: %w", err)
	}
	for i, written := range config.Rule {
		// Each rule is decoded in both formats at once. Only Google's format has the element Action.
		r, applies := written.amazonRule.effect()
		if written.Action != nil {
			r, applies = written.googleRule.effect()
		}
		r.name = strconv.Quote(written.ID)
		if written.ID == "" {
			r.name = fmt.Sprint("number ", i+1)
		}
		if applies {
			rules = append(rules, r)
		}
	}
	return rules, nil
}

// amazonRule is a rule as Amazon S3 and most other servers write it.
type amazonRule struct {
	ID, Status, Prefix string
	Filter             struct {
		amazonFilter
		And amazonFilter
	}
	Expiration, AllVersionsExpiration struct {
		Days int
		Date string
	}
	Transition                  []struct{ StorageClass string }
	NoncurrentVersionExpiration struct{ NoncurrentDays, NewerNoncurrentVersions int }
}

type amazonFilter struct {
	Prefix                                    string
	Tag                                       []struct{ Key string }
	ObjectSizeLessThan, ObjectSizeGreaterThan int64
}

func (f amazonFilter) hasTag() bool {
	return slices.ContainsFunc(f.Tag, func(tag struct{ Key string }) bool { return tag.Key != "" })
}

func (f amazonFilter) hasSize() bool { return f.ObjectSizeLessThan > 0 || f.ObjectSizeGreaterThan > 0 }

func (a amazonRule) effect() (r lifecycleRule, applies bool) {
	filter := a.Filter
	r = lifecycleRule{
		prefixes: []string{cmp.Or(filter.Prefix, filter.And.Prefix, a.Prefix)},
		narrow:   filter.hasSize() || filter.And.hasSize(),
		deletes:  a.Expiration.Days > 0 || a.Expiration.Date != "" || a.AllVersionsExpiration.Days > 0,
	}
	for _, transition := range a.Transition {
		if transition.StorageClass != "" {
			r.classes = append(r.classes, transition.StorageClass)
		}
	}
	// With NewerNoncurrentVersions, the newest old versions stay for ever. So such a rule does not count as a removal.
	if old := a.NoncurrentVersionExpiration; old.NewerNoncurrentVersions == 0 {
		r.oldVersionDays = old.NoncurrentDays
	}
	return r, a.Status == "Enabled" && !filter.hasTag() && !filter.And.hasTag()
}

// googleRule is a rule as Google Cloud Storage writes it. An object must meet all conditions. Each of its storage classes can
// be read at once, so only deletions matter.
type googleRule struct {
	Action    *struct{ Delete *struct{} }
	Condition struct {
		Age, NumberOfNewerVersions                            int
		DaysSinceNoncurrentTime, DaysSinceCustomTime          *int
		IsLive                                                *bool
		CreatedBefore, NoncurrentTimeBefore, CustomTimeBefore string
		MatchesPrefix, MatchesSuffix, MatchesStorageClass     []googleValues
	}
}

// googleValues is an element with one value, or with an element for each value.
type googleValues struct {
	Text     string   `xml:",chardata"`
	Elements []string `xml:",any"`
}

func valuesOf(elements []googleValues) (values []string) {
	for _, e := range elements {
		if text := strings.TrimSpace(e.Text); text != "" {
			values = append(values, text)
		}
		values = append(values, e.Elements...)
	}
	return values
}

func (g googleRule) effect() (r lifecycleRule, applies bool) {
	c := g.Condition
	suffixes := valuesOf(c.MatchesSuffix)
	if r.prefixes = valuesOf(c.MatchesPrefix); len(r.prefixes) == 0 {
		r.prefixes = []string{""}
	}
	// Conditions on the suffix, the storage class, a date or the number of versions leave some objects out.
	r.narrow = len(suffixes)+len(c.MatchesStorageClass) > 0 || c.CreatedBefore+c.NoncurrentTimeBefore != "" || c.NumberOfNewerVersions > 0
	// Google calls the current version of an object "live". onlyOld says that the rule cannot match a live version.
	onlyOld := c.IsLive != nil && !*c.IsLive || c.NumberOfNewerVersions > 0 || c.DaysSinceNoncurrentTime != nil || c.NoncurrentTimeBefore != ""
	r.deletes = !onlyOld
	// Unless the rule is only for live versions, it removes old versions: when its conditions on the age are met, but not sooner
	// than after one day.
	if c.IsLive == nil || !*c.IsLive {
		r.oldVersionDays = max(c.Age, *cmp.Or(c.DaysSinceNoncurrentTime, new(0)), 1)
	}
	needsCustomTime := c.DaysSinceCustomTime != nil || c.CustomTimeBefore != ""
	suffixCanMatch := len(suffixes) == 0 || slices.ContainsFunc(suffixes, canEndKey)
	return r, g.Action.Delete != nil && !needsCustomTime && suffixCanMatch
}

// canEndKey reports whether a key of the archive can end with suffix. Keys end with a digit, ".parquet" or "owner".
func canEndKey(suffix string) bool {
	return strings.TrimRight(suffix, "0123456789") != suffix || strings.HasSuffix(suffix, ".parquet") ||
		strings.HasSuffix(".parquet", suffix) || strings.HasSuffix(suffix, "owner")
}
