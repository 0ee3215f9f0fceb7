package request

// Sender is a Taker that can say which client has sent a request: a session, or another node's connection.
type Sender interface {
	// Identify calls tell once with the address and the name of the client whose request has that tag, on the same loop, now or later. The address is empty if nobody
	// knows it. The request must not have been answered yet.
	Identify(tag uint32, tell func(addr, name string))
}

// Identify is [Sender.Identify] for any request.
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
