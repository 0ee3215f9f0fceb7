//go:build deploy && linux

package deploytest

import (
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"
)

const (
	kubeDNSLate  = 3 * time.Second  // until a new record appears
	kubeDNSStale = 15 * time.Second // until a deleted record disappears
)

// kubeDNS serves the records of headless Services as a caching resolver would: late, stale and in rotating order.
type kubeDNS struct {
	mu      sync.Mutex // guards what follows
	records []kubeRecord
	turn    int
}

type kubeRecord struct {
	name, ip    string
	first, last time.Time
}

func startKubeDNS(t *testing.T) *kubeDNS {
	t.Helper()
	conn, err := net.ListenPacket("udp", kubeGateway+":53")
	kubeMust(t, err)
	t.Cleanup(func() { conn.Close() })
	d := &kubeDNS{}
	go func() { _ = dns.ActivateAndServe(nil, conn, d) }() // fails when conn is closed
	return d
}

// observe notes that a record exists now.
func (d *kubeDNS) observe(name, ip string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	if i := slices.IndexFunc(d.records, func(r kubeRecord) bool { return r.name == name && r.ip == ip }); i >= 0 {
		d.records[i].last = now
	} else {
		d.records = append(d.records, kubeRecord{name, ip, now, now})
	}
}

func (d *kubeDNS) ServeDNS(w dns.ResponseWriter, query *dns.Msg) {
	d.mu.Lock()
	defer d.mu.Unlock()
	q, reply := query.Question[0], new(dns.Msg).SetRcode(query, dns.RcodeNameError)
	reply.Authoritative, reply.Compress = true, true
	for _, r := range d.records {
		if r.name != q.Name || time.Since(r.first) < kubeDNSLate || time.Since(r.last) > kubeDNSStale {
			continue
		}
		if reply.Rcode = dns.RcodeSuccess; q.Qtype == dns.TypeA {
			reply.Answer = append(reply.Answer, &dns.A{Hdr: dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.ParseIP(r.ip)})
		}
	}
	if n := len(reply.Answer); n > 0 {
		d.turn++
		reply.Answer = slices.Concat(reply.Answer[d.turn%n:], reply.Answer[:d.turn%n])
	}
	_ = w.WriteMsg(reply) // the pod may be gone
}
