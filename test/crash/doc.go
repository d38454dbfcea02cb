// Package crash runs the real binary as three processes on loopback and kills them. The guarantees that
// proptest checks must also hold there, on real disks. Its tests have the build tag e2e.
package crash
