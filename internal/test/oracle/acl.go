package oracle

import (
	"strconv"
	"strings"
)

// Rules returns random arguments for ACL SETUSER, which suit the keys and channels that g uses. names are commands,
// subcommands and categories with their '@'. About one list in five is invalid. No rule disables the user.
func (g *Gen) Rules(names []string) []string {
	var rules []string
	if !g.oneIn(4) {
		rules = []string{"reset", "on", g.pick("nopass", ">p", "skip-sanitize-payload")}
	}
	rules = append(rules, g.selectorRules(names)...)
	for g.oneIn(3) {
		unique := " +select|" + strconv.Itoa(g.rnd.IntN(1<<30)) // unlike Redis, ringcache drops a repeated selector
		selector := "(" + strings.Join(g.selectorRules(names), " ") + unique + g.pick(")", " )")
		if g.oneIn(2) {
			rules = append(rules, selector)
		} else {
			rules = append(rules, strings.Fields(selector)...)
		}
	}
	if g.oneIn(50) {
		rules = append(rules, "clearselectors", "()")
	}
	if g.oneIn(5) {
		rules = append(rules, g.pick("clearselectors", "resetpass", ">q", "#"+strings.Repeat("ab", 32), "", "(+get", "(on)", "+get)",
			"((+get))", "+nosuch", "-@nosuch", "+", "+get|", "-get|a", "+config|nosuch", "+config|get|a", "%~a", "%X~a", "~a b", "&a b", "nosuch"))
	}
	return rules
}

func (g *Gen) selectorRules(names []string) []string {
	rules := []string{g.pick("+@all", "+@all", "allcommands", "+@read", "+@WRITE", "+@slow", "-@all")}
	for range g.rnd.IntN(12) {
		var rule string
		switch g.rnd.IntN(8) {
		case 0:
			rule = g.pick("+", "-") + g.pick(names...)
		case 1:
			rule = g.pick("+", "-") + g.pick("@read", "@write", "@fast", "@dangerous", "@pubsub", "GET", "set", "object", "object|encoding", "xinfo")
		case 2:
			rule = g.pick("+get|key", "+set|N1", "+echo|a", "+publish|c1", "resetkeys", "resetchannels", "%R~*")
		case 3:
			rule = "&" + g.pick("c1", "c*", "?2", "[cd]1", "")
		default:
			rule = g.pick("~", "~", "%R~", "%W~", "%wr~") + g.pick("{a}*", "{b}*", "{?}[1-2]", "*1", "*key", "key", "n[^2]", "{*}3", "?*", "**", "", `\[x*`, "other?ke*")
		}
		rules = append(rules, rule)
	}
	if g.oneIn(4) {
		rules = append(rules, g.pick("~*", "allkeys", "&*", "allchannels"))
	}
	return rules
}

// Call returns a call of the named command with n arguments in all. They are keys, channels and small numbers, so the
// call is rarely valid, but a check of permissions can find its keys.
func (g *Gen) Call(name string, n int) [][]byte {
	words := strings.Split(name, "|")
	for len(words) < n {
		words = append(words, g.pick("1", "2", "c1", "c2", "c*", "{a}1", "{a}2", "{b}3", "key", "n1", ""))
	}
	return arguments(words)
}
