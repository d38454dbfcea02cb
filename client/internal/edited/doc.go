// Package edited encodes a struct that has fields for only some members of the JSON from which it was decoded.
package edited
