// Package jsonmerge encodes a struct that was decoded from JSON and may have been edited since. Plain encoding would lose the
// JSON fields that the struct does not declare. So this package does a three-way merge: it compares the struct as it was
// decoded with the struct as it is now, and applies only the differences to the raw JSON.
//
// For example, {"name":"a","extra":1} is decoded into a struct that has only the name, and the program sets that to "b". The
// result is {"name":"b","extra":1}.
package jsonmerge
