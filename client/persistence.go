package client

// Persistence holds the cluster's settings for persistence.
type Persistence struct {
	AppendOnly  bool   `json:"appendonly"`
	AppendFsync string `json:"appendfsync"` // "always", "everysec" or "no"

	// Pending says why a node's flag appendonly yes has no effect, and what to do. Otherwise it is empty.
	Pending string `json:"pending,omitempty"`
	// Rollout means that the flag only waits for a rolling upgrade or restart to end.
	Rollout bool `json:"rollout,omitempty"`
}

// The values of JournalStatus.State. It is empty for a node without a journal.
const (
	JournalLoading  = "loading"  // the node has restarted, and reads its journal
	JournalLoaded   = "loaded"   // it has done so, and waits until the cluster has decided which copies to serve
	JournalStarting = "starting" // the node writes its first snapshot; its keys are not on disk yet
	JournalOK       = "ok"
	JournalFailed   = "failed" // the disk is full, has failed or hangs, so the node accepts no new data
)

// JournalStatus describes the journal in which a node keeps its keys on disk.
type JournalStatus struct {
	State   string `json:"state"`
	Percent int    `json:"percent,omitempty"` // progress of JournalLoading
	Problem string `json:"problem,omitempty"` // the cause of JournalFailed, or the damage of a JournalLoaded journal
	Intact  bool   `json:"intact,omitempty"`  // in JournalFailed: the disk is full, but no write is missing
}

// Complete reports whether the journal has all of a running node's writes.
func (j JournalStatus) Complete() bool { return j.State == JournalOK || j.Intact }

// Restoring reports whether the node has restarted, and does not serve the slots of its journal yet.
func (j JournalStatus) Restoring() bool { return j.State == JournalLoading || j.State == JournalLoaded }

// WaitingSlots describes the slots that are not served until a node with their data returns or restores them.
type WaitingSlots struct {
	Slots  int    `json:"slots"`
	Ranges string `json:"ranges"` // the first of them, like "0-5,9-9,..."
	Reason string `json:"reason"` // one line for people: what they wait for, and what to do
	// Stuck counts those that have no good copy on a running node. They wait until one starts, or for Conn.Recover.
	Stuck int `json:"stuck,omitempty"`
}

// Journals returns the number of live nodes whose journal is in the given state.
func (s *Status) Journals(state string) (n int) {
	for i := range s.Nodes {
		if node := &s.Nodes[i]; node.Alive() && node.Journal.State == state {
			n++
		}
	}
	return n
}

// journalsSettled reports whether no slot waits for a journal, and all requested journals of live nodes work.
func (s *Status) journalsSettled() bool {
	if s.Persistence.Pending != "" && !s.Persistence.Rollout {
		return false
	}
	return s.Waiting.Slots == 0 && s.Journals(JournalOK)+s.Journals("") == s.Alive()
}
