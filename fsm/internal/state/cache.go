package state

import (
	lru "github.com/hashicorp/golang-lru/v2"
	"github.com/hashicorp/golang-lru/v2/simplelru"

	"github.com/runlog/runlog/event"
	"github.com/runlog/runlog/event/grammar"
	"github.com/runlog/runlog/event/interrupts"
	"github.com/runlog/runlog/fsm/stored"
	"github.com/runlog/runlog/internal/memory"
)

// The caches for data that is read from Badger. The constants are their sizes.

const (
	cachedRuns      = 16 << 10
	cachedProducers = cachedRuns // runs whose producers are in memory
	cachedUsedIDs   = 2 << 20    // ids of all runs, about 21 bytes each
	cachedUsedRuns  = 64 << 10   // open runs whose used ids are in memory

	CachedThreads    = 16 << 10
	cachedPositions  = 4 << 10
	cachedInterrupts = 1 << 10 // threads whose interrupts are in memory

	cachedTerminalBytes  = 8 << 20
	cachedInterruptBytes = 16 << 20
	cachedThreadRunBytes = 32 << 20
)

// Cache contains flushed state that is also in Badger. If something is removed from the cache, it is read again. The
// cache never influences what Apply decides.
//
// The fields have an interface type, to save compile time. With the concrete generic types, the compiler would generate their
// code again in each package that imports this one.
type Cache struct {
	// Readers use these, too. So they come from lru.New, which adds a lock.
	names simplelru.LRUCache[event.RunID, stored.NameEntry] // zero: the id is not in use
	runs  simplelru.LRUCache[stored.StreamID, *stored.Run]  // never changed after they are added

	streamNames simplelru.LRUCache[event.StreamName, stored.NameEntry]
	streams     simplelru.LRUCache[stored.StreamID, *stored.Stream] // never changed after they are added
	Threads     simplelru.LRUCache[stored.Fingerprint, stored.ThreadHead]
	positions   simplelru.LRUCache[stored.Position, stored.Occupant] // by position in a thread: the run there, or its tombstone

	// Terminals has the last events of ended runs. They never change, so readers add them without the state's lock. A reader
	// looks here only after it has found the run's head, so the entry of a deleted run does no harm.
	Terminals *memory.Cache[stored.StreamID, []byte]
	// InterruptTexts has the JSON of interrupts and of their decisions, which each read of their thread returns.
	InterruptTexts *memory.Cache[InterruptTextKey, InterruptText]
	// Reopenings has what each read of a thread with interrupts needs to know about its ended runs.
	Reopenings *memory.Cache[event.ThreadID, Reopenings]
	// Decisions has the decisions of those runs, by the ids of their interrupts. The key has no offset and no id.
	Decisions *memory.Cache[InterruptTextKey, map[string]interrupts.Decision]
	// ThreadRuns has the heads in Badger of the threads whose projections were read last. It needs the state's lock.
	ThreadRuns *memory.Cache[event.ThreadID, ThreadRuns]
	// Pending has the interrupts that have no decision yet.
	Pending PendingInterrupts

	// Only the goroutine that applies entries uses the remaining fields. Unlike the others, each of their values is complete: it
	// includes the changes that are not flushed yet. used has the hashes of the message and call ids that a run has used, and
	// usedIDs is their total number.
	used      simplelru.LRUCache[stored.StreamID, *stored.HashSet[grammar.IDHash]]
	usedIDs   int
	producers simplelru.LRUCache[stored.StreamID, map[event.ProducerID]*stored.Producer]

	interrupts simplelru.LRUCache[event.ThreadID, map[stored.Fingerprint]*stored.Interrupt]
}

// InterruptTextKey names an interrupt or its decision in an event. Such a text can only go away when a run of its thread is
// deleted. [stored.ThreadHead.Losses] changes with each deletion, so older entries are then no longer found.
type InterruptTextKey struct {
	Run    stored.StreamID
	Offset event.Offset
	ID     string
	Losses uint64
}

// InterruptText is the JSON of an interrupt, or the payload of a decision with its author.
type InterruptText struct {
	Raw []byte
	By  event.Creator
}

// Reopenings has the runs at a range of positions in a thread that can have reopened an interrupt. A value never changes.
type Reopenings struct {
	Losses uint64          // see [stored.ThreadHead.Losses]
	First  event.Ordinal   // the first position that it covers
	Oldest stored.StreamID // it covers all later runs before Next; zero if no run was read yet
	Next   event.Ordinal   // the position after the range. All earlier runs have ended
	Runs   []*stored.Run   // see [ReopensInterrupts]. The oldest comes first
}

func newCache() *Cache {
	c := &Cache{
		names: must(lru.New[event.RunID, stored.NameEntry](cachedRuns)),
		runs:  must(lru.New[stored.StreamID, *stored.Run](cachedRuns)),

		streamNames: must(lru.New[event.StreamName, stored.NameEntry](cachedRuns)),
		streams:     must(lru.New[stored.StreamID, *stored.Stream](cachedRuns)),
		Threads:     must(lru.New[stored.Fingerprint, stored.ThreadHead](CachedThreads)),
		positions:   must(lru.New[stored.Position, stored.Occupant](cachedPositions)),

		Terminals:      memory.NewCache[stored.StreamID, []byte](cachedTerminalBytes),
		InterruptTexts: memory.NewCache[InterruptTextKey, InterruptText](cachedInterruptBytes),
		Reopenings:     memory.NewCache[event.ThreadID, Reopenings](cachedInterruptBytes),
		Decisions:      memory.NewCache[InterruptTextKey, map[string]interrupts.Decision](cachedInterruptBytes),
		ThreadRuns:     memory.NewCache[event.ThreadID, ThreadRuns](cachedThreadRunBytes),
	}
	c.used = must(simplelru.NewLRU(cachedUsedRuns, func(_ stored.StreamID, ids *stored.HashSet[grammar.IDHash]) { c.usedIDs -= ids.Len() }))
	c.producers = must(simplelru.NewLRU[stored.StreamID, map[event.ProducerID]*stored.Producer](cachedProducers, nil))
	c.interrupts = must(simplelru.NewLRU[event.ThreadID, map[stored.Fingerprint]*stored.Interrupt](cachedInterrupts, nil))
	return c
}

// must is for constructors that fail only if the size is not positive.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// keepUsed keeps the ids of s in memory. If there is no space, it removes the sets that were not used for the longest
// time.
func (c *Cache) keepUsed(s stored.StreamID, ids *stored.HashSet[grammar.IDHash]) {
	c.used.Add(s, ids)
	c.usedIDs += ids.Len()
	for c.usedIDs > cachedUsedIDs && c.used.Len() > 1 {
		c.used.RemoveOldest()
	}
}

// CountUsed records that n ids were added to a set that is in memory.
func (c *Cache) CountUsed(n int) { c.usedIDs += n }

// ForgetUsed removes the used ids of a run.
func (c *Cache) ForgetUsed(s stored.StreamID) { c.used.Remove(s) }

// ForgetRun removes all data of a deleted run.
func (c *Cache) ForgetRun(id event.RunID, s stored.StreamID) {
	c.names.Remove(id)
	c.runs.Remove(s)
	c.used.Remove(s)
	c.producers.Remove(s)
}

// ForgetStream removes all data of a deleted stream.
func (c *Cache) ForgetStream(s *stored.Stream) {
	c.streamNames.Remove(s.Name)
	c.streams.Remove(s.SID)
	c.producers.Remove(s.SID)
}
