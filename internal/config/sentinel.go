package config

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/tlsconf"
)

// Limits of the sentinel settings, in bytes unless they are counts.
const (
	maxMasterNames      = 16
	maxMasterName       = 128
	maxSentinelPassword = 4 << 10 // AUTH must fit into a request at the sentinel port
)

// Sentinel holds the settings of the sentinel ports.
type Sentinel struct {
	SentinelPort            int    `name:"sentinel-port" group:"sentinel" default:"0" range:"0 65535" conf:"immutable" help:"Port at which the node answers as a Redis Sentinel, usually 26379. It needs --client-mode standalone, which it implies for a new node. 0 disables it."`
	SentinelTLSPort         int    `name:"sentinel-tls-port" group:"sentinel" default:"0" range:"0 65535" conf:"immutable" help:"Sentinel port for TLS, with the certificates and client authentication of --tls-port. 0 disables it."`
	SentinelAnnouncePort    int    `name:"sentinel-announce-port" group:"sentinel" default:"0" range:"0 65535" conf:"immutable" help:"Sentinel port to advertise, for use behind NAT. 0 means --sentinel-port."`
	SentinelAnnounceTLSPort int    `name:"sentinel-announce-tls-port" group:"sentinel" default:"0" range:"0 65535" conf:"immutable" help:"Sentinel port for TLS to advertise, for use behind NAT. 0 means --sentinel-tls-port."`
	SentinelMasterNames     string `name:"sentinel-master-names" group:"sentinel" default:"mymaster" conf:"immutable,words" placeholder:"NAME,..." help:"Master names that clients may ask for. Each name stands for the whole cluster. Use the same names on all nodes."`
	SentinelPass            string `name:"sentinel-requirepass" group:"sentinel" default:"" conf:"secret" placeholder:"PASSWORD" help:"Password of the user default at the sentinel ports, where --requirepass does not apply. Other ACL users log in with their own passwords. Without it, anyone who can connect learns the nodes' addresses, but no keys."`
	SentinelPassFile        string `name:"sentinel-requirepass-file" group:"sentinel" default:"" conf:"immutable" placeholder:"FILE" help:"Read the password of the sentinel ports from FILE at startup. If that is --requirepass-file, these ports follow its changes."`
	SentinelSpread          YesNo  `name:"sentinel-spread" group:"sentinel" default:"yes" placeholder:"yes|no" help:"Spread Sentinel clients over the nodes by their IP address. If any node has no, all clients get the same master. Use that where a client's address varies between connections."`
	SentinelRebalance       YesNo  `name:"sentinel-rebalance" group:"sentinel" default:"no" placeholder:"yes|no" help:"If any node has yes, each rebalance also spreads Sentinel clients anew. A client that is moved may repeat the commands that it has in flight."`

	// ModeImplied is set if client-mode is standalone only because of a sentinel port.
	ModeImplied bool `kong:"-"`
}

// HasSentinel reports whether the node has a sentinel port.
func (s *Sentinel) HasSentinel() bool { return s.SentinelPort != 0 || s.SentinelTLSPort != 0 }

// MasterNames returns the names in sentinel-master-names.
func (s *Sentinel) MasterNames() []string {
	return strings.Fields(strings.ReplaceAll(s.SentinelMasterNames, ",", " "))
}

// AdvertisedSentinelPorts returns the sentinel ports to tell clients; 0 means none.
func (s *Sentinel) AdvertisedSentinelPorts() (plain, tls int) {
	if s.SentinelPort != 0 {
		plain = cmp.Or(s.SentinelAnnouncePort, s.SentinelPort)
	}
	if s.SentinelTLSPort != 0 {
		tls = cmp.Or(s.SentinelAnnounceTLSPort, s.SentinelTLSPort)
	}
	return plain, tls
}

// ChoosesAnnouncedHost reports whether a setting names the host that clients are sent to, instead of bind. Even a
// loopback address is then meant, as for the published ports of a container.
func (c *Config) ChoosesAnnouncedHost() bool {
	return c.AnnounceIP != "" || c.EndpointType == "hostname" && c.Hostname != ""
}

func (c *Config) loadSentinelPassword(path string) (err error) {
	c.SentinelPass, err = ReadSecret(path)
	c.noteInvisible("sentinel-requirepass-file", c.SentinelPass)
	return err
}

// resolveSentinel implies client-mode standalone unless given names that setting, and checks the sentinel settings.
func (c *Config) resolveSentinel(given []string) error {
	if !c.HasSentinel() {
		return nil
	}
	if c.ClientMode != ClientModeStandalone {
		if slices.Contains(given, "client-mode") {
			return errors.New("a sentinel port needs --client-mode standalone, because Sentinel clients reject a node that " +
				"reports the role of a replica; cluster-aware clients can use the shard port")
		}
		c.ClientMode, c.ModeImplied = ClientModeStandalone, true
		c.Notes = append(c.Notes, Note{slog.LevelInfo, "the sentinel port implies client-mode standalone: cluster-aware clients must use the shard port"})
	}
	if c.Base().Port == 0 {
		return errors.New("a sentinel port needs --port or --tls-port, because it sends clients there")
	}
	if len(c.SentinelPass) > maxSentinelPassword {
		return fmt.Errorf("--sentinel-requirepass may have at most %d bytes", maxSentinelPassword)
	}
	return cmp.Or(c.checkMasterNames(), c.checkSentinelPorts())
}

func (s *Sentinel) checkMasterNames() error {
	names := s.MasterNames()
	if len(names) == 0 || len(names) > maxMasterNames {
		return fmt.Errorf("--sentinel-master-names needs 1 to %d names", maxMasterNames)
	}
	for i, name := range names {
		if len(name) > maxMasterName || strings.ContainsFunc(name, func(r rune) bool { return r < '!' || r > '~' }) {
			return fmt.Errorf("--sentinel-master-names: a name may have at most %d visible ASCII characters", maxMasterName)
		}
		if slices.Contains(names[:i], name) {
			return fmt.Errorf("--sentinel-master-names lists %s twice", name)
		}
	}
	return nil
}

// OtherPorts returns the ports at which the node listens, other than its sentinel ports. It may include zeros.
func (c *Config) OtherPorts() []int {
	return []int{
		c.Port, c.TLSPort, c.HTTPPort, c.Base().Port + BusPortOffset,
		c.ShardPortFor(net.InterfaceAddrs), c.ForTLS().ShardPortFor(net.InterfaceAddrs),
	}
}

func (c *Config) checkSentinelPorts() error {
	taken := c.OtherPorts()
	if c.SentinelPort != 0 && slices.Contains(taken, c.SentinelPort) {
		return fmt.Errorf("--sentinel-port %d is also a client, shard, cluster bus or HTTP port: choose another", c.SentinelPort)
	}
	if c.SentinelTLSPort != 0 && slices.Contains(append(taken, c.SentinelPort), c.SentinelTLSPort) {
		return fmt.Errorf("--sentinel-tls-port %d is also another port of this node: choose another", c.SentinelTLSPort)
	}
	return nil
}

// TLSOptions is [TLS.TLSOptions] for all ports of the node.
func (c *Config) TLSOptions() tlsconf.Options {
	t := c.TLS
	t.TLSPort = cmp.Or(t.TLSPort, c.SentinelTLSPort)
	return t.TLSOptions()
}
