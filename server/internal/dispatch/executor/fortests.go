package executor

import "time"

// What tests of package server look at and change. Nothing else uses it.

// InSteps is how many bytes there are of replies that are written in steps.
func (l *Executor) InSteps() (n int) {
	for _, rd := range l.readings.list[:cap(l.readings.list)] { // behind its end, too: nothing may be kept there
		if rd != nil {
			n += len(rd.ctx.Out.B)
		}
	}
	return n
}

// Backdate has the requests of others have taken longer since the last step.
func (l *Executor) Backdate(by time.Duration) { l.readings.since = l.readings.since.Add(-by) }

// Serve has the command answered as another loop does that has served it.
func (b *Waiter) Serve(reply []byte) {
	if b.w.End() {
		b.w.Reply = reply
		b.l.served(b.w)
	}
}
