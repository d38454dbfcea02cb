// Package socket writes to a connection with as little work as the operating system allows.
package socket
