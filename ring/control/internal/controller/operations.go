package controller

// Progress says how far a node is with its part of a long operation, in bytes. It is zero if the node has no part.
type Progress struct {
	Done  int64 `json:"done,omitempty"`
	Total int64 `json:"total,omitempty"` // 0 if unknown
	Rate  int64 `json:"rate,omitempty"`  // per second
}

// Operations has the progress of a node's long operations. They are for operators, and no decision depends on them.
type Operations struct {
	Sync     Progress `json:"sync,omitzero"`     // full syncs of its primary slots
	CatchUp  Progress `json:"catch_up,omitzero"` // backlogs that it sends to replicas which have returned
	Load     Progress `json:"load,omitzero"`     // reading its journal
	Snapshot Progress `json:"snapshot,omitzero"` // the first snapshot of its journal, or a requested one
	Save     Progress `json:"save,omitzero"`     // the step SaveStep of writing an RDB file
	SaveStep int      `json:"save_step,omitempty"`

	Rebalance uint64 `json:"rebalance,omitempty"` // the running rebalance, since whose start Sync counts; or 0
}

// maxProgressBytes limits a node's figures, so that their sum over all nodes cannot overflow.
const maxProgressBytes = 1 << 48

// clipped returns o within the limits of a view.
func (o Operations) clipped() Operations {
	for _, p := range [...]*Progress{&o.Sync, &o.CatchUp, &o.Load, &o.Snapshot, &o.Save} {
		for _, n := range [...]*int64{&p.Done, &p.Total, &p.Rate} {
			*n = min(max(*n, 0), maxProgressBytes)
		}
	}
	return o
}
