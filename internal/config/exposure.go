package config

import "slices"

// Exposed reports whether only a password keeps other machines out. Client certificates do so too, if neither the bus
// nor HTTP bypasses them. A cluster secret alone does not, because clients do not present it.
func (c *Config) Exposed() bool {
	return c.reachable() && (!c.TLSOnly() || !c.RequiresClientCert() || c.BusExposed() || c.HTTPExposed())
}

// BusExposed reports whether other machines can connect without a cluster secret to the bus, which listens on the
// first Bind address.
func (c *Config) BusExposed() bool {
	return c.ClusterSecret == "" && len(c.Bind) > 0 && !isLoopback(c.Bind[0])
}

// reachable reports whether other machines may reach the node.
func (c *Config) reachable() bool {
	return slices.ContainsFunc(c.Bind, func(host string) bool { return !isLoopback(host) })
}
