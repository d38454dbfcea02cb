package fsm

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// exported has a field for each exported type.
type exported struct {
	AccessReader
	ArchiveReader
	ArchiveRun
	ArchiveState
	BackupInfo
	Block
	ChangeReader
	Config
	Deadlines
	Finder
	FoldedRun
	IndexSource
	LeaseReader
	LocalCopies
	Machine
	Pack
	PackSource
	PackWriter
	ProjectionReader
	Report
	RetryReader
	RunReader
	ScheduleReader
	StreamReader
	SubscriptionReader
	ThreadReader
	WaitReader
	Watch
}

var exportedValues = map[string]any{
	"BlankPack": BlankPack, "CheckBackup": CheckBackup, "CheckPack": CheckPack, "ErrDamaged": &ErrDamaged, "FillPack": FillPack,
	"Open": Open, "RestoreBackup": RestoreBackup, "ScrubBytesPerSecond": ScrubBytesPerSecond, "SnapshotMarker": SnapshotMarker,
	"VerifyExport": VerifyExport, "VerifyState": VerifyState,
}

// TestExportedNamesStay: programs that use this package keep compiling. Most methods are declared in fsm/internal, where it is
// easy to miss that they are public.
func TestExportedNamesStay(t *testing.T) {
	t.Parallel()
	const path = "testdata/exported.txt"
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	listed := strings.Split(strings.TrimSpace(string(text)), "\n")
	var found []string
	for name, v := range exportedValues {
		found = append(found, fmt.Sprintf("%s %T", name, v))
	}
	for f := range reflect.TypeFor[exported]().Fields() {
		found = append(found, fieldsAndMethodsOf(f.Name, f.Type)...)
	}
	for _, line := range listed {
		if !slices.Contains(found, line) {
			t.Errorf("gone or changed: %s", line)
		}
	}
	for _, line := range found {
		if !slices.Contains(listed, line) {
			t.Errorf("add to %s: %s", path, line)
		}
	}
}

// fieldsAndMethodsOf returns a line for each exported field and method of a struct or an interface.
func fieldsAndMethodsOf(name string, typ reflect.Type) (lines []string) {
	if typ.Kind() == reflect.Struct {
		for f := range typ.Fields() {
			if f.IsExported() {
				lines = append(lines, fmt.Sprintf("%s.%s %s", name, f.Name, f.Type))
			}
		}
		typ = reflect.PointerTo(typ)
	}
	for m := range typ.Methods() {
		lines = append(lines, fmt.Sprintf("%s.%s %s", name, m.Name, m.Type))
	}
	return lines
}
