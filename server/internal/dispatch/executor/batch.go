package executor

import (
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// executeBatch is Execute for a batch of pipelined commands. Only its members count in statistics.
func (e *Executor) executeBatch(row *command.Row) command.Outcome {
	e.timing.from, e.timing.ended = 0, 0
	e.ServeReady()
	e.running = row
	outcome := e.Ctx.ExecuteBatch(row, func() bool {
		e.takeReady(&e.Ctx)
		e.ServeReady()
		return e.mayServeWaiters()
	})
	e.running = nil
	e.identifySlowClient(e.requester.ID)
	e.takeReady(&e.Ctx)
	return outcome
}

// recordMember records the member of a batch that e.Ctx has just run.
func (e *Executor) recordMember(m *command.BatchMember, reply []byte, took time.Duration) {
	st := e.counters.Commands
	e.counters.Count[stats.Executed]++
	st.Begin(m.Row)
	st.Ran(m.Row, m.Args, reply, took)
	e.counters.RecordCommand(&e.Ctx, m.Row, len(m.Raw), len(reply), int(took))
	if st.WantsCost(len(m.Raw) + len(reply)) {
		st.RecordCost(stats.CostOf(m.Row, m.Args, len(reply), took))
	}
}
