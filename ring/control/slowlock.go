package control

// slowLock is a mutex that may be held across a round trip or a timeout. It is a channel of capacity 1, because virtual
// time in tests stands still while a goroutine waits for a sync.Mutex.
type slowLock chan struct{}

func (l slowLock) Lock()   { l <- struct{}{} }
func (l slowLock) Unlock() { <-l }
