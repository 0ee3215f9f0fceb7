package config

import (
	"errors"
	"fmt"
)

// forHTTP returns a partial Config whose Bind holds the HTTP addresses.
func (c *Config) forHTTP() *Config {
	h := &Config{Bind: c.Bind}
	if len(c.HTTPBind) > 0 {
		h.Bind = c.HTTPBind
		h.resolveBind()
	}
	return h
}

// HTTPAddrs returns the host:port addresses to serve HTTP on, or nil if HTTP is disabled.
func (c *Config) HTTPAddrs() ([]string, error) {
	switch c.HTTPPort {
	case 0:
		return nil, nil
	case c.Port:
		return nil, Mistake(fmt.Errorf("--http-port %d is the client port: choose another", c.HTTPPort))
	case c.Base().Port + BusPortOffset:
		return nil, Mistake(fmt.Errorf("--http-port %d is the cluster bus port: choose another", c.HTTPPort))
	}
	h := c.forHTTP()
	if len(h.Bind) == 0 {
		return nil, errors.New("--http-bind: this machine has none of the addresses")
	}
	for _, host := range h.Bind {
		if !isBareHost(host) {
			return nil, Mistake(fmt.Errorf("--http-bind %s: %w", host, errNotBareHost))
		}
	}
	return h.addrs(c.HTTPPort), nil
}

// HTTPExposed reports whether other machines can connect to the HTTP port without a certificate.
func (c *Config) HTTPExposed() bool {
	return c.HTTPPort != 0 && c.forHTTP().reachable() && (c.HTTPTLS != Yes || !c.RequiresClientCert())
}
