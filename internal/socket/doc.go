// Package socket writes to a connection with as little work and memory as the operating system allows.
package socket
