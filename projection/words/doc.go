// Package words parses the query of a search, and finds its words in texts.
//
// Query and text are compared in a canonical form, so letter case, the Unicode normal form and the kind of white space
// do not matter. A word also matches inside a longer one, because many languages have no spaces between words.
package words
