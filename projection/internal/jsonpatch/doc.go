// Package jsonpatch changes JSON values by patches, and keeps the bytes of all that a patch does not touch.
//
// A [Document] takes a JSON Patch (RFC 6902), as AG-UI's shared state and its activities do. [AppendMerged] applies a JSON merge
// patch (RFC 7396). Apply calls it for the metadata of a run, so it must stay pure.
package jsonpatch
