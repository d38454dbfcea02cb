//go:build e2e

package fsm

import (
	"bytes"
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
	"github.com/klauspost/compress/zstd"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/internal/test/release"
	"github.com/runlog/runlog/internal/test/tier"
)

var seedsToRecord = flag.String("record", "", "seeds such as 1,2,3, whose logs TestReleasesAgree adds to testdata/recorded")

// TestReleasesAgree draws logs at the level of each release, and lets the state machine of the last release apply them. This
// version must get the same hashes and results.
func TestReleasesAgree(t *testing.T) {
	tier.Large(t)
	commit, levels := release.LastCommit(t), release.Levels(t)
	recorder, last := buildRecorder(t, commit), levels[len(levels)-1]
	if *seedsToRecord != "" {
		addRecording(t, commit, recorder, last)
		return
	}
	for _, level := range levels {
		t.Run(fmt.Sprint("level=", level), func(t *testing.T) {
			if level < last {
				tier.Broad(t)
			}
			t.Parallel()
			for _, seed := range tier.Seeds(40, 1000) {
				t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { agree(t, recorder, drawLog(t, seed, level)) })
			}
		})
	}
	for _, s := range situations(t) {
		for level := range s.outcomes() {
			if level <= last && (!s.newForm || s.since <= last) {
				t.Run(fmt.Sprint(s.name, "/level=", level), func(t *testing.T) { agree(t, recorder, s.log(level)) })
			}
		}
	}
}

// drawLog draws a log that stays at a level, or rises to it.
func drawLog(t *testing.T, seed uint64, level event.Level) (log []*raft.Log) {
	levels := [][]event.Level{{level}, {level - 2, level}, {level}, {level - 1, level - 1, level}}[seed%4]
	synctest.Test(t, func(t *testing.T) {
		l := newLeader(t, seed<<8+uint64(level))
		defer l.close(t)
		for c := range l.lead(levels, slices.Repeat([]uint64{1}, 400)) {
			log = append(log, c.Log)
		}
	})
	return log
}

// agree lets a release apply a log, compares this version with it, and returns the recording.
func agree(t *testing.T, recorder string, log []*raft.Log) []byte {
	var lines []byte
	for _, l := range log {
		lines = fmt.Appendln(lines, asJSON(recordedEntry{Index: l.Index, Entry: hex.EncodeToString(l.Data)}))
	}
	recording := output(t, lines, recorder)
	if applied := replayRecording(t, bytes.NewReader(recording)); applied != len(log) {
		t.Fatalf("the release has applied %d of %d entries", applied, len(log))
	}
	return recording
}

// buildRecorder builds internal/test/recorder with the packages of a commit, and returns its path.
func buildRecorder(t *testing.T, commit string) string {
	dir := release.Source(t, commit)
	if err := os.CopyFS(filepath.Join(dir, "cmd", "recorder"), os.DirFS("../internal/test/recorder")); err != nil {
		t.Fatal(err)
	}
	output(t, nil, "go", "build", "-C", dir, "-buildvcs=false", "./cmd/recorder")
	return filepath.Join(dir, "recorder")
}

// addRecording appends a log for each seed of -record to the file of a release, so older logs are never replaced.
func addRecording(t *testing.T, commit, recorder string, level event.Level) {
	var recording []byte
	for seed := range strings.SplitSeq(*seedsToRecord, ",") {
		recording = append(recording, agree(t, recorder, drawLog(t, must(strconv.ParseUint(seed, 10, 64)), level))...)
	}
	if t.Failed() {
		return
	}
	file := must(os.OpenFile("testdata/recorded/"+commit+".ndjson.zst", os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644))
	must(file.Write(must(zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression))).EncodeAll(recording, nil)))
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}
}

func output(t *testing.T, input []byte, program string, args ...string) []byte {
	t.Helper()
	var complaint strings.Builder
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(input), &complaint
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, &complaint)
	}
	return out
}
