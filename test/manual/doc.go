// Package manual holds no code. Its tests compare the pages in docs and the READMEs with the product: their links, commands,
// names, options, versions and old addresses.
package manual
