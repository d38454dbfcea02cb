//go:build !soak

package tier

// Soak is true in make soak.
const Soak = false
