package command

// SetLongReply has replies count as long from so many bytes on, until the result is called. It is for tests, while no command runs.
func SetLongReply(n int) (restore func()) {
	before := longReply
	longReply = n
	return func() { longReply = before }
}
