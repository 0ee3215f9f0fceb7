package admin

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/command"
)

// A filter either reaches older nodes whole, or is refused while there are any.
func TestFiltersOfOlderNodes(t *testing.T) {
	filters := map[string]ClientFilter{"id 1": {IDs: []uint64{1}}, "id 1 2": {IDs: []uint64{1, 2}}, "not-id 1": {NotIDs: []uint64{1}}}
	for name, option := range clientOptions {
		filters[name+" 1"] = ClientFilter{Options: map[string][]byte{name: []byte("1")}}
		if option.negatable {
			filters[negation+name+" 1"] = ClientFilter{Options: map[string][]byte{negation + name: []byte("1")}}
		}
	}
	for text, f := range filters {
		if f.Options == nil {
			f.Options = map[string][]byte{}
		}
		basic, ok := f.Basic()
		gated := exceedsBasicFilter(bytes.Fields([]byte("client kill addr name " + text)))
		if ok == gated || ok != reflect.DeepEqual(basic.Filter(), f) {
			t.Errorf("%s: basic %v, gated %v, as %+v", text, ok, gated, basic)
		}
	}
}

func TestFilterFromOtherNode(t *testing.T) {
	for _, name := range []string{"not-user", "unknown", "not-unknown"} {
		var f ClientFilter
		sent, _ := json.Marshal(ClientFilter{Options: map[string][]byte{name: []byte("\xff")}})
		if err := json.Unmarshal(sent, &f); err != nil || f.Matches(&command.ClientInfo{User: "\xff"}) {
			t.Errorf("%s matches; error %v", name, err)
		}
	}
}

func TestFilterBounds(t *testing.T) {
	client := &command.ClientInfo{ID: 1, Addr: "[::1]:5000", IdleSec: 5, AgeSec: 9}
	for text, want := range map[string]bool{"idle 5": true, "idle 6": false, "maxage 9": true, "maxage 10": false, "ip ::1": true, "ip :": false} {
		var c command.Ctx
		if f := newClientFilter(&c); !f.parse(&c, bytes.Fields([]byte(text))) || f.Matches(client) != want {
			t.Errorf("%s: want %v; reply %q", text, want, c.Out.B)
		}
	}
	for _, text := range []string{"not-id type normal", "not-name " + strings.Repeat("x", maxFilterValue+1), "not-id" + strings.Repeat(" 1", maxFilterIDs+1)} {
		var c command.Ctx
		if newClientFilter(&c).parse(&c, bytes.Fields([]byte(text))) {
			t.Errorf("%.30s is accepted", text)
		}
	}
}
