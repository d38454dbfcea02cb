// Package badgerdb is Badger as the state machine uses it: one directory of values with checksums. It knows which views
// are open, frees disk space, erases removed values, and detects damage that Badger does not detect.
//
// # Damage that Badger does not detect
//
// Badger can return "not found" for data that it cannot read. So every value has a checksum over its key and itself
// ([Seal]), tables are checked when the directory is opened, and callers know what must exist ([Get], [LookUp]). Badger
// treats a truncated MANIFEST as complete and then deletes the tables that it does not list. So the size of the
// MANIFEST is recorded ([DB.NoteManifest]). Badger does not open a directory in which a killed process left empty logs. So
// these are removed first.
//
// # What must hold
//
// [ErrDamaged] means that the files are damaged. If a machine has no free disk space, memory or file descriptors, this
// is never reported as damage, because then an intact state would be given up.
package badgerdb
