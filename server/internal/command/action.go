package command

// Action describes a call as an operator action, which the client's node logs. The zero value means that the call is
// none, like CLUSTER REBALANCE STATUS.
type Action struct {
	Name       string
	Node       string // ID of the node that the action applies to, or ""
	OnDatabase bool   // the action applies to the selected database
	ArgsAt     int    // position of the first argument to log; 0 = log none
	NoReply    bool   // the call is not answered if it succeeds, so it is logged when it starts
}

// LoggedAs returns a Row.Action for a command of which every call is an action.
func LoggedAs(name string, argsAt int) func([][]byte) Action {
	return func([][]byte) Action { return Action{Name: name, ArgsAt: argsAt} }
}
