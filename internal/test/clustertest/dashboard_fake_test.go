package clustertest

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
)

const (
	fakeNow   = int64(1_800_000_000_000) // Unix ms, a full hour
	fakeNodes = 50
	fakeDead  = 37 // the node that died a minute ago
	fakeOld   = 5  // the node of an older version
)

func fakeAddr(node int) string { return fmt.Sprintf("10.0.0.%d:7000", node) }

// fakeSamples returns five minutes of a node's history. The newest sample has 100 ops/s times the node's number.
func fakeSamples(node int) (samples []object) {
	for age := int64(295); age >= 0 && (node != fakeDead || age > 60); age -= 5 {
		load := float64(node) * (1 + math.Sin(float64(age)/float64(20+node))/4)
		s := object{"time_ms": fakeNow - age*1000, "ops": 100 * load, "memory_used": 512 << 20, "p99_us": 10 * load, "cpu": load / 100, "clients": 10, "evicted": 2, "refused": 0}
		if node != fakeOld {
			s["hits"], s["misses"], s["expired"], s["errors"], s["repl_lag_bytes"] = 90*load, 100, 3, 1, 1024
			s["stall_us"], s["memory_buffers"], s["memory_waits"], s["evicted_clients"] = 0, 0, 0, 0
			s["compression_saved"] = 1 << 30
		}
		samples = append(samples, s)
	}
	return samples
}

// fakeReplies returns the API replies of a large cluster, by endpoint.
func fakeReplies() map[string]object {
	var members, now, history, ranges []object
	var ids []string
	for i := 1; i <= fakeNodes; i++ {
		id, samples := fmt.Sprintf("%08x", i), fakeSamples(i)
		m := object{"id": id, "addr": fakeAddr(i), "state": "down", "keys": 0, "primary_slots": 0, "replica_slots": 0}
		if i != fakeOld {
			m["version"], m["uptime_s"] = "0.3.0", i*7000
		}
		members = append(members, m)
		if i == fakeDead {
			continue
		}
		m["state"], m["keys"], m["primary_slots"], m["replica_slots"] = "up", 1_000_000, 334, 334
		now = append(now, object{"id": id, "node": fakeAddr(i), "memory_limit": 1 << 30, "samples": samples[len(samples)-1:]})
		history = append(history, object{"node": fakeAddr(i), "samples": samples})
		n, live := len(ids), fakeNodes-1
		ranges = append(ranges, object{"first": n * 16384 / live, "last": (n+1)*16384/live - 1, "primary": n, "replicas": []int{(n + 1) % live}, "lagging": []int{}})
		ids = append(ids, id)
	}
	dead := fakeAddr(fakeDead)
	missing := []object{{"node": dead, "error": "dial tcp: connection refused"}}
	return map[string]object{
		"status": {"self": fakeAddr(1), "now_ms": fakeNow, "rebalance": object{"state": "none"}, "cluster": object{
			"replicas": 1, "nodes": members, "slots": object{"assigned": 16384},
			"health": object{"state": "degraded", "reason": dead + " has been down for 60s; all slots are served and fully replicated"},
		}},
		"now":     {"nodes": now, "missing": missing},
		"history": {"step_s": 5, "nodes": history, "observed": []object{{"node": dead, "samples": fakeSamples(fakeDead)}}, "missing": missing},
		"slots":   {"nodes": ids, "ranges": ranges},
		"events": {"events": []object{
			{"time_ms": fakeNow - 900_000, "kind": "drain", "text": "Too old for the charts."},
			{"time_ms": fakeNow - 200_000, "kind": "rebalance", "text": "A rebalance started."},
			{"time_ms": fakeNow - 60_000, "kind": "down", "text": dead + " is down."},
			{"time_ms": fakeNow - 59_000, "kind": "failover", "text": dead + " failed over."},
		}},
		"advice": {"missing": missing, "advice": []object{
			{"severity": "warning", "kind": "node-down", "title": dead + " is down", "figures": []string{}, "action": "Start it."},
			{"severity": "info", "kind": "hot-key", "title": "The key " + markup + " is hot", "figures": []string{}, "action": "Split it."},
		}, "forecast": object{"status": "ready", "window_s": 900, "points": []object{
			{"factor": 0.5, "memory_bytes": 49 << 29, "hit_rate": 0.83},
			{"factor": 1, "memory_bytes": 49 << 30, "hit_rate": 0.959},
			{"factor": 2, "memory_bytes": 98 << 30, "hit_rate": 0.965},
			{"factor": 4, "memory_bytes": 196 << 30, "hit_rate": 0.97, "at_least": true},
		}}},
	}
}

// openFake opens the real dashboard on [fakeReplies]. It returns a function that replaces an endpoint's reply.
func (w dashboardTest) openFake() (set func(endpoint string, reply object)) {
	var mu sync.Mutex
	replies := fakeReplies()
	files := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "127.0.0.1:" + w.ports[0]})
	site := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		endpoint, isAPI := strings.CutPrefix(r.URL.Path, "/api/")
		if !isAPI {
			files.ServeHTTP(rw, r)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		json.NewEncoder(rw).Encode(replies[endpoint])
	}))
	w.t.Cleanup(func() {
		site.CloseClientConnections()
		site.Close()
	})
	w.open(site.URL)
	w.until(`$(".mark") && $(".advice") && $(".node .meter")`)
	return func(endpoint string, reply object) {
		mu.Lock()
		defer mu.Unlock()
		replies[endpoint] = reply
	}
}

func (w dashboardTest) showsManyNodes() {
	w.openFake()
	for name, want := range map[string]string{
		"Hit rate": "95.9%", "Throughput": "124k ops/s", "p99 latency": "500µs\nserver execution time", "Memory": "24.5GB\n50% of 49GB",
		"Evictions": "98/s\n144/s expired", "Errors": "48/s", "Replication": "lag 48KB",
	} {
		w.shows(".totals"+named(name), want)
	}
	w.shows(".totals"+named("Memory"), "compression saves 48GB")
	w.must(`$$(".note").length === 1 && $$(".advice").length === 1 && text(".advice").includes(args[0])`, markup)
	w.must(`$$(".node").length === 10 && $(".node").dataset.state === "down"`)

	w.must(`$$(".forecast b").map((b) => b.innerText).join() === "83%,95.9%,96.5%,≥ 97%"`)
	w.shows(".forecast .ticks", "49GB (now)")

	chart := labelled("Throughput")
	w.shows(chart+" .sum", "124k")
	w.must(`$$(".total").length === 6 && !$(".line")`)
	w.must(`$$(args[0]).filter((tick) => /^\d\d:\d\d$/.test(tick.innerText)).length === 4`, chart+" .ticks span")
	w.must(`$$(args[0]).map((flag) => flag.innerText).join() === "failover,rebalance"`, chart+" .flag")
	w.must(`$$(args[0]).length === 3 && $(".mark[data-kind=failover]").style.left === "80%"`, chart+" .mark")
	w.checkLayouts("50-nodes", "Overview")

	w.click("option", fakeAddr(fakeDead))
	w.until(`$$(".line[d*=L]").length === 6 && $(".line").dataset.node === args[0]`, fakeAddr(fakeDead))
	w.click("option", "Compare nodes")
	w.shows(chart+" .legend", fakeAddr(fakeNodes))
	w.shows(chart+" .legend", "46 lower nodes")
	w.click(".more", "Show all 50")
	w.until(`$$(".node").length === 50`)
	w.click("input[type=search]", "")
	w.press(".42:")
	w.until(`$$(".node").length === 1`)
	w.screenshot("50-nodes-compared")

	// The second sample is what a peer has observed of a restarted node.
	w.must(`(import("./measures.js").then((module) => (window.loaded = module)), true)`)
	w.until(`window.loaded`)
	w.must(`["slots", "clients"].map((name) => loaded.measures[name].of([{cpu: 1, slots: 2, clients: 3}, {slots: 4}])).join() === "6,NaN"`)
}

func (w dashboardTest) sorts() {
	set := w.openFake()
	sorted := func(column, order string, first, second int) {
		w.t.Helper()
		w.until(`$$("th[aria-sort]").map((th) => th.innerText + th.ariaSort).join() === args[0] && $$(".node").map((row) => row.dataset.addr).join().startsWith(args[1])`,
			column+order, fakeAddr(first)+","+fakeAddr(second))
	}
	w.tabTo("th button")
	w.press(keyEnter)
	sorted("Node", "ascending", 1, 2)
	w.press(strings.Repeat(keyTab, 4) + keyEnter)
	sorted("Ops/s", "descending", 50, 49)
	w.press(keyEnter)
	sorted("Ops/s", "ascending", 1, 2) // the dead node has no value, and stays last

	// A refresh moves the focused row up.
	button := labelled("Drain " + fakeAddr(2))
	w.tabTo(button)
	now := fakeReplies()["now"]
	now["nodes"].([]object)[1]["samples"] = []object{{"ops": 1}}
	set("now", now)
	sorted("Ops/s", "ascending", 2, 1)
	w.must(`document.activeElement.matches(args[0])`, button)
}

func (w dashboardTest) showsPartialResults() {
	set := w.openFake()
	set("failover", object{"handed": 0, "stuck": 334})
	w.click(".node button", "Fail over")
	w.click("dialog .primary", "Fail over")
	w.shows(".task[data-outcome=incomplete]", "334 slots had no in-sync replica")
	w.must(`!$(".task progress")`)
	w.screenshot("incomplete-failover")

	// A node dies in the middle of a step, and the other takes over its load.
	node := func(i int, lastAge int64, ops int) object {
		return object{"node": fakeAddr(i), "samples": []object{{"time_ms": fakeNow - 60_000, "ops": 100}, {"time_ms": fakeNow - lastAge, "ops": ops}}}
	}
	set("history", object{"step_s": 60, "nodes": []object{node(1, 0, 200)}, "observed": []object{node(fakeDead, 30_000, 100)}})
	w.click(".choice button", "1h")
	w.until(`text(".sum b") === "200"`)

	set("clients", object{"total": 0, "clients": []object{}, "missing": []object{{"node": fakeAddr(2)}, {"node": fakeAddr(fakeDead)}}})
	w.section("Clients")
	w.shows(".missing", "Some data from "+fakeAddr(2)+" is missing")

	// An operation that no browser has started. Its name has an address, which is text.
	status := fakeReplies()["status"]
	status["cluster"].(object)["operations"] = []object{
		{"kind": "load", "name": "journal load on <b>a</b>:1", "bytes_done": 1, "bytes": 4, "text": "1B of 4B, 1B/s, 3s left"},
	}
	set("status", status)
	w.shows(".task[data-outcome=running]", "Journal load on <b>a</b>:1 running")
	w.must(`$(".task progress").value === 0.25 && text(".task[data-outcome=running]").includes("1B of 4B, 1B/s, 3s left")`)
}
