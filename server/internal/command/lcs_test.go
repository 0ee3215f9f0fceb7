package command

import "testing"

// LCS must reply the same inside and outside a transaction, below and above the size limit.
func TestLCSInTransaction(t *testing.T) {
	for _, sizes := range [][2]int{{0, 0}, {1, 1}, {11_584, 11_584}, {11_585, 11_585}, {20_000, 20_000}, {63, 3 << 20}, {1 << 20, 200}} {
		cl := newCluster(1)
		cl.nodes[0].Watcher = noWatcher{}
		cl.do([]byte("SET"), []byte("a"), make([]byte, sizes[0]))
		cl.do([]byte("SET"), []byte("b"), make([]byte, sizes[1]))
		for _, line := range []string{"LCS a b LEN", "LCS a b IDX", "LCS a b WHAT", "LCS a b LEN IDX"} {
			want := "*1\r\n" + string(cl.do(words(line)...))
			args := request(t, line)
			if got := string(cl.on(0, args, func(c *Ctx) { c.Execute(testTable.LookupInternal(args)) })); got != want {
				t.Errorf("%s with lengths %v: got %.100q, want %.100q", line, sizes, got, want)
			}
		}
	}
}
