package config

import (
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
)

// A config file or command line may come from a Redis newer than 7.2, or from Valkey. Their settings are translated
// while they are read, and CONFIG GET does not show them.

// newerNames maps the names that these servers use for a setting to its name here.
var newerNames = map[string]string{
	"aof-rewrite-cpulist": "aof_rewrite_cpulist",
	"bgsave-cpulist":      "bgsave_cpulist",
	"bio-cpulist":         "bio_cpulist",
	"server-cpulist":      "server_cpulist",
	"primaryauth":         "masterauth",
	"primaryuser":         "masteruser",
}

// newerIgnored are the settings of Redis 7.4 to 8.8 and of Valkey up to 9.1 that have no effect, whatever their value.
var newerIgnored = strings.Fields(`
	active-defrag-cycle-us aof-load-corrupt-tail-max-size array-slice-size array-sparse-kmax array-sparse-kmin
	bf-error-rate bf-expansion-factor bf-initial-size
	cf-bucket-size cf-expansion-factor cf-initial-size cf-max-expansions cf-max-iterations
	cluster-announce-client-ipv4 cluster-announce-client-ipv6 cluster-announce-client-port
	cluster-announce-client-tls-port cluster-blacklist-ttl cluster-compatibility-sample-ratio
	cluster-config-save-behavior cluster-databases cluster-manual-failover-timeout cluster-message-gossip-perc
	cluster-slot-migration-handoff-max-lag-bytes cluster-slot-migration-log-max-len
	cluster-slot-migration-max-archived-tasks cluster-slot-migration-sync-buffer-drain-timeout
	cluster-slot-migration-write-pause-timeout debug-context dual-channel-replication-enabled
	enable-debug-assert events-per-io-thread extended-redis-compatibility hash-seed hide-user-data-from-log
	io-threads-always-active key-memory-histograms lazyexpire-nested-arbitrary-keys log-timestamp-format lookahead
	lua-enable-deprecated-api lua-enable-insecure-api max-new-connections-per-cycle max-new-tls-connections-per-cycle
	min-io-threads-avoid-copy-reply min-string-size-avoid-copy-reply min-string-size-avoid-copy-reply-threaded mptcp
	prefetch-batch-max-size rdb-version-check rdma-bind rdma-completion-vector rdma-port rdma-rx-size repl-mptcp
	repl-rdb-channel replica-full-sync-buffer-limit slot-migration-max-failover-repl-bytes slowlog-entry-max-argc
	slowlog-entry-max-string-len
	tls-auto-reload-interval unixsocketgroup vset-force-single-threaded-execution`)

const (
	tellAnnounce = "ignored; all clients get the address of cluster-announce-ip and cluster-announce-port"
	tellLuaAPI   = "ignored; scripts get the same functions with either value"
)

// newerWarnings has the newerIgnored settings that users may rely on, each with the value that a node behaves like.
var newerWarnings = map[string]struct{ harmless, text string }{
	"bf-error-rate":                    {"0.01", "a node always uses 0.01"},
	"bf-expansion-factor":              {"2", "a node always uses 2"},
	"bf-initial-size":                  {"100", "a node always uses 100"},
	"cluster-announce-client-ipv4":     {"", tellAnnounce},
	"cluster-announce-client-ipv6":     {"", tellAnnounce},
	"cluster-announce-client-port":     {"0", tellAnnounce},
	"cluster-announce-client-tls-port": {"0", "ignored; all clients get the port of cluster-announce-tls-port"},
	"hash-seed":                        {"", "ignored; the order of SCAN differs from one cluster to the next"},
	"hide-user-data-from-log":          {"no", "ignored; the log may show a request that crashed the node, and what scripts log"},
	"lua-enable-deprecated-api":        {"no", tellLuaAPI},
	"lua-enable-insecure-api":          {"no", tellLuaAPI},
	"rdma-port":                        {"0", "ignored; a node does not serve RDMA"},
}

// newerEventLetters are the classes of notify-keyspace-events that Redis 8 has added.
const newerEventLetters = "aocSTIV"

// ignoredWarning returns the warning for a value of a newerIgnored setting, or "".
func ignoredWarning(name, value string) string {
	if w := newerWarnings[name]; !strings.EqualFold(value, w.harmless) {
		return w.text
	}
	return ""
}

// checkSocketGroup returns an error if Valkey's unixsocketgroup names another group than the one that the socket gets,
// which is that of the process. unixsocketperm would then let in the wrong users.
func (c *Config) checkSocketGroup(name string) error {
	if name == "" || c.UnixSocket == "" {
		return nil
	}
	if g, err := user.LookupGroup(name); err == nil && g.Gid == strconv.Itoa(os.Getegid()) {
		return nil
	}
	return fmt.Errorf("unixsocketgroup %s: the socket gets the group of the process: run the node with that group, or remove the line", printable(name))
}

// nearestValue replaces a value that only other servers take by the nearest one that a node has. The warning is empty
// unless clients can notice the difference.
func nearestValue(s *setting, value string) (nearest, warning string) {
	words := strings.Fields(strings.ToLower(value))
	has := func(some ...string) bool {
		return slices.ContainsFunc(words, func(w string) bool { return slices.Contains(some, w) })
	}
	switch s.name {
	case "replicaof":
		if slices.Equal(words, []string{"no", "one"}) {
			return "", ""
		}
	case "io-threads":
		if n, err := parseInt(value); err == nil && n > s.max {
			return s.defaultValue, ""
		}
	case "maxmemory-policy":
		if len(words) == 1 && has("allkeys-lrm", "volatile-lrm") {
			nearest = strings.TrimSuffix(words[0], "lrm") + "lru"
			return nearest, "a node uses " + nearest + " instead"
		}
	case "shutdown-on-sigint", "shutdown-on-sigterm":
		if has(newerWords[s.name]...) && has("save", "nosave", "now", "force") {
			return s.defaultValue, s.warning
		}
	case "notify-keyspace-events":
		if strings.ContainsAny(value, newerEventLetters) {
			letters := slices.DeleteFunc([]byte(value), func(c byte) bool { return strings.IndexByte(newerEventLetters, c) >= 0 })
			return string(letters), "the event classes added in Redis 8 (" + newerEventLetters + ") are not published"
		}
	}
	if has(newerWords[s.name]...) {
		return s.defaultValue, ""
	}
	return value, ""
}

// newerWords lists values of newer servers that are translated to the setting's default.
var newerWords = map[string][]string{
	"cluster-slot-stats-enabled": {"no", "cpu", "net", "mem"},
	"log-format":                 {"legacy", "logfmt"},
	"repl-diskless-load":         {"flushdb", "flush-before-load"},
	"shutdown-on-sigint":         {"safe", "failover"},
	"shutdown-on-sigterm":        {"safe", "failover"},
}
