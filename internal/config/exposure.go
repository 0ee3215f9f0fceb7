package config

import (
	"fmt"
	"slices"
)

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

// CheckProtectedBus fails if protected mode requires a cluster secret that the node lacks.
func (c *Config) CheckProtectedBus() error {
	if c.ProtectedMode == Yes && c.ClusterSecret == "" && c.ClusterSecretFile == "" {
		for _, host := range c.Bind {
			if !isLoopback(host) {
				return fmt.Errorf("--bind %s lets other machines reach this node: set --cluster-secret, or --protected-mode no", host)
			}
		}
	}
	return nil
}

// reachable reports whether other machines may reach the node.
func (c *Config) reachable() bool {
	return slices.ContainsFunc(c.Bind, func(host string) bool { return !isLoopback(host) })
}
