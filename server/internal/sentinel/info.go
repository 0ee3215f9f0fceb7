package sentinel

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// info implements INFO. It never waits.
func (c *conn) info(args []string) {
	wanted := func(section string) bool {
		return len(args) == 1 || slices.ContainsFunc(args[1:], func(arg string) bool {
			return slices.Contains([]string{section, "default", "all", "everything"}, strings.ToLower(arg))
		})
	}
	s, t := c.s, c.s.opt.Cluster.Topology()
	var sections []string
	if wanted("server") {
		sections = append(sections, fmt.Sprintf(
			"# Server\nredis_version:%s\nserver_name:ringcache\nringcache_version:%s\nredis_mode:sentinel\nrun_id:%s\ntcp_port:%s\nuptime_in_seconds:%d\n",
			s.opt.RedisVersion, s.opt.Version, t.Self.ID, t.Self.Sentinel.like(c.isTLS), time.Since(s.started)/time.Second))
	}
	if wanted("clients") {
		sections = append(sections, fmt.Sprintf("# Clients\nconnected_clients:%d\nmaxclients:%d\n", s.clients(), s.opt.Settings().MaxClients))
	}
	if wanted("sentinel") {
		sections = append(sections, c.sentinelSection(t))
	}
	c.out.BulkString(strings.ReplaceAll(strings.Join(sections, "\n"), "\n", "\r\n"))
}

func (c *conn) sentinelSection(t *Topology) string {
	master, status := t.Masters[c.bucket], "ok"
	if c.s.opt.Cluster.Unleased() > 0 {
		status = "sdown"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "# Sentinel\nsentinel_masters:%d\nsentinel_tilt:0\nsentinel_tilt_since_seconds:-1\nsentinel_running_scripts:0\n"+
		"sentinel_scripts_queue_length:0\nsentinel_simulate_failure_flags:0\n", len(c.s.opt.Names))
	for i, name := range c.s.opt.Names {
		fmt.Fprintf(&b, "master%d:name=%s,status=%s,address=%s:%s,slaves=0,sentinels=%d\n",
			i, name, status, c.route.host(master), master.Client.like(c.isTLS), len(t.listed(c.isTLS))+1)
	}
	return b.String()
}
