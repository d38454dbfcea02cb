// Package scan finds the parts of JSON text without decoding it. So events keep their bytes. [Quote] writes a string
// for the events that runlog builds itself.
//
// The JSON was validated before. But the package is also safe for other input: it stops early and never reads out of
// range. It uses no recursion. The parts that it returns are slices of the text.
package scan
