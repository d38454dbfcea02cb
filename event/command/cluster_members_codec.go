package command

import (
	"encoding/binary"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/encoding"
)

// This file has the binary encoding of the commands in cluster_members.go.

// encode writes: id; data directory's id; HTTP address; a flag that says whether the node will become a voter.
func (c SetMember) encode(dst []byte) []byte {
	dst = encoding.AppendBytes(dst, c.ID)
	dst = encoding.AppendBytes(dst, c.DirID)
	dst = encoding.AppendBytes(dst, c.HTTP)
	dst = encoding.AppendFlag(dst, c.Voter)
	return dst
}

func decodeSetMember(w *wireDecoder) Command {
	return SetMember{ClusterMember{ID: w.Text(), DirID: w.Text(), HTTP: w.Text(), Voter: w.Byte() != 0}}
}

func (c DropMember) encode(dst []byte) []byte {
	return encoding.AppendBytes(dst, c.ID)
}

func decodeDropMember(w *wireDecoder) Command {
	return DropMember{w.Text()}
}

// encode writes: level uvarint. The command has two kinds with this same layout, RaiseLevel and RequireLevel. The level decides
// which one it gets: see [RaiseLevel.Kind].
func (c RaiseLevel) encode(dst []byte) []byte {
	return binary.AppendUvarint(dst, uint64(c.Level))
}

func decodeRaiseLevel(w *wireDecoder) Command {
	return RaiseLevel{event.Level(w.Uvarint())}
}

// encode writes: new cluster id.
func (c Refound) encode(dst []byte) []byte {
	return encoding.AppendBytes(dst, c.ClusterID)
}

func decodeRefound(w *wireDecoder) Command {
	return Refound{w.Text()}
}
