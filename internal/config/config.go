// Package config defines a node's settings. Each is a field of Config, whose tags determine its flag, environment
// variable (RINGCACHE_NAME), config file line, CONFIG GET and CONFIG SET behavior, help, and entry in
// docs/reference/settings.md. There must be no second list of names.
//
// In addition to kong's tags (name, help, group, default, enum, placeholder), a field may have:
//
//	conf:"immutable"   applies at startup only; CONFIG SET rejects it
//	conf:"secret"      masked in CONFIG GET, logs and errors
//	conf:"clamp"       out-of-range numbers are clamped, as Redis does for hz
//	conf:"start"       mutable in Redis but not here: CONFIG SET accepts only the current value
//	conf:"fixed"       accepts any valid value, but keeps its default
//	conf:"flagonly"    not allowed in a config file
//	conf:"shared"      has a single value in the cluster; see IsShared
//	conf:"clusterwide" CONFIG SET on the client port changes all nodes; see ClusterWideName
//	conf:"words"       the value may span several command line arguments, as in Redis
//	range:"1 100"      inclusive bounds, in the units of CONFIG GET; sizes may have suffixes
//	only:"no"          the only accepted value; only-why gives the reason
//	older:"name"       an alias, accepted wherever the name is
//	shape:"regexp"     a pattern that the value must match
//	instead:"name"     for a setting without effect: the one to use
//	tell:"text"        for a setting without effect: the warning logged for a non-default value
//	unit:"s"           a duration shown in whole seconds; a bare number means seconds
//
// Precedence is flag, environment, file, default. All sources share one parser, so they accept the same values and give
// the same errors. A running node reads immutable snapshots, which CONFIG SET replaces atomically.
//
// Secrets are never shown, because CONFIG GET output ends up in tickets. Every value that CONFIG GET shows parses back,
// and writing back a secret's mask leaves the secret unchanged.
package config

import (
	"cmp"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"reflect"
	"strconv"
	"sync"
)

// BusPortOffset is what a node adds to its client port to get the port of its bus, TCP and UDP.
const BusPortOffset = 10000

// AcksPrimary is the value of Acks that selects asynchronous replication.
const AcksPrimary = "primary"

// ClientModeStandalone is the ClientMode in which the client port poses as a single server.
const ClientModeStandalone = "standalone"

// Config holds every setting of a node. Once shared it is immutable: Store publishes a new one for each change.
type Config struct {
	Notes []Note `kong:"-"` // messages from parsing, to be logged

	Port           int    `name:"port" group:"net" default:"7000" range:"0 55535" conf:"start" help:"Client port. The bus between nodes uses this port + 10000, TCP and UDP. 0: a single node that serves --unixsocket only."`
	Bind           Addrs  `name:"bind" group:"net" default:"127.0.0.1" conf:"start,words" placeholder:"ADDR,..." help:"Addresses to serve clients at; * is all of them. The bus between nodes uses the first."`
	UnixSocket     string `name:"unixsocket" group:"net" default:"" conf:"immutable" placeholder:"PATH" help:"Listen for clients on this Unix socket too."`
	UnixSocketPerm Perm   `name:"unixsocketperm" group:"net" default:"0" conf:"immutable" placeholder:"OCTAL" help:"Permissions of the Unix socket; 0 leaves them to the umask."`
	AnnounceIP     string `name:"cluster-announce-ip" group:"net" default:"" conf:"start" placeholder:"IP" help:"Address that other nodes and clients are told; default: the first of --bind."`
	AnnouncePort   int    `name:"cluster-announce-port" group:"net" default:"0" range:"0 55535" conf:"start" help:"Client port that others are told; 0: --port."`
	ShardPort      string `name:"shard-port" group:"net" default:"auto" conf:"immutable" placeholder:"auto|no|PORT" help:"Second client port, which cluster-aware clients are told: there DBSIZE, KEYS and SCAN are about the keys of this node alone. auto: --port + 5500, unless the address that others are told is not this machine's, or the cluster is older than this port."`
	ClientMode     string `name:"client-mode" group:"net" default:"cluster" enum:"cluster,standalone" conf:"immutable" help:"What the client port says it is: a cluster node, or with standalone a single server with the totals of all nodes. The shard port is a cluster node in both modes. Give all nodes the same mode."`
	HTTPPort       int    `name:"http-port" group:"net" default:"0" range:"0 65535" conf:"immutable" help:"Port for HTTP: a page about the whole cluster, /metrics, /healthz and /readyz; 0: none."`
	HTTPBind       Addrs  `name:"http-bind" group:"net" default:"" conf:"immutable,words" placeholder:"ADDR,..." help:"Addresses to serve HTTP at; * is all of them. Default: those of --bind."`
	HTTPHosts      string `name:"http-hosts" group:"net" default:"" conf:"immutable" placeholder:"NAME,..." help:"Host names by which browsers may open the page, in addition to localhost and IP addresses."`

	Dir           string   `name:"dir" group:"cluster" default:"" conf:"start" placeholder:"DIR" help:"Data directory: the node's id and the cluster's map. Default: ringcache-PORT."`
	Join          Addrs    `name:"join" group:"cluster" default:"" conf:"immutable" placeholder:"HOST:PORT,..." help:"Join the cluster of any of these nodes (client addresses). Without it a fresh node starts a cluster of its own."`
	Replicas      int      `name:"replicas" group:"cluster" default:"1" range:"0 4" help:"Copies that other nodes have of each slot. It is one setting of the whole cluster: it counts when all nodes have the same, and CONFIG SET changes it for all."`
	Acks          string   `name:"acks" group:"cluster" default:"in-sync" enum:"in-sync,primary" conf:"immutable" help:"Who must have a write before it is acknowledged: every in-sync replica, or the primary alone."`
	NodeTimeout   Duration `name:"node-timeout" group:"cluster" default:"1s" range:"100ms 1m" conf:"immutable" help:"How long a silent node keeps its role. Shorter means faster failover."`
	Hold          Duration `name:"hold" group:"cluster" default:"5s" range:"0s 10m" help:"How long a request waits for a slot that has no serving primary, or a write for memory, before it fails."`
	LostAfter     Grace    `name:"lost-slots-after" group:"cluster" default:"30s" conf:"immutable" placeholder:"TIME|never" help:"How long slots wait for the last node that may have their data, before they begin anew, empty. The leader's setting counts."`
	AutoRebalance YesNo    `name:"auto-rebalance" group:"cluster" default:"no" conf:"immutable" placeholder:"yes|no" help:"When nodes come or go, move slots that have keys without being asked. The leader's setting counts."`
	AutoColocate  YesNo    `name:"auto-colocate" group:"cluster" default:"yes" conf:"immutable" placeholder:"yes|no" help:"Give slots one primary that often meet in transactions, which then are faster. The leader's setting counts."`
	ReplicaBuffer Size     `name:"replica-buffer" group:"cluster" default:"256mb" range:"1mb 64gb" conf:"immutable" help:"Bytes that a replica may be behind before it is out of sync and gets its slots anew."`
	MinReplicas   int      `name:"min-replicas-to-write" older:"min-slaves-to-write" group:"cluster" default:"0" range:"0 2147483647" conf:"clusterwide" help:"Writes to a slot are refused while it has fewer copies in sync."`
	Weight        int      `name:"weight" group:"cluster" default:"1" range:"0 100" conf:"immutable" help:"Share of the slots compared with other nodes: 2 gets twice as many as 1. With 0 the node only has copies."`
	Zone          string   `name:"zone" group:"cluster" default:"" conf:"immutable" placeholder:"NAME" help:"Failure domain; copies of a slot are kept in different zones."`

	MaxMemory        Size   `name:"maxmemory" group:"memory" default:"0" help:"Memory for the keys of this node and its copies of others, such as 512mb; 0: no limit."`
	MaxMemoryPolicy  string `name:"maxmemory-policy" group:"memory" default:"noeviction" enum:"volatile-lru,volatile-lfu,volatile-random,volatile-ttl,allkeys-lru,allkeys-lfu,allkeys-random,noeviction" conf:"clusterwide" placeholder:"POLICY" help:"What gives way at --maxmemory: noeviction (writes fail), allkeys- or volatile- with lru, lfu or random, or volatile-ttl."`
	MaxMemorySamples int    `name:"maxmemory-samples" group:"memory" default:"5" range:"1 2147483647" conf:"clusterwide" help:"Keys that are compared for each eviction."`
	LFULogFactor     int    `name:"lfu-log-factor" group:"memory" default:"10" range:"0 2147483647" conf:"clusterwide" help:"How slowly the LFU counter grows."`
	LFUDecayTime     int    `name:"lfu-decay-time" group:"memory" default:"1" range:"0 2147483647" conf:"clusterwide" help:"Minutes after which the LFU counter falls by one; 0: never."`

	HashEntries   int  `name:"hash-max-listpack-entries" older:"hash-max-ziplist-entries" group:"encodings" default:"512" range:"0 2147483647" conf:"clusterwide" help:"Most fields of a packed hash. Packed collections take less memory."`
	HashValue     Size `name:"hash-max-listpack-value" older:"hash-max-ziplist-value" group:"encodings" default:"64" range:"0 1gb" conf:"clusterwide" help:"Longest field or value of a packed hash, in bytes."`
	ListSize      int  `name:"list-max-listpack-size" older:"list-max-ziplist-size" group:"encodings" default:"-2" range:"-2147483648 2147483647" conf:"clusterwide" help:"Most elements of one chunk of a list. From -1 to -5 it is the size of a chunk: 4kb to 64kb. Less counts as -5."`
	SetIntset     int  `name:"set-max-intset-entries" group:"encodings" default:"512" range:"0 2147483647" conf:"clusterwide" help:"Most members of a packed set of integers."`
	SetEntries    int  `name:"set-max-listpack-entries" group:"encodings" default:"128" range:"0 2147483647" conf:"clusterwide" help:"Most members of any other packed set."`
	SetValue      Size `name:"set-max-listpack-value" group:"encodings" default:"64" range:"0 1gb" conf:"clusterwide" help:"Longest member of a packed set, in bytes."`
	ZsetEntries   int  `name:"zset-max-listpack-entries" older:"zset-max-ziplist-entries" group:"encodings" default:"128" range:"0 2147483647" conf:"clusterwide" help:"Most members of a packed sorted set."`
	ZsetValue     Size `name:"zset-max-listpack-value" older:"zset-max-ziplist-value" group:"encodings" default:"64" range:"0 1gb" conf:"clusterwide" help:"Longest member of a packed sorted set, in bytes."`
	StreamBytes   Size `name:"stream-node-max-bytes" group:"encodings" default:"4096" range:"0 1gb" conf:"clusterwide" help:"Most bytes of one node of a stream; 0: no limit."`
	StreamEntries int  `name:"stream-node-max-entries" group:"encodings" default:"100" range:"0 2147483647" conf:"clusterwide" help:"Most entries of one node of a stream; 0: no limit."`
	HLLSparse     Size `name:"hll-sparse-max-bytes" group:"encodings" default:"3000" range:"0 16mb" conf:"clusterwide" help:"Largest sparse form of a HyperLogLog, in bytes."`

	RequirePass       string `name:"requirepass" group:"security" default:"" conf:"secret" placeholder:"PASSWORD" help:"Password that clients give with AUTH or HELLO; better in a file."`
	RequirePassFile   string `name:"requirepass-file" group:"security" default:"" conf:"immutable" placeholder:"FILE" help:"Read the password from FILE, at start."`
	ClusterSecret     string `name:"cluster-secret" group:"security" default:"" conf:"immutable,secret" placeholder:"SECRET" help:"Shared by all nodes: encrypts gossip and proves each bus connection; better in a file."`
	ClusterSecretFile string `name:"cluster-secret-file" group:"security" default:"" conf:"immutable" placeholder:"FILE" help:"Read the cluster's secret from FILE, at start."`
	ProtectedMode     YesNo  `name:"protected-mode" group:"security" default:"yes" placeholder:"yes|no" help:"Refuse to start without a cluster secret where other machines can reach the node."`
	EnableDebug       string `name:"enable-debug-command" group:"security" default:"local" enum:"no,yes,local" conf:"immutable" help:"Who may run DEBUG: no client, yes for all, or local for those on this machine."`

	MaxClients       int          `name:"maxclients" group:"clients" default:"10000" range:"1 4294967295" help:"Most client connections at a time."`
	Timeout          Duration     `name:"timeout" group:"clients" default:"0" range:"0 2147483647" unit:"s" help:"Close a connection that is idle for this many seconds; 0: never."`
	TCPKeepAlive     Duration     `name:"tcp-keepalive" group:"clients" default:"300" range:"0 2147483647" unit:"s" help:"Seconds between TCP keepalives to clients; 0: off."`
	OutputLimits     OutputLimits `name:"client-output-buffer-limit" group:"clients" default:"normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60" conf:"words" placeholder:"'CLASS HARD SOFT SECONDS'" help:"Close a client whose unread replies outgrow this; classes: normal, replica, pubsub."`
	BusyAfter        int          `name:"busy-reply-threshold" older:"lua-time-limit" group:"clients" default:"5000" conf:"clusterwide" placeholder:"MS" help:"Milliseconds that a script of this node may run before others who need its slots get BUSY; 0: never."`
	TrackedKeys      int          `name:"tracking-table-max-keys" group:"clients" default:"1000000" conf:"clusterwide" help:"Keys that this node remembers for CLIENT TRACKING. Beyond it, clients are told to forget some; 0: no limit."`
	Notify           Events       `name:"notify-keyspace-events" group:"clients" default:"" conf:"shared" placeholder:"LETTERS" help:"Which events of keys are published, such as Ex for keys that expire. It is one setting of the whole cluster: it counts when all nodes have the same, and CONFIG SET changes it for all."`
	QueryBufferLimit Size         `name:"client-query-buffer-limit" group:"clients" default:"1gb" range:"1mb 9223372036854775807" help:"Largest unparsed input of one client."`
	ProtoMaxBulkLen  Size         `name:"proto-max-bulk-len" group:"clients" default:"512mb" range:"1mb 9223372036854775807" conf:"clusterwide" help:"Largest single argument."`

	SlowLogSlowerThan              int    `name:"slowlog-log-slower-than" group:"latency" default:"10000" range:"-1 9223372036854775807" conf:"clusterwide" placeholder:"MICROSECONDS" help:"A command that takes so long gets into the slow log; 0: each one, -1: none."`
	SlowLogMaxLen                  int    `name:"slowlog-max-len" group:"latency" default:"128" conf:"clusterwide" help:"Most entries of the slow log."`
	LatencyMonitorThreshold        int    `name:"latency-monitor-threshold" group:"latency" default:"0" conf:"clusterwide" placeholder:"MS" help:"LATENCY keeps a history of what takes so many milliseconds; 0: off."`
	LatencyTracking                YesNo  `name:"latency-tracking" group:"latency" default:"yes" conf:"clusterwide" placeholder:"yes|no" help:"Count how long commands take, for LATENCY HISTOGRAM, INFO latencystats, metrics and charts."`
	LatencyTrackingInfoPercentiles string `name:"latency-tracking-info-percentiles" group:"latency" default:"50 99 99.9" shape:"^([0-9.]+( [0-9.]+)*)?$" conf:"clusterwide,words" placeholder:"'P ...'" help:"Percentiles from 0 to 100 that INFO latencystats shows."`

	ShutdownTimeout Duration `name:"shutdown-timeout" group:"cluster" default:"25" range:"0 2147483647" unit:"s" help:"How long a node that is told to stop waits until others have all its data; 0: no copies are made."`

	Threads    int    `name:"threads" group:"process" default:"0" range:"0 1024" conf:"immutable" help:"Event loops that serve clients; 0: one for every two processors."`
	LogLevel   string `name:"loglevel" group:"process" default:"notice" enum:"debug,verbose,notice,warning,nothing" help:"What to log: debug, verbose, notice, warning or nothing."`
	LogFormat  string `name:"log-format" group:"process" default:"text" enum:"text,json" conf:"immutable" help:"Form of log lines on standard error: text or json."`
	LogFile    string `name:"logfile" group:"process" default:"" conf:"immutable" placeholder:"FILE" help:"Write the log to FILE instead of standard error. A relative path begins at --dir. If the file is moved away, a new one is begun."`
	PidFile    string `name:"pidfile" group:"process" default:"" conf:"immutable" placeholder:"FILE" help:"Write the process id to FILE while the node runs. A relative path begins at --dir."`
	Supervised string `name:"supervised" group:"process" default:"no" enum:"upstart,systemd,auto,no" conf:"immutable" placeholder:"no|systemd|auto" help:"Tell systemd when the node accepts connections, for services of Type=notify; auto: if systemd asks for it."`
	Profile    string `name:"cpu-profile" group:"process" default:"" conf:"immutable" placeholder:"FILE" help:"Write a CPU profile of the whole run to FILE, for go tool pprof; %p in its name is the port."`
	File       string `name:"config" group:"process" default:"" conf:"immutable,flagonly" placeholder:"FILE" help:"Read settings from FILE: lines of NAME VALUE, as in redis.conf."`

	RedisPersistence `why:"Keys live in memory only, and no file of them is written or read."`
	RedisReplication `why:"The cluster places copies by itself, and keeps them equal."`
	RedisCluster     `why:"Nodes find each other, and agree, in their own way."`
	RedisTLS         `why:"Connections are not encrypted."`
	RedisCommands    `why:"The commands that these are for are not there."`
	RedisMemory      `why:"A node packs and cleans up its memory in its own way."`
	RedisProcess     `why:"The operating system, or what starts the node, decides this."`

	SlotStats      YesNo  `name:"cluster-slot-stats-enabled" hidden:"" default:"yes" only:"yes" only-why:"what slots are used for is always counted" help:"Always yes."`
	AppendOnly     YesNo  `name:"appendonly" hidden:"" default:"no" only:"no" only-why:"a cache keeps its data in memory" help:"Always no."`
	ACLFile        string `name:"aclfile" hidden:"" default:"" only:"" only-why:"there are no users but default, whose password is requirepass" conf:"immutable" help:"Always empty."`
	ReplicaOf      string `name:"replicaof" older:"slaveof" hidden:"" default:"" only:"" only-why:"a node joins a cluster with --join, which makes copies by itself" conf:"immutable" help:"Always empty."`
	TLSPort        int    `name:"tls-port" hidden:"" default:"0" only:"0" only-why:"there is no TLS" help:"Always 0."`
	TLSCluster     YesNo  `name:"tls-cluster" hidden:"" default:"no" only:"no" only-why:"there is no TLS" help:"Always no."`
	TLSReplication YesNo  `name:"tls-replication" hidden:"" default:"no" only:"no" only-why:"there is no TLS" help:"Always no."`
}

// defaults is built once; Default hands out copies.
var defaults = sync.OnceValue(func() *Config {
	c := new(Config)
	for _, s := range settings() {
		v, err := s.parse(s.fieldOf(c), s.defaultValue)
		if err != nil {
			panic(fmt.Sprintf("config: default of %s: %v", s.name, err))
		}
		s.fieldOf(c).Set(v)
	}
	return c
})

// Default returns the default configuration. Its Dir is empty; see DataDir.
func Default() Config { return *defaults() }

// DataDir returns Dir or, if that is empty, ringcache-PORT.
func (c *Config) DataDir() string {
	if c.Dir != "" {
		return filepath.Clean(c.Dir)
	}
	return "ringcache-" + strconv.Itoa(c.Port)
}

// Path resolves a file name from a setting. As in Redis, relative names are relative to Dir.
func (c *Config) Path(name string) string {
	if filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(c.Dir, name)
}

// ListenAddrs returns the client host:port for each Bind address, or nil if Port is 0.
func (c *Config) ListenAddrs() []string {
	if c.Port == 0 {
		return nil
	}
	return c.addrs(c.Port)
}

// BusAddrs returns the bus host:port for each Bind address.
func (c *Config) BusAddrs() []string { return c.addrs(cmp.Or(c.Port, c.AnnouncePort) + BusPortOffset) }

func (c *Config) addrs(port int) []string {
	out := make([]string, len(c.Bind))
	for i, host := range c.Bind {
		if host == "*" {
			host = ""
		}
		out[i] = net.JoinHostPort(host, strconv.Itoa(port))
	}
	return out
}

// Advertised returns the client host:port to announce. The host is cluster-announce-ip, else the first non-wildcard
// Bind address, else the best address from interfaces, which is normally net.InterfaceAddrs.
func (c *Config) Advertised(interfaces func() ([]net.Addr, error)) (string, error) {
	port := c.Port
	if c.AnnouncePort != 0 {
		port = c.AnnouncePort
	}
	host := c.AnnounceIP
	for _, b := range c.Bind {
		if host == "" && !isWildcard(b) {
			host = b
		}
	}
	if host == "" {
		addrs, err := interfaces()
		if err != nil {
			return "", fmt.Errorf("which address to advertise: %w", err)
		}
		if host = bestAddr(addrs); host == "" {
			return "", fmt.Errorf("no address to advertise on this machine: set --cluster-announce-ip")
		}
	}
	return net.JoinHostPort(host, strconv.Itoa(port)), nil
}

// bestAddr returns the address most likely to be reachable, or "". It prefers IPv4, then private networks.
func bestAddr(addrs []net.Addr) string {
	best, bestRank := "", 0
	for _, a := range addrs {
		prefix, err := netip.ParsePrefix(a.String())
		if err != nil {
			continue
		}
		ip, rank := prefix.Addr().Unmap(), 1
		if ip.IsLoopback() || ip.IsLinkLocalUnicast() || ip.IsMulticast() || ip.IsUnspecified() {
			continue
		}
		if ip.IsPrivate() {
			rank++
		}
		if ip.Is4() {
			rank += 2
		}
		if rank > bestRank {
			best, bestRank = ip.String(), rank
		}
	}
	return best
}

func isWildcard(host string) bool {
	if host == "*" || host == "" {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsUnspecified()
}

func isLoopback(host string) bool {
	if host == "localhost" {
		return true
	}
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback()
}

// Check validates combinations of settings, such as protected mode, and returns a one-line error that says what to
// change. It is not named Validate because kong would then call it too early.
func (c *Config) Check() error {
	if len(c.Bind) == 0 {
		return fmt.Errorf("--bind needs at least one address")
	}
	for _, host := range c.Bind {
		if !isBareHost(host) {
			return fmt.Errorf("--bind %s: %w", host, errNotBareHost)
		}
	}
	if c.ProtectedMode == Yes && c.ClusterSecret == "" && c.ClusterSecretFile == "" {
		for _, host := range c.Bind {
			if !isLoopback(host) {
				return fmt.Errorf("--bind %s lets other machines reach this node: set --cluster-secret, or --protected-mode no", host)
			}
		}
	}
	if c.AnnounceIP != "" && !validHost(c.AnnounceIP) {
		return fmt.Errorf("--cluster-announce-ip %s: not an address", c.AnnounceIP)
	}
	if !isBareHost(c.AnnounceIP) {
		return fmt.Errorf("--cluster-announce-ip %s: %w", c.AnnounceIP, errNotBareHost)
	}
	if err := c.checkShardPort(); err != nil {
		return err
	}
	for _, addr := range c.Join {
		host, port, err := net.SplitHostPort(addr)
		if n, perr := strconv.Atoi(port); err != nil || perr != nil || n < 1 || n > 65535-BusPortOffset || !validHost(host) {
			return fmt.Errorf("--join %s: want HOST:PORT, the client address of a node", addr)
		}
	}
	return nil
}

// SlogLevel converts LogLevel to a slog.Level.
func (c *Config) SlogLevel() slog.Level {
	switch c.LogLevel {
	case "debug":
		return slog.LevelDebug
	case "verbose":
		return slog.LevelDebug + 2
	case "warning":
		return slog.LevelWarn
	case "nothing":
		return slog.LevelError + 1
	}
	return slog.LevelInfo
}

// LogValue returns the non-default settings, with secrets masked.
func (c Config) LogValue() slog.Value {
	var attrs []slog.Attr
	for _, s := range settings() {
		if reflect.DeepEqual(s.fieldOf(&c).Interface(), s.fieldOf(defaults()).Interface()) {
			continue
		}
		attrs = append(attrs, slog.String(s.name, s.format(s.fieldOf(&c))))
	}
	return slog.GroupValue(attrs...)
}
