package oracle

// OtherEvents reports whether the keyspace notifications of a command can't be compared. A model of 7.0 is sent more commands around XSETID, which have events too.
func OtherEvents(args [][]byte) bool { return Older() && named(args, "xsetid") }
