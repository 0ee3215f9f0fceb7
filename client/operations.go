package client

// The values of Operation.Kind. Later versions may add others.
const (
	// At most one of these five runs. It covers all full syncs of the cluster, and is named after the first cause that
	// applies.
	OperationRebalance = "rebalance"
	OperationHandoff   = "handoff" // a node shuts down gracefully
	OperationDrain     = "drain"
	OperationRepair    = "repair" // a node is down
	OperationFullSync  = "full-sync"

	OperationCatchUp  = "catch-up" // replicas that have returned receive the writes that they missed
	OperationLoad     = "load"     // a node reads its journal
	OperationSnapshot = "snapshot" // nodes write their journals' first snapshots, or those that a command has requested
	OperationSave     = "save"     // a node writes an RDB file
)

// Operation is a running operation whose duration depends on the size of the data.
type Operation struct {
	Kind string `json:"kind"`
	Node string `json:"node,omitempty"` // address of the node, for OperationLoad and OperationSave
	Name string `json:"name"`           // for people, like "journal load on 10.0.0.1:7000"
	Progress
}

// Progress says how far an operation is. A field is 0 if it is unknown.
type Progress struct {
	BytesDone   int64  `json:"bytes_done"`
	Bytes       int64  `json:"bytes"`
	BytesPerSec int64  `json:"bytes_per_sec"` // the recent rate
	SecondsLeft int64  `json:"seconds_left"`
	Text        string `json:"text"` // the same for people, like "1.2GB of 2GB, 110MB/s, 8s left"
}
