package control

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// sentPipeline counts what Raft's pipeline would send.
type sentPipeline struct {
	raft.AppendPipeline
	sent int
}

func (p *sentPipeline) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	p.sent++
	return nil, nil //nolint:nilnil // as pipeline does
}

// TestPipelineSuppressesRepeats checks that the pipeline sends only new information and periodic keepalives.
func TestPipelineSuppressesRepeats(t *testing.T) {
	to := &sentPipeline{}
	p := &pipeline{AppendPipeline: to, t: newAckTransport(nil)}
	p.t.nodeTimeout = time.Second
	send := func(previous, commit uint64, entries ...*raft.Log) {
		t.Helper()
		args := &raft.AppendEntriesRequest{PrevLogEntry: previous, LeaderCommitIndex: commit, Entries: entries}
		if _, err := p.AppendEntries(args, nil); err != nil {
			t.Fatal(err)
		}
	}
	began := Mono()
	send(6, 6, &raft.Log{Index: 7})
	if send(7, 6); to.sent != 2 {
		t.Error("the message after an entry does not wait for the entry's answer: a leadership transfer would spin")
	}
	for range 100 {
		send(7, 6)
	}
	if to.sent != 2 && Mono()-began < maxRepeatInterval {
		t.Errorf("an entry took %d messages", to.sent)
	}
	before := to.sent
	send(7, 7) // entry 7 is committed
	send(7, 7, &raft.Log{Index: 8})
	if to.sent != before+2 {
		t.Errorf("%d of 2 updates were sent", to.sent-before)
	}
	send(8, 7)
	before++
	p.at -= maxRepeatInterval
	if send(8, 7); to.sent != before+3 {
		t.Error("a connection that says nothing is never tried")
	}
	p.t.nodeTimeout = 100 * time.Millisecond
	p.at -= p.t.nodeTimeout / 4
	if send(8, 7); to.sent != before+4 {
		t.Error("a connection that says nothing is tried less often than four times in a short NodeTimeout")
	}
}
