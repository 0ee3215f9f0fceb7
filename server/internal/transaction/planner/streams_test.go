package planner

import "testing"

// XREADGROUP without GROUP passes the arity check with several streams, but its per-stream parts would not.
func TestReadGroupsWithoutGroup(t *testing.T) {
	const missing = "-ERR Missing GROUP option for XREADGROUP|"
	s := three(t)
	for line, want := range map[string]string{
		"XREADGROUP STREAMS " + a + " " + b + " " + c + " > > >": missing,
		"XREADGROUP COUNT 1 STREAMS " + a + " " + b + " > >":     missing,
		"XREADGROUP COUNT x STREAMS " + a + " " + b + " > >":     "-ERR value is not an integer or out of range|",
	} {
		s.want(line, want)
		if got := lines(s.exec("SET "+c+" 1", line, "DEL "+c)); got != "*3|+OK|"+want+":1|" {
			t.Errorf("%s in a transaction: %s", line, got)
		}
	}
}
