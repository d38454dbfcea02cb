package workload

import (
	"bytes"
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/runlog/runlog/event/command"
)

func TestOldFormsEqualTheStoredExamples(t *testing.T) {
	t.Parallel()
	for _, name := range []string{
		"create_run", "create_retained_run", "create_waiting_run", "create_signed_run", "create_ending_run", "create_job_run", "conditional",
	} {
		text, err := os.ReadFile(filepath.Join("../../../event/command/testdata/entries", name+".hex"))
		if err != nil {
			t.Fatal(err)
		}
		stored, err := hex.DecodeString(strings.TrimSpace(string(text)))
		if err != nil {
			t.Fatal(err)
		}
		entry, err := command.DecodeEntry(stored)
		if err != nil {
			t.Fatal(err)
		}
		if got := EncodeEntry(entry, command.LevelOutcomes); !bytes.Equal(got, stored) {
			t.Errorf("%s:\n got %x\nwant %x", name, got, stored)
		}
	}
}
