package acl

// Call describes what a call of a command needs.
type Call struct {
	Command *Command
	Args    [][]byte

	Keys        []int  // positions in Args
	First, Rest Access // what the call does to its first key, and to the others
	ReadsAnyKey bool   // the call may reveal keys that it does not name

	Channels int  // number of arguments after the name that are channels
	Patterns bool // the channels are patterns
}

// Check returns why u may not make the call, or zero. It ignores whether u is enabled, and allocates only to deny.
func (u *User) Check(call *Call) Denial {
	reason, at, budget := ReasonCommand, 0, maxSteps
	for i := range u.selectors {
		s := &u.selectors[i]
		if !u.precompiled(s, call.Command) && !s.evaluate(call.Command, call.firstArg()) {
			continue
		}
		r, pos := s.checkArgs(call, &budget)
		if r == 0 {
			return Denial{}
		}
		if r > reason || r == reason && pos > at { // like Redis, report the selector that got furthest
			reason, at = r, pos
		}
	}
	switch {
	case reason == ReasonCommand:
		return Denial{reason, call.Command.Name}
	case at == 0:
		return Denial{reason, "*"}
	}
	return Denial{reason, clip(call.Args[at])}
}

// RootAllows reports whether u's root selector alone is known to allow c on one key. If not, [User.Check] decides.
func (u *User) RootAllows(c *Command, key []byte, need Access) bool {
	if len(u.selectors) == 0 || !u.precompiled(&u.selectors[0], c) {
		return false
	}
	s, head, budget := &u.selectors[0], firstWord(key), maxSteps
	for _, p := range s.prefixes {
		if head&p.mask == p.word {
			return true
		}
	}
	return s.allKeys || matchAny(s.keys, key, need, &budget)
}

// precompiled reports whether s is known to allow every call of c.
func (u *User) precompiled(s *selector, c *Command) bool {
	return c.table == u.table && c.index/64 < uint(len(s.allowed)) && s.allowed[c.index/64]&(1<<(c.index%64)) != 0
}

func (call *Call) firstArg() []byte {
	if len(call.Args) < 2 {
		return nil
	}
	return call.Args[1]
}

// checkArgs returns the kind and position of the first key or channel that s does not permit.
func (s *selector) checkArgs(call *Call, budget *int) (Reason, int) {
	if !s.allKeys {
		need := call.First
		for _, at := range call.Keys {
			if !matchAny(s.keys, call.Args[at], need, budget) {
				return ReasonKey, at
			}
			need = call.Rest
		}
		if call.ReadsAnyKey {
			if i := indexOf(s.keys, "*"); i < 0 || s.keys[i].access&Read == 0 {
				return ReasonKey, 0
			}
		}
	}
	for at := 1; at <= call.Channels; at++ {
		if !s.allowsChannel(call.Args[at], call.Patterns, budget) {
			return ReasonChannel, at
		}
	}
	return 0, 0
}

func (s *selector) allowsChannel(name []byte, isPattern bool, budget *int) bool {
	switch {
	case s.allChannels:
		return true
	case isPattern:
		*budget -= len(s.channels)
		return *budget >= 0 && indexOf(s.channels, name) >= 0
	}
	return matchAny(s.channels, name, 0, budget)
}

// AllowsAllKeys reports whether a selector has the pattern *, with any kind of access.
func (u *User) AllowsAllKeys() bool {
	for i := range u.selectors {
		if s := &u.selectors[i]; s.allKeys || indexOf(s.keys, "*") >= 0 {
			return true
		}
	}
	return false
}

// AllowsSomeKeys reports whether a selector has a key pattern.
func (u *User) AllowsSomeKeys() bool {
	for i := range u.selectors {
		if s := &u.selectors[i]; s.allKeys || len(s.keys) > 0 {
			return true
		}
	}
	return false
}

// AllowsKey reports whether any selector permits some access to a key, whatever its commands.
func (u *User) AllowsKey(key []byte) bool {
	budget := maxSteps
	for i := range u.selectors {
		if s := &u.selectors[i]; s.allKeys || matchAny(s.keys, key, 0, &budget) {
			return true
		}
	}
	return false
}

// AllowsChannel reports whether any selector permits a channel, whatever its commands. A pattern must equal one of the
// user's.
func (u *User) AllowsChannel(name []byte, isPattern bool) bool {
	budget := maxSteps
	for i := range u.selectors {
		if u.selectors[i].allowsChannel(name, isPattern, &budget) {
			return true
		}
	}
	return false
}
