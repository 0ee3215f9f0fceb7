package boot

import (
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"
)

const socketHeadings = "  sl  local_address rem_address   st tx_queue rx_queue\n"

// socketTable lists listeners at ports, and then a connection between two ports that look like a node's.
func socketTable(ports ...int) *fstest.MapFile {
	table := socketHeadings
	for i, port := range ports {
		table += fmt.Sprintf("  %d: 0100007F:%04X 00000000:0000 0A 00000000:00000000\n", i, port)
	}
	const connection = "  8: 0100007F:9C40 0100007F:C350 01 0:0\n  9: 0100007F:C350 0100007F:9C40 01 0:0\n"
	return &fstest.MapFile{Data: []byte(table + connection)}
}

func addProcess(root fstest.MapFS, pid, name, network string) {
	root["proc/"+pid+"/comm"] = &fstest.MapFile{Data: []byte(name + "\n")}
	root["proc/"+pid+"/ns/net"] = &fstest.MapFile{Data: []byte(network), Mode: fs.ModeSymlink}
}

// procFS is the view of a process "cached" in the network namespace "net:[1]", which has the given listeners.
func procFS(v4, v6 []int) fstest.MapFS {
	root := fstest.MapFS{
		"proc/self": {Data: []byte("7"), Mode: fs.ModeSymlink}, "proc/7/net/tcp": socketTable(v4...), "proc/7/net/tcp6": socketTable(v6...),
	}
	addProcess(root, "7", "cached", "net:[1]")
	return root
}

func TestNodeThatIsStillStartingIsANeighbor(t *testing.T) {
	const bus = "127.0.0.1:17000"
	root := procFS([]int{17000}, nil)
	addProcess(root, "1", "sh", "net:[1]")
	addProcess(root, "8", "cached", "net:[2]")
	if !isAloneOnLoopback(root, bus, bus) {
		t.Error("another program, or a node in another network namespace, counts as a neighbor")
	}
	addProcess(root, "9", "cached", "net:[1]")
	if isAloneOnLoopback(root, bus, bus) {
		t.Error("alone despite a node that has no ports yet")
	}
}

func TestIsAloneOnLoopback(t *testing.T) {
	const bus = "127.0.0.1:17000"
	for _, c := range []struct {
		name, bound, announced string
		v4, v6                 []int
		want                   bool
	}{
		{"no other listener", bus, bus, []int{17000}, nil, true},
		{"other programs", bus, bus, []int{22, 6379, 17000}, []int{18080}, true},
		{"a predecessor at the client port", bus, bus, []int{7000, 17000}, nil, true},
		{"another node", bus, bus, []int{7001, 17000, 17001}, nil, false},
		{"another node on IPv6", bus, bus, []int{17000}, []int{7001, 17001}, false},
		{"another node on 127.0.0.2", bus, bus, []int{7000, 17000, 17000}, nil, false},
		{"an incomplete table", bus, bus, nil, nil, false},
		{"all interfaces", "0.0.0.0:17000", bus, []int{17000}, nil, false},
		{"behind a proxy", bus, "10.0.0.1:17000", []int{17000}, nil, false},
		{"a routed address", "10.0.0.1:17000", "10.0.0.1:17000", []int{17000}, nil, false},
	} {
		root := procFS(c.v4, c.v6)
		if got := isAloneOnLoopback(root, c.bound, c.announced); got != c.want {
			t.Errorf("%s: got %v", c.name, got)
		}
	}
	if isAloneOnLoopback(fstest.MapFS{}, bus, bus) {
		t.Error("alone without /proc")
	}
}

func FuzzCountListeners(f *testing.F) {
	f.Add(string(socketTable(7000, 17000).Data))
	f.Add(socketHeadings + "0: 1:10000 0 0A\n")
	f.Fuzz(func(t *testing.T, table string) {
		sockets := map[int]int{}
		_ = countListeners(strings.NewReader(table), sockets)
		for port := range sockets {
			if port < 0 || port > 65535 {
				t.Errorf("port %d from %q", port, table)
			}
		}
	})
}
