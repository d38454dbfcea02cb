// Package jsonbytes reads and writes JSON strings and objects without encoding their values again, so that events keep their
// bytes.
//
// The body of a JSON string is what stands between its quotes, with all escapes. Its key is its decoded text, by which ids are
// compared.
package jsonbytes
