package clustertest

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/testenv"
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
	checkOnly(t)
	skipUnderRace(t)
	parallel(t)
	w := dashboardTest{browser: startBrowser(t), c: &Cluster{t: t, args: []string{"--cluster-secret", "a secret of this test's nodes"}}}
	for range 3 {
		port := strconv.Itoa(testenv.FreePort(t))
		w.ports = append(w.ports, port)
		w.c.Add("--http-port", port, "--http-hosts", "allowed.test")
	}
	w.c.WaitReady()
	filler{40_000}.fill(t, w.c.Nodes[0])

	for _, step := range []struct {
		name string
		run  func(dashboardTest)
	}{
		{"shows three nodes", dashboardTest.showsNodes},
		{"keeps text as text", dashboardTest.escapesHTML},
		{"fits a phone, in both themes", dashboardTest.fitsPhone},
		{"asks nothing while hidden", dashboardTest.idlesWhenHidden},
		{"keeps other websites out", dashboardTest.blocksCrossOrigin},
		{"fails over by keyboard", dashboardTest.failsOver},
		{"drains and rebalances", dashboardTest.rebalances},
		{"asks for the password", dashboardTest.logsIn},
		{"follows killed nodes", dashboardTest.showsFailures},
	} {
		t.Run(step.name, func(t *testing.T) {
			w := dashboardTest{&browser{t, w.url}, w.c, w.ports}
			w.open("about:blank")
			w.consoleErrors() // discard errors from the previous subtest
			w.open(w.page(0))
			w.shows("#health", "Healthy")
			step.run(w)
			if all := w.consoleErrors(); len(all) > 0 {
				t.Errorf("the console has %q", all)
			}
		})
	}
}

func (w dashboardTest) page(node int) string { return "http://127.0.0.1:" + w.ports[node] + "/" }

// card returns the selector of a node's card.
func (w dashboardTest) card(node int) string {
	return fmt.Sprintf(".node[data-addr=%q]", w.c.Nodes[node].Addr())
}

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
		w.until(`/Processor\s+[\d.]+%/.test(text(args[0]))`, w.card(i))
	}
	w.shows(w.card(0), "serves this page")
	w.until(`/Keys\s+40k/.test(text(".totals"))`)
	w.until(slotColours + ` === 3`)
	w.until(`$$(".chart .line[d^=M]").length === 6`)
	w.until(`$('[aria-label="Advice"]') && !$('[aria-label="Advice"] :is(.empty, .note.bad)')`)
	w.section("Resources")
	w.until(`$$(".chart .line[d^=M]").length === 33`)
	w.must(`performance.getEntriesByType("resource").every((r) => r.name.startsWith(args[0]))`, w.page(0))
}

// escapesHTML checks that markup from other nodes, in keys, client names and logs, is shown as text.
func (w dashboardTest) escapesHTML() {
	ctx := w.t.Context()
	cl := w.c.Nodes[1].Client(func(o *redis.Options) { o.ClientName = "name" + markup })
	inert := func() { w.must(`!window.broken && !$("main img") && !$("main code *") && !$(".message b")`) }

	w.section("Slots")
	Eventually(w.t, replyTimeout, "the hot key", func() bool {
		p := cl.Pipeline()
		for range 2000 {
			p.Incr(ctx, "key"+markup+"\xff\n")
		}
		if _, err := p.Exec(ctx); err != nil {
			w.t.Fatal(err)
		}
		return w.is(`text("table").includes(args[0])`, "key"+markup+`\xff\x0a`)
	})
	inert()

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
	w.section("Slow log")
	w.shows("table", "<i>slow</i>")
	w.shows("table", "name"+markup)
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

func (w dashboardTest) fitsPhone() {
	const width = 390
	w.devtools("Emulation.setDeviceMetricsOverride", object{"width": width, "height": 844, "deviceScaleFactor": 1, "mobile": false})
	defer w.devtools("Emulation.clearDeviceMetricsOverride", object{})
	for _, title := range []string{"Overview", "Resources", "Slots", "Slow log", "Clients", "Logs"} {
		w.section(title)
		w.until(`!text("main").includes("Loading")`)
		w.must(`innerWidth === args[0] && document.documentElement.scrollWidth <= args[0]`, width, title)
	}

	const dark = `getComputedStyle(document.body).backgroundColor.match(/\d+/)[0] < 128`
	for _, scheme := range []string{"dark", "light"} {
		w.devtools("Emulation.setEmulatedMedia", object{"features": []object{{"name": "prefers-color-scheme", "value": scheme}}})
		w.until(`(`+dark+`) === args[0]`, scheme == "dark")
	}
	for _, theme := range []string{"light", "dark"} {
		w.click("#theme", "")
		w.until(`document.documentElement.dataset.theme === args[0]`, theme)
	}
	w.call(http.MethodPost, "/refresh", object{}, nil)
	w.until(dark)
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
		w.shows("body", "only the node's own page may ask this")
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
	w.tabTo(w.card(1) + " button")
	for _, no := range []string{keyEscape, keyEnter} { // Enter activates Cancel
		w.press(keyEnter)
		w.shows("dialog[open]", "Fail over "+w.c.Nodes[1].Addr()+"?")
		w.press(no)
		w.until(`!$("dialog[open]") && document.activeElement.matches(args[0])`, w.card(1)+" button")
	}
	w.must(`!performance.getEntriesByType("resource").some((r) => r.name.endsWith("api/failover"))`)

	w.press(keyEnter)
	w.shows("dialog[open]", "Fail over")
	w.press(keyTab + keyEnter)
	w.shows(".task", "The failover of "+w.c.Nodes[1].Addr()+" is done")
	if m := w.member(1); m.PrimarySlots != 0 {
		w.t.Errorf("the node is still primary of %d slots", m.PrimarySlots)
	}
	w.until(slotColours + ` === 2`)

	w.tabTo(".plot")
	w.press(keyLeft)
	w.until(`$(".plot .cursor")`)
	w.tabTo(".slots")
	w.press(keyRight + keyRight + keyDown)
	w.shows(".slot", "Slot 65 is at 127.0.0.1:")
	w.tabTo(`a[href="#logs"]`)
	w.press(keyEnter)
	w.shows(".log", "action=failover")
}

func (w dashboardTest) rebalances() {
	w.click(w.card(2)+" button", "Drain")
	w.click("dialog .primary", "Drain")
	w.shows(w.card(2), "draining")
	w.shows(".task", "The drain of "+w.c.Nodes[2].Addr()+" is done")
	w.click(w.card(2)+" button", "End the drain")
	w.click("dialog .primary", "End the drain")
	w.until(`!$("dialog[open]") && $(args[0]).dataset.state === "up"`, w.card(2))

	// At this rate the rebalance would take minutes, so its progress can be observed.
	w.click("#rebalance", "")
	w.shows("dialog[open]", "would move")
	w.click("#rate", "")
	w.press("0.01")
	w.click("dialog .primary", "Rebalance")
	w.shows(".task", "A rebalance is running")
	var part float64
	w.eval(&part, `$(".task progress").value`)
	w.until(`$(".task progress").value > args[0] && $(".task progress").value < 1 && text(".task").includes("are left")`, part)
	w.click(".task button", "Stop")
	w.click("dialog .primary", "Stop")
	w.shows(".task", "The rebalance was stopped")

	w.c.WaitHealthy()
	w.click("#rebalance", "")
	w.shows("dialog[open]", "would move")
	w.click("dialog .primary", "Rebalance")
	w.shows(".task", "The rebalance is done")
	w.until(`$$(".node").every((card) => /Slots\s+5,\d\d\d/.test(card.innerText))`)
	w.until(slotColours + ` === 3`)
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
	w.shows("#refused", "The password is wrong.")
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
	w.c.Nodes[2].Kill()
	w.shows(w.card(2), "down")
	w.shows("#health", "1 node down")
	w.until(`/Nodes up\s+2 of 3/.test(text(".totals")) && /Slots\s+0\s/.test(text(args[0]))`, w.card(2))
	w.shows(".missing", w.c.Nodes[2].Addr())
	w.section("Clients")
	w.shows(".missing", w.c.Nodes[2].Addr())
	w.section("Overview")
	w.c.Nodes[2].Start()
	w.until(`$$('.node[data-state="up"]').length === 3`)

	w.c.Nodes[0].Kill()
	w.shows("#trouble", "The node that serves this page has not answered")
	w.must(`$$(".node button").every((button) => button.disabled)`)
	w.c.Nodes[0].Start()
	w.until(`text("#trouble") === "" && $$('.node[data-state="up"]').length === 3`)
}
