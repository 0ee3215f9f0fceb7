package request

// Identifier is a ReplySink that can name the client behind a request: a session or a peer connection.
type Sender interface {
	// Identify calls report once, now or later on the same event loop, with the client's address (empty if unknown) and
	// name. The request must still be unanswered.
	Identify(tag uint32, tell func(addr, name string))
}

// Identify calls [Identifier.Identify] on the requester of id, or reports an unknown client.
func Identify(id ID, tell func(addr, name string)) {
	if id.To != nil {
		by := id.To.By(id.Tag)
		if sender, ok := by.To.(Sender); ok {
			sender.Identify(by.Tag, tell)
			return
		}
	}
	tell("", "")
}
