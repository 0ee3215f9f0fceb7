package node

import (
	"context"
	"errors"
	"slices"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/storage/backupstream"
)

var _ admin.Backups = (*node)(nil)

// backupTopic relays the requests of a cachectl that is connected to another node.
const backupTopic = "backup"

// The values of backupRequest.Op.
const (
	backupOpen  = "open"
	backupRead  = "read"
	backupClose = "close"
)

type backupRequest struct {
	Op     string `json:"op"`
	Backup []byte `json:"backup"`
	Number int64  `json:"number"`
	Offset int64  `json:"offset,omitempty"`

	// Nodes up to 0.4.0 neither set nor heed these options, which only save work. So they need no protocol level.
	Raw           bool `json:"raw,omitempty"`            // send the pieces as an attachment
	PrimariesOnly bool `json:"primaries_only,omitempty"` // leave replica slots out of the snapshot

	Yield bool `json:"yield,omitempty"` // never slow writes down; nodes up to 0.4.0 do so anyway
}

type backupReply struct {
	rpc.Attachment // replaces Pieces if the request has Raw

	Refusal string   `json:"refusal,omitempty"` // an error reply for the client
	Copied  int      `json:"copied,omitempty"`
	Pieces  [][]byte `json:"pieces,omitempty"`
}

// codeNoStream begins the error replies after which a backup needs a new stream of the node.
const codeNoStream = "NOSTREAM "

func (s *Server) startBackups() {
	s.backups = backupstream.New(backupstream.Options{
		Source: s.replicator, MemoryUsed: s.opt.Keyspace.KeyBytes, Context: s.ctx, Go: s.wg.Go,
	})
	rpc.HandleTopic(s.opt.RPC, backupTopic, func(_ context.Context, _ ring.NodeID, q backupRequest) (*backupReply, error) {
		return new(s.serveBackup(q)), nil
	})
}

func (s *Server) serveBackup(q backupRequest) (reply backupReply) {
	var err error
	switch id := (backupstream.ID{Backup: string(q.Backup), Number: q.Number}); q.Op {
	case backupOpen:
		if err = s.backups.Open(id, backupstream.Mode{PrimariesOnly: q.PrimariesOnly, Yield: q.Yield}); err != nil {
			reply.Refusal = "ERR " + err.Error()
		}
	case backupRead:
		if reply.Pieces, reply.Copied, err = s.backups.Read(id, q.Offset); err != nil {
			reply.Refusal = codeNoStream + err.Error()
		} else if q.Raw {
			reply.Raw, reply.Pieces = reply.Pieces, nil
		}
	case backupClose:
		s.backups.Close(id)
	default:
		reply.Refusal = "ERR unknown backup request"
	}
	return reply
}

// askBackup runs a request on the node of a stream. Its error is a client reply.
func (n *node) askBackup(stream admin.BackupStream, q backupRequest) (reply backupReply, err error) {
	q.Backup, q.Number = []byte(stream.Backup), stream.Number
	members := n.opt.RPC.Members()
	switch i := slices.IndexFunc(members, func(m rpc.Member) bool { return string(m.ID) == stream.Node }); {
	case stream.Node == string(n.opt.Self.ID):
		reply = n.srv().serveBackup(q)
	case i < 0:
		reply.Refusal = codeNoStream + "the node is not a member of the cluster"
	case members[i].Down:
		reply.Refusal = codeNoStream + rpc.ErrDown.Error()
	default:
		if reply, err = rpc.Ask[backupReply](n.ctx, n.opt.RPC, members[i], backupTopic, q); err != nil {
			reply.Refusal = "TRYAGAIN " + rpc.Escape(err.Error())
		}
	}
	if reply.Refusal != "" {
		return reply, errors.New(reply.Refusal)
	}
	return reply, nil
}

// OpenBackup implements admin.Backups.
func (n *node) OpenBackup(s admin.BackupStream, primariesOnly, yield bool) error {
	_, err := n.askBackup(s, backupRequest{Op: backupOpen, PrimariesOnly: primariesOnly, Yield: yield})
	return err
}

// ReadBackup implements admin.Backups.
func (n *node) ReadBackup(s admin.BackupStream, offset int64) (pieces [][]byte, copied int, err error) {
	reply, err := n.askBackup(s, backupRequest{Op: backupRead, Offset: offset, Raw: true})
	return append(reply.Pieces, reply.Raw...), reply.Copied, err
}

// CloseBackup implements admin.Backups.
func (n *node) CloseBackup(s admin.BackupStream) {
	_, _ = n.askBackup(s, backupRequest{Op: backupClose}) // a stream that is not read ends by itself
}

// MarkBackup implements admin.Backups.
func (n *node) MarkBackup(backup string, slots *ring.SlotSet) (admin.BackupStream, int64) {
	number, offset, ok := n.backups.Mark(backup, slots)
	if !ok {
		number, offset = 0, 0
	}
	return admin.BackupStream{Backup: backup, Node: string(n.opt.Self.ID), Number: number}, offset
}
