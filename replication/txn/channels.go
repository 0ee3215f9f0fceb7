package txn

// ChannelWork is a [Work] that uses no keys, and ends with a rollback. Its slots get Options.LockChannels instead of
// Store.Savepoint.
type ChannelWork interface{ LocksOnlyChannels() }

func (c *coordinator) locksOnlyChannels() bool {
	_, ok := c.work.(ChannelWork)
	return ok
}
