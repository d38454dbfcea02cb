package stored

import (
	"encoding/binary"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/command"
	"github.com/runlog/runlog/event/grammar"
)

// The first byte of every key in Badger says its kind. Persisted: the values must stay stable.
//
// Each comment shows the parts of the key, and after → its value. <sid> is a [StreamID], a number is a length in bytes, and ~time is
// the inverted time, so that the latest comes first. "→ nothing" says that the key itself is the information.

// The cluster.
const (
	keyMeta      = 'm' // m → meta: applied index, state hash, counts
	keyLock      = 'l' // l <name> → who holds a lock; a free one may be left over
	keyRoster    = 'v' // v → the roster: level and members of the cluster
	keyAgents    = 'I' // I → the settings of all agents
	keySchedule  = 'C' // C <id> 0 → a schedule's settings; C <id> 1 → its progress
	keyAccessKey = 'K' // K <id> → an access key, without its secret
)

// Runs. Plain streams, which are the streams of the Durable Streams protocol that are no runs, have segments and producers, too.
const (
	KeyName     = 'n' // n <run id> → stream id, tombstone flag
	KeyHead     = 'h' // h <sid> → head
	KeySpan     = 'o' // o <sid> <seq 8> → a message, a tool call or the like that has begun and not ended
	KeyMetadata = 'a' // a <sid> → the run's metadata, a JSON object
	KeySegment  = 'e' // e <sid> <offset 8> → consecutive records, the first at offset
	KeyUsed     = 'u' // u <sid> <hash 16> → nothing: an id the run has used
	KeyProducer = 'p' // p <sid> <hash 16> → one producer's record
	KeyOpenRun  = 'r' // r <sid> → nothing: a run that has not ended, or a child with a pending interrupt
	KeyStatus   = 's' // s <status> <sid> → nothing: an ended run
	KeyParent   = 'j' // j <parent hash 16> <sid> → nothing: the runs of one parent
)

// Threads. An ordinal is the position of a run in its thread.
const (
	keyThreadHead = 'T' // T <thread hash 16> → a thread's head; T <thread hash 16> <ordinal 8> → the stream id of its run, empty when deleted
	KeyThread     = 't' // t <thread hash 16> <sid> → nothing: the thread's runs in order of creation
	KeyActivity   = 'w' // w <~time 8> <thread hash 16> → thread id: threads by last activity
	keyInterrupt  = 'i' // i <thread hash 16> <id hash 16> → an interrupt; empty when removed
)

// Plain streams and subscriptions. A fork is a plain stream that begins with the records of a run or of another stream.
const (
	keyStreamName   = 'N' // N <stream name> → stream id, tombstone flag
	KeyStream       = 'H' // H <sid> → a plain stream's head
	KeySource       = 'F' // F <sid> → how many forks read these records; 0 may be left over
	KeyExpiring     = 'X' // X <sid> → nothing: a plain stream that ends by itself
	KeySubscription = 'S' // S <id> → a subscription; S alone: the cluster's signing keys
	keySubscribed   = 'Q' // Q <subscription's sid> <name> → what it has acknowledged of the stream <name>; see also LateLinkKey
)

// The archive. <pack> is the id of a pack, <term 8> <number 8> <cluster>: the Raft term of the leader that wrote it, a number that
// this leader chose, and the id of its cluster.
const (
	KeyPointer  = 'A' // A <sid> → where an archived run is; empty when removed
	keyArchive  = 'B' // B → the archive's setting and counts
	keyPack     = 'P' // P <pack> → a pack; empty when removed
	keyPackRuns = 'R' // R <pack> → the stream ids of the runs that came with a pack
)

// replicated lists the kinds above, in key order. An export carries them.
var replicated = []byte{
	KeyPointer, keyArchive, keySchedule, KeySource, KeyStream, keyAgents, keyAccessKey, keyStreamName, keyPack, keySubscribed, keyPackRuns, KeySubscription, keyThreadHead,
	KeyExpiring, KeyMetadata, KeySegment, KeyHead,
	keyInterrupt, KeyParent, keyLock, keyMeta, KeyName, KeySpan, KeyProducer, KeyOpenRun, KeyStatus, KeyThread, KeyUsed, keyRoster, KeyActivity,
}

// All kinds below are local to a node: they are left out of exports and of the state hash.

// Results that need not be computed again. <kind> names a projection, and <part> numbers the pieces of its state. <lineage> is a
// hash of the stream ids of the earlier runs that the state includes.
const (
	KeyCheckpoint = 'k' // k <sid> <kind> <offset 8> <part 2> → a projection's state at offset
	KeyThreadFold = 'f' // f <thread hash 16> <kind> <sid> <lineage 8> <offset 8> <part 2> → a projection's state over a thread's runs
	KeyThreadSum  = 'G' // G <thread hash 16> → the summary of a thread's first runs
	KeyMerged     = 'c' // c <sid> <offset 8> → compressed segment of an ended run; c <sid> alone: complete
)

// Pending maintenance.
const (
	KeyDoomed       = 'd' // d <sid> → thread hash: a deleted run whose keys are still to be removed
	KeyDoomedStream = 'Y' // Y <sid> → its name: a deleted stream whose keys are still to be removed
	KeyDoomedFolds  = 'Z' // Z <sid> → thread hash: a deleted run that forks read; its thread's checkpoints must be removed
	KeyForgotten    = 'D' // D <sid> → nothing: a run whose id is free again, and whose deleted head is still to be removed
	KeyUnmerged     = 'g' // g <sid> → nothing: an ended run whose segments are still to be merged
	KeyFiller       = 'z' // z <n> → zeros that make Badger start new files, soon removed; z alone: disk space must still be freed
)

// Indexes. The bytes E, W, x and U alone are the keys that say how far their index was built. A label is a field of metadata by which
// lists can filter. A root thread is one whose newest run is no child. <part> is [EndedByEnd] for runs that follow the cluster's
// retention, or [EndedByTerm] for runs with their own retention time.
const (
	KeyEnded        = 'E' // E <part> <time 8> <sid> → run id: ended runs in the order in which retention looks at them
	KeyThreadID     = 'W' // W <thread id> → nothing: a thread that does not have the id of a run
	KeyRootActivity = 'b' // b <~time 8> <thread hash 16> → thread id: root threads by last activity
	keyRootID       = 'q' // q <thread id> → nothing: root threads by id
	keyRootMark     = 'M' // M → how far the index of root threads (b and q) was built
	keyRunLabel     = 'x' // x <label hash 16> <sid> → nothing: a run with that label or agent
	keyThreadLabel  = 'y' // y <label hash 16> <thread hash 16> → thread id: a thread with that label
	keyWaiting      = 'U' // U <time 8> <sid> → nothing: an ended run that is in no pack
	keyCopies       = 'L' // L <time 8> <pack> → nothing: a pack of whose runs this node can have copies
)

// Flushes are numbered, so that a missing one is noticed.
const keyFlush = 'J' // J <lowest byte of the number> → the full number of one of the last 256 flushes

// LogKey is the key of one kind that belongs to a run or a stream. It has 17 bytes: the kind, and the stream id.
func LogKey(kind byte, s StreamID) []byte {
	// The spare capacity is for what callers append, such as an offset or a hash.
	return append(append(make([]byte, 0, 17+18), kind), s[:]...)
}

// NameKey is the key of a run's name.
func NameKey(id event.RunID) []byte {
	return append(append(make([]byte, 0, 1+len(id)), KeyName), id...)
}

// StreamNameKey is the key of a plain stream's name.
func StreamNameKey(name event.StreamName) []byte {
	return append([]byte{keyStreamName}, name...)
}

// SubscriptionKey is the key of a subscription.
func SubscriptionKey(id command.SubscriptionID) []byte {
	return append([]byte{KeySubscription}, id...)
}

// LinkKey is the key of what a subscription acknowledged of a stream.
func LinkKey(sid StreamID, name event.StreamName) []byte {
	return append(LogKey(keySubscribed, sid), name...)
}

// LateLinkKey returns the key which says that a stream had already expired when a subscription named it. It has the kind of a
// [LinkKey], but begins with the stream's id, not the subscription's. So no subscription has it among its links.
// It is not part of the state hash.
func LateLinkKey(subscription, stream StreamID) []byte {
	return append(LogKey(keySubscribed, stream), subscription[:]...)
}

func lockKey(name event.LockName) []byte {
	return append([]byte{keyLock}, name...)
}

func offsetKey(kind byte, s StreamID, o event.Offset) []byte {
	return binary.BigEndian.AppendUint64(LogKey(kind, s), uint64(o))
}

func spanKey(s StreamID, seq uint64) []byte {
	return binary.BigEndian.AppendUint64(LogKey(KeySpan, s), seq)
}

func hashKey(kind byte, s StreamID, h grammar.IDHash) []byte {
	return append(LogKey(kind, s), h[:]...)
}

func threadKey(thread Fingerprint, s StreamID) []byte {
	return append(append(append(make([]byte, 0, 33), KeyThread), thread[:]...), s[:]...)
}

func statusKey(status event.Status, s StreamID) []byte {
	return append([]byte{KeyStatus, NumberOf(Statuses, status)}, s[:]...)
}

func parentKey(parent event.RunID, s StreamID) []byte {
	fp := FingerprintOf(parent)
	return append(append(append(make([]byte, 0, 33), KeyParent), fp[:]...), s[:]...)
}

// KeyOffset reads the offset at the end of a key that offsetKey made.
func KeyOffset(key []byte) event.Offset {
	return event.Offset(binary.BigEndian.Uint64(key[17:25]))
}

// LogOfKey returns the run or stream that a key of [LogKey] belongs to.
func LogOfKey(key []byte) StreamID { return StreamID(key[1:17]) }
