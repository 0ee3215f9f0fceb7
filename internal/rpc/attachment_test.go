package rpc

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/ringcache/ringcache/internal/bus"
)

type bulkReply struct {
	Attachment
	Name string `json:"name"`
}

func TestAttachment(t *testing.T) {
	id := bus.Identity{ClusterID: func() string { return "cluster" }, NodeID: "a"}
	peer, err := bus.Listen("127.0.0.1:0", bus.Identity{ClusterID: id.ClusterID, NodeID: "b"}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	e := NewEndpoint(t.Context(), id, slog.New(slog.DiscardHandler))
	defer e.Close()
	peer.Handle(bus.KindControl, e.Serve)
	data := bytes.Repeat([]byte("0123456789"), maxCallBody/10+1)
	Handle(e, "read", func(_ context.Context, _ bus.Peer, size int) (*bulkReply, error) {
		return &bulkReply{Attachment{[][]byte{data[:size/2], data[size/2 : size]}}, "n"}, nil
	})
	remote := func(size int, resp any) error {
		return e.Call(t.Context(), peer.Addr().String(), "b", "read", size, resp)
	}
	local := func(size int, resp any) error { return e.CallLocal(t.Context(), "read", size, resp) }
	for _, call := range []func(int, any) error{remote, local} {
		for _, size := range []int{0, 1, maxCallBody - 100} { // the last would not fit in base64
			var got bulkReply
			if err := call(size, &got); err != nil || got.Name != "n" || !bytes.Equal(bytes.Join(got.Raw, nil), data[:size]) {
				t.Errorf("%d bytes: name %q, %v", size, got.Name, err)
			}
		}
		if err := call(1, new(struct{})); !errors.Is(err, ErrMalformedCall) {
			t.Errorf("an unexpected attachment: %v", err)
		}
	}
	if err := remote(maxCallBody, new(bulkReply)); !errors.As(err, new(*RemoteError)) {
		t.Errorf("an attachment above the limit: %v", err)
	}
}

func FuzzAttachedReply(f *testing.F) {
	var b bytes.Buffer
	_ = writeReply(&b, &bulkReply{Attachment{[][]byte{[]byte("raw")}}, "n"}, nil)
	f.Add(b.Bytes())
	f.Add([]byte{5, 0, 0, 0, byte(callAttached), 0xff, 0xff, 0xff, 0xff})
	f.Add([]byte{1, 0, 0, 0, byte(callAttached)})
	f.Fuzz(func(t *testing.T, p []byte) {
		code, body, err := readReply(bytes.NewReader(p))
		if err != nil || code != callAttached {
			return
		}
		var reply bulkReply
		if err := decodeReply(code, body, &reply); err != nil && !errors.Is(err, ErrMalformedCall) {
			t.Fatal(err)
		} else if err == nil && !bytes.HasSuffix(body, reply.Raw[0]) {
			t.Fatalf("%q was read from %q", reply.Raw, p)
		}
	})
}
