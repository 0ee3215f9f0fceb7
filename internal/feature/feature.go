// Package feature lists the protocol levels, by which the nodes of a cluster agree on what they may send each other.
//
// Each node reports [Current] when it renews its lease, and the leader announces the lowest level of all members. Code
// compares that cluster level with a constant of this package before it uses a new frame, call or encoding. A rolling
// upgrade therefore enables a feature once the last node has been upgraded.
//
// The setting preserve-downgrade caps the cluster level at that of an earlier release. So whatever such a release could
// not read from a data directory needs a level too.
//
// The package imports nothing. A level never changes its meaning once a commit speaks it, released or not. So a new
// feature takes a new level, even if no release speaks the current one yet.
package feature

// Current is the highest level that this version speaks. It also speaks all lower levels.
const Current = 22

// Each constant is the lowest level at which every node supports the feature.
const (
	// Baseline is the level of nodes that report none: those of commit 36bd108.
	Baseline = 1

	// DuplicateNodeReply: a lease reply can say that another process has the same node ID. Older nodes get an error.
	DuplicateNodeReply = 2
	// RemoteEviction: a replica that is out of memory can ask a primary to evict keys.
	RemoteEviction = 2
	// OrderedOffload: a forwarding node keeps a client's later requests from overtaking one that the primary has
	// offloaded. It sends nothing behind such a write, and does not retry a read that a later write has overtaken.
	OrderedOffload = 2

	// ReplicaCount: the cluster map holds the number of replicas.
	ReplicaCount = 3

	// FramePieces: a long frame on a proxy link can be sent in pieces.
	FramePieces = 4

	// ForwardedMulti: MULTI blocks, and the requests behind WATCH, can be forwarded.
	ForwardedMulti = 5

	// Transactions: nodes take part in cross-node transactions, and replicas keep prepare records.
	Transactions = 6
	// Scripts: nodes run scripts, and exchange scripts and functions.
	Scripts = 6
	// PassiveWaiters: a blocking command can wait for keys on several nodes.
	PassiveWaiters = 6
	// PreSentValues: a long argument can be sent to the replicas ahead of its write, while the client waits.
	PreSentValues = 6

	// ClientLookup: a primary can ask a forwarding node which client sent a request.
	ClientLookup = 7

	// Broker: nodes exchange subscriptions and events.
	Broker = 8
	// ClusterSettings: the cluster map holds settings.
	ClusterSettings = 8

	// PipelinedGroups: consecutive commands of a pipeline can run as one transaction.
	PipelinedGroups = 9

	// SettingOverrides: the cluster map can override the flags of nodes.
	SettingOverrides = 10

	// ResolvedStreamIDs: a primary tells the forwarding node which IDs "$" stands for in a blocked XREAD.
	ResolvedStreamIDs = 11

	// StepCaller: a step of a cross-node transaction can carry the client's flags, such as NO-TOUCH.
	StepCaller = 12

	// Catalog: Raft holds a catalogue of settings, users and functions.
	Catalog = 13
	// Users: a forwarded script carries its ACL user.
	Users = 13

	// OneRound: one message can lock, run and prepare a participant's share of a transaction.
	OneRound = 14
	// AtomicMultiKey: a forwarded command such as MSET can ask to run as a transaction.
	AtomicMultiKey = 14

	// Redis8: nodes know the commands, options and DUMP payloads of Redis 8 and Valkey 9, and MIGRATE.
	Redis8 = 15
	// ImportMode: nodes suspend expiry and eviction while the setting import-mode is on.
	ImportMode = 15

	// Journal: nodes can keep their slots on disk, acknowledge what is synced, and take part in a backup.
	Journal = 16

	// ObservedLoad: a restarted node can ask another for the load that it has recorded of the members.
	ObservedLoad = 17
	// LeaseProbe: a node can ask for another's lease and incarnation without its cluster map.
	LeaseProbe = 17
	// PartialFailures: primaries keep a silent replica in sync until it misses a write, and report it as unconfirmed.
	// Nodes probe their links, and a persistent cluster stops without dismantling itself.
	PartialFailures = 17
	// ImportLeases: nodes honor the leases of imports, and a forwarded request or a step can be an importer's.
	ImportLeases = 17
	// JournalBackpressure: a replica whose journal is short of space, or whose backup stream lags, can
	// ask its primaries to hold writes.
	JournalBackpressure = 17
	// FileEdits: the catalogue records the lines of ACL files, and nodes apply only the edits of those lines.
	FileEdits = 17

	// Batches: one request can carry several commands of a pipeline, a transaction can name its coordinator, and a
	// cross-node group commit can contain reads and scripts.
	Batches = 18

	// DensityEviction: nodes know the policies that evict by hit density, and their access metadata.
	DensityEviction = 19
	// AccessHints: primaries tell their replicas which keys are read.
	AccessHints = 19

	// ValueTypes: nodes know JSON documents and Bloom filters, and a transaction can check a write before it runs.
	ValueTypes = 20

	// DiskQuery: a leader whose disk stalls can ask the voters whether theirs are faster.
	DiskQuery = 21
	// ChannelLocks: a node can lock the slots of other nodes' channels, and publish to them itself.
	ChannelLocks = 21
	// ValueCompression: nodes follow the setting value-compression, so that a replica fits where its primary does.
	ValueCompression = 21
	// JournalCompression: nodes can load a journal with compressed blocks. No other node reads a journal, so only
	// preserve-downgrade prevents them.
	JournalCompression = 21

	// MixedTimeouts: members can have different node timeouts, whose range the cluster map holds.
	MixedTimeouts = 22
)

// OfRelease returns the level of a release that preserve-downgrade can name, or 0 for any other text.
func OfRelease(version string) int {
	switch version {
	case "0.3.0":
		return Journal
	case "0.4.0":
		return ValueTypes
	}
	return 0
}
