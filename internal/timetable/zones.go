package timetable

import (
	"archive/zip"
	_ "embed" // for zones.zip
	"io/fs"
	"os"
	"regexp"
	"strings"
	"sync"
	"time"
)

// This file loads time zones: from the database in the binary, or from that of the system if this is newer.

// embeddedZones is IANA's time zone database, which is in the public domain. scripts/zones.sh writes the file. A container often
// has no zones, and those of time/tzdata are as old as the major version of Go.
//
//go:embed zones.zip
var embeddedZones string

var (
	// zoneName leaves out the other files in a system's folder of zones, such as localtime.
	zoneName = regexp.MustCompile(`^[A-Z][\w+-]*(/[A-Z][\w+-]*)*$`)
	// edition finds the version at the start of a file, as in "2026b" or "# version 2026b".
	edition = regexp.MustCompile(`^(?:# version )?(\d{4}[a-z]+)`)

	databases = sync.OnceValue(func() []fs.FS { return newestFirst(os.DirFS("/usr/share/zoneinfo")) })
	zones     sync.Map // of *time.Location, by name
)

// newestFirst returns the databases in which to look for a zone. The system's database is used only if it is newer than the
// binary's. The binary's then follows it, because a system can lack old names.
func newestFirst(system fs.FS) []fs.FS {
	embedded, err := zip.NewReader(strings.NewReader(embeddedZones), int64(len(embeddedZones)))
	if err != nil {
		panic(err) // the file is a part of the source
	}
	if editionOf(system) > editionOf(embedded) {
		return []fs.FS{system, embedded}
	}
	return []fs.FS{embedded}
}

// editionOf returns the version of a database, such as 2026b, or "" if it names none.
func editionOf(database fs.FS) string {
	for _, name := range []string{"+VERSION", "tzdata.zi"} {
		text, _ := fs.ReadFile(database, name) // macOS has the first file, and Linux the second
		if found := edition.FindSubmatch(text); found != nil {
			return string(found[1])
		}
	}
	return ""
}

// LoadZone returns the time zone with a name such as Europe/Berlin. The error is [ErrZone].
func LoadZone(name string) (*time.Location, error) {
	if known, ok := zones.Load(name); ok {
		return known.(*time.Location), nil
	}
	if !zoneName.MatchString(name) {
		return nil, ErrZone
	}
	for _, database := range databases() {
		data, _ := fs.ReadFile(database, name) // no data is no zone
		if location, err := time.LoadLocationFromTZData(name, data); err == nil {
			zones.Store(name, location)
			return location, nil
		}
	}
	return nil, ErrZone
}
