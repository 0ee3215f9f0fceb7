package clustertest

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// markup runs a script if the dashboard fails to escape it. It has no spaces, so it is a valid client name.
const markup = `<img/src=x/onerror="window.broken=1"><b>&amp;`

// dashboardTest is a three-node cluster with HTTP ports, and a browser.
type dashboardTest struct {
	*browser
	c     *Cluster
	ports []string // HTTP, by node
}

// TestDashboard drives the dashboard in a browser. The subtests share both, and must leave them usable.
func TestDashboard(t *testing.T) {
	parallel(t)
	w := dashboardTest{browser: startBrowser(t), c: &Cluster{t: t, args: []string{"--cluster-secret", "a secret of this test's nodes"}}}
	for range 3 {
		port := strconv.Itoa(testenv.FreePort(t))
		w.ports = append(w.ports, port)
		w.c.Add("--http-port", port, "--http-hosts", "allowed.test", "--maxmemory", "256mb")
	}
	w.c.waitFormed()
	filler{40_000}.fill(t, w.c.Nodes[0])

	for _, step := range []struct {
		name string
		run  func(dashboardTest)
	}{
		{"shows three nodes", dashboardTest.showsNodes},
		{"keeps text as text", dashboardTest.escapesHTML},
		{"looks up keys", dashboardTest.looksUpKeys},
		{"fits both screens, in both themes", dashboardTest.fitsScreens},
		{"sums up 50 nodes", dashboardTest.showsManyNodes},
		{"sorts by keyboard", dashboardTest.sorts},
		{"reports partial results", dashboardTest.showsPartialResults},
		{"asks nothing while hidden", dashboardTest.idlesWhenHidden},
		{"keeps other websites out", dashboardTest.blocksCrossOrigin},
		{"fails over by keyboard", dashboardTest.failsOver},
		{"drains and rebalances", dashboardTest.rebalances},
		{"asks for the password", dashboardTest.logsIn},
		{"follows killed nodes", dashboardTest.showsFailures},
		{"removes a node", dashboardTest.removesNode},
	} {
		t.Run(step.name, func(t *testing.T) {
			w := dashboardTest{&browser{t, w.url}, w.c, w.ports}
			w.open("about:blank")
			w.consoleErrors() // discard errors from the previous subtest
			w.open(w.page(0))
			w.showsNoFailure()
			step.run(w)
			if all := w.consoleErrors(); len(all) > 0 {
				t.Errorf("the console has %q", all)
			}
		})
	}
}

func (w dashboardTest) page(node int) string { return "http://127.0.0.1:" + w.ports[node] + "/" }

// row returns the selector of a node's table row.
func (w dashboardTest) row(node int) string {
	return fmt.Sprintf(".node[data-addr=%q]", w.c.Nodes[node].Addr())
}

// named returns the selector of a descendant that is a tile or a table cell.
func named(name string) string { return fmt.Sprintf(" [data-name=%q]", name) }

// labelled returns the selector of a card or a chart.
func labelled(title string) string { return fmt.Sprintf("[aria-label=%q]", title) }

// everyChartMarks is the condition that all charts mark an event of the kind args[0].
const everyChartMarks = `$(".chart") && $$(".chart").every((chart) => chart.querySelector(".mark[data-kind=" + args[0] + "]"))`

func (w dashboardTest) section(title string) {
	w.t.Helper()
	w.click("#tabs a", title)
	w.shows("#tabs [aria-current]", title)
}

// member returns a node's status, as reported by the first node.
func (w dashboardTest) member(node int) NodeStatus {
	w.t.Helper()
	nodes := w.c.WaitStatus(w.c.Nodes[0], "an answer", func(*Status) bool { return true }).Nodes
	return nodes[slices.IndexFunc(nodes, func(m NodeStatus) bool { return m.Addr == w.c.Nodes[node].Addr() })]
}

// slotColours is an expression that counts the distinct colors in the slot map.
const slotColours = `($("canvas") ? new Set(new Uint32Array($("canvas").getContext("2d").getImageData(0, 0, 256, 64).data.buffer)).size : 0)`

func (w dashboardTest) showsNodes() {
	w.until(`$$('.node[data-state="up"]').length === 3`)
	for i := range w.c.Nodes {
		w.until(`/^[\d.]+%$/.test(text(args[0]))`, w.row(i)+named("CPU"))
		w.until(`/^\d+[sm]$/.test(text(args[0])) && /\w/.test(text(args[1]))`, w.row(i)+named("Uptime"), w.row(i)+named("Version"))
	}
	w.shows(w.row(0), "this node")
	w.shows(".summary", "3 of 3 up · 40,000 keys")
	w.shows(".totals"+named("Memory"), "of 768MB")
	w.shows(".totals"+named("Replication"), "In sync")
	cl := w.c.Nodes[0].Client()
	Eventually(w.t, replyTimeout, "a hit rate, and a line for each node in each chart", func() bool {
		for i := range 30 {
			cl.Get(w.t.Context(), "absent"+strconv.Itoa(i))
		}
		return w.is(`text(args[0]) === "0%" && $$(".chart .line[d^=M]").length === 3 * 6`, ".totals"+named("Hit rate")+" .figure")
	})
	w.until(slotColours + ` === 3`)
	w.until(`performance.getEntriesByType("resource").some((r) => r.name.endsWith("api/advice") && r.responseStatus === 200) && !$(".note")`)
	w.section("Metrics")
	w.until(`$$(".chart .line[d^=M]").length === 3 * 22`)
	w.must(`performance.getEntriesByType("resource").every((r) => r.name.startsWith(args[0]))`, w.page(0))
}

// escapesHTML checks that markup from other nodes, in keys, client names and logs, is shown as text.
func (w dashboardTest) escapesHTML() {
	ctx := w.t.Context()
	cl := w.c.Nodes[1].Client(func(o *redis.Options) { o.ClientName = "name" + markup })
	inert := func() { w.must(`!window.broken && !$("main img") && !$("main code *") && !$(".message b")`) }

	w.section("Keys")
	Eventually(w.t, replyTimeout, "the hot key", func() bool {
		p := cl.Pipeline()
		for range 2000 {
			p.Incr(ctx, "key"+markup+"\xff\n")
		}
		if _, err := p.Exec(ctx); err != nil {
			w.t.Fatal(err)
		}
		// Click at once, because the key leaves the list when it cools down.
		return w.is(`$$(args[0]).find((link) => link.innerText === args[1])?.dispatchEvent(new Event("click"))`, labelled("Hot keys")+" .link", "key"+markup+`\xff\x0a`)
	})
	inert()
	w.shows(".key-info", "key"+markup+`\xff\x0a in database 0`)
	inert()

	if err := cl.Set(ctx, "big"+markup, strings.Repeat(markup, 100), 0).Err(); err != nil {
		w.t.Fatal(err)
	}
	w.click("#scan", "")
	w.click("dialog .primary", "Scan")
	w.shows(labelled("Biggest keys")+" tbody tr", "big"+markup)
	w.click(labelled("Biggest keys")+" .link", "big"+markup)
	w.shows(".preview", markup+markup)
	w.shows(".preview", "truncated")
	inert()
	w.checkLayouts("lookup", "Keys")

	w.section("Clients")
	w.shows("table", "name"+markup)
	inert()

	for _, args := range [][]any{
		{"CONFIG", "SET", "slowlog-log-slower-than", 0}, {"ECHO", "<i>slow</i>"}, {"CONFIG", "SET", "slowlog-log-slower-than", 10_000},
	} {
		if err := cl.Do(ctx, args...).Err(); err != nil {
			w.t.Fatal(err)
		}
	}
	w.section("Commands")
	w.shows(labelled("Commands"), "INCR")
	w.shows(labelled("Slow log"), "<i>slow</i>")
	w.shows(labelled("Slow log"), "name"+markup)
	inert()

	if err := cl.Eval(ctx, `redis.log(redis.LOG_WARNING, ARGV[1]); return 1`, nil, "line"+markup).Err(); err != nil {
		w.t.Fatal(err)
	}
	w.section("Logs")
	w.shows(".log", "line"+markup)
	inert()
	w.click("input[type=search]", "")
	w.press("onerror")
	w.until(`$$(".log li").every((line) => line.innerText.includes("onerror")) && $(".log li")`)
}

func (w dashboardTest) looksUpKeys() {
	ctx, cl := w.t.Context(), w.c.Nodes[1].Client()
	const key = "{foo} a+b&db=1#%"
	w.section("Keys")
	w.click("#key", "")
	w.press(key + keyEnter)
	w.shows(".key-info", key+" does not exist")

	p := cl.Pipeline()
	p.RPush(ctx, key, "a", "b")
	p.Expire(ctx, key, 10*time.Hour)
	if _, err := p.Exec(ctx); err != nil {
		w.t.Fatal(err)
	}
	w.press(keyEnter)
	for _, fact := range []string{"Type\nlist", "TTL\n10h", "2 elements", "Slot\n12182", "Primary\n127.0.0.1:", "Replicas\n127.0.0.1:"} {
		w.shows(".key-info", fact)
	}
}

const isDark = `getComputedStyle(document.body).backgroundColor.match(/\d+/)[0] < 128`

// checkLayouts checks that nothing in the tabs scrolls sideways, on a desktop and on a phone, in both themes.
func (w dashboardTest) checkLayouts(name string, tabs ...string) {
	w.t.Helper()
	defer w.devtools("Emulation.clearDeviceMetricsOverride", object{})
	for _, tab := range tabs {
		w.section(tab)
		w.until(`!text("main").includes("Loading")`)
		w.must(`!/NaN|undefined|Infinity/.test(text("body"))`)
		for i, width := range []int{390, 1440} {
			w.devtools("Emulation.setDeviceMetricsOverride", object{"width": width, "height": 900, "deviceScaleFactor": 1, "mobile": width < 1000})
			schemes := []string{"dark", "light"}
			if !testenv.Soak() && os.Getenv("RINGCACHE_SCREENSHOTS") == "" {
				schemes = schemes[i : i+1] // a theme changes only colors
			}
			for _, scheme := range schemes {
				w.devtools("Emulation.setEmulatedMedia", object{"features": []object{{"name": "prefers-color-scheme", "value": scheme}}})
				w.until(`(`+isDark+`) === args[0] && innerWidth === args[1]`, scheme == "dark", width)
				w.screenshot(fmt.Sprintf("%s-%s-%d-%s", name, strings.ToLower(tab), width, scheme))
				w.must(`$$("html, .table, .totals .card").every((e) => e.scrollWidth <= e.clientWidth)`, tab, width)
			}
		}
	}
}

func (w dashboardTest) fitsScreens() {
	w.checkLayouts("healthy", "Overview", "Metrics", "Keys", "Commands", "Slots", "Clients", "Logs")
	for _, theme := range []string{"light", "dark"} {
		w.click("#theme", "")
		w.until(`document.documentElement.dataset.theme === args[0]`, theme)
	}
	w.call(http.MethodPost, "/refresh", object{}, nil)
	w.until(isDark)
	w.click("#theme", "")
	w.until(`document.documentElement.dataset.theme === "auto"`)
}

// idlesWhenHidden expects no request in three seconds, in which a visible dashboard makes several.
func (w dashboardTest) idlesWhenHidden() {
	w.eval(nil, `(() => {
		const fetch = window.fetch;
		window.asked = {hidden: 0, visible: 0};
		window.fetch = (...all) => { asked[document.visibilityState]++; return fetch(...all) };
	})()`)
	w.call(http.MethodPost, "/window/minimize", object{}, nil)
	w.until(`document.hidden`)
	w.eval(nil, `new Promise((done) => { asked.visible = 0; setTimeout(done, 3000) })`)
	w.must(`asked.hidden === 0 && asked.visible === 0`)
	w.call(http.MethodPost, "/window/rect", object{"width": 1280, "height": 900}, nil)
	w.until(`asked.visible > 0`)
}

// otherWebsite serves an empty page at another port of the same host. cookies returns those that the browser has sent
// it.
func (w dashboardTest) otherWebsite() (url string, cookies func() []*http.Cookie) {
	var mu sync.Mutex
	var seen []*http.Cookie
	site := httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		seen = append(seen, r.Cookies()...)
		fmt.Fprint(rw, "<!doctype html><title>another website</title><body>")
	}))
	w.t.Cleanup(func() {
		site.CloseClientConnections()
		site.Close()
	})
	return site.URL, func() []*http.Cookie {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(seen)
	}
}

// blocksCrossOrigin runs without a password, so that only the origin and host checks protect the API.
func (w dashboardTest) blocksCrossOrigin() {
	other, _ := w.otherWebsite()
	order := fmt.Sprintf(`{"node": %q}`, w.member(2).ID)
	for _, site := range []string{other, strings.Replace(other, "127.0.0.1", "other.test", 1)} {
		w.open(site)
		var gained []string
		w.eval(&gained, `(async () => {
			const [page, body] = args, gained = [], headers = {"X-Ringcache-Page": "none"};
			const attempt = (name, promise) => promise.then(() => gained.push(name), () => {});
			const embed = (tag, src) => new Promise((onload, onerror) => document.body.append(Object.assign(document.createElement(tag), {src, onload, onerror})));
			await attempt("read", fetch(page + "api/status", {credentials: "include"}));
			await attempt("read with the header", fetch(page + "api/status", {headers}));
			await attempt("post with the header", fetch(page + "api/drain", {method: "POST", headers, body}));
			await attempt("blind post", fetch(page + "api/drain", {method: "POST", mode: "no-cors", credentials: "include", headers, body}));
			await attempt("script", embed("script", page + "api/status"));
			await attempt("image", embed("img", page + "icon.svg"));
			await embed("iframe", page);
			return gained;
		})()`, w.page(0), order)
		if len(gained) > 0 {
			w.t.Errorf("%s succeeds with %q", site, gained)
		}
		w.call(http.MethodPost, "/frame", object{"id": 0}, nil)
		w.must(`!$("#tabs")`)
		w.call(http.MethodPost, "/frame", object{"id": nil}, nil)

		// The form's text/plain body is a valid JSON drain request.
		w.eval(nil, `(() => {
			const form = Object.assign(document.createElement("form"), {method: "POST", action: args[0] + "api/drain", enctype: "text/plain"});
			form.append(Object.assign(document.createElement("input"), {name: args[1].slice(0, -1) + ', "rest": "', value: '"}'}));
			document.body.appendChild(form).submit();
		})()`, w.page(0), order)
		w.shows("body", "cross-origin request refused")
	}
	if m := w.member(2); m.State != "up" || m.PrimarySlots == 0 {
		w.t.Errorf("another website has changed the node to %+v", m)
	}

	w.open("http://rebound.test:" + w.ports[0])
	w.shows("body", "--http-hosts")
	var status int
	w.open("http://allowed.test:" + w.ports[0])
	w.shows("#health", "Healthy")
	if w.eval(&status, `fetch("api/status").then((r) => r.status)`); status != http.StatusForbidden {
		w.t.Errorf("a request without the page's header gets status %d", status)
	}
	w.consoleErrors() // discard the expected cross-origin errors
}

func (w dashboardTest) failsOver() {
	w.until(`$(".plot") && $(".slots")`)
	w.tabTo(w.row(1) + " button")
	for _, no := range []string{keyEscape, keyEnter} { // Enter activates Cancel
		w.press(keyEnter)
		w.shows("dialog[open]", "Fail over "+w.c.Nodes[1].Addr()+"?")
		w.press(no)
		w.until(`!$("dialog[open]") && document.activeElement.matches(args[0])`, w.row(1)+" button")
	}
	w.must(`!performance.getEntriesByType("resource").some((r) => r.name.endsWith("api/failover"))`)

	w.press(keyEnter)
	w.shows("dialog[open]", "Fail over")
	w.press(keyTab + keyEnter)
	w.shows(".task", "Failover of "+w.c.Nodes[1].Addr()+" complete")
	if m := w.member(1); m.PrimarySlots != 0 {
		w.t.Errorf("the node is still primary of %d slots", m.PrimarySlots)
	}
	w.until(slotColours + ` === 2`)
	w.until(everyChartMarks, "failover")

	w.tabTo(".plot")
	w.press(keyLeft)
	w.until(`$(".plot .cursor")`)
	w.tabTo(".slots")
	w.press(keyRight + keyRight + keyDown)
	w.shows(".slot", "Slot 65. Primary: 127.0.0.1:")
	w.tabTo(`a[href="#logs"]`)
	w.press(keyEnter)
	w.shows(".log", "action=failover")
}

func (w dashboardTest) rebalances() {
	w.click(w.row(2)+" button", "Drain")
	w.click("dialog .primary", "Drain")
	w.shows(w.row(2)+" .badge", "drained")
	w.shows(".task", "Drain of "+w.c.Nodes[2].Addr()+" complete")
	w.click(w.row(2)+" button", "Undrain")
	w.click("dialog .primary", "Undrain")
	w.until(`!$("dialog[open]") && $(args[0]).dataset.state === "up"`, w.row(2))

	// At this rate the rebalance would take minutes, so its progress can be observed.
	w.click("#rebalance", "")
	w.shows("dialog[open]", "would move")
	w.click("#rate", "")
	w.press("0.01")
	w.click("dialog .primary", "Rebalance")
	w.shows(".task", "Rebalance running")
	var part float64
	w.eval(&part, `$(".task progress").value`)
	w.until(`$(".task progress").value > args[0] && $(".task progress").value < 1 && text(".task").includes(" left")`, part)
	w.click(".task button", "Stop")
	// A slow page may not draw between the confirmation and the end of the rebalance. It must still show the outcome.
	w.eval(nil, `import("./state.js").then((state) => {
		const request = window.requestAnimationFrame, held = [];
		window.requestAnimationFrame = (draw) => held.push(draw);
		window.drawAgain = () => { window.requestAnimationFrame = request; held.forEach((draw) => request(draw)) };
		window.latest = state.latest;
	})`)
	w.click("dialog .primary", "Stop")
	w.until(`latest("status").rebalance.state === "cancelled"`)
	w.eval(nil, `drawAgain()`)
	w.shows(".task", "Rebalance cancelled")

	w.c.WaitHealthy()
	w.click("#rebalance", "")
	w.shows("dialog[open]", "would move")
	w.click("dialog .primary", "Rebalance")
	w.shows(".task", "Rebalance complete")
	w.until(`$$(args[0]).filter((cell) => /^5,\d\d\d$/.test(cell.innerText)).length === 3`, ".node"+named("Primary slots"))
	w.until(slotColours + ` === 3`)
	w.until(everyChartMarks, "rebalance")
	w.section("Metrics")
	w.must(`!$(".task")`)
	w.shows(labelled("Events"), "rebalance")
}

func (w dashboardTest) logsIn() {
	ctx := w.t.Context()
	var admins []*redis.Conn // they stay logged in
	for _, n := range w.c.Nodes {
		admins = append(admins, n.Client().Conn())
	}
	setPassword := func(password string) {
		for _, admin := range admins {
			if err := admin.ConfigSet(ctx, "requirepass", password).Err(); err != nil {
				w.t.Fatal(err)
			}
		}
	}
	defer setPassword("")
	locked := func() { w.until(`document.activeElement.id === "password" && text("main") === "" && !$("#tabs a")`) }
	logIn := func(password string) {
		locked()
		w.press(password + keyEnter)
		w.until(`$$(".node").length === 3 && $("#login").hidden`)
	}

	setPassword("first")
	locked()
	w.press("wrong" + keyEnter)
	w.shows("#refused", "The user name or password is wrong.")
	logIn("first")
	w.open(w.page(1))
	logIn("first")
	w.open(w.page(0)) // the second login must not replace the first
	w.until(`$$(".node").length === 3 && document.cookie === ""`)

	// Browsers send cookies to every port of a host, so the cookies alone must not authenticate.
	other, cookies := w.otherWebsite()
	w.open(other + "/api/")
	req, _ := http.NewRequestWithContext(ctx, http.MethodGet, w.page(0)+"api/status", nil)
	req.Header.Set("X-Ringcache-Page", "none")
	for _, c := range cookies() {
		req.AddCookie(c)
	}
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		w.t.Fatal(err)
	}
	res.Body.Close()
	if len(req.Cookies()) != 2 || res.StatusCode != http.StatusUnauthorized {
		w.t.Errorf("with the %d cookies that another port has seen, the status is %d", len(req.Cookies()), res.StatusCode)
	}

	w.open(w.page(0))
	w.shows("#health", "Healthy")
	setPassword("second")
	logIn("second")
	w.click("#logout", "")
	locked()
}

func (w dashboardTest) showsFailures() {
	dead := w.c.Nodes[2].Addr()
	line := fmt.Sprintf(" .line[data-node=%q][d*=L]", dead)
	w.until(`$(args[0])`, labelled("Evictions")+line)
	w.c.Nodes[2].Kill()
	w.shows(w.row(2), "down")
	w.shows("#health", "Degraded")
	w.shows(".verdict", dead+" has been down for")
	w.shows(".verdict", "data is safe; all slots are served and replicated")
	w.shows(".summary .warn", "2 of 3 up")
	w.until(`text(args[0]) === "0" && text(args[1]) === "–"`, w.row(2)+named("Primary slots"), w.row(2)+named("Keys"))
	w.shows(w.row(2)+" button:enabled", "Remove")
	w.until(everyChartMarks, "down")
	w.must(`text(".chart .legend").includes(args[0])`, dead+"\n–")
	w.must(`$(args[0])`, labelled("Evictions")+line) // kept by the browser
	w.call(http.MethodPost, "/refresh", object{}, nil)
	w.until(`$(args[0])`, labelled("Throughput")+line) // kept by the server
	for _, tab := range []string{"Clients", "Overview"} {
		w.checkLayouts("dead", tab)
		w.until(`$$(".note, .advice").filter((e) => e.textContent.includes(args[0])).length === 1`, dead)
	}

	w.c.Nodes[1].Kill()
	w.shows("#health", "Down")
	w.shows(".verdict", "Actions are disabled")
	for _, tab := range []string{"Keys", "Overview"} {
		w.checkLayouts("no-quorum", tab)
		w.must(`$$(".note").length === 1 && !/dial tcp|refused|deadline|EOF/.test(text("body"))`)
		w.must(`$$(".node button, #rebalance, #scan").every((button) => button.disabled)`)
	}
	w.c.Nodes[1].Start()
	w.c.Nodes[2].Start()
	w.until(`$$('.node[data-state="up"]').length === 3`)
	w.c.WaitHealthy()

	w.c.Nodes[0].Kill()
	w.shows("#trouble", "The node that serves this dashboard has not responded")
	w.must(`$$(".node button").every((button) => button.disabled)`)
	w.c.Nodes[0].Start()
	w.showsNoFailure()
	w.until(`$$('.node[data-state="up"]').length === 3`)
}

func (w dashboardTest) removesNode() {
	w.c.WaitHealthy()
	w.click(w.row(2)+" button", "Drain")
	w.click("dialog .primary", "Drain")
	w.shows(w.row(2)+" .badge", "drained")
	w.click(w.row(2)+" button", "Remove")
	w.shows("dialog[open]", "Remove "+w.c.Nodes[2].Addr()+"?")
	w.shows(".totals"+named("Replication"), "In sync")
	w.click("dialog .primary", "Remove")
	w.shows(".summary", "2 of 2 up")
	w.showsNoFailure()
}

// showsNoFailure waits until the cluster is healthy, or only lacks the rebalance after a failover.
func (w dashboardTest) showsNoFailure() {
	w.until(`text("#health").includes("Healthy") && text("#trouble") === "" ||
		/nodes up; too few slots on [^;]+;.* served and replicated[^]*cachectl rebalance/.test(text("#trouble"))`)
}
