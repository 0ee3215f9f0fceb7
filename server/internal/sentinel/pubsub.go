package sentinel

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/glob"
)

func (st *state) subscriptions() int { return len(st.channels) + len(st.patterns) }

// listOf returns the subscriptions that a command such as PSUBSCRIBE changes.
func (c *conn) listOf(command string) *[]string {
	if command[0] == 'p' {
		return &c.patterns
	}
	return &c.channels
}

func (c *conn) subscribe(args []string) {
	command := strings.ToLower(args[0])
	list, added := c.listOf(command), 0
	for i, name := range args[1:] {
		if len(name) > maxName {
			c.out.Error(fmt.Sprintf("ERR a channel or pattern may have at most %d bytes at the sentinel port", maxName))
			return
		}
		if !slices.Contains(*list, name) && !slices.Contains(args[1:1+i], name) {
			added++
		}
	}
	if c.subscriptions()+added > maxSubscriptions {
		c.out.Error(fmt.Sprintf("ERR a connection may have at most %d subscriptions at the sentinel port", maxSubscriptions))
		return
	}
	c.s.opt.Cluster.Use(c.bucket)
	if !c.subscribed.Swap(true) {
		c.pushing.Go(c.push)
	}
	for _, name := range args[1:] {
		if !slices.Contains(*list, name) {
			*list = append(*list, name)
		}
		c.confirm(command, name)
	}
}

func (c *conn) unsubscribe(args []string) {
	command, names := strings.ToLower(args[0]), args[1:]
	list := c.listOf(command)
	if len(names) == 0 {
		names = slices.Clone(*list)
	}
	if len(names) == 0 {
		c.out.Push(3)
		c.out.BulkString(command)
		c.out.Null()
		c.out.Int(int64(c.subscriptions()))
	}
	for _, name := range names {
		*list = slices.DeleteFunc(*list, func(have string) bool { return have == name })
		c.confirm(command, name)
	}
}

func (c *conn) confirm(command, name string) {
	c.out.Push(3)
	c.strings(command, name)
	c.out.Int(int64(c.subscriptions()))
}

// deliver writes an event once for each subscription that matches.
func (c *conn) deliver(e event) {
	if slices.Contains(c.channels, e.channel) {
		c.out.Push(3)
		c.strings("message", e.channel, e.text)
	}
	for _, pattern := range c.patterns {
		if glob.Match([]byte(pattern), []byte(e.channel)) {
			c.out.Push(4)
			c.strings("pmessage", pattern, e.channel, e.text)
		}
	}
}
