package request

import "testing"

// Nodes of 0.2.0 compare these replies byte for byte, so rewording one breaks rolling upgrades.
func TestWireTextsAreUnchanged(t *testing.T) {
	for got, want := range map[string]string{
		ErrLostWrite:   "ERR the node that owns this key failed before it answered: the write may or may not have been done",
		ErrLostReply:   "ERR the write has been done, but its reply was too long to be kept",
		ErrNoMemoryYet: "OOM the request does not fit into the free memory of its key's primary at the moment",
		ErrLostRead:    "ERR the node that owns this key failed before it answered, and a later write of the same client may have been done",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
