package command

// Caller is the state of a client connection that affects how its commands run. Every type that represents a request
// embeds it and copies it as a whole, so that a new field reaches every node and goroutine that runs the request.
type Caller struct {
	DB      int   // selected database, 0..15
	Proto   uint8 // RESP version of the reply, 2 or 3
	NoTouch bool  // CLIENT NO-TOUCH: lookups do not update the LRU or LFU data of keys
}

// SetCaller makes c run commands for a client, and write replies in that client's RESP version.
func (c *Ctx) SetCaller(caller Caller) { c.Caller, c.Out.Proto = caller, int(caller.Proto) }
