package stored

import (
	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/encoding"
)

// This file has the stored form of the [command.Roster]: the members of the cluster, its level and its eras. The level is the version
// of the rules that all nodes use, and an era is the time between two restores. The roster also has the times of five upgrades,
// whose rules apply only to later runs. Each version of the stored form has all fields of the versions before it.

// SetRoster records the cluster's roster, which takes about size bytes.
func (o *Overlay) SetRoster(r *command.Roster, size int) {
	o.Grow(size)
	o.roster = r
}

const (
	rosterVersion              = 1
	rosterVersionEras          = 2 // written after a restore, from command.LevelChanges on
	rosterVersionTimes         = 3 // the eras have times, from command.LevelLifetimes on
	rosterVersionUpgraded      = 4 // written after an upgrade to command.LevelLifetimes
	rosterVersionConversations = 5 // written after an upgrade to command.LevelConversations
	rosterVersionSnapshotOrder = 6 // written after an upgrade to command.LevelSnapshotOrder
	rosterVersionOutcomes      = 7 // written after an upgrade to command.LevelOutcomes
	rosterVersionSafeDefaults  = 8 // written after an upgrade to command.LevelSafeDefaults
)

var rosterKey = []byte{keyRoster}

// EncodeRoster returns the stored form.
//
// Layout:
//
//   - version: u8: 1. It is 2 after a restore, 3 after a restore at level 13, and 4 to 8 after an upgrade to level 13,
//     14, 16, 18 or 19
//   - from version 2, Refounded: flag. The cluster was just restored, so the next leader begins an era
//   - from version 2, the eras: count uvarint, then for each its number and its first index, uvarint each, and from version 3
//     its time, varint
//   - from version 4, the time of the upgrade to level 13 ([command.LevelLifetimes]): varint
//   - from version 5, the time of the upgrade to level 14 ([command.LevelConversations]): varint
//   - from version 6, the time of the upgrade to level 16 ([command.LevelSnapshotOrder]): varint
//   - from version 7, the time of the upgrade to level 18 ([command.LevelOutcomes]): varint
//   - in version 8, the time of the upgrade to level 19 ([command.LevelSafeDefaults]): varint
//   - level: uvarint, 0 means 1
//   - members: count uvarint, then for each its id, the id of its data directory and its HTTP address, str each, and a flag
//     that says whether it is to vote
func EncodeRoster(r *command.Roster) []byte {
	var e Encoder
	version := versionOfRoster(r)
	e.Byte(version)
	if version >= rosterVersionEras {
		e.Flag(r.Refounded)
		e.Uvarint(uint64(len(r.Eras)))
		for _, era := range r.Eras {
			e.Uvarint(era.Number)
			e.Uvarint(era.Index)
			if version >= rosterVersionTimes {
				e.Varint(int64(era.Began))
			}
		}
	}
	if version >= rosterVersionUpgraded {
		e.Varint(int64(r.UpgradedAt))
	}
	if version >= rosterVersionConversations {
		e.Varint(int64(r.ConversationsAt))
	}
	if version >= rosterVersionSnapshotOrder {
		e.Varint(int64(r.SnapshotOrderAt))
	}
	if version >= rosterVersionOutcomes {
		e.Varint(int64(r.OutcomesAt))
	}
	if version >= rosterVersionSafeDefaults {
		e.Varint(int64(r.SafeDefaultsAt))
	}
	e.Uvarint(uint64(r.Level))
	e.Uvarint(uint64(len(r.Members)))
	for _, m := range r.Members {
		e.Text(m.ID)
		e.Text(m.DirID)
		e.Text(m.HTTP)
		e.Flag(m.Voter)
	}
	return e.B
}

// versionOfRoster returns the oldest version that can hold a roster.
func versionOfRoster(r *command.Roster) byte {
	switch {
	case r.SafeDefaultsAt != 0:
		return rosterVersionSafeDefaults
	case r.OutcomesAt != 0:
		return rosterVersionOutcomes
	case r.SnapshotOrderAt != 0:
		return rosterVersionSnapshotOrder
	case r.ConversationsAt != 0:
		return rosterVersionConversations
	case r.UpgradedAt != 0:
		return rosterVersionUpgraded
	case r.Era().Began != 0:
		return rosterVersionTimes
	case r.Refounded || len(r.Eras) > 0:
		return rosterVersionEras
	}
	return rosterVersion
}

func decodeRoster(b []byte) (*command.Roster, error) {
	d := Decoder{encoding.Read(b)}
	r := new(command.Roster)
	switch v := d.Byte(); v {
	case rosterVersion:
	case rosterVersionEras, rosterVersionTimes, rosterVersionUpgraded, rosterVersionConversations, rosterVersionSnapshotOrder,
		rosterVersionOutcomes, rosterVersionSafeDefaults:
		r.Refounded = d.Flag()
		for n := d.Uvarint(); n > 0 && d.Err() == nil; n-- {
			era := event.Era{Number: d.Uvarint(), Index: d.Uvarint()}
			if v >= rosterVersionTimes {
				era.Began = event.Time(d.Varint())
			}
			r.Eras = append(r.Eras, era)
		}
		if v >= rosterVersionUpgraded {
			r.UpgradedAt = event.Time(d.Varint())
		}
		if v >= rosterVersionConversations {
			r.ConversationsAt = event.Time(d.Varint())
		}
		if v >= rosterVersionSnapshotOrder {
			r.SnapshotOrderAt = event.Time(d.Varint())
		}
		if v >= rosterVersionOutcomes {
			r.OutcomesAt = event.Time(d.Varint())
		}
		if v >= rosterVersionSafeDefaults {
			r.SafeDefaultsAt = event.Time(d.Varint())
		}
	default:
		return nil, unknownVersion("the roster", v, rosterVersionSafeDefaults)
	}
	r.Level = event.Level(d.Uvarint())
	for n := d.Uvarint(); n > 0 && d.Err() == nil; n-- {
		r.Members = append(r.Members, command.ClusterMember{ID: d.Text(), DirID: d.Text(), HTTP: d.Text(), Voter: d.Flag()})
	}
	return r, d.done("roster")
}
