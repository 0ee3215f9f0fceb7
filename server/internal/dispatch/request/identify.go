package request

// Identifier is a ReplySink that can name the client behind a request: a session or a peer connection.
type Identifier interface {
	// Identify calls report once, now or later on the same event loop, with the client's address (empty if unknown) and
	// name. The request must still be unanswered.
	Identify(tag uint32, report func(addr, name string))
}

// Identify calls [Identifier.Identify] on the requester of id, or reports an unknown client.
func Identify(id ID, report func(addr, name string)) {
	if id.Sink != nil {
		requester := id.Sink.Requester(id.Tag)
		if sender, ok := requester.Sink.(Identifier); ok {
			sender.Identify(requester.Tag, report)
			return
		}
	}
	report("", "")
}
