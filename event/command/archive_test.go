package command

import (
	"pgregory.net/rapid"

	"github.com/runlog/runlog/event"
)

func goldenArchiveCommands() map[string]Command {
	pack := PackID{Cluster: "c-1", Term: 7, Number: 300}
	return map[string]Command{
		"set_archive":         SetArchive{Enabled: new(true), KeepLocalMs: new(event.KeepLocalForever), TakeOver: true},
		"set_archive_nothing": SetArchive{},
		"claim_archive":       ClaimArchive{Token: "new", Found: "old"},
		"archive_runs": &ArchiveRuns{Pack: pack, Size: 5000, SHA256: [32]byte{1, 2, 3}, LastEnd: 1_700_000_000_000, Runs: []PackedRun{
			{SID: event.SID{7: 9, 15: 1}, Chain: 77, Offset: 8, Blocks: []PackBlock{{300, 4000, 5}, {2, 992, 6}}, Summary: []byte("summary")},
		}},
		"forget_packs": &ForgetPacks{Packs: []PackID{pack}, ErasedThrough: 900},
	}
}

func genArchiveCommand(t *rapid.T) Command {
	number := func() uint64 { return rapid.Uint64().Draw(t, "number") }
	pack := PackID{Cluster: genID("c").Draw(t, "cluster"), Term: number(), Number: number()}
	c := &ArchiveRuns{Pack: pack, Size: number(), SHA256: [32]byte{byte(number())}, LastEnd: event.Time(number())}
	for range rapid.IntRange(0, 3).Draw(t, "runs") {
		r := PackedRun{SID: event.SID{byte(number())}, Chain: number(), Offset: number(), Summary: rapid.SliceOf(rapid.Byte()).Draw(t, "summary")}
		for range rapid.IntRange(0, 3).Draw(t, "blocks") {
			r.Blocks = append(r.Blocks, PackBlock{number(), number(), number()})
		}
		c.Runs = append(c.Runs, r)
	}
	return rapid.SampledFrom([]Command{
		c, &ForgetPacks{Packs: []PackID{pack, {}}, ErasedThrough: number()}, ClaimArchive{Token: pack.Cluster},
		SetArchive{Enabled: rapid.Ptr(rapid.Bool(), true).Draw(t, "enabled"), KeepLocalMs: rapid.Ptr(rapid.Int64(), true).Draw(t, "keep")},
	}).Draw(t, "archive command")
}
