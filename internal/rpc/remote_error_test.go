package rpc

import "testing"

func TestRemoteErrorHidesPrefixOfOlderNodes(t *testing.T) {
	for sent, want := range map[string]string{
		"control: the leader has no quorum": "the leader has no quorum",
		"ring: the node still holds slots":  "the node still holds slots",
		"rebalance: none is under way":      "rebalance: none is under way",
	} {
		if got := (&RemoteError{Text: sent}).Error(); got != want {
			t.Errorf("%q is shown as %q, want %q", sent, got, want)
		}
	}
}
