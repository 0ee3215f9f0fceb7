package command

// Admission is the event loop's answer to a handler that has found its work too long for it.
type Admission uint8

const (
	// AdmitInline means that the handler works here and now: it has asked only for its turn, or an old node sent it.
	AdmitInline Admission = iota
	// AdmitJob means that a permit and the memory are reserved for a [Job].
	AdmitJob
	// AdmitLater means that the command must wait for its turn, and then run again: see [Job.MustWait].
	AdmitLater
	// AdmitLocked means that a job could be wasted or unsafe, so the command restarts as a transaction.
	AdmitLocked
)

// admit asks for a job that needs that many bytes. It returns false if the handler must work inline. Otherwise the
// handler sets up c.job, which may be a placeholder, and returns without a reply or a change.
func (c *Ctx) admit(bytes int64) bool {
	answer := c.ReserveOffload(bytes)
	if answer == AdmitInline || answer == AdmitLocked && !c.restartCommand() {
		return false
	}
	c.job = &Job{budget: bytes, placeholder: answer != AdmitJob}
	return true
}

// AwaitTurn asks to do work on that many elements that no worker can do. It asks for no bytes, and so gets no job but
// only its turn. If it returns true, the handler must return without a reply or a change.
func AwaitTurn(c *Ctx, elements int) bool {
	if !worthOffloading(c, elements) {
		return multiMustWait(c, elements)
	}
	write := !c.Row.IsReadOnly(c.Args)
	if !write && c.Request.Origin != 0 || !c.admit(0) { // see TryOffload
		return false
	}
	c.job.write = write
	return true
}

// WillRestart reports whether the job that a handler has just been granted is a placeholder. Nothing runs it, so the
// handler may skip copying its input.
func (c *Ctx) WillRestart() bool { return c.job != nil && c.job.placeholder }

// MustWait reports whether the job holds and does nothing. Its command must run again once its budget is free.
func (j *Job) MustWait() bool { return j.placeholder }

// HoldBudget hands bytes that the caller has acquired from the WorkBudget to c, which must call ReleaseBudget.
func (c *Ctx) HoldBudget(bytes int64) { c.budgetHeld = bytes }
