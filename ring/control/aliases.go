package control

import (
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// The public names of the controller. An exported field or method of one of these types is public too.

// BusState is a node's step in the rotations of the cluster secret, the CA and tls-cluster. Its fields are those of
// client.BusStatus. Lists are separated by spaces, which keeps the type comparable.
type BusState = controller.BusState

// Liveness is what the leader knows of one node.
type Liveness = controller.Liveness

// State is the controller's complete input.
type State = controller.State

// VoterOp is a kind of Raft membership change.
type VoterOp = controller.VoterOp

// VoterChange is a single-server Raft membership change.
type VoterChange = controller.VoterChange

// Decision is what the leader should do now. The zero value means nothing.
type Decision = controller.Decision

// Handover summarizes what happens to a node's primary slots.
type Handover = controller.Handover

// JournalState is the state of a node's journal, which keeps its slots on disk.
type JournalState = controller.JournalState

// JournalStatus describes a node's journal to operators.
type JournalStatus = controller.JournalStatus

// Operations has the progress of a node's long operations.
type Operations = controller.Operations

// Progress says how far a node is with its part of a long operation.
type Progress = controller.Progress

// JournalReport is what a node tells the leader about its journal.
type JournalReport = controller.JournalReport

// Offer lists the slots that a restarted node has loaded from its journal. It is immutable.
type Offer = controller.Offer

// SlotOffer is the version of a slot that a node has loaded.
type SlotOffer = controller.SlotOffer

// LinkState is what a node's probes say about a peer.
type LinkState = controller.LinkState

// BadLink is a link between two live nodes that is slow, cut or rejected in at least one direction. A is less than B.
type BadLink = controller.BadLink

// Override is a value that replaces the flags of all nodes.
type Override = controller.Override

// Recovery describes how a cluster continues without its unreachable nodes.
type Recovery = controller.Recovery

// RecoveryNode is one node of the old cluster.
type RecoveryNode = controller.RecoveryNode

// SlotSet is a bitmap of slots, with slot 0 in the lowest bit of the first byte. In JSON it is base64.
type SlotSet = controller.SlotSet

// Report is the status that a node sends with each lease request. The server fills it in (Config.Report), except for
// Disk, Replicas, Settings, NodeFlags, Demoted, MayExit, Epoch, Released, Refused and Links.
type Report = controller.Report

// NodeState is a node's health as the leader sees it.
type NodeState = controller.NodeState

// NodeView is one node's status in a View.
type NodeView = controller.NodeView

// Outage describes a period in which a node does not report to the leader. A new leader inherits it.
type Outage = controller.Outage

// Loss is the latest incident in which slots restarted empty. A new leader inherits it.
type Loss = controller.Loss

// TLSPorts are the ports at which a node accepts TLS clients; 0 means none.
type TLSPorts = controller.TLSPorts

// BucketSet is a set of buckets.
type BucketSet = controller.BucketSet

// Sentinel describes a node that has a sentinel port. It is zero for any other.
type Sentinel = controller.Sentinel

// View is the immutable cluster status that the leader sends with leases. Nodes covers the whole map at Epoch.
type View = controller.View

// Waiting describes the slots that are not served because only restarted or silent nodes have their data.
type Waiting = controller.Waiting

// The constants of these types, and their limits.
const (
	AddVoter              = controller.AddVoter
	AddNonvoter           = controller.AddNonvoter
	DemoteVoter           = controller.DemoteVoter
	RemoveServer          = controller.RemoveServer
	JournalLoading        = controller.JournalLoading
	JournalLoaded         = controller.JournalLoaded
	JournalOff            = controller.JournalOff
	JournalStarting       = controller.JournalStarting
	JournalOK             = controller.JournalOK
	JournalFailed         = controller.JournalFailed
	LinkGood              = controller.LinkGood
	LinkSlow              = controller.LinkSlow
	LinkCut               = controller.LinkCut
	LinkRejected          = controller.LinkRejected
	MaxOfferIncarnations  = controller.MaxOfferIncarnations
	StateUp               = controller.StateUp
	StateSuspect          = controller.StateSuspect
	StateDown             = controller.StateDown
	StateDraining         = controller.StateDraining
	StateStandby          = controller.StateStandby
	StateUnknown          = controller.StateUnknown
	SentinelBuckets       = controller.SentinelBuckets
	DefaultLostSlotsAfter = controller.DefaultLostSlotsAfter
)

// Decide computes the leader's next actions. It is a pure function.
func Decide(s State) Decision {
	return controller.Decide(s)
}

// StartTime returns when the process of node n started, by that node's clock. Version 0.1.0 does not record it.
func StartTime(n *ring.Node) time.Time {
	return controller.StartTime(n)
}

// AppendSlotOffer appends the next slot to [Offer].Slots.
func AppendSlotOffer(dst []byte, o SlotOffer) []byte {
	return controller.AppendSlotOffer(dst, o)
}

// OverrideIn returns the override of a setting in m, or the zero Override if there is none.
func OverrideIn(m *ring.Map, name string) Override {
	return controller.OverrideIn(m, name)
}

// RollbackEpoch returns the last epoch that restored slots from journals which may lack acknowledged writes, or 0.
func RollbackEpoch(m *ring.Map) uint64 {
	return controller.RollbackEpoch(m)
}

// LastBypass describes the last restore that may have lost even synced writes, because it went on without a silent
// member, or with a damaged or outdated copy. It is zero if there was none.
func LastBypass(m *ring.Map) Loss {
	return controller.LastBypass(m)
}

// JournalSuperseded reports whether a node that m admits may replace or delete the journal that these incarnations have
// used. Otherwise the cluster has gone on without that journal, which may have writes that no other copy has.
func JournalSuperseded(m *ring.Map, incarnations []uint64) bool {
	return controller.JournalSuperseded(m, incarnations)
}

// JournalBypassed reports whether m lists the journal of a running process as bypassed.
func JournalBypassed(m *ring.Map, incarnation uint64) bool {
	return controller.JournalBypassed(m, incarnation)
}
