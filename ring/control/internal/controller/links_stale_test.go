package controller

import "testing"

func TestCutSurvivesLeaderChange(t *testing.T) {
	for links, stays := range map[string]bool{"bc:cut": true, "bc:good": false} {
		s := newLinkScene(t, "abcde")
		s.expect(1, "bc:cut", "b")
		s.expectCut("b", true)
		inherited := s.LastView
		s.elect("d")
		s.LastView, s.silent = inherited, "abcde" // the first view precedes all reports
		s.expect(0.25, "", "b")
		s.expectCut("b", true)
		s.silent = ""
		for range 4 {
			s.expect(1, links, "b")
			s.expectCut("b", stays)
		}
	}
}

func TestReturningDegradedNodesDoNotCutTheirPeer(t *testing.T) {
	s := newLinkScene(t, "abcde")
	s.expect(1, "ad:cut bd:cut cd:cut ae:cut be:cut ce:cut", "de")
	s.silent = "de"
	s.expect(5, "ad:cut bd:cut cd:cut ae:cut be:cut ce:cut", "de")
	s.silent = ""
	s.expect(1, "bd:cut be:cut", "de") // b is the last to probe them again
	s.expectCut("b", false)
}

func TestStaleLinkDoesNotHideCurrentCuts(t *testing.T) {
	s := newLinkScene(t, "abcde")
	s.expect(1, "ae:cut", "e")
	s.Map.Nodes[s.node("e")].Incarnation++
	s.expect(1, "be:cut bc:cut bd:cut", "be")
}

func TestDeathOfSlowPeerDoesNotCutDegradedNode(t *testing.T) {
	s := newLinkScene(t, "abcde")
	s.expect(1, "ab:cut", "b")
	s.expect(3, "ac:slow dc:slow", "bc")
	s.silent = "c"
	s.expect(3, "ac:slow bc:doubtful", "bc")
	s.expect(0.75, "ac:slow bc:cut", "bc") // a's probes began to fail later than b's
	s.expectCut("b", false)
	s.expect(0.25, "ac:slow bc:cut ec:good", "bc") // c is alive after all
	s.expectCut("b", true)
}

// d reaches neither c nor e. The restart of e must not shift the blame to c, which has one bad link.
func TestRestartOfDegradedNodeDoesNotShiftBlame(t *testing.T) {
	s := newLinkScene(t, "abcde")
	s.expect(1, "ae:cut", "e")
	s.Map.Nodes[s.node("e")].Incarnation++
	s.expect(1, "dc:cut de:cut", "de")
	s.expectCut("c", false)
}

// Only one of three nodes may be degraded. A stale link must not use that up while a current cut stays uncovered.
func TestRestartOfDegradedNodeDoesNotBlockDraining(t *testing.T) {
	s := newLinkScene(t, "abc")
	s.expect(1, "ab:cut", "b")
	s.Map.Nodes[s.node("b")].Incarnation++
	s.expect(2, "ac:cut bc:cut", "c")
	s.expectCut("c", true)
}
