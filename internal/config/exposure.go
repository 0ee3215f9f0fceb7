package config

import "slices"

// Unprotected reports whether other machines can read and write keys without a password or a certificate. A cluster
// secret makes no difference, because clients do not present it.
func (c *Config) Unprotected() bool {
	return c.RequirePass == "" && c.reachable() && (!c.TLSOnly() || !c.RequiresClientCert())
}

// reachable reports whether other machines may reach the node.
func (c *Config) reachable() bool {
	return slices.ContainsFunc(c.Bind, func(host string) bool { return !isLoopback(host) })
}
