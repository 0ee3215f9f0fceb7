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
//	conf:"hostname"    the value must pass hostname.Check
//	conf:"common"      listed in the short help
//	conf:"percent"     a size that may be given as a percentage of the memory that the process may use
//	range:"1 100"      inclusive bounds, in the units of CONFIG GET; sizes may have suffixes
//	only:"no"          the only accepted value; only-why gives the reason
//	older:"name"       an alias, accepted wherever the name is
//	shape:"regexp"     a pattern that the value must match
//	instead:"name"     for a setting without effect: the one to use
//	tell:"text"        for a setting without effect: the warning for a value that would matter in Redis
//	like:"no"          the value that tell does not warn of, if that is not the default
//	unit:"s"           a duration shown in whole seconds; a bare number means seconds
//
// Precedence is flag, environment, file, default. Flags are read as lines of a file, so both accept the same values and
// give the same errors. A running node reads immutable snapshots, which CONFIG SET replaces atomically.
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
	// GivenLimits names the explicit ones of the memory limits whose absence cached acts on; see givenLimits.
	GivenLimits []string `kong:"-"`
	// Defaulted names the settings that RINGCACHE_DEFAULT_ variables have set; see IsDefaulted.
	Defaulted []string `kong:"-"`
	// HTTPDisabled distinguishes an explicit http-port 0 from the default, for `cached local`.
	HTTPDisabled bool `kong:"-"`
	// NoAppendOnly distinguishes an explicit appendonly no, which may delete journals, from the default.
	NoAppendOnly bool `kong:"-"`
	// NoSave distinguishes an explicit save "" from the default, and NamesRDB an explicit dbfilename.
	NoSave, NamesRDB bool `kong:"-"`
	// ChoseProtection distinguishes an explicit enable-protected-configs from the default.
	ChoseProtection bool `kong:"-"`
	// OmitsSave means that a config file relies on Redis's default save rules; see SaveWarning.
	OmitsSave bool `kong:"-"`
	// ChoseAOF and DeclinedAOF are an explicit appendonly yes and no, whatever save rules make of it. They tell which
	// of its files Redis would load.
	ChoseAOF, DeclinedAOF bool `kong:"-"`
	// DeclinedCluster means that Redis would ignore its nodes.conf: cluster-enabled is no, or a config file omits it.
	DeclinedCluster bool `kong:"-"`
	// RandomSecret means that the node has chosen ClusterSecret itself.
	RandomSecret bool `kong:"-"`
	// NoPassword distinguishes an empty requirepass in a flag or file, which may open a node, from the default.
	NoPassword bool `kong:"-"`
	// ReadStdin means that standard input was read as a config file.
	ReadStdin bool `kong:"-"`
	// AskedDatabases is the value given for databases, if it exceeds the number that a node has.
	AskedDatabases int `kong:"-"`
	// FileSecrets is the content of --cluster-secret-file; see ClusterSecrets.
	FileSecrets []string `kong:"-"`
	// PasswordFiles is what the node has last taken from those files.
	PasswordFiles PasswordFiles `kong:"-"`
	// DensityUnavailable is set while the cluster has nodes of an older version; see Policy.
	DensityUnavailable bool `kong:"-"`

	// StartedAt is set once the node runs; see Base.
	StartedAt BasePort `kong:"-"`
	// UserLines holds the user lines of the config file and the flags, as in an ACL file, with password hashes.
	UserLines string `kong:"-"`
	// Renames holds the rename-command lines of the config file and the flags, in the order in which they apply.
	Renames []Rename `kong:"-"`
	// ForeignPassword means that a variable such as REDIS_PASSWORD gives a password, which no empty requirepass
	// declines.
	ForeignPassword bool `kong:"-"`

	Port           int    `name:"port" group:"net" default:"7000" range:"0 55535" conf:"common" help:"Client port. The node also uses this port + 5500 (shard port) and + 10000 (cluster bus, TCP and UDP). With 0, --tls-port takes its place, or a single node serves only --unixsocket. CONFIG SET can only close and reopen it."`
	Bind           Addrs  `name:"bind" group:"net" default:"127.0.0.1" conf:"start,words,common" placeholder:"ADDR,..." help:"Addresses to listen on, or * for all. The cluster bus uses the first."`
	UnixSocket     string `name:"unixsocket" group:"net" default:"" conf:"immutable" placeholder:"PATH" help:"Also accept clients on this Unix socket."`
	UnixSocketPerm Perm   `name:"unixsocketperm" group:"net" default:"0" conf:"immutable" placeholder:"OCTAL" help:"Permissions of the Unix socket. With 0, the umask decides."`
	AnnounceIP     string `name:"cluster-announce-ip" group:"net" default:"" conf:"start" placeholder:"IP" help:"Address to advertise to other nodes and clients. Default: the first --bind address, or an address of this machine if that is *."`
	AnnouncePort   int    `name:"cluster-announce-port" group:"net" default:"0" range:"0 55535" conf:"start" help:"Client port to advertise, for use behind NAT. 0 means --port."`
	Hostname       string `name:"cluster-announce-hostname" group:"net" default:"" conf:"hostname" placeholder:"NAME" help:"Hostname to advertise to clients. Nodes never resolve or dial it."`
	EndpointType   string `name:"cluster-preferred-endpoint-type" group:"net" default:"ip" enum:"ip,hostname,unknown-endpoint" placeholder:"TYPE" help:"Where this node tells cluster-aware clients to connect: to each node's address (ip), to its hostname if it has one (hostname), or to the host that the client already uses (unknown-endpoint)."`
	ShardPort      string `name:"shard-port" group:"net" default:"auto" conf:"immutable" placeholder:"auto|no|PORT" help:"Second client port, advertised to cluster-aware clients. On it, DBSIZE, KEYS and SCAN cover only this node's keys. auto means --port + 5500, but no shard port behind NAT or in a cluster that predates shard ports."`
	ClientMode     string `name:"client-mode" group:"net" default:"cluster" enum:"cluster,standalone" conf:"immutable" help:"How the client port identifies itself: as a Redis Cluster node (cluster), or as a single server with cluster-wide totals (standalone). The shard port is always a cluster node. Use the same mode on all nodes."`
	HTTPPort       int    `name:"http-port" group:"net" default:"0" range:"0 65535" conf:"immutable,common" help:"Port for the dashboard, /metrics, /healthz, /ready and /readyz. Each node on a machine needs its own. 0 disables HTTP."`
	HTTPBind       Addrs  `name:"http-bind" group:"net" default:"" conf:"immutable,words" placeholder:"ADDR,..." help:"Addresses to serve HTTP on, or * for all. Default: the --bind addresses."`
	HTTPHosts      string `name:"http-hosts" group:"net" default:"" conf:"immutable" placeholder:"NAME,..." help:"Host names under which browsers may open the dashboard. localhost and IP addresses are always allowed."`

	Dir             string    `name:"dir" group:"cluster" default:"" conf:"start,common" placeholder:"DIR" help:"Data directory. It stores the node's ID, the cluster map, users and functions, and with appendonly the journal of its keys. Default: ringcache-PORT."`
	Join            Addrs     `name:"join" group:"cluster" default:"" conf:"immutable,common" placeholder:"HOST:PORT,..." help:"Client addresses of one or more nodes of the cluster to join. A DNS name may stand for several nodes. Without it, a new node creates a new cluster."`
	BootstrapExpect int       `name:"bootstrap-expect" group:"cluster" default:"0" range:"0 1000" conf:"immutable,common" help:"Let nodes with equal arguments create a cluster, once --join leads to at least this many new nodes and all its addresses answer. A node that finds a cluster joins it. 0 turns this off."`
	Replicas        int       `name:"replicas" group:"cluster" default:"1" range:"0 4" conf:"common" help:"Replicas per slot, not counting the primary. Give all nodes the same value, or change it with CONFIG SET."`
	Acks            string    `name:"acks" group:"cluster" default:"in-sync" enum:"in-sync,primary" conf:"immutable" help:"When a write is acknowledged: once every in-sync replica has it (in-sync), or once the primary has it (primary). With primary, a failover can lose acknowledged writes."`
	NodeTimeout     Duration  `name:"node-timeout" group:"cluster" default:"1s" range:"100ms 1m" conf:"immutable" help:"How long a node may be unreachable before its slots fail over. While nodes differ, as in a rolling restart, the longest value applies."`
	Hold            Duration  `name:"hold" group:"cluster" default:"5s" range:"0s 10m" help:"How long a request waits for a failover, or a write for free memory, before it fails."`
	LostAfter       AutoGrace `name:"lost-slots-after" group:"cluster" default:"auto" conf:"immutable" placeholder:"TIME|auto|never" help:"How long a slot stays unavailable when all nodes with its data are down. After that, it restarts empty. auto is 30s under an allkeys policy, and otherwise waits until those nodes return or are replaced. With appendonly a slot always waits, and this is how long a restart waits for a silent node if other nodes have its slots on disk (auto: 30s). The leader's value applies."`
	AutoRebalance   string    `name:"auto-rebalance" group:"cluster" default:"returned" enum:"returned,yes,no" conf:"immutable" help:"When to rebalance automatically: to even out all nodes but those just added, such as after a restart or a replacement (returned), also for added nodes (yes), or never (no). Empty slots move in any case. The leader's value applies."`
	RepairAfter     AutoGrace `name:"repair-after" group:"cluster" default:"auto" conf:"immutable" placeholder:"TIME|auto|never" help:"Rebuild a node's copies elsewhere once it has been down this long, but at least three node timeouts. A node that returns earlier only catches up. auto waits a second per 100 MB, at least 15s and at most 5m, unless the node has under 16 MB. A replaced node is not waited for. The leader's value applies."`
	AutoRemoveAfter Grace     `name:"auto-remove-after" group:"cluster" default:"never" conf:"immutable" placeholder:"TIME|never" help:"Remove a node that has been down this long, if three live nodes remain or it was draining. A node that is replaced at its hostname or address is removed at once. The leader's value applies."`
	AutoRecover     YesNo     `name:"auto-recover" group:"cluster" default:"no" conf:"immutable" placeholder:"yes|no" help:"Prefer availability to data: do what cachectl recover --use-stale would, without an operator. Slots whose in-sync nodes are down go on with the best remaining copy after --lost-slots-after (auto: 30s). A lost quorum is recovered 30s after new, empty nodes have replaced all missing members. Acknowledged writes can be lost. Give all nodes the same value."`
	AutoColocate    YesNo     `name:"auto-colocate" group:"cluster" default:"yes" conf:"immutable" placeholder:"yes|no" help:"Speed up transactions by moving slots that they often use together to one primary. The leader's value applies."`
	ReplicaBuffer   Size      `name:"replica-buffer" group:"cluster" default:"256mb" range:"1mb 64gb" conf:"immutable" help:"Maximum replication lag, in bytes. A replica that falls further behind, or misses more while it is away, needs a full sync. It also limits the journal's unwritten bytes: a disk that falls further behind counts as failed."`
	MinReplicas     int       `name:"min-replicas-to-write" older:"min-slaves-to-write" group:"cluster" default:"0" range:"0 2147483647" conf:"clusterwide" help:"Reject writes to a slot that has fewer in-sync replicas than this."`
	AtomicMultiKey  YesNo     `name:"atomic-multikey" group:"cluster" default:"no" conf:"clusterwide" placeholder:"yes|no" help:"Make MSET, MGET, DEL, UNLINK and EXISTS atomic across slots and nodes, at the cost of a transaction. Takes effect once all nodes run 0.3.0 or later."`
	StrictOrder     YesNo     `name:"strict-order" group:"cluster" default:"no" conf:"clusterwide" placeholder:"yes|no" help:"Run each connection's commands in the order sent, also across slots and nodes, as a single Redis does. Implies atomic-multikey. Pipelines over several slots become slower."`
	Weight          int       `name:"weight" group:"cluster" default:"1" range:"0 100" conf:"immutable" help:"Relative share of the slots, as a whole number. For a ratio of 1.5 to 1, use weights 3 and 2. With 0, the node holds only replicas."`
	Zone            string    `name:"zone" older:"availability-zone" group:"cluster" default:"" conf:"immutable" placeholder:"NAME" help:"Failure domain, such as a rack or an availability zone. A slot's primary and replicas are placed in different zones where possible. Zone-aware clients see it as availability_zone."`
	Machine         string    `name:"machine" group:"cluster" default:"" shape:"^[!-~]{0,255}$" conf:"immutable" placeholder:"NAME" help:"The host that runs this node, which is the failure domain below the zone. A slot's copies, and the voters, are placed on different machines where possible. The default is derived from the kernel's boot ID, which a host's containers share, or else from the hostname. Set it on VMs that share a host."`
	KubernetesNode  string    `name:"kubernetes-node" group:"cluster" default:"" conf:"immutable" placeholder:"NAME" help:"The Kubernetes node that runs this pod. If --zone is empty, that node's label topology.kubernetes.io/zone is the zone. The pod's service account must be allowed to get nodes."`

	PreserveDowngrade string `name:"preserve-downgrade" group:"cluster" default:"no" enum:"no,0.3.0,0.4.0" conf:"shared" placeholder:"no|RELEASE" help:"Keep the protocol level of this earlier release after an upgrade, and refuse whatever would prevent a return to it. One node's flag turns it on for the cluster. Set it to no once the upgrade has proved itself."`

	MaxMemory         Size          `name:"maxmemory" group:"memory" default:"0" conf:"common,percent" help:"Memory limit for this node's keys, including its replicas: a size such as 512mb, or a share of the container's or machine's memory such as 75%. 0 means no limit."`
	MaxMemoryPolicy   string        `name:"maxmemory-policy" group:"memory" default:"noeviction" enum:"volatile-lru,volatile-lfu,volatile-random,volatile-ttl,allkeys-lru,allkeys-lfu,allkeys-random,noeviction,volatile-density,allkeys-density" conf:"clusterwide,common" placeholder:"POLICY" help:"What to evict at the memory limit: any key (allkeys-density, -lru, -lfu or -random), or only keys with a TTL (volatile-density, -lru, -lfu, -random or -ttl). With noeviction, writes fail instead. Density usually has the fewest misses."`
	MaxMemoryClients  SizeOrPercent `name:"maxmemory-clients" group:"memory" default:"0" placeholder:"SIZE|N%" help:"Limit of all clients' buffers on this node: a size, or a share of maxmemory such as 10%. Beyond it, the largest clients are disconnected, except those with CLIENT NO-EVICT. With 0, clients may use the memory that the keys leave."`
	MaxMemorySamples  int           `name:"maxmemory-samples" group:"memory" default:"5" range:"1 2147483647" conf:"clusterwide" help:"Number of keys sampled for each eviction. The density policies sample twice as many."`
	NewClusterDensity YesNo         `name:"new-cluster-density" group:"memory" default:"no" conf:"immutable" placeholder:"yes|no" help:"Read maxmemory-policy allkeys-lru as allkeys-density, but only in a cluster that was created with this setting. So one config file can serve new clusters, and leave the policy of older ones unchanged."`
	LFULogFactor      int           `name:"lfu-log-factor" group:"memory" default:"10" range:"0 2147483647" conf:"clusterwide" help:"Logarithmic factor of the LFU counter. With a higher value, the counter grows more slowly."`
	LFUDecayTime      int           `name:"lfu-decay-time" group:"memory" default:"1" range:"0 2147483647" conf:"clusterwide" help:"Idle minutes after which a key's LFU counter drops by one. 0 disables decay."`
	ValueCompression  YesNo         `name:"value-compression" group:"memory" default:"no" conf:"shared" placeholder:"yes|no" help:"Compress strings of 1 to 64 KB in memory with LZ4, as they are written. Clients see no difference. cachectl advise estimates the saving. Once it has been on, nodes of 0.4.0 or earlier cannot join."`
	ImportMode        YesNo         `name:"import-mode" group:"memory" default:"no" conf:"shared" placeholder:"yes|no" help:"Suspend expiry and eviction in the whole cluster, while an import applies another server's writes and deletions. Keys stay readable after their TTL, and writes to a full node fail. The cluster counts as degraded meanwhile. cachectl import takes a lease instead, once all nodes are upgraded."`

	AppendOnly               YesNo  `name:"appendonly" group:"persistence" default:"no" conf:"shared,common" placeholder:"yes|no" help:"Keep a journal of all writes in --dir, so that keys survive a restart of the whole cluster. Turning it off deletes the journals; omitting it does not."`
	AppendFsync              string `name:"appendfsync" group:"persistence" default:"everysec" enum:"everysec,always,no" conf:"shared" placeholder:"always|everysec|no" help:"When the journal is synced. A power failure loses no acknowledged write with always, and at most two seconds of them with everysec. With no, the operating system decides."`
	AutoAOFRewritePercentage int    `name:"auto-aof-rewrite-percentage" group:"persistence" default:"100" range:"0 2147483647" conf:"clusterwide" help:"How far obsolete records may grow the journal, in percent of the keys' size, until a compaction has ended. 0 means no automatic compaction."`
	AutoAOFRewriteMinSize    Size   `name:"auto-aof-rewrite-min-size" group:"persistence" default:"64mb" conf:"clusterwide" help:"Size below which the journal is not compacted automatically."`

	Save                   string `name:"save" group:"persistence" default:"" shape:"^([1-9][0-9]* [0-9]+( [1-9][0-9]* [0-9]+)*)?$" conf:"words" placeholder:"'SECONDS CHANGES ...'" help:"Redis's save rules. Any rule counts as appendonly yes, even next to appendonly no. If the file of --dbfilename exists, the rules also say when the node rewrites it."`
	DBFilename             string `name:"dbfilename" group:"persistence" default:"dump.rdb" placeholder:"NAME" help:"The RDB file in --dir to which SAVE and BGSAVE write the whole cluster, if the file exists, or this setting or --save is given. A path is ignored, with a warning."`
	EnableProtectedConfigs string `name:"enable-protected-configs" group:"persistence" default:"no" enum:"no,yes,local" conf:"immutable" help:"Which clients may change dbfilename: none (no), all (yes), or those on this machine (local). If this setting is omitted, all may choose a name that ends in .rdb, and others are ignored."`

	AppendDirname    string `name:"appenddirname" group:"persistence" default:"appendonlydir" conf:"immutable" placeholder:"NAME" help:"The directory in --dir with Redis's append-only files, which a new node without --join loads once."`
	AppendFilename   string `name:"appendfilename" group:"persistence" default:"appendonly.aof" conf:"immutable" placeholder:"NAME" help:"The base name of those files, or the append-only file of Redis 6 in --dir."`
	AOFLoadTruncated YesNo  `name:"aof-load-truncated" group:"persistence" default:"yes" help:"Whether a new node loads Redis's append-only files if the last one ends within a command or transaction. With no, it exits."`

	HashEntries   int  `name:"hash-max-listpack-entries" older:"hash-max-ziplist-entries" group:"encodings" default:"512" range:"0 2147483647" conf:"clusterwide" help:"Maximum number of fields in a hash with the compact encoding, which uses less memory."`
	HashValue     Size `name:"hash-max-listpack-value" older:"hash-max-ziplist-value" group:"encodings" default:"64" range:"0 1gb" conf:"clusterwide" help:"Maximum length of a field or value in a compact hash, in bytes."`
	ListSize      int  `name:"list-max-listpack-size" older:"list-max-ziplist-size" group:"encodings" default:"-2" range:"-2147483648 2147483647" conf:"clusterwide" help:"Maximum number of elements in one chunk of a list. -1 to -5 limit its size instead, to 4, 8, 16, 32 or 64 KB. Lower values act as -5."`
	SetIntset     int  `name:"set-max-intset-entries" group:"encodings" default:"512" range:"0 2147483647" conf:"clusterwide" help:"Maximum number of members in a compact set of integers."`
	SetEntries    int  `name:"set-max-listpack-entries" group:"encodings" default:"128" range:"0 2147483647" conf:"clusterwide" help:"Maximum number of members in any other compact set."`
	SetValue      Size `name:"set-max-listpack-value" group:"encodings" default:"64" range:"0 1gb" conf:"clusterwide" help:"Maximum length of a member of a compact set, in bytes."`
	ZsetEntries   int  `name:"zset-max-listpack-entries" older:"zset-max-ziplist-entries" group:"encodings" default:"128" range:"0 2147483647" conf:"clusterwide" help:"Maximum number of members in a compact sorted set."`
	ZsetValue     Size `name:"zset-max-listpack-value" older:"zset-max-ziplist-value" group:"encodings" default:"64" range:"0 1gb" conf:"clusterwide" help:"Maximum length of a member of a compact sorted set, in bytes."`
	StreamBytes   Size `name:"stream-node-max-bytes" group:"encodings" default:"4096" range:"0 1gb" conf:"clusterwide" help:"Maximum size of one chunk of a stream, in bytes. 0 means no limit."`
	StreamEntries int  `name:"stream-node-max-entries" group:"encodings" default:"100" range:"0 2147483647" conf:"clusterwide" help:"Maximum number of entries in one chunk of a stream. 0 means no limit."`
	IdmpDuration  int  `name:"stream-idmp-duration" group:"encodings" default:"100" range:"1 86400" conf:"clusterwide" help:"Seconds for which a new stream remembers the idempotent IDs of XADD. XCFGSET overrides it."`
	IdmpMaxSize   int  `name:"stream-idmp-maxsize" group:"encodings" default:"100" range:"1 10000" conf:"clusterwide" help:"Maximum number of idempotent IDs that a new stream remembers per producer. XCFGSET overrides it."`
	HLLSparse     Size `name:"hll-sparse-max-bytes" group:"encodings" default:"3000" range:"0 16mb" conf:"clusterwide" help:"Maximum size of a HyperLogLog with the sparse encoding, in bytes."`

	RequirePass          string `name:"requirepass" group:"security" default:"" conf:"secret" placeholder:"PASSWORD" help:"Password of the default user. An empty flag removes it. Prefer --requirepass-file: flags are briefly visible in the process list."`
	RequirePassFile      string `name:"requirepass-file" group:"security" default:"" conf:"immutable,common" placeholder:"FILE" help:"Read the client password from FILE. A running node takes a new password from it if --requirepass-extra-file has the old one, or had the new one."`
	RequirePassExtraFile string `name:"requirepass-extra-file" group:"security" default:"" conf:"immutable" placeholder:"FILE" help:"While FILE exists, accept its password too, so that a password can change without a rejected client."`
	ACLFile              string `name:"aclfile" group:"security" default:"" conf:"immutable" placeholder:"FILE" help:"Read ACL users from FILE. A restart applies the edits of the file, and ACL LOAD replaces all users. A relative path starts at --dir, if that is set."`
	ACLPubsubDefault     string `name:"acl-pubsub-default" group:"security" default:"resetchannels" enum:"allchannels,resetchannels" conf:"clusterwide" help:"Channels that a new ACL user may use: allchannels, or resetchannels for none."`
	ACLLogMaxLen         int    `name:"acllog-max-len" group:"security" default:"128" conf:"clusterwide" help:"Maximum number of entries in ACL LOG."`
	ClusterSecret        string `name:"cluster-secret" group:"security" default:"" conf:"immutable,secret" placeholder:"SECRET" help:"Secret that authenticates nodes to each other and encrypts gossip. Must be the same on all nodes. Prefer --cluster-secret-file."`
	ClusterSecretFile    string `name:"cluster-secret-file" group:"security" default:"" conf:"common" placeholder:"FILE" help:"Read the cluster secret from FILE, and again when it changes. To rotate it, list several, one per line. Nodes that bind a non-loopback address need one, to authenticate each other."`
	ProtectedMode        YesNo  `name:"protected-mode" group:"security" default:"yes" placeholder:"yes|no" help:"Refuse to start on a non-loopback address without a cluster secret."`
	EnableDebug          string `name:"enable-debug-command" group:"security" default:"local" enum:"no,yes,local" conf:"immutable" help:"Which clients may run DEBUG: none (no), all (yes), or those on this machine (local)."`

	TLS
	Sentinel

	MaxClients       int          `name:"maxclients" group:"clients" default:"10000" range:"1 4294967295" help:"Maximum number of client connections."`
	Timeout          Duration     `name:"timeout" group:"clients" default:"0" range:"0 2147483647" unit:"s" help:"Close a client connection after this many idle seconds. 0 disables the timeout."`
	TCPKeepAlive     Duration     `name:"tcp-keepalive" group:"clients" default:"300" range:"0 2147483647" unit:"s" help:"Seconds between TCP keepalive probes to clients. 0 disables them."`
	OutputLimits     OutputLimits `name:"client-output-buffer-limit" group:"clients" default:"normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60" conf:"words" placeholder:"'CLASS HARD SOFT SECONDS'" help:"Disconnect a client whose unread replies reach HARD bytes, or exceed SOFT bytes for SECONDS. CLASS is normal, replica or pubsub. 0 means no limit."`
	BusyAfter        int          `name:"busy-reply-threshold" older:"lua-time-limit" group:"clients" default:"5000" conf:"clusterwide" placeholder:"MS" help:"Milliseconds that a script may run before other requests for its slots get a BUSY error. 0 means never."`
	BatchDelay       Duration     `name:"batch-delay" group:"clients" default:"150us" range:"0s 1ms" help:"How long a thread with many busy clients may wait for further requests, to save CPU time. 0 gives the lowest latency, and also keeps the replies to a pipeline from waiting about 5 ms for each other."`
	TrackedKeys      int          `name:"tracking-table-max-keys" group:"clients" default:"1000000" conf:"clusterwide" help:"Maximum number of keys that a node tracks for CLIENT TRACKING. Above it, the node invalidates some. 0 means no limit."`
	Notify           Events       `name:"notify-keyspace-events" group:"clients" default:"" conf:"shared" placeholder:"LETTERS" help:"Keyspace notifications to publish, such as Ex for expired keys. Give all nodes the same value, or change it with CONFIG SET."`
	QueryBufferLimit Size         `name:"client-query-buffer-limit" group:"clients" default:"1gb" range:"1mb 9223372036854775807" help:"Maximum size of one client's unprocessed input."`
	ProtoMaxBulkLen  Size         `name:"proto-max-bulk-len" group:"clients" default:"512mb" range:"1mb 9223372036854775807" conf:"clusterwide" help:"Maximum size of one command argument."`

	SlowLogSlowerThan              int    `name:"slowlog-log-slower-than" older:"commandlog-execution-slower-than" group:"latency" default:"10000" range:"-1 9223372036854775807" conf:"clusterwide" placeholder:"MICROSECONDS" help:"Record commands that take at least this many microseconds in the slow log. 0 records every command, and -1 none."`
	SlowLogMaxLen                  int    `name:"slowlog-max-len" older:"commandlog-slow-execution-max-len" group:"latency" default:"128" conf:"clusterwide" help:"Maximum number of entries in the slow log."`
	LargeRequestBytes              int    `name:"commandlog-request-larger-than" group:"latency" default:"1048576" range:"-1 9223372036854775807" conf:"clusterwide" placeholder:"BYTES" help:"Record requests of at least this many bytes for COMMANDLOG. -1 records none."`
	LargeRequestMaxLen             int    `name:"commandlog-large-request-max-len" group:"latency" default:"128" conf:"clusterwide" help:"Maximum number of entries in the log of large requests."`
	LargeReplyBytes                int    `name:"commandlog-reply-larger-than" group:"latency" default:"1048576" range:"-1 9223372036854775807" conf:"clusterwide" placeholder:"BYTES" help:"Record commands with a reply of at least this many bytes for COMMANDLOG. -1 records none."`
	LargeReplyMaxLen               int    `name:"commandlog-large-reply-max-len" group:"latency" default:"128" conf:"clusterwide" help:"Maximum number of entries in the log of large replies."`
	LatencyMonitorThreshold        int    `name:"latency-monitor-threshold" group:"latency" default:"0" conf:"clusterwide" placeholder:"MS" help:"Record events that take at least this many milliseconds for the LATENCY command. 0 disables the monitor."`
	LatencyTracking                YesNo  `name:"latency-tracking" group:"latency" default:"yes" conf:"clusterwide" placeholder:"yes|no" help:"Measure command latency, for LATENCY HISTOGRAM, INFO latencystats, the metrics and the dashboard."`
	LatencyTrackingInfoPercentiles string `name:"latency-tracking-info-percentiles" group:"latency" default:"50 99 99.9" shape:"^([0-9.]+( [0-9.]+)*)?$" conf:"clusterwide,words" placeholder:"'P ...'" help:"Percentiles that INFO latencystats reports, each from 0 to 100."`

	ShutdownTimeout Duration `name:"shutdown-timeout" group:"cluster" default:"25" range:"0 2147483647" unit:"s" help:"Seconds that a graceful shutdown waits without progress while other nodes take over this node's data. With 0, it does not wait for replicas to sync."`

	Threads    int    `name:"threads" group:"process" default:"0" range:"0 1024" conf:"immutable" help:"Number of event loops that serve clients. 0 means half the CPUs."`
	LogLevel   string `name:"loglevel" group:"process" default:"notice" enum:"debug,verbose,notice,warning,nothing" help:"Log level: debug, verbose, notice, warning or nothing."`
	LogFormat  string `name:"log-format" group:"process" default:"text" enum:"text,json" conf:"immutable" help:"Log format: text or json."`
	LogFile    string `name:"logfile" group:"process" default:"" conf:"immutable" placeholder:"FILE" help:"Write the log to FILE instead of standard error. A relative path starts at --dir, if that is set. Log rotation needs no signal."`
	PidFile    string `name:"pidfile" group:"process" default:"" conf:"immutable" placeholder:"FILE" help:"Write the process ID to FILE while the node runs. A relative path starts at --dir, if that is set."`
	Supervised string `name:"supervised" group:"process" default:"no" enum:"upstart,systemd,auto,no" conf:"immutable" placeholder:"no|systemd|auto" help:"Notify systemd when the node accepts connections, for a Type=notify service. auto detects whether systemd expects this."`
	Profile    string `name:"cpu-profile" group:"process" default:"" conf:"immutable" placeholder:"FILE" help:"Write a CPU profile of the whole run to FILE, for go tool pprof. %p in the name becomes the client port."`
	File       string `name:"config" group:"process" default:"" conf:"immutable,flagonly,common" placeholder:"FILE" help:"Read settings from FILE, in redis.conf format."`

	RedisPersistence `why:"Persistence uses one journal for each node: see appendonly. RDB files always have the same format."`
	Container

	RedisReplication `why:"The cluster places and syncs replicas automatically."`
	RedisCluster     `why:"Nodes use Raft and their own gossip, not the Redis Cluster protocol."`
	RedisTLS         `why:"Go's TLS library chooses the cipher order and the TLS 1.3 ciphers, has no DHE, and needs no session cache."`
	RedisCommands    `why:"Modules are not supported, and RESTORE always validates its payload."`
	RedisMemory      `why:"Nodes have their own memory management."`
	RedisProcess     `why:"These are fixed, or left to the operating system or service manager."`

	SlotStats YesNo  `name:"cluster-slot-stats-enabled" hidden:"" default:"yes" only:"yes" only-why:"slot statistics are always collected" help:"Always yes."`
	ReplicaOf string `name:"replicaof" older:"slaveof" hidden:"" default:"" only:"" only-why:"a node cannot be the replica of a given server; add a node to a cluster with --join, or follow a Redis server with cachectl import --follow" conf:"immutable,words" help:"Always empty."`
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
	return "ringcache-" + strconv.Itoa(c.Base().Port)
}

// absolute resolves a directory against the working directory, unless that is unknown.
func absolute(dir string) string {
	abs, _ := filepath.Abs(dir)
	return cmp.Or(abs, dir)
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
func (c *Config) BusAddrs() []string {
	return c.addrs(cmp.Or(c.Base().Port, c.AnnouncePort) + BusPortOffset)
}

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
	port := c.Base().Announced
	host := c.AnnounceIP
	for _, b := range c.Bind {
		if host == "" && !isWildcard(b) {
			host = b
		}
	}
	if host == "" {
		addrs, err := interfaces()
		if err != nil {
			return "", fmt.Errorf("cannot list this machine's addresses (set --cluster-announce-ip): %w", err)
		}
		host = bestAddr(addrs)
		// A container may have only loopback. A node with remote peers must fail instead, and be restarted:
		// its network may not be up yet.
		if host == "" && !c.expectsRemotePeers() {
			host = "127.0.0.1"
		}
		if host == "" {
			return "", fmt.Errorf("no address to advertise on this machine: set --cluster-announce-ip")
		}
	}
	return net.JoinHostPort(host, strconv.Itoa(port)), nil
}

// expectsRemotePeers reports whether the settings suggest that the cluster has nodes on other machines.
func (c *Config) expectsRemotePeers() bool {
	for _, addr := range c.Join {
		if host, _, _ := net.SplitHostPort(addr); !isLoopback(host) {
			return true
		}
	}
	return c.ClusterSecret != ""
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
// change.
func (c *Config) Check() error {
	if len(c.Bind) == 0 {
		return fmt.Errorf("--bind needs at least one address")
	}
	for _, host := range c.Bind {
		if !isBareHost(host) {
			return fmt.Errorf("--bind %s: %w", host, errNotBareHost)
		}
	}
	// Only the data directory tells whether a node with drop-in gets a random secret.
	if maySeal := c.DropIn == Yes && len(c.Join) == 0; !maySeal {
		if err := c.CheckProtectedBus(); err != nil {
			return err
		}
	}
	if c.AnnounceIP != "" && !validHost(c.AnnounceIP) {
		return fmt.Errorf("--cluster-announce-ip %s: expected an IP address or a host name", c.AnnounceIP)
	}
	if !isBareHost(c.AnnounceIP) {
		return fmt.Errorf("--cluster-announce-ip %s: %w", c.AnnounceIP, errNotBareHost)
	}
	if err := cmp.Or(c.checkShardPort(), c.checkTLSPort(), c.checkDBFilename()); err != nil {
		return err
	}
	if c.BootstrapExpect > 1 && len(c.Join) == 0 {
		return fmt.Errorf("--bootstrap-expect %d needs --join with the addresses of all nodes, or a DNS name for them", c.BootstrapExpect)
	}
	for _, addr := range c.Join {
		host, port, err := net.SplitHostPort(addr)
		if n, perr := strconv.Atoi(port); err != nil || perr != nil || n < 1 || n > 65535-BusPortOffset || !validHost(host) {
			return fmt.Errorf("--join %s: expected a node's client address as HOST:PORT, such as 127.0.0.1:7000", addr)
		}
	}
	return nil
}

// MultiKeyIsAtomic reports whether commands such as MSET run as transactions, which strict-order implies.
func (c *Config) MultiKeyIsAtomic() bool { return c.AtomicMultiKey == Yes || c.StrictOrder == Yes }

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
