// Package stored is how the state looks on disk and between two flushes. It needs no running machine.
//
//   - keys.go lists the kinds of keys. Each kind of value has a file with its type, its encoder and its decoder:
//     run.go, name_entry.go, lock.go, thread.go, interrupt.go, stream.go, subscription.go, producer.go, members.go, agents.go, meta.go,
//     schedule.go, segment.go for records, checkpoint.go for projections.
//   - An [Overlay] holds what entries changed since the last flush. A [Writer] turns it into keys.
//   - A [Store] is the database. in_memory_state.go reads what the state machine keeps in memory, and proves that it is complete.
//   - export.go, snapshot_import.go, backup.go, verify.go and digest.go read or write a whole state.
//
// docs/internals/storage.md explains the notation of the layouts. Stored numbers stay stable.
package stored
