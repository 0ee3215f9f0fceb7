package proxy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

type recordingSink struct {
	shares  bool
	replies []string
}

func (s *recordingSink) Complete(_ uint32, reply []byte) {
	s.replies = append(s.replies, string(reply))
}
func (s *recordingSink) Gone() bool                      { return false }
func (s *recordingSink) Requester(tag uint32) request.ID { return request.ID{Sink: s, Tag: tag} }
func (s *recordingSink) SharesID() bool                  { return s.shares }

// peerSink is the connection of another node.
type peerSink struct{ request.Peer }

func (s peerSink) Requester(tag uint32) request.ID { return request.ID{Sink: s, Tag: tag} }

func TestFinish(t *testing.T) {
	var l Proxy
	l.ids[0].origin = 1
	client, part := &recordingSink{}, &recordingSink{shares: true}
	id := l.NewID(false)
	released := func() bool { return l.ids[0].low() > id.Number }

	l.Finish(part, 0, id, []byte("+part\r\n"))
	if released() || len(part.replies) != 1 {
		t.Errorf("after a part: released = %v, replies = %q", released(), part.replies)
	}
	l.Finish(peerSink{}, 0, id, nil)
	if released() {
		t.Error("a request that came back through a peer released its ID")
	}
	l.Finish(client, 0, id, []byte("+OK\r\n"))
	if !released() || !slices.Equal(client.replies, []string{"+OK\r\n"}) {
		t.Errorf("after the reply: released = %v, replies = %q", released(), client.replies)
	}
	id = l.NewID(false)
	l.Finish(client, 0, id, nil)
	if !released() || len(client.replies) != 1 {
		t.Errorf("without a reply: released = %v, replies = %q", released(), client.replies)
	}
}

// TestOnlyFinishEndsRequests reads the source of this package, which alone can release write IDs. No function but
// Finish may release the ID of a request, or deliver a reply and so forget to release it.
func TestOnlyFinishEndsRequests(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	var calls []string
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range file.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if !ok {
				continue
			}
			ast.Inspect(fn, func(n ast.Node) bool {
				if sel, ok := n.(*ast.SelectorExpr); ok && slices.Contains([]string{"done", "Complete", "Fail"}, sel.Sel.Name) {
					calls = append(calls, fn.Name.Name+" calls "+sel.Sel.Name)
				}
				return true
			})
		}
	}
	slices.Sort(calls)
	want := []string{"Finish calls Complete", "Finish calls done", "skip calls done"} // no request has a skipped number
	if !slices.Equal(calls, want) {
		t.Errorf("got %q, want %q", calls, want)
	}
}
