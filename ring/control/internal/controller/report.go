package controller

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/bits"
	"time"

	"github.com/ringcache/ringcache/internal/hostname"
	"github.com/ringcache/ringcache/ring"
)

// SlotSet is a bitmap of slots, with slot 0 in the lowest bit of the first byte. In JSON it is base64.
type SlotSet []byte

// slotSetBytes is the length of a full SlotSet; a shorter one lacks the slots beyond its end.
const slotSetBytes = ring.Slots / 8

// Has reports whether the slot is in the set.
func (s SlotSet) Has(slot uint16) bool {
	return int(slot>>3) < len(s) && s[slot>>3]>>(slot&7)&1 == 1
}

// Add puts the slot into the set, which grows to its full length.
func (s *SlotSet) Add(slot uint16) {
	if len(*s) < slotSetBytes {
		*s = append(*s, make([]byte, slotSetBytes-len(*s))...)
	}
	(*s)[slot>>3] |= 1 << (slot & 7)
}

// Len returns the number of slots in the set.
func (s SlotSet) Len() int {
	n := 0
	for _, b := range s {
		n += bits.OnesCount8(b)
	}
	return n
}

// maxSlotPairs limits how many pairs of slots that share transactions a node reports.
const maxSlotPairs = 1024

// MaxDiskText is the maximum length of Report.Disk in bytes.
const MaxDiskText = 200

var errReport = errors.New("malformed node report")

func (s SlotSet) validate() error {
	if len(s) > slotSetBytes {
		return fmt.Errorf("%w: a set of slots of %d bytes, at most %d", errReport, len(s), slotSetBytes)
	}
	return nil
}

// Report is the status that a node sends with each lease request. The server fills it in (Config.Report), except for
// Disk, SlowDisk, Replicas, Settings, NodeFlags, Demoted, MayExit, Epoch, Released, Refused, Links and ClockOffset.
type Report struct {
	PID         int     `json:"pid"`
	Keys        int64   `json:"keys"`         // keys in primary slots
	MemoryBytes int64   `json:"memory_bytes"` // memory used by keys
	OpsPerSec   int64   `json:"ops_per_sec"`
	NonEmpty    SlotSet `json:"non_empty,omitempty"` // slots that hold at least one key here

	// SyncBytes is what the node's full syncs have sent on its current streams, except for abandoned ones.
	SyncBytes int64 `json:"sync_bytes,omitempty"`

	Operations Operations `json:"operations,omitzero"`

	// Synced lists, per replica, this node's primary slots on which the replica has caught up. Writes wait for these
	// replicas from now until Config.OnReportAcked confirms a report that omits them. An entry counts only if
	// Incarnations has the same incarnation for the replica as the map. Behind lists the replicas that the map has in
	// sync, but that are lagging or unreachable.
	Synced       map[ring.NodeID]SlotSet `json:"synced,omitempty"`
	Incarnations map[ring.NodeID]uint64  `json:"incarnations,omitempty"`
	Behind       map[ring.NodeID]SlotSet `json:"behind,omitempty"`
	// Unconfirmed holds the replicas that lag, do not answer, or have unverified slots. They may be in sync, but no
	// other copy is discarded on their account. The report is about the map at CopiesEpoch.
	Unconfirmed map[ring.NodeID]bool `json:"unconfirmed,omitempty"`
	// Backlogs holds the replicas that could catch up after a restart, if they load their journal.
	Backlogs map[ring.NodeID]bool `json:"backlogs,omitempty"`

	// Suspects lists the peers to which the server's traffic lags or fails, so that the control plane probes them.
	Suspects []ring.NodeID `json:"-"`
	// Links has the state of the link to each peer that this node probes; see linkprobe.go.
	Links map[ring.NodeID]LinkState `json:"links,omitempty"`

	Version string `json:"version,omitempty"` // of the program; empty from versions before 0.3.0

	Hostname string `json:"hostname,omitempty"` // announced to clients; nodes never dial it
	Machine  string `json:"machine,omitempty"`  // the failure domain below the zone; empty from versions before 0.5.0

	HasJoin bool `json:"has_join,omitempty"` // the node was started with --join; see invite.go

	AcksPrimary bool `json:"acks_primary,omitempty"` // the node acknowledges writes before replicas have them

	Disk string `json:"disk,omitempty"` // why the data directory cannot be written, or ""
	// SlowDisk means that synced writes to the data directory succeed, but have been slow for a while.
	SlowDisk bool `json:"slow_disk,omitempty"`

	Journal JournalReport `json:"journal,omitzero"`
	// NoAppendOnly means that the node was started with an explicit appendonly no, which Settings omits as a default.
	NoAppendOnly bool `json:"no_appendonly,omitempty"`
	// AppendOnlyByRules means that only save rules have put appendonly into Settings.
	AppendOnlyByRules bool `json:"appendonly_by_rules,omitempty"`

	MemoryLimit int64 `json:"memory_limit,omitempty"` // bytes that keys may use; 0 means no limit
	// MemoryCeiling is the bytes of keys beyond which the process would be killed, or 0 if that is unknown.
	MemoryCeiling int64 `json:"memory_ceiling,omitempty"`
	// EvictsAnyKey means that maxmemory-policy is one of allkeys-*. It is nil from older versions.
	EvictsAnyKey *bool `json:"evicts_any_key,omitempty"`

	// Meetings lists the slot pairs that share transactions whose first slot is on this node.
	Meetings []ring.Meeting `json:"meetings,omitempty"`

	Replicas *int `json:"replicas,omitempty"` // the --replicas flag; nil from older versions

	NodeFlags map[string]string `json:"node_flags,omitempty"` // non-default flags that SetOverrides can override

	Settings map[string]string `json:"settings,omitempty"` // this node's flags for cluster-wide settings
	Open     bool              `json:"open,omitempty"`     // remote clients can connect without a password
	OpenBus  bool              `json:"open_bus,omitempty"` // clients need a password, but the bus does not

	// UserEditsPending means that the node has started with users or a requirepass that the cluster has not applied.
	UserEditsPending bool `json:"user_edits_pending,omitempty"`

	// PasswordTag is equal on nodes with the same requirepass, and "none" without one. It is "" if ACL defines the
	// default user instead, and from older versions. It must not be logged or put into a view.
	PasswordTag string `json:"password_tag,omitempty"`
	// IgnoresPassword means that the node needs no password, although a variable such as REDIS_PASSWORD gives one.
	IgnoresPassword bool `json:"ignores_password,omitempty"`
	// ClockOffset is how far the node's wall clock is at least ahead of the leader's, or behind it if negative.
	ClockOffset time.Duration `json:"clock_offset,omitempty"`

	Bus BusState `json:"bus,omitzero"`

	ShardPort int `json:"shard_port,omitempty"` // client port that serves only this node's keys, or 0
	// ShardPortAssumed means that ShardPort is a default, which a firewall may block; see shardport.go.
	ShardPortAssumed bool `json:"-"`

	TLSPorts TLSPorts `json:"tls_ports,omitzero"`
	Sentinel Sentinel `json:"sentinel,omitzero"`

	Leaving bool `json:"leaving,omitempty"` // the node is shutting down, and its slots should be handed off
	// Demoted means that Plane.Failover has moved the primary slots off this process.
	Demoted bool `json:"relieved,omitempty"`

	// Warming says that the node does not know the subscriptions of all other nodes yet. As a primary it would drop
	// keyspace events, so no slot is handed over to it.
	Warming bool `json:"warming,omitempty"`

	MayExit bool `json:"may_end,omitempty"` // a leader has allowed the node to exit

	// Numbers holds the server's per-replica sequence numbers. They are only passed back to Config.OnReportAcked.
	Numbers map[ring.NodeID]uint64 `json:"-"`

	// CopiesEpoch is at most the epoch of the map that Synced and Behind refer to. It defaults to Epoch.
	CopiesEpoch uint64 `json:"copies_epoch"`

	Epoch    uint64  `json:"epoch"`              // epoch of this node's map
	Released SlotSet `json:"released,omitempty"` // handoffs ready to complete; see Plane.ReplyToHandoffs
	Refused  SlotSet `json:"refused,omitempty"`  // handoffs refused because the slots now have keys
}

// ValidateReport returns an error if a report exceeds its limits.
func ValidateReport(r *Report) error {
	if max(len(r.Synced), len(r.Behind), len(r.Incarnations), len(r.Unconfirmed), len(r.Backlogs)) > ring.MaxNodes {
		return fmt.Errorf("%w: more than %d nodes", errReport, ring.MaxNodes)
	}
	if len(r.Meetings) > maxSlotPairs {
		return fmt.Errorf("%w: %d slot pairs", errReport, len(r.Meetings))
	}
	if r.Replicas != nil && (*r.Replicas < 0 || *r.Replicas > ring.MaxReplicas) {
		return fmt.Errorf("%w: %d replicas", errReport, *r.Replicas)
	}
	if err := errors.Join(validateFlags(r.Settings), validateFlags(r.NodeFlags), hostname.Check(r.Hostname), checkMachine(r.Machine)); err != nil {
		return fmt.Errorf("%w: %w", errReport, err)
	}
	if r.SyncBytes < 0 {
		return fmt.Errorf("%w: %d bytes of full syncs", errReport, r.SyncBytes)
	}
	if len(r.Disk) > MaxDiskText {
		return fmt.Errorf("%w: disk error of %d bytes", errReport, len(r.Disk))
	}
	if !ValidTLSPorts(r.TLSPorts) {
		return fmt.Errorf("%w: TLS ports %v", errReport, r.TLSPorts)
	}
	if len(r.PasswordTag) > maxPasswordTag {
		return fmt.Errorf("%w: password tag of %d bytes", errReport, len(r.PasswordTag))
	}
	if r.ShardPort != 0 && !ValidPort(r.ShardPort) {
		return fmt.Errorf("%w: port %d", errReport, r.ShardPort)
	}
	err := errors.Join(r.NonEmpty.validate(), r.Released.validate(), r.Refused.validate(), r.Journal.validate(), validateLinks(r.Links))
	for _, sets := range []map[ring.NodeID]SlotSet{r.Synced, r.Behind} {
		for _, s := range sets {
			err = errors.Join(err, s.validate())
		}
	}
	return err
}

// ReportChanged reports whether r differs from before in more than Keys, MemoryBytes and OpsPerSec. A report that
// requests slot changes always counts as changed.
func ReportChanged(r *Report, before *Report) bool {
	requestsSlotChanges := len(r.Synced)+len(r.Behind)+len(r.Released)+len(r.Refused) > 0
	sameState := sameCopies(r, before) && sameHealth(r, before) && sameLifecycle(r, before)
	sameSetup := sameEndpoints(r, before) && sameSettings(r, before) && sameAccess(r, before)
	return requestsSlotChanges || !sameState || !sameSetup
}

func sameCopies(a, b *Report) bool {
	epochs := a.Epoch == b.Epoch && a.CopiesEpoch == b.CopiesEpoch
	streams := maps.Equal(a.Unconfirmed, b.Unconfirmed) && maps.Equal(a.Backlogs, b.Backlogs)
	progress := a.SyncBytes == b.SyncBytes && a.Operations == b.Operations
	return epochs && streams && progress && bytes.Equal(a.NonEmpty, b.NonEmpty)
}

func sameHealth(a, b *Report) bool {
	disk := a.Disk == b.Disk && a.SlowDisk == b.SlowDisk && a.Journal == b.Journal
	network := a.Bus == b.Bus && maps.Equal(a.Links, b.Links)
	return disk && network && a.ClockOffset == b.ClockOffset
}

func sameLifecycle(a, b *Report) bool {
	start := a.PID == b.PID && a.Warming == b.Warming
	shutdown := a.Leaving == b.Leaving && a.Demoted == b.Demoted && a.MayExit == b.MayExit
	return start && shutdown
}

func sameEndpoints(a, b *Report) bool {
	ports := a.ShardPort == b.ShardPort && a.TLSPorts == b.TLSPorts && a.Sentinel == b.Sentinel
	return ports && a.Hostname == b.Hostname
}

func sameSettings(a, b *Report) bool {
	replicas := (a.Replicas == nil) == (b.Replicas == nil) && (a.Replicas == nil || *a.Replicas == *b.Replicas)
	flags := maps.Equal(a.Settings, b.Settings) && maps.Equal(a.NodeFlags, b.NodeFlags)
	appendOnly := a.NoAppendOnly == b.NoAppendOnly && a.AppendOnlyByRules == b.AppendOnlyByRules
	return replicas && flags && appendOnly && a.MemoryLimit == b.MemoryLimit
}

func sameAccess(a, b *Report) bool {
	exposure := a.Open == b.Open && a.OpenBus == b.OpenBus
	password := a.PasswordTag == b.PasswordTag && a.IgnoresPassword == b.IgnoresPassword
	return exposure && password && a.UserEditsPending == b.UserEditsPending
}

// NodeState is a node's health as the leader sees it.
type NodeState string

// The states of a node.
const (
	StateUp       NodeState = "up"
	StateSuspect  NodeState = "suspect"  // missed renewals or failed in gossip; its lease may still be valid
	StateDown     NodeState = "down"     // its lease has expired
	StateDraining NodeState = "draining" // up, and being emptied
	StateStandby  NodeState = "standby"  // up, with weight 0
	StateUnknown  NodeState = "unknown"  // no leader is reachable; see View.NoQuorumSince
)

// Serving reports whether a node in this state serves requests.
func (s NodeState) Serving() bool { return s == StateUp || s == StateDraining || s == StateStandby }

// NodeView is one node's status in a View.
type NodeView struct {
	State        NodeState `json:"state"`
	PID          int       `json:"pid"`
	Keys         int64     `json:"keys"`
	MemoryBytes  int64     `json:"memory_bytes"`
	OpsPerSec    int64     `json:"ops_per_sec"`
	PrimarySlots int       `json:"primary_slots"`
	ReplicaSlots int       `json:"replica_slots"`
	SyncBytes    int64     `json:"sync_bytes,omitempty"` // see Report

	Operations Operations `json:"operations,omitzero"` // from the node's latest report

	// Leaving means that the node is shutting down. ToHandOver counts a leaving or draining node's primary slots that
	// another node could take over. At 0, only slots without a successor remain.
	Leaving    bool `json:"leaving,omitempty"`
	ToHandOver int  `json:"to_hand_over,omitempty"`

	Disk    string `json:"disk,omitempty"`     // a problem with the node's disk, if any
	Open    bool   `json:"open,omitempty"`     // remote clients can connect without a password
	OpenBus bool   `json:"open_bus,omitempty"` // clients need a password, but the bus does not
	// SlowDisk is Report.SlowDisk.
	SlowDisk bool `json:"slow_disk,omitempty"`
	// ShardPort is Report.ShardPort. A new leader keeps the previous value until the node reports.
	ShardPort int `json:"shard_port,omitempty"`

	// UserEditsPending means that the node has started with users or a requirepass that the cluster has not applied.
	UserEditsPending bool `json:"user_edits_pending,omitempty"`

	// PasswordGroup is equal on nodes with the same requirepass, and negative without one. 0 means unknown or unused.
	PasswordGroup int `json:"password_group,omitempty"`

	IgnoresPassword bool `json:"ignores_password,omitempty"` // see Report

	ClockOffset time.Duration `json:"clock_offset,omitempty"` // see Report

	Bus BusState `json:"bus,omitzero"`

	// Failures counts recent failures, and Probation means that the node gets no slots back yet; see
	// probation.go.
	Failures  int  `json:"lapses,omitempty"`
	Probation bool `json:"probation,omitempty"`

	// Degraded means that the node is drained because of bad links, and Degradations counts how often it has been
	// recently; see degraded.go. A new leader inherits both.
	Degraded     bool `json:"degraded,omitempty"`
	Degradations int  `json:"degradations,omitempty"`
	// Cut means that the node is degraded, and has no working link to some live node.
	Cut bool `json:"cut,omitempty"`

	// Gaining means that the node is getting its share of primaries in several steps. A new leader inherits it.
	Gaining bool `json:"gaining,omitempty"`

	// Owed means that the node is missing or lacks slots, and will get its share automatically.
	Owed bool `json:"owed,omitempty"`

	Level int `json:"level,omitempty"` // last known protocol level; 0 if the leader predates levels

	// Leaders before version 0.3.0 leave the fields below empty.

	Version     string `json:"version,omitempty"`      // last known Report.Version
	Hostname    string `json:"hostname,omitempty"`     // last known Report.Hostname
	AcksPrimary bool   `json:"acks_primary,omitempty"` // last known Report.AcksPrimary
	Voter       bool   `json:"voter,omitempty"`
	Underloaded bool   `json:"underloaded,omitempty"` // has far fewer primary slots or copies than its share
	Outage      Outage `json:"outage,omitzero"`

	Journal JournalStatus `json:"journal,omitzero"` // from the node's latest report

	TLSPorts TLSPorts `json:"tls_ports,omitzero"` // last known Report.TLSPorts
	Sentinel Sentinel `json:"sentinel,omitzero"`  // see sentinel.go

	HasJoin bool `json:"has_join,omitempty"` // last known Report.HasJoin

	Machine string `json:"machine,omitempty"` // last known Report.Machine

	// ReplacedBy is the node that has taken the place of this dead one; see replacement.go.
	ReplacedBy ring.NodeID `json:"replaced_by,omitempty"`
	// Joined is when the node joined, in Unix ms. It is 0 if unknown, and once the node counts as a replacement.
	Joined int64 `json:"joined,omitempty"`
	// New means that the node was added to a cluster with keys, and has yet to get its share. A new leader inherits it.
	New bool `json:"new,omitempty"`
}

// Outage describes a period in which a node does not report to the leader. A new leader inherits it.
type Outage struct {
	Since      int64 `json:"since"`                // Unix ms of the last contact
	Incomplete bool  `json:"incomplete,omitempty"` // an earlier leader may have given up slots that View.Loss omits
}

// Loss is the latest incident in which slots restarted empty. A new leader inherits it.
type Loss struct {
	At    int64 `json:"at"` // Unix ms
	Slots int   `json:"slots"`
}

// TLSPorts are the ports at which a node accepts TLS clients; 0 means none.
type TLSPorts struct {
	Port      int  `json:"port,omitempty"`
	ShardPort int  `json:"shard_port,omitempty"`
	Only      bool `json:"only,omitempty"` // the plain ports are closed
}

// ValidTLSPorts reports whether each port is valid or 0.
func ValidTLSPorts(p TLSPorts) bool {
	return (p.Port == 0 || ValidPort(p.Port)) && (p.ShardPort == 0 || ValidPort(p.ShardPort))
}

// ValidPort reports whether port is a TCP port.
func ValidPort(port int) bool { return port > 0 && port <= 65535 }
