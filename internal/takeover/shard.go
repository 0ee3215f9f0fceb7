package takeover

import (
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
)

// maxNodesFileBytes exceeds the nodes.conf of the largest Redis Cluster.
const maxNodesFileBytes = 4 << 20

var nodeAddress = regexp.MustCompile(`^([0-9A-Za-z.:_-]{0,253}):([0-9]{1,5})(@|,|$)`)

// CheckNotShard returns an error if path is the nodes.conf of a Redis Cluster that has several shards. Nodes that
// replaced its members in place would each serve all slots, with a part of the keys.
func CheckNotShard(path string) error {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return nil // then Redis was no cluster member
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxNodesFileBytes))
	if err != nil {
		return err
	}
	shards := shardAddresses(string(text))
	if len(shards) < 2 {
		return nil
	}
	return fmt.Errorf("%s shows that this directory has one of the %d shards of a Redis Cluster, and a node would serve all slots with only its keys. "+
		"Leave Redis running, start ringcache in new directories, and move all shards with `cachectl import redis://%s --follow`. "+
		"To take over just these keys, set cluster-enabled no", path, len(shards), shards[0])
}

// shardAddresses returns an address for each primary in a nodes.conf that has slots.
func shardAddresses(nodesFile string) (addrs []string) {
	const addressField, flagsField, firstSlotField = 1, 2, 8
	for line := range strings.Lines(nodesFile) {
		fields := strings.Fields(line)
		if len(fields) <= firstSlotField || !slices.Contains(strings.Split(fields[flagsField], ","), "master") {
			continue
		}
		addr := "HOST:PORT"
		if m := nodeAddress.FindStringSubmatch(fields[addressField]); m != nil && m[1] != "" {
			addr = net.JoinHostPort(m[1], m[2])
		}
		addrs = append(addrs, addr)
	}
	return addrs
}
