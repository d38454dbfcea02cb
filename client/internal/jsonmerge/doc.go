// Package jsonmerge encodes a struct that was decoded from JSON and may have been edited since. The JSON fields that the
// struct lacks keep their bytes.
package jsonmerge
