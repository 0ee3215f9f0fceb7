package clusterview

import (
	"cmp"
	"slices"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/admin"
)

const (
	topicClients    = "clients"
	topicKill       = "clients-kill"
	topicKillFilter = "clients-kill-filter"
	topicUnblock    = "clients-unblock"
)

// Bounds of a page of clients, in bytes.
const (
	maxClientText = 16 << 10 // longer client names and library strings are truncated
	clientBytes   = 2 << 10  // maximum JSON size of a client, without its name and library strings
	escapedBytes  = 6        // maximum JSON size of one byte of text
)

// clientPage is one page of a node's clients, in ascending ID order.
type clientPage struct {
	Clients []command.ClientInfo
	More    bool
}

type unblockRequest struct {
	ID      uint64
	AsError bool
}

func (col *Collector) handleClients() {
	handleQuery(col, topicClients, col.clientsAfter)
	handleQuery(col, topicActive, col.activeClients)
	handleMutation(col, topicKill, func(f admin.BasicFilter) int { return col.kill(f.Filter()) })
	handleMutation(col, topicKillFilter, col.kill)
	handleMutation(col, topicUnblock, func(u unblockRequest) bool { return col.opt.Local.UnblockClient(u.ID, u.AsError) })
}

// clientsAfter returns as many clients with IDs above id as fit into one RPC reply.
func (col *Collector) clientsAfter(id uint64) (page clientPage) {
	budget := rpc.MaxReplySize
	for _, c := range col.opt.Local.Clients() {
		if c.ID <= id {
			continue
		}
		budget -= clientBytes
		for _, text := range []*string{&c.Name, &c.LibName, &c.LibVer} {
			*text = truncate(*text, maxClientText)
			budget -= escapedBytes * len(*text)
		}
		if page.More = budget < 0; page.More {
			break
		}
		page.Clients = append(page.Clients, c)
	}
	return page
}

func truncate(text string, limit int) string { return text[:min(len(text), limit)] }

// Clients returns the clients of the nodes in s, in ascending ID order.
func (s scope) Clients() (all []command.ClientInfo) {
	for _, res := range fanOut(s, s.clientsOf) {
		all = append(all, res.Value...)
	}
	slices.SortFunc(all, func(a, b command.ClientInfo) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

func (s scope) clientsOf(m rpc.Member) (all []command.ClientInfo, err error) {
	if m.ID == s.opt.RPC.Self().ID {
		return s.opt.Local.Clients(), nil
	}
	for after := uint64(0); ; after = all[len(all)-1].ID {
		page, err := rpc.Ask[clientPage](s.opt.Context, s.opt.RPC, m, topicClients, after)
		if all = append(all, page.Clients...); err != nil || !page.More || len(page.Clients) == 0 {
			return all, err
		}
	}
}

func (col *Collector) kill(f admin.ClientFilter) int {
	return col.opt.Local.KillClients(f.Matches, f.Self)
}

// KillClients closes the clients that match f on the nodes in s, and returns their number.
func (s scope) KillClients(f *admin.ClientFilter) (killed int) {
	if len(f.IDs) == 1 && s.kill(*f) > 0 {
		return 1 // client IDs are unique in the cluster, so no other node has a match
	}
	topic, filter := topicKillFilter, any(f)
	if basic, ok := f.Basic(); ok {
		topic, filter = topicKill, basic
	}
	for _, res := range mutateAll[int](s, topic, filter) {
		killed += res.Value
	}
	return killed
}

// UnblockClient runs CLIENT UNBLOCK on the nodes in s, and reports whether any of them unblocked the client.
func (s scope) UnblockClient(id uint64, asError bool) bool {
	if here := s.opt.Local.UnblockClient(id, asError); here || len(s.members()) == 1 {
		return here
	}
	return slices.ContainsFunc(mutateAll[bool](s, topicUnblock, unblockRequest{id, asError}), func(res rpc.Result[bool]) bool { return res.Value })
}
