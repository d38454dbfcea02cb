// Package rawjson encodes values that contain raw JSON. The raw JSON keeps its numbers, characters and escapes with
// every version of Go. Only the white space between its tokens is removed. The package also compares JSON texts by their values.
package rawjson
