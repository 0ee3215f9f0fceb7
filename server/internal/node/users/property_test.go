package users

import (
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command/acl"
)

// The oracle shares no code with the rule. It knows what no node does: the order in which the operator wrote the
// versions of the files. For each user it keeps all states that the manual allows, and drops those that logins refute.

const (
	modelPasswords = 5
	modelSteps     = 60
	userExists     = logins(1 << modelPasswords)
)

// modelUsers begins with the default user, whose line is requirepass.
var modelUsers = [...]string{"default", "a", "b", "c"}

// logins has a bit for each valid password of a user, and userExists.
type logins uint8

func (l logins) rules() string {
	rules := "on resetpass"
	for p := range modelPasswords {
		if l>>p&1 != 0 {
			rules += fmt.Sprint(" >", p)
		}
	}
	return rules
}

type modelFiles [len(modelUsers)]logins

// modelState is a user, and the version of the files that was last applied to it.
type modelState struct {
	logins  logins
	version int
}

type modelNode struct {
	*testNode
	onDisk, read int        // versions of the files
	confirmed    modelFiles // the stored users when the node last had a quorum
	waiting      bool       // running without a quorum
	partitioned  bool       // a waiting node cannot reach the others
}

type model struct {
	*testCluster
	rng          *rand.Rand
	members      []*modelNode
	versions     []modelFiles
	possible     [len(modelUsers)][]modelState
	hasPassword  bool
	partitionOps int // weight of partitions among the steps
	steps        []string
}

func TestFilesAndCommandsInAnyOrder(t *testing.T) {
	for seed := range testenv.Seeds(t, testenv.Iterations(1000, 18)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { runModel(t, seed) })
	}
	t.Run("a waiting edit is applied by another node", func(t *testing.T) { runModel(t, 51) })
}

// A node starts with a version, and gets the next on disk. It must not take the return of the first for its own.
func TestFilesChangeBeforeTheQuorum(t *testing.T) {
	for seed := range uint64(3) { // selects where the lines are
		for _, startsWithEdit := range []bool{false, true} {
			m := newModel(t, seed)
			late, other, first := m.members[0], m.members[1], m.versions[0]
			deploy := func(f modelFiles) {
				m.versions = append(m.versions, f)
				m.copyFiles(other, m.latest())
				m.restart(other)
				m.connect()
			}
			if startsWithEdit {
				first = modelFiles{userExists | 4, userExists | 4}
				deploy(first)
				m.copyFiles(late, m.latest())
			}
			late.partitioned = true
			m.restart(late)
			deploy(modelFiles{userExists | 8, userExists | 8})
			m.copyFiles(late, m.latest())
			deploy(first)
			late.partitioned = false
			m.connect()
			m.restart(late)
			m.connect()
		}
	}
}

func runModel(t *testing.T, seed uint64) {
	m := newModel(t, seed)
	for range modelSteps {
		m.step()
	}
	m.rollOut()
}

func newModel(t *testing.T, seed uint64) *model {
	m := &model{testCluster: newCluster(t, 3, ""), rng: rand.New(rand.NewPCG(seed, 0)), hasPassword: seed%3 > 0}
	if seed%2 == 0 {
		m.partitionOps = 3
	}
	first := modelFiles{userExists | 1, userExists | 2}
	m.versions = []modelFiles{first}
	for _, n := range m.nodes {
		n.noACLFile, n.cfg.File = seed%3 == 2, "node.conf"
		member := &modelNode{testNode: n}
		m.members = append(m.members, member)
		m.copyFiles(member, 0)
		must(t, n.start())
		n.connect()
	}
	if m.hasPassword {
		m.nodes[0].set("default", "-flushall")
	}
	for u := range m.possible {
		m.possible[u] = []modelState{{logins: first[u]}}
	}
	m.check()
	return m
}

func (m *model) logf(format string, args ...any) {
	m.steps = append(m.steps, fmt.Sprintf(format, args...))
}

func (m *model) failf(format string, args ...any) {
	m.t.Fatalf("%s, after:\n%s", fmt.Sprintf(format, args...), strings.Join(m.steps, "\n"))
}

func (m *model) latest() int { return len(m.versions) - 1 }

func (m *model) running() []*modelNode {
	return slices.DeleteFunc(slices.Clone(m.members), func(n *modelNode) bool { return n.down })
}

func (m *model) step() {
	n := m.members[m.rng.IntN(len(m.members))]
	switch op := m.rng.IntN(20 + m.partitionOps); {
	case op >= 20:
		n.partitioned = !n.partitioned
		m.logf("%s is partitioned: %v", n.id, n.partitioned)
		if n.partitioned {
			m.restart(n)
		}
		m.connect()
	case op < 5:
		m.editFiles()
	case op < 9:
		m.restart(n)
		m.connect()
	case op < 10:
		m.replace(n, m.rng.IntN(len(m.versions)))
		m.connect()
	case op < 12:
		m.logf("stop %s", n.id)
		n.down, n.waiting = true, false
	case op < 13:
		m.rollOut()
	case n.down || len(m.running()) < 2:
	case op < 18:
		m.command(n)
	case n.noACLFile:
	case op < 19:
		m.load(n)
	case !m.hasPassword && len(m.running()) == len(m.members):
		m.save(n)
	}
	if len(m.running()) >= 2 {
		m.tick()
	}
	m.check()
}

// editFiles writes a new version, which some nodes miss.
func (m *model) editFiles() {
	f, password := m.versions[m.latest()], logins(1)<<m.rng.IntN(modelPasswords)
	switch u, op := m.rng.IntN(len(f)), m.rng.IntN(5); {
	case op == 0:
		f = m.versions[m.rng.IntN(len(m.versions))]
	case op == 1, u == 0:
		f[u] = userExists | password
	case op == 2:
		f[u] = 0
	default:
		f[u] = userExists | (f[u] ^ password)
	}
	m.versions = append(m.versions, f)
	for _, n := range m.members {
		if m.rng.IntN(4) > 0 {
			m.copyFiles(n, m.latest())
		}
	}
}

func (m *model) copyFiles(n *modelNode, version int) {
	f := m.versions[version]
	m.logf("copy version %d %06b to %s", version, f, n.id)
	var text strings.Builder
	for u, l := range f[1:] {
		if l != 0 {
			fmt.Fprintln(&text, "user", modelUsers[u+1], l.rules())
		}
	}
	if n.onDisk = version; m.hasPassword {
		n.cfg.RequirePass = fmt.Sprint(bits.TrailingZeros8(uint8(f[0])))
	}
	if n.noACLFile {
		n.cfg.UserLines = text.String()
	} else {
		must(m.t, n.writeUnsynced(n.aclPath(), text.String()))
	}
}

func (m *model) restart(n *modelNode) {
	m.logf("restart %s", n.id)
	n.down, n.waiting, n.read = true, true, n.onDisk
	must(m.t, n.start())
	for u, name := range modelUsers {
		if n.enforced != nil && m.models(u) && loginsOf(n.enforced.Get(name))&^n.confirmed[u] != 0 {
			m.failf("without a quorum, node %s accepts more for %s than it has confirmed", n.id, name)
		}
	}
}

func (m *model) replace(n *modelNode, version int) {
	m.logf("wipe %s", n.id)
	n.wipe()
	m.copyFiles(n, version)
	m.restart(n)
}

// connect admits the nodes that have started, if there is a quorum.
func (m *model) connect() {
	waiting := slices.DeleteFunc(slices.Clone(m.members), func(n *modelNode) bool { return !n.waiting || n.partitioned })
	if len(waiting)+len(m.running()) < 2 {
		return
	}
	for _, i := range m.rng.Perm(len(waiting)) {
		waiting[i].waiting = false
		waiting[i].connect()
		m.check()
	}
}

// rollOut starts all nodes with the latest version, which must then apply.
func (m *model) rollOut() {
	together, wiped := m.rng.IntN(2) == 0, m.rng.IntN(3)
	for _, n := range m.members {
		n.waiting, n.partitioned = false, false
	}
	for _, i := range m.rng.Perm(len(m.members)) {
		if n := m.members[i]; m.rng.IntN(2) < wiped {
			m.replace(n, m.latest())
		} else {
			m.copyFiles(n, m.latest())
			m.restart(n)
		}
		if !together {
			m.connect()
		}
	}
	m.connect()
	m.logf("the rollout is complete")
	for u := range m.possible {
		m.change(u, func(s modelState) modelState { return m.advance(u, s, m.latest()) })
	}
	m.check()
}

func (m *model) command(n *modelNode) {
	u, p := m.rng.IntN(len(modelUsers)), m.rng.IntN(modelPasswords)
	name, keep, add := modelUsers[u], logins(0), userExists|1<<p
	switch op := m.rng.IntN(3); {
	case !m.models(u):
		return
	case u == 0:
		must(m.t, n.SetDefaultPassword(m.t.Context(), fmt.Sprint(p)))
	case op == 0:
		_, err := n.DeleteUsers(m.t.Context(), []string{name})
		must(m.t, err)
		add = 0
	case op == 1:
		n.set(name, fmt.Sprint("on resetpass >", p))
	default:
		n.set(name, fmt.Sprint("on >", p))
		keep = ^keep
	}
	m.logf("command at %s for %s: keep %06b, add %06b", n.id, name, keep, add)
	m.change(u, func(s modelState) modelState { return modelState{s.logins&keep | add, s.version} })
}

func (m *model) load(n *modelNode) {
	m.copyFiles(n, m.latest())
	m.logf("ACL LOAD at %s", n.id)
	must(m.t, n.Load(m.t.Context()))
	m.resetUsers(n)
}

func (m *model) save(n *modelNode) {
	m.logf("ACL SAVE at %s", n.id)
	for u, l := range n.confirmed {
		if l != 0 {
			n.set(modelUsers[u], l.rules()) // sorts the passwords, so that copyFiles reproduces the saved lines
		}
	}
	must(m.t, n.Save(m.t.Context()))
	m.versions = append(m.versions, n.confirmed)
	n.onDisk = m.latest()
	for _, other := range m.members {
		if other != n {
			m.copyFiles(other, m.latest())
		}
	}
	m.resetUsers(n)
}

// resetUsers notes that the users are those of the latest version, whose user lines n has read.
func (m *model) resetUsers(n *modelNode) {
	latest := m.versions[m.latest()]
	read := latest
	read[0] = m.versions[n.read][0]
	m.versions = append(m.versions, read, latest)
	n.read = m.latest() - 1
	for u := 1; u < len(modelUsers); u++ {
		m.change(u, func(modelState) modelState { return modelState{latest[u], m.latest()} })
	}
}

func (m *model) models(u int) bool { return u > 0 || m.hasPassword }

func (m *model) change(u int, fn func(modelState) modelState) {
	for i, s := range m.possible[u] {
		m.possible[u][i] = fn(s)
	}
}

// advance applies exactly the difference between two versions of a line.
func (m *model) advance(u int, s modelState, version int) modelState {
	old, now := m.versions[s.version][u], m.versions[version][u]
	switch added, removed := now&^old, old&^now; {
	case old == now:
	case u == 0, old == 0, now == 0:
		s.logins = now
	case s.logins != 0 || added != 0:
		s.logins = s.logins&^removed | added | userExists
	}
	return modelState{s.logins, version}
}

// reachable returns the states that a user may have by now. A version that a node has read may apply if it is newer
// than the applied one. An older one needs all members.
func (m *model) reachable(u int) []modelState {
	states, running := m.possible[u], m.running()
	for i := 0; i < len(states); i++ {
		for _, n := range running {
			differs := func(o *modelNode) bool { return m.versions[o.read][u] != m.versions[n.read][u] }
			unanimous := len(running) == len(m.members) && !slices.ContainsFunc(running, differs)
			next := m.advance(u, states[i], n.read)
			if (n.read > states[i].version || unanimous) && !slices.Contains(states, next) {
				states = append(states, next)
			}
		}
	}
	return states
}

func (m *model) check() {
	for u, name := range modelUsers {
		if !m.models(u) {
			continue
		}
		var stored logins
		if text, ok := m.m.Catalog[ring.KindUser].Entries()[name]; ok {
			user, err := acl.Parser{}.Decode(name, text)
			must(m.t, err)
			stored = loginsOf(user)
		}
		allowed := m.reachable(u)
		m.possible[u] = slices.DeleteFunc(slices.Clone(allowed), func(s modelState) bool { return s.logins != stored })
		if len(m.possible[u]) == 0 {
			m.mismatch("the cluster", name, stored, allowed[0].logins)
		}
		for _, n := range m.running() {
			got := loginsOf(n.enforced.Get(name))
			differs := func(s modelState) bool { return m.versions[s.version][u] != m.versions[n.read][u] }
			if mayRefuse := slices.ContainsFunc(m.possible[u], differs); got&^stored != 0 || got != stored && !mayRefuse {
				m.mismatch("node "+string(n.id), name, got, stored)
			}
			n.confirmed[u] = stored
		}
	}
}

func (m *model) mismatch(where, name string, got, want logins) {
	what := "a user or password is missing"
	if got&^want != 0 {
		what = "a revoked credential works"
	}
	m.failf("%s: %s has %06b for %s, want %06b", what, where, got, name, want)
}

func loginsOf(user *acl.User) logins {
	if user == nil {
		return 0
	}
	l := userExists
	for p := range modelPasswords {
		if user.CheckPassword(fmt.Sprint(p)) {
			l |= 1 << p
		}
	}
	return l
}
