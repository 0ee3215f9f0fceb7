package users

import (
	"syscall"
	"testing"
)

func TestRemovalWithoutFileDescriptors(t *testing.T) {
	n := newCluster(t, 1, "").nodes[0]
	n.writeFile = replaceFile
	n.set("a", "on")
	var limit syscall.Rlimit
	must(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit))
	must(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Max: limit.Max}))
	_, err := n.DeleteUsers(t.Context(), []string{"a"})
	must(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit))
	must(t, err)
	must(t, n.start())
	n.replay("unknown")
}
