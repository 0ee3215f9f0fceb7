package clustertest

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// browserPoll is the polling interval. Each poll costs the browser a few milliseconds.
const browserPoll = 200 * time.Millisecond

// WebDriver key codes.
const (
	keyTab    = "\ue004"
	keyEnter  = "\ue007"
	keyEscape = "\ue00c"
	keyLeft   = "\ue012"
	keyRight  = "\ue014"
	keyDown   = "\ue015"
)

// browser is a headless Chromium, driven through https://www.w3.org/TR/webdriver2/.
type browser struct {
	t   *testing.T
	url string // WebDriver session URL
}

// startBrowser runs Chromium until the test ends. Only *.test names resolve, all to 127.0.0.1.
func startBrowser(t *testing.T) *browser {
	t.Helper()
	testenv.CheckOnly(t, "it needs a browser")
	chromium, port, dir := testenv.Tool(t, "chromium"), strconv.Itoa(testenv.FreePort(t)), t.TempDir()
	path, group := testenv.Tool(t, "chromedriver"), testenv.NewGroup()
	// Chromium aborts its requests when an address of the machine comes or goes, even those to loopback.
	hostInterfaces.Lock()
	t.Cleanup(hostInterfaces.Unlock)
	driver := group.CommandContext(context.Background(), path, "--port="+port)
	driver.Env = append(os.Environ(), "XDG_CONFIG_HOME="+dir, "XDG_CACHE_HOME="+dir)
	if err := driver.Start(); err != nil {
		t.Fatal(err)
	}
	b := &browser{t, "http://127.0.0.1:" + port}
	t.Cleanup(func() {
		b.try(http.MethodDelete, "", nil, nil)
		group.Kill() // the driver and any remaining browser processes
		driver.Wait()
	})
	Eventually(t, readyTimeout, "chromedriver", func() bool { return b.try(http.MethodGet, "/status", nil, nil) == nil })

	args := []string{
		"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync",
		"--disable-dev-shm-usage", "--no-proxy-server", "--window-size=1280,900", "--user-data-dir=" + dir,
		"--remote-debugging-pipe", // the browser ends when its driver does
		"--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
	}
	if os.Geteuid() == 0 {
		args = append(args, "--no-sandbox") // Chromium refuses to start as root otherwise
	}
	var session struct{ SessionID string }
	b.call(http.MethodPost, "/session", object{"capabilities": object{"alwaysMatch": object{
		"goog:chromeOptions": object{"binary": chromium, "args": args},
		"goog:loggingPrefs":  object{"browser": "SEVERE"},
		"timeouts":           object{"script": replyTimeout.Milliseconds()},
	}}}, &session)
	b.url += "/session/" + session.SessionID
	return b
}

type object = map[string]any

// try sends a WebDriver command, and decodes its value into result unless that is nil.
func (b *browser) try(method, path string, body, result any) error {
	var sent []byte
	if body != nil {
		sent, _ = json.Marshal(body)
	}
	req, err := http.NewRequest(method, b.url+path, bytes.NewReader(sent))
	if err != nil {
		return err
	}
	res, err := (&http.Client{Timeout: readyTimeout}).Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s %s: %.500s, %v", method, path, sent, text, err)
	}
	return json.Unmarshal(text, &struct{ Value any }{result})
}

func (b *browser) call(method, path string, body, result any) {
	b.t.Helper()
	if err := b.try(method, path, body, result); err != nil {
		b.t.Fatal(err)
	}
}

func (b *browser) open(url string) {
	b.t.Helper()
	b.call(http.MethodPost, "/url", object{"url": url}, nil)
}

// shorthands defines JavaScript helpers that every evaluated expression can use.
const shorthands = `const $ = (s) => document.querySelector(s), $$ = (s) => [...document.querySelectorAll(s)], text = (s) => $(s)?.innerText ?? "", args = arguments;`

// eval reads the value of a JavaScript expression into result. It waits for a promise.
func (b *browser) eval(result any, expression string, args ...any) {
	b.t.Helper()
	b.call(http.MethodPost, "/execute/sync", object{"script": shorthands + "return (" + expression + ")", "args": append([]any{}, args...)}, result)
}

func (b *browser) is(condition string, args ...any) (holds bool) {
	b.t.Helper()
	b.eval(&holds, "Boolean("+condition+")", args...)
	return holds
}

// must fails the test unless a condition holds now.
func (b *browser) must(condition string, args ...any) {
	b.t.Helper()
	if !b.is(condition, args...) {
		b.fail("condition is false:", condition, args)
	}
}

// until waits for a condition.
func (b *browser) until(condition string, args ...any) {
	b.t.Helper()
	tick := time.NewTicker(browserPoll)
	defer tick.Stop()
	for end := time.Now().Add(replyTimeout); !b.is(condition, args...); <-tick.C {
		if time.Now().After(end) {
			b.fail("timed out waiting for", condition, args)
		}
	}
}

// shows waits until the first element of a selector shows a text.
func (b *browser) shows(selector, text string) {
	b.t.Helper()
	b.until(`text(args[0]).includes(args[1])`, selector, text)
}

func (b *browser) fail(what, condition string, args []any) {
	b.t.Helper()
	var page string
	b.eval(&page, `text("body")`)
	b.t.Fatalf("%s %s %q\nthe console has %q\nthe page shows:\n%.4000s", what, condition, args, b.console(), page)
}

// aim is a function that prepares the click on an element. A card that arrives meanwhile can move the element away from
// the pointer. The page then ignores the click, and window.aimedAt stays set.
const aim = `((e) => {
	window.guardClick ??= (click) => {
		if (window.aimedAt?.contains(click.target)) window.aimedAt = null;
		if (window.aimedAt) click.preventDefault(), click.stopImmediatePropagation();
	};
	window.addEventListener("click", window.guardClick, true);
	e?.scrollIntoView({block: "center"});
	window.aimedAt = e?.matches("option") ? null : e; // the driver selects an option without the pointer
	return e;
})`

// click waits for an enabled element that matches selector and contains text, and clicks it.
func (b *browser) click(selector, text string) {
	b.t.Helper()
	const find = `$$(args[0]).find((e) => e.innerText.includes(args[1]) && !e.disabled)`
	for end := time.Now().Add(replyTimeout); ; {
		b.until(find, selector, text)
		var element map[string]string
		b.eval(&element, aim+`(`+find+`)`, selector, text)
		err := fmt.Errorf("%s with %q has gone", selector, text)
		for _, id := range element {
			err = b.try(http.MethodPost, "/element/"+id+"/click", object{}, nil)
		}
		if err == nil && b.is(`window.aimedAt`) {
			err = fmt.Errorf("the click has missed %s with %q", selector, text)
		}
		if err == nil {
			return
		}
		if time.Now().After(end) { // retry until then, because a redraw may have replaced the element
			b.t.Fatal(err)
		}
	}
}

// press presses keys, one after the other, wherever the focus is.
func (b *browser) press(keys string) {
	b.t.Helper()
	var strokes []object
	for _, key := range keys {
		strokes = append(strokes, object{"type": "keyDown", "value": string(key)}, object{"type": "keyUp", "value": string(key)})
	}
	b.call(http.MethodPost, "/actions", object{"actions": []object{{"type": "key", "id": "keyboard", "actions": strokes}}}, nil)
}

// tabTo presses Tab until an element of a selector has the focus.
func (b *browser) tabTo(selector string) {
	b.t.Helper()
	const mostStops = 60
	for range mostStops {
		if b.is(`document.activeElement.matches(args[0])`, selector) {
			return
		}
		b.press(keyTab)
	}
	b.t.Fatalf("Tab does not lead to %s", selector)
}

// devtools sends a Chrome DevTools Protocol command.
func (b *browser) devtools(command string, params object) {
	b.t.Helper()
	b.call(http.MethodPost, "/goog/cdp/execute", object{"cmd": command, "params": params}, nil)
}

// screenshot saves the whole page as name.png in the directory RINGCACHE_SCREENSHOTS, if that is set.
func (b *browser) screenshot(name string) {
	b.t.Helper()
	dir := os.Getenv("RINGCACHE_SCREENSHOTS")
	if dir == "" {
		return
	}
	var clip object
	b.eval(&clip, `scrollTo(0, 0), {x: 0, y: 0, width: innerWidth, height: document.documentElement.scrollHeight, scale: 1}`)
	var image struct{ Data []byte }
	b.call(http.MethodPost, "/goog/cdp/execute", object{"cmd": "Page.captureScreenshot", "params": object{"clip": clip, "captureBeyondViewport": true}}, &image)
	if err := os.WriteFile(filepath.Join(dir, name+".png"), image.Data, 0o600); err != nil {
		b.t.Fatal(err)
	}
}

// consoleErrors returns new console errors, such as exceptions and CSP violations, but not network errors.
func (b *browser) consoleErrors() (all []string) {
	b.t.Helper()
	for _, e := range b.console() {
		if e.Source != "network" {
			all = append(all, e.Message)
		}
	}
	return all
}

// console returns the errors that the browser has logged since the last call.
func (b *browser) console() (entries []struct{ Source, Message string }) {
	b.t.Helper()
	b.call(http.MethodPost, "/se/log", object{"type": "browser"}, &entries)
	return entries
}
