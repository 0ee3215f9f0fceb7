package oracle

// EventsDiffer reports whether a command's keyspace notifications are not comparable. Emulating XSETID on Redis 7.0
// takes extra commands, which emit their own events.
func EventsDiffer(args [][]byte) bool { return Older() && isCommand(args, "xsetid") }
