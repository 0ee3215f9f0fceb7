package netloop

import (
	"slices"
	"testing"
)

func TestLinksAreFlushedBeforeClients(t *testing.T) {
	const conns = 6
	for kinds := range 1 << conns {
		var all, links, clients []*Conn
		for i := range conns {
			c := new(Conn)
			if all = append(all, c); kinds>>i&1 == 0 {
				links = append(links, c)
			} else {
				c.ln, clients = new(listener), append(clients, c)
			}
		}
		got := adoptedFirst(all)
		lost := slices.ContainsFunc(links, func(c *Conn) bool { return !slices.Contains(got, c) })
		if lost || !slices.Equal(got[len(links):], clients) {
			t.Errorf("clients at %06b: a link is lost, or the clients are out of order", kinds)
		}
	}
}
