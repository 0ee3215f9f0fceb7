package config

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
)

// BasePort is the client port that names a node, and from which its bus port and default data directory are derived:
// port, or tls-port if port is 0. It is fixed at startup, so that CONFIG SET does not move the bus.
type BasePort struct {
	Port, Announced int // Port is 0 for a node that serves only a Unix socket
	TLS             bool
}

// Base returns the node's BasePort.
func (c *Config) Base() BasePort {
	switch {
	case c.StartedAt != BasePort{}:
		return c.StartedAt
	case c.TLSOnly():
		return BasePort{c.TLSPort, c.AdvertisedTLSPort(), true}
	}
	return BasePort{c.Port, cmp.Or(c.AnnouncePort, c.Port), false}
}

// TLSOnly reports whether the node accepts TCP clients, but only over TLS.
func (c *Config) TLSOnly() bool { return c.Port == 0 && c.TLSPort != 0 }

// AdvertisedTLSPort returns the TLS port to tell clients, or 0 if there is none.
func (c *Config) AdvertisedTLSPort() int {
	if c.TLSPort == 0 {
		return 0
	}
	return cmp.Or(c.AnnounceTLSPort, c.TLSPort)
}

// ForTLS returns a partial Config whose Port, AnnouncePort and ShardPort are those for TLS clients. An explicit
// shard-port belongs to the base port.
func (c *Config) ForTLS() *Config {
	t := &Config{Bind: c.Bind, AnnounceIP: c.AnnounceIP, Port: c.TLSPort, AnnouncePort: c.AnnounceTLSPort, ShardPort: c.ShardPort}
	if c.HasExplicitShardPort() && !c.Base().TLS {
		t.ShardPort = shardPortAuto
	}
	return t
}

// checkTLSPort checks tls-port against the node's other ports.
func (c *Config) checkTLSPort() error {
	if c.TLSPort == 0 {
		return nil
	}
	shard, _ := strconv.Atoi(c.ShardPort)
	if c.ShardPort == shardPortAuto && c.Port != 0 {
		shard = c.Port + ShardPortOffset
	}
	switch c.TLSPort {
	case c.Port:
		return fmt.Errorf("--tls-port %d is also the plain client port: choose another, or add --port 0", c.TLSPort)
	case shard, c.Base().Port + BusPortOffset, c.HTTPPort:
		return fmt.Errorf("--tls-port %d is also the shard, cluster bus or HTTP port: choose another", c.TLSPort)
	}
	return nil
}

// checkPortChange validates the ports after a CONFIG SET. The plain port can be closed and reopened, but not moved.
func (c *Config) checkPortChange() error {
	switch base := c.Base(); {
	case c.Port != 0 && (c.Port != base.Port || base.TLS), base.Port == 0 && c.TLSPort != 0:
		return errors.New("can't set immutable config")
	case base.Port != 0 && c.Port == 0 && c.TLSPort == 0:
		return errors.New("port and tls-port cannot both be 0: open one before you close the other")
	}
	return nil
}
