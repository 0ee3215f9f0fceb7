package config

import "slices"

// Exposed reports whether other machines can connect as clients without a certificate, so that only a password keeps
// them out. A cluster secret makes no difference, because clients do not present it.
func (c *Config) Exposed() bool { return c.reachable() && (!c.TLSOnly() || !c.RequiresClientCert()) }

// BusExposed reports whether other machines can connect without a cluster secret to the bus, which listens on the
// first Bind address.
func (c *Config) BusExposed() bool {
	return c.ClusterSecret == "" && len(c.Bind) > 0 && !isLoopback(c.Bind[0])
}

// reachable reports whether other machines may reach the node.
func (c *Config) reachable() bool {
	return slices.ContainsFunc(c.Bind, func(host string) bool { return !isLoopback(host) })
}
