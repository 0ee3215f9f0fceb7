package config

import (
	"fmt"
	"log/slog"
	"strings"
	"time"
)

// This file warns where a config file means something else than it does to Redis, and a "tell" tag cannot express that.
// A node does not adopt Redis's defaults instead: an upgrade would then open existing nodes to the network, or move
// their ports and data.

const redisPort = 6379

// omissionNotes warns of the settings that a config file for Redis leaves to a default that is another one here.
func (c *Config) omissionNotes(given *sources) (notes []Note) {
	if !given.isRedisFile {
		return nil
	}
	warn := func(name, format string, args ...any) {
		if _, chosen := given.values[name]; !chosen {
			notes = append(notes, Note{slog.LevelWarn, "the config file has no " + name + " line: " + fmt.Sprintf(format, args...)})
		}
	}
	if socketOnly := c.Port == 0 && c.TLSPort == 0; !socketOnly && !c.reachable() {
		warn("bind", "Redis would listen on all addresses, but this node listens only on %s: "+
			"add bind * for remote clients, or bind %[1]s to confirm that", strings.Join(c.Bind, " "))
	}
	if c.Port != redisPort {
		warn("port", "Redis would use port %d, but this node uses %d: add port %[1]d, or port %[2]d to confirm that", redisPort, c.Port)
	}
	if c.Dir == "" {
		warn("dir", "Redis would keep its files in the working directory, but this node uses %s: "+
			"add dir ./ to load Redis's files into a new node, or dir %[1]s to confirm that", c.DataDir())
	}
	if _, chosen := given.text("client-mode"); !chosen && c.ClientMode != ClientModeStandalone {
		warn("cluster-enabled", "Redis would identify itself as a single server, but this node does so as a cluster node: "+
			"add client-mode standalone, or client-mode cluster to confirm that")
	}
	return notes
}

// protectedModeNotes warns if protected mode would make Redis refuse the remote clients that this node admits. Without
// a cluster secret, such a node does not start.
func (c *Config) protectedModeNotes(given *sources) []Note {
	hasLogin := c.RequirePass != "" || c.ACLFile != "" || c.UserLines != ""
	admitsAnyone := c.ClusterSecret != "" && c.Exposed() && !hasLogin
	if !given.isRedisFile || c.ProtectedMode != Yes || !admitsAnyone {
		return nil
	}
	return []Note{{slog.LevelWarn, "protected-mode yes: Redis would refuse remote clients while it has no password, " +
		"but here the cluster secret satisfies that mode: set requirepass, or protected-mode no to confirm that"}}
}

// contextWarning returns a warning for a setting without effect whose harm depends on other settings, or whose value
// Config does not keep. text is the value as it was given.
func (c *Config) contextWarning(name, text string) string {
	switch name {
	case "cluster-enabled":
		if strings.EqualFold(text, "yes") {
			return "this node does not take part in a Redis Cluster, and ignores its nodes.conf: masters that are replaced one by one " +
				"become separate clusters; connect the nodes with --join, and move the keys with cachectl import"
		}
		if c.ClientMode != ClientModeStandalone {
			return "this node still identifies itself as a cluster node; set client-mode standalone"
		}
	case "cluster-node-timeout":
		if int64(c.ClusterNodeTimeout) != int64(c.NodeTimeout.Std()/time.Millisecond) {
			return "ignored; slots fail over after node-timeout, which is " + c.NodeTimeout.String()
		}
	case "databases": // noteDatabases warns of a higher number
		if n, err := parseInt(text); err == nil && n < int64(c.Databases) {
			return fmt.Sprintf("ignored; SELECT succeeds up to %d", c.Databases-1)
		}
	case "min-replicas-max-lag":
		if c.MinReplicasMaxLag == 0 && c.MinReplicas > 0 {
			return "does not turn min-replicas-to-write off; set that to 0"
		}
	}
	return ""
}
