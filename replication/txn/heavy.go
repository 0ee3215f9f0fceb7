package txn

// heavyBytes is the size of commands and results from which a transaction is heavy.
const heavyBytes = 1 << 20

// Weighed is a [Work] that knows when the results of its steps may take long to process, however short they are.
type Weighed interface{ Heavy() bool }

// heavySet holds the current attempts of heavy transactions.
type heavySet struct{ smallMap[ID, struct{}] }

// HasHeavyWork reports whether even a short message may cause a slow call of a [Work]: this node coordinates a
// transaction with long commands or results, or one that says so.
func (sm *StateMachine) HasHeavyWork() bool { return sm.heavy.len() > 0 }

// weigh adds to the size of a transaction, and records whether it is heavy.
func (h *heavySet) weigh(r *coordinator, bytes int) {
	r.bytes += bytes
	if w, ok := r.work.(Weighed); ok && w.Heavy() || r.bytes >= heavyBytes {
		h.put(r.id, struct{}{})
	}
}
