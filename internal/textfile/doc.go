// Package textfile reads text files as people save them: in UTF-8, or in UTF-16 with a byte-order mark.
package textfile
